import { expect, it } from 'vitest';
import { loadHashes } from '../../platform/system/hash.ts';
import { KeyCount } from './key-count.ts';

it('a key that comes again does not count, however many there are', async () => {
  const keys = new KeyCount((await loadHashes()).hash64);
  for (const _ of ['once', 'twice']) for (let i = 0; i < 5000; i++) keys.add(`key ${i}`);
  expect(keys.size).toBe(5000);
});
