import { timestampAt, timestampMs } from '../../../core/causality/timestamp.ts';
import { RECEIPTS_MS } from '../../../core/idempotency/receipt-quotas.ts';
import { keptUntilSpent } from '../../../core/idempotency/receipts.ts';
import type { Partition } from '../../../core/ids.ts';
import { TIMEOUT_MS_MAX } from '../../../core/timeout.ts';
import type { EncodedReceipt } from '../../../core/versions/receipt.ts';
import type { CausalStability, StabilityDeps } from './causal-stability.ts';

/**
 * The receipt of a retry is *spent* once this owner has applied every copy of the write (rule drop-on-proof).
 *
 * The attempts of a client may be minutes apart. So the receipt waits as it would in a tombstone: until the end of its
 * life is stable.
 */
export class SpentReceipts {
  constructor(
    private readonly deps: Pick<StabilityDeps, 'peerClocks'>,
    private readonly stability: Pick<CausalStability, 'isStable'>,
  ) {}

  /** `inherited`: the receipts that a write takes from those that it replaces, the latest first. */
  withoutSpent(partition: Partition, inherited: readonly EncodedReceipt[]): readonly EncodedReceipt[] {
    const kept = keptUntilSpent(inherited);
    const firstSpent = kept.findLastIndex((one) => !this.isSpent(partition, one)) + 1;
    if (firstSpent === kept.length) return inherited;
    const spent = new Set(kept.slice(firstSpent));
    return inherited.filter((one) => !spent.has(one));
  }

  private isSpent(partition: Partition, receipt: EncodedReceipt): boolean {
    const endMs = timestampMs(receipt.timestamp) + RECEIPTS_MS;
    if (endMs > this.deps.peerClocks.nowMs()) return false;
    return this.stability.isStable(partition, timestampAt(endMs), undefined, TIMEOUT_MS_MAX);
  }
}
