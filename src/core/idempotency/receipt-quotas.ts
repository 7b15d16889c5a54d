/**
 * How many receipts a write inherits. Each receipt counts towards the quota of its origin, and one with a mark towards
 * that of its mark too. It stays if either quota has room for it.
 *
 * The receipts alone decide that, and no clock or setting, so all owners agree on it. That includes owners of release
 * 0.13.0: no node makes a timed mark while one of those is a member.
 */

import { compareDots } from '../causality/dot.ts';
import { NO_TIMESTAMP, timestampMs } from '../causality/timestamp.ts';
import type { EncodedReceipt } from '../versions/receipt.ts';

/** How many replaced writes with an `Idempotency-Key` are recognised, beside those whose value is still there. */
export const RECEIPTS_KEPT = 8;

/** How long receipts outlive a deleted or expired value, and how long a retry is recent. */
export const RECEIPTS_MS = 600_000;

/**
 * A key accepts no retry while it has this many recent ones. Owners that accept retries concurrently can exceed the
 * number together, so only a mark that is no longer recent is evicted beyond it.
 */
export const RETRIES_MAX = 1000;

/** Legacy: the quota of the marks of release 0.13.0. */
const COUNTED_MARKS_KEPT = 64;

/** Legacy: all but `client` and `timed` can go once no upgrade starts from release 0.13.0. */
const QUOTAS = {
  client: RECEIPTS_KEPT,
  timed: RETRIES_MAX,
  counted: COUNTED_MARKS_KEPT,
  generated: RECEIPTS_KEPT,
  hedge: COUNTED_MARKS_KEPT,
};

type Sort = keyof typeof QUOTAS;

const originOf = (receipt: EncodedReceipt): Sort => (receipt.isGenerated ? 'generated' : 'client');

function markOf(receipt: EncodedReceipt): Sort | undefined {
  if (!receipt.isRetry) return undefined;
  if (receipt.isGenerated) return 'hedge';
  return receipt.isTimed ? 'timed' : 'counted';
}

/** Counts the receipts of a key, the latest first. */
export class ReceiptQuotas {
  private readonly counts = { client: 0, timed: 0, counted: 0, generated: 0, hedge: 0 };
  /** For each full quota, the receipt that has filled it. */
  private readonly last: Partial<Record<Sort, EncodedReceipt>> = {};
  private latestTimed: EncodedReceipt | undefined;

  /** `extra` is added to each quota. */
  constructor(private readonly extra = 0) {}

  /** Counts the next receipt, and returns whether it stays. */
  admit(receipt: EncodedReceipt): boolean {
    const mark = markOf(receipt);
    if (mark === 'timed') this.latestTimed ??= receipt;
    const isAmongMarked = mark !== undefined && (this.count(mark, receipt) || this.isRecentRetry(receipt));
    return this.count(originOf(receipt), receipt) || isAmongMarked;
  }

  /** Whether the counted receipts leave no room for this one. Only marks of its own sort evict a mark. */
  evicts(receipt: EncodedReceipt): boolean {
    const last = this.last[markOf(receipt) ?? originOf(receipt)];
    return last !== undefined && compareReceipts(last, receipt) >= 0 && !this.isRecentRetry(receipt);
  }

  private count(sort: Sort, receipt: EncodedReceipt): boolean {
    const room = QUOTAS[sort] + this.extra - this.counts[sort]++;
    if (room === 1) this.last[sort] = receipt;
    return room > 0;
  }

  private isRecentRetry(receipt: EncodedReceipt): boolean {
    const { latestTimed } = this;
    return latestTimed !== undefined && isRecentRetry(receipt, timestampMs(latestTimed.timestamp));
  }
}

export const isRecentRetry = (receipt: EncodedReceipt, nowMs: number): boolean =>
  receipt.isTimed && timestampMs(receipt.timestamp) + RECEIPTS_MS > nowMs;

export const compareReceipts = (a: EncodedReceipt, b: EncodedReceipt): number =>
  a.timestamp - b.timestamp || (a.timestamp === NO_TIMESTAMP ? 0 : compareDots(a.dot, b.dot));
