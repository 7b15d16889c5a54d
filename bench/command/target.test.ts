import { describe, expect, it } from 'vitest';
import { toldApart } from './target.ts';
import { aTestTarget } from './test-target.ts';

describe('the name of a target', () => {
  it('is its own where no other has it', () => {
    const target = aTestTarget('etcd, 3 members');
    expect(toldApart(target, [aTestTarget('consul, 3 members')]).info).toEqual(target.info);
  });

  it('gets a number where others have it already', () => {
    const first = aTestTarget('etcd, 3 members');
    const second = toldApart(first, [first]);
    const third = toldApart(first, [first, second]);
    expect([second, third].map(({ info }) => info.name)).toEqual(['etcd, 3 members (2)', 'etcd, 3 members (3)']);
    expect(second.addresses()).toEqual(first.addresses());
  });
});
