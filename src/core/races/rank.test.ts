import fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { dot, versionOf } from '../../../test/support/causality.ts';
import { formatDot } from '../causality/dot.ts';
import { inOrder, type Sibling } from '../causality/sibling-list.ts';
import { NO_TIMESTAMP, type Timestamp } from '../causality/timestamp.ts';
import { receiptsOf, receiptWith } from '../idempotency/receipts.ts';
import { reduce, visible } from '../reduction/reduction.ts';
import { LWW_FOREVER } from '../versions/kind.ts';
import { EncodedReceipt, GENERATED_PREFIX } from '../versions/receipt.ts';
import { ALL_ZONES, headOf, type Version } from '../versions/version.ts';
import { deleteOfLosers, losersAmong } from './rank.ts';

const at = (time: number) => time as Timestamp;
const receipt = (idempotencyKey: string, of: string, time: number) =>
  EncodedReceipt.of({ idempotencyKey, tag: 0, dot: dot(of), timestamp: at(time) });
const put = (name: string, time: number, more: Partial<Version> = {}): Sibling => ({
  dot: dot(name),
  version: versionOf(name, { timestamp: at(time), ...more }),
});
const checked = (name: string, time: number, more: Partial<Version> = {}) =>
  put(name, time, { majorityZone: ALL_ZONES, ...more });
const keyed = (name: string, time: number, key: string) =>
  checked(name, time, { receipts: [receipt(key, name, time)] });
const names = (siblings: readonly Sibling[]) => siblings.map((one) => formatDot(one.dot));

/** The siblings after an owner has deleted the losers. `step` names the dots of its tombstones. */
function settled(siblings: readonly Sibling[], step = 1): readonly Sibling[] {
  const { covered = [], tombstones = [] } = deleteOfLosers(siblings, NO_TIMESTAMP, 0) ?? {};
  const added = tombstones.map((version, i) => ({ dot: dot(`9.${step}.${i + 1}`), version }));
  return inOrder([...siblings.filter((one) => !covered.includes(one.dot)), ...added]);
}

describe('a value loses (ranked-races)', () => {
  it('to a higher put if both have read the same majority', () => {
    expect(names(losersAmong([checked('1.1.1', 5), checked('2.1.1', 3)]))).toEqual(['2.1.1']);
    const inRome = { majorityZone: 'rome' };
    expect(names(losersAmong([put('1.1.1', 5, inRome), put('2.1.1', 3, inRome)]))).toEqual(['2.1.1']);
  });

  it.each([
    ['has a context', {}],
    ['has read another zone', { majorityZone: 'oslo' }],
  ])('not if one of the two %s', (_, more) => {
    for (const time of [3, 7]) expect(losersAmong([checked('1.1.1', 5), put('2.1.1', time, more)])).toEqual([]);
  });

  it('not to a late retry of a write that it has replaced', () => {
    const successor = checked('1.1.2', 5, { receipts: [receipt('a', '1.1.1', 3)] });
    expect(losersAmong([successor, keyed('2.1.1', 7, 'a')])).toEqual([]);
  });

  it('by its rank, so that a late retry with a context loses to its successor, even once the last write wins', () => {
    const successor = put('1.1.2', 5, { receipts: [receipt('a', '1.1.1', 3)] });
    const retry = put('2.1.1', 7, { rank: at(2), receipts: [receipt('a', '2.1.1', 7)] });
    for (const until of [NO_TIMESTAMP, LWW_FOREVER])
      expect(names(visible(reduce([successor, retry], until), until, 0))).toEqual(['1.1.2']);
  });
});

describe('the delete of losers', () => {
  it('keeps their receipts, which suppress a later copy after the winner is gone', () => {
    const left = settled([keyed('1.1.1', 3, 'a'), checked('2.1.1', 5)]).filter(
      (one) => headOf(one.version).isTombstone,
    );
    expect(names(losersAmong([keyed('3.1.1', 3, 'a'), ...left]))).toEqual(['3.1.1']);
  });

  it('leaves nothing of a copy of the winner', () => {
    expect(names(settled([keyed('1.1.1', 3, 'a'), keyed('2.1.1', 3, 'a')]))).toEqual(['2.1.1']);
  });

  it('keeps a key small however many keyed puts lose, and remembers the last 8', () => {
    let siblings: readonly Sibling[] = [checked('2.1.1', 1000)];
    for (let i = 1; i <= 100; i++) siblings = settled(inOrder([...siblings, keyed(`1.1.${i}`, i, `${i}`)]), i);
    expect(siblings.length).toBeLessThanOrEqual(10);
    for (let i = 93; i <= 100; i++) expect(receiptWith(siblings, `${i}`)).toBeDefined();
  });

  it('leaves one value of any racing puts and their copies, the same in any order of arrival', () => {
    const anyCopies = fc.array(fc.nat({ max: 4 }), { minLength: 1, maxLength: 8 });
    const anyTimes = fc.array(fc.integer({ min: 1, max: 3 }), { minLength: 5, maxLength: 5 });
    fc.assert(
      fc.property(anyCopies, anyTimes, (writes, times) => {
        const copies = writes.map((write, i) => keyed(`1.1.${i + 1}`, times[write] ?? 0, `${write}`));
        const shownAfter = (order: readonly Sibling[]) => {
          let stored: readonly Sibling[] = [];
          for (const [i, one] of order.entries()) stored = settled(inOrder([...stored, one]), i + 1);
          return names(visible(stored, NO_TIMESTAMP, 0));
        };
        expect(shownAfter(copies)).toHaveLength(1);
        expect(shownAfter(copies.toReversed())).toEqual(shownAfter(copies));
      }),
    );
  });
});

it('another put of the same rank beats both copies of a write or neither, whatever their dots', () => {
  const [low, high, other] = [keyed('1.1.1', 5, 'a'), keyed('3.1.1', 5, 'a'), checked('2.1.1', 5)];
  for (const copy of [low, high]) expect(losersAmong([copy, other])).toEqual([other]);
});

it("the receipts that release 0.13.0 has generated never push out a client's", () => {
  const forwarded = Array.from({ length: 20 }, (_, i) => receipt(`${GENERATED_PREFIX}2 ${i}`, `1.1.${i + 2}`, 30 - i));
  const kept = receiptsOf([put('2.1.1', 40, { receipts: [...forwarded, receipt('a', '1.1.1', 1)] })]);
  expect(kept).toEqual([...forwarded, receipt('a', '1.1.1', 1)]);
});
