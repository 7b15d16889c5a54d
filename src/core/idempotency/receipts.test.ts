import { expect, it } from 'vitest';
import { dotOf } from '../causality/dot.ts';
import type { Timestamp } from '../causality/timestamp.ts';
import { EncodedReceipt } from '../versions/receipt.ts';
import { forwardedName } from './forwarded-name.ts';
import { isInherited, keptAsRetries, latestReceipts } from './receipts.ts';

const SORTS = ['client', 'retry', 'forwarded', 'hedge'] as const;
type Sort = (typeof SORTS)[number];

function receipt(sort: Sort, time: number): EncodedReceipt {
  const isGenerated = sort === 'forwarded' || sort === 'hedge';
  return EncodedReceipt.of({
    idempotencyKey: isGenerated ? forwardedName(`${time}`, 2000) : `${time}`,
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

it.each(['retry', 'hedge'] as const)(
  'the receipts of %s writes beyond the latest eight stay by their marks',
  (sort) => {
    const receipts = later(sort, 12);
    expect(keptAsRetries(receipts)).toEqual(receipts.slice(8));
  },
);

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
