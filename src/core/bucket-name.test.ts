import { expect, it } from 'vitest';
import { isBucket } from './bucket-name.ts';

it.each(['a', '...', 'A-z_0.9', 'messages~room', 'a'.repeat(64)])('%s is the name of a bucket', (name) => {
  expect(isBucket(name)).toBe(true);
});

it.each(['', '.', '..', '~', '~a', 'a~', 'a~b~c', 'a/b', '#pages', 'a\n', `${'a'.repeat(63)}~b`])(
  '%j is not',
  (name) => {
    expect(isBucket(name)).toBe(false);
  },
);
