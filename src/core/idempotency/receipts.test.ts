import fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { dotOf } from '../causality/dot.ts';
import { timestampAt } from '../causality/timestamp.ts';
import { EncodedReceipt, GENERATED_PREFIX } from '../versions/receipt.ts';
import { keptUntilSpent, latestReceipts, lostReceipts, withoutReceiptsOf } from './receipts.ts';

/** `forwarded`: a put that a release up to 0.13.0 has named. */
const SORTS = ['client', 'retry', 'forwarded'] as const;
type Sort = (typeof SORTS)[number];

const TEN_MINUTES_MS = 600_000;

function receipt(sort: Sort, ms: number): EncodedReceipt {
  return EncodedReceipt.of({
    idempotencyKey: sort === 'forwarded' ? `${GENERATED_PREFIX}2 ${ms}` : `${ms}`,
    isRetry: sort === 'retry',
    ...{ tag: 0, dot: dotOf(1, 1, ms), timestamp: timestampAt(ms) },
  });
}

/** The latest first, and all later than `afterMs`. */
const later = (sort: Sort, count: number, afterMs = 1) =>
  Array.from({ length: count }, (_, i) => receipt(sort, afterMs + count - i));

/** Whether a writer evicts `old`, and whether an owner that merges its write takes `old` for evicted. */
function verdicts(old: EncodedReceipt, receipts: readonly EncodedReceipt[]): readonly boolean[] {
  const heir = { sibling: { dot: dotOf(2, 1, 1) }, timestamp: timestampAt(1), receipts };
  return [!latestReceipts([receipts, [old]]).includes(old), lostReceipts([old], [heir]).length === 0];
}

const EVICTED_AFTER: Record<Sort, Partial<Record<Sort, number>>> = {
  client: { client: 8, retry: 8 },
  retry: { retry: 1000 },
  forwarded: { retry: 1000, forwarded: 1000 },
};

it.each(SORTS.flatMap((sort) => SORTS.map((other) => [sort, other] as const)))(
  'a writer and an owner agree on when the old receipt of a %s write is evicted by %s writes',
  (sort, other) => {
    for (const count of [7, 8, 999, 1000]) {
      const isEvicted = count >= (EVICTED_AFTER[sort][other] ?? Infinity);
      const receipts = later(other, count, TEN_MINUTES_MS);
      expect(verdicts(receipt(sort, 1), receipts), `after ${count}`).toEqual([isEvicted, isEvicted]);
    }
  },
);

describe('beyond the limit, as when two owners have accepted retries concurrently', () => {
  it.each([
    [TEN_MINUTES_MS - 1, false],
    [TEN_MINUTES_MS, true],
  ])('a mark that is %i ms older than the latest is evicted: %s', (ageMs, isEvicted) => {
    const receipts = later('retry', 2000, 1 + ageMs - 2000);
    expect(verdicts(receipt('retry', 1), receipts)).toEqual([isEvicted, isEvicted]);
  });

  it('the order in which siblings are joined does not matter', () => {
    const [a = [], b = [], c = []] = [1, 300_000, 600_300].map((afterMs) => later('retry', 700, afterMs));
    const all = latestReceipts([a, b, c]);
    expect(all).toHaveLength(1400);
    expect(latestReceipts([latestReceipts([a, b]), c])).toEqual(all);
    expect(latestReceipts([b, latestReceipts([c, a])])).toEqual(all);
  });
});

it('finds the receipts that no holder has, in lists of any length and order', () => {
  const anyList = fc.shuffledSubarray(later('retry', 60));
  fc.assert(
    fc.property(anyList, fc.array(anyList, { maxLength: 2 }), (wanted, lists) => {
      const holders = lists.map((receipts) => ({ receipts }));
      expect(withoutReceiptsOf(holders, wanted)).toEqual(wanted.filter((one) => !lists.flat().includes(one)));
    }),
  );
});

it('all receipts can be spent, except the latest eight with the name of a client', () => {
  const [generated, retries] = [later('forwarded', 3), later('retry', 12)];
  expect(keptUntilSpent([...generated, ...retries])).toEqual([...generated, ...retries.slice(8)]);
});

it.each(['retry', 'forwarded'] as const)('the receipt of a %s write stays behind any number of others', (sort) => {
  const old = receipt(sort, 1);
  expect(latestReceipts([later('client', 1100), [old]])).toContain(old);
});
