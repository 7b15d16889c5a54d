/**
 * How many receipts a write inherits. All count towards one quota, and those with a mark towards a second one too. A
 * receipt stays if either quota has room for it.
 *
 * The receipts alone decide that, and no clock or setting, so all owners agree on it.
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

const QUOTAS = { latest: RECEIPTS_KEPT, marked: RETRIES_MAX };

type Quota = keyof typeof QUOTAS;

/** Legacy: releases up to 0.13.0 named the puts that they forwarded. Such a receipt is kept like that of a retry. */
const isMarked = (receipt: EncodedReceipt): boolean => receipt.isRetry || receipt.isGenerated;

/** Counts the receipts of a key, the latest first. */
export class ReceiptQuotas {
  private readonly counts = { latest: 0, marked: 0 };
  /** For each full quota, the receipt that has filled it. */
  private readonly last: Partial<Record<Quota, EncodedReceipt>> = {};
  private latestRetry: EncodedReceipt | undefined;

  /** `extra` is added to each quota. */
  constructor(private readonly extra = 0) {}

  /** Counts the next receipt, and returns whether it stays. */
  admit(receipt: EncodedReceipt): boolean {
    if (receipt.isRetry) this.latestRetry ??= receipt;
    const isAmongMarked = isMarked(receipt) && (this.count('marked', receipt) || this.isRecentRetry(receipt));
    return (!receipt.isGenerated && this.count('latest', receipt)) || isAmongMarked;
  }

  /** Whether the counted receipts leave no room for this one. Only marks evict a mark. */
  evicts(receipt: EncodedReceipt): boolean {
    const isAmongMarked = isMarked(receipt) && (this.hasRoom('marked', receipt) || this.isRecentRetry(receipt));
    return !isAmongMarked && (receipt.isGenerated || !this.hasRoom('latest', receipt));
  }

  private hasRoom(quota: Quota, receipt: EncodedReceipt): boolean {
    const last = this.last[quota];
    return last === undefined || compareReceipts(last, receipt) < 0;
  }

  private count(quota: Quota, receipt: EncodedReceipt): boolean {
    const room = QUOTAS[quota] + this.extra - this.counts[quota]++;
    if (room === 1) this.last[quota] = receipt;
    return room > 0;
  }

  private isRecentRetry(receipt: EncodedReceipt): boolean {
    const { latestRetry } = this;
    return latestRetry !== undefined && isRecentRetry(receipt, timestampMs(latestRetry.timestamp));
  }
}

export const isRecentRetry = (receipt: EncodedReceipt, nowMs: number): boolean =>
  receipt.isRetry && timestampMs(receipt.timestamp) + RECEIPTS_MS > nowMs;

export const compareReceipts = (a: EncodedReceipt, b: EncodedReceipt): number =>
  a.timestamp - b.timestamp || (a.timestamp === NO_TIMESTAMP ? 0 : compareDots(a.dot, b.dot));
