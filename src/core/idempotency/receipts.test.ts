import { expect, it } from 'vitest';
import { dotOf } from '../causality/dot.ts';
import type { Timestamp } from '../causality/timestamp.ts';
import { EncodedReceipt, GENERATED_PREFIX } from '../versions/receipt.ts';
import { isInherited, keptUntilSpent, latestReceipts } from './receipts.ts';

const SORTS = ['client', 'retry', 'forwarded', 'hedge'] as const;
type Sort = (typeof SORTS)[number];

function receipt(sort: Sort, time: number): EncodedReceipt {
  const isGenerated = sort === 'forwarded' || sort === 'hedge';
  return EncodedReceipt.of({
    idempotencyKey: isGenerated ? `${GENERATED_PREFIX}2 ${time}` : `${time}`,
    isRetry: sort === 'retry' || sort === 'hedge',
    ...{ tag: 0, dot: dotOf(1, 1, time), timestamp: time as Timestamp },
  });
}

/** The latest first, and all later than the time 1. */
const later = (sort: Sort, count: number) => Array.from({ length: count }, (_, i) => receipt(sort, count + 1 - i));

const EVICTED_AFTER: Record<Sort, Partial<Record<Sort, number>>> = {
  client: { client: 8, retry: 8 },
  retry: { retry: 64 },
  forwarded: { forwarded: 8, hedge: 8 },
  hedge: { hedge: 64 },
};

it.each(SORTS.flatMap((sort) => SORTS.map((other) => [sort, other] as const)))(
  'a writer and an owner agree on when the receipt of a %s write is evicted by %s writes',
  (sort, other) => {
    const old = receipt(sort, 1);
    for (const count of [7, 8, 63, 64, 100]) {
      const isEvicted = count >= (EVICTED_AFTER[sort][other] ?? Infinity);
      const receipts = later(other, count);
      const heir = { sibling: { dot: dotOf(2, 1, 1) }, timestamp: 1000 as Timestamp, receipts };
      expect(latestReceipts([receipts, [old]]).includes(old), `kept after ${count}`).toBe(!isEvicted);
      expect(isInherited(old, [heir]), `evicted after ${count}`).toBe(isEvicted);
    }
  },
);

it('all receipts can be spent, except the latest eight with the name of a client', () => {
  const [generated, retries] = [later('forwarded', 3), later('retry', 12)];
  expect(keptUntilSpent([...generated, ...retries])).toEqual([...generated, ...retries.slice(8)]);
});

it.each([
  ['retry', 'client', 'hedge'],
  ['hedge', 'forwarded', 'retry'],
] as const)(
  'a %s that only its mark keeps among %s writes outlasts any number of %s writes',
  (sort, unmarked, other) => {
    const old = receipt(sort, 1);
    expect(latestReceipts([later(other, 100), later(unmarked, 8), [old]])).toContain(old);
  },
);
