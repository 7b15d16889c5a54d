import fc from 'fast-check';
import { expect, it } from 'vitest';
import { objectKey } from '../../core/ids.ts';
import { fingerprintOf } from '../../core/key-fingerprint.ts';
import { KeySet, markOf } from './key-set.ts';

const mark = (i: number) => markOf(fingerprintOf(objectKey('b', `k${i}`)), i % 3 === 0);

function setOf(marks: readonly number[]): KeySet {
  const set = new KeySet();
  for (const one of marks) set.add(one);
  return set;
}

it('fingerprints stay as they are stored, and similar keys have different ones', () => {
  expect(['k', 'ключ'].map((key) => fingerprintOf(objectKey('b', key)))).toMatchInlineSnapshot(`
    [
      109155540877935,
      91467662032236,
    ]
  `);
  const keys = Array.from({ length: 200_000 }, (_, i) => objectKey('b', `user-${i}`));
  expect(new Set(keys.map(fingerprintOf)).size).toBe(keys.length);
});

it('a set holds each mark as often as it was added and not deleted, and its digest depends on nothing else', () => {
  const steps = fc.array(fc.tuple(fc.boolean(), fc.nat(40).map(mark)), { maxLength: 300, size: 'max' });
  fc.assert(
    fc.property(steps, (all) => {
      const set = new KeySet();
      const model: number[] = [];
      for (const [adds, one] of all) {
        const at = model.indexOf(one);
        if (set.has(one) !== at >= 0 || (!adds && set.delete(one) !== at >= 0)) expect.unreachable(`mark ${one}`);
        if (adds) set.add(one);
        if (adds) model.push(one);
        else if (at >= 0) model.splice(at, 1);
      }
      expect([...set.values()].sort()).toEqual(model.sort());
      expect([set.size, set.digest]).toEqual([model.length, setOf(model).digest]);
    }),
  );
});

it('a digest names a missing key only if nothing else differs', () => {
  const all = Array.from({ length: 50 }, (_, i) => mark(i));
  const { digest } = setOf(all);
  for (const [i, one] of all.entries()) expect(digest.onlyMissingIn(setOf(all.toSpliced(i, 1)).digest)).toBe(one);
  for (const found of [all, all.slice(2), [...all.slice(2), mark(99)], [...all, mark(99)]])
    expect(digest.onlyMissingIn(setOf(found).digest)).toBeUndefined();
});
