import fc from 'fast-check';
import { expect, it } from 'vitest';
import { actor } from '../../../test/support/causality.ts';
import { decodeVersion, encodeVersion, NO_CONTENT } from '../versions/version.ts';
import { type Container, merge, sameSiblings } from './container.ts';
import { dotSetOf } from './dot-set.ts';
import { revealsLateTouch } from './late-touch.ts';
import type { Timestamp } from './timestamp.ts';
import { type Touch, touchIn } from './touch.ts';

const DOT = { actor: actor(1, 1), counter: 1 };

const anyTouch = fc
  .tuple(fc.constantFrom(5, 6, 2 ** 50), fc.integer({ min: 2, max: 3 }))
  .map(
    ([timestamp, member]): Touch => ({ timestamp: timestamp as Timestamp, dot: { ...DOT, actor: actor(member, 1) } }),
  );

/** Copies of one sibling: with or without a touch, as a value or as a tombstone. */
const anyCopy = fc.record({
  touch: fc.option(anyTouch, { nil: undefined }),
  expiresMs: fc.constantFrom<number | undefined>(undefined, 2e12),
  isTombstone: fc.boolean(),
});

type Copy = typeof anyCopy extends fc.Arbitrary<infer One> ? One : never;

const versionOf = (copy: Copy) => encodeVersion({ ...NO_CONTENT, ...copy, timestamp: 1 as Timestamp, receipts: [] });
const containerOf = (copy: Copy): Container => ({
  siblings: [{ dot: DOT, version: versionOf(copy) }],
  context: dotSetOf([DOT]),
});
const check = <Values>(property: fc.IProperty<Values>) => fc.assert(property, { seed: 1 });

it('a touch is late if it meets a final tombstone, on either side', () => {
  const touch = { timestamp: 5 as Timestamp, dot: { actor: actor(2, 1), counter: 1 } };
  const touched = containerOf({ touch, expiresMs: undefined, isTombstone: false });
  const final = containerOf({ touch: undefined, expiresMs: 1, isTombstone: true });
  const stored = merge(touched, final);
  const both = dotSetOf([DOT, touch.dot]);
  expect(revealsLateTouch(final, touched, { stored, added: [touch.dot] }, dotSetOf([DOT]))).toBe(true);
  expect(revealsLateTouch(touched, final, { stored, added: [] }, both)).toBe(true);
  expect(revealsLateTouch(final, touched, { stored, added: [] }, both)).toBe(false);
});

it('a version keeps its touch, which can be read without the rest', () => {
  check(
    fc.property(anyCopy, (copy) => {
      expect(decodeVersion(versionOf(copy))).toMatchObject(copy);
      expect(touchIn(versionOf(copy))).toEqual(copy.touch);
    }),
  );
});

it('copies with touches merge to the latest touch, in any order', () => {
  const touched = fc.tuple(anyCopy, anyTouch).map(([copy, touch]) => ({ ...copy, touch }));
  check(
    fc.property(fc.array(touched, { minLength: 1, maxLength: 4 }), (copies) => {
      const all = [{ touch: undefined, expiresMs: 1, isTombstone: false }, ...copies].map(containerOf);
      const [merged, reversed] = [all.reduce(merge), all.toReversed().reduce(merge)];
      const latest = Math.max(...copies.map(({ touch }) => touch.timestamp));
      expect(merged.siblings.map(({ version }) => touchIn(version)?.timestamp)).toEqual([latest]);
      expect(sameSiblings(merged, reversed)).toBe(true);
    }),
  );
});

it('no touch restores a sibling that was replaced, or whose tombstone is final', () => {
  const deleted: Container = { siblings: [], context: dotSetOf([DOT]) };
  const final = containerOf({ touch: undefined, expiresMs: 1, isTombstone: true });
  check(
    fc.property(anyCopy, anyTouch, (copy, touch) => {
      const touched = containerOf({ ...copy, touch });
      for (const gone of [deleted, final]) expect([merge(gone, touched), merge(touched, gone)]).toEqual([gone, gone]);
    }),
  );
});
