import { type DotSet, EMPTY_DOTS, hasDot } from '../../../core/causality/dot-set.ts';
import { timestampAt, timestampMs } from '../../../core/causality/timestamp.ts';
import { inFlightMs, keptAsRetries, RECEIPTS_MS } from '../../../core/idempotency/receipts.ts';
import type { Epoch, Partition } from '../../../core/ids.ts';
import type { EncodedReceipt } from '../../../core/versions/receipt.ts';
import type { CausalStability, StabilityDeps } from './causal-stability.ts';

/** Puts with a longer timeout keep their receipts, so that one waiting time serves all others. */
const SHORT_TIMEOUT_MS = 5000;
/** The margin is for clocks that differ in rate or time. */
const WAIT_MS = SHORT_TIMEOUT_MS + 1000;
const CHECK_MS = 1000;

interface Progress {
  readonly epoch: Epoch;
  /** The writes of which this owner has applied every copy. */
  readonly settled: DotSet;
  /** The causal clock that is settled next, and when its writes have timed out, on the monotonic clock. */
  readonly next: DotSet;
  readonly timedOutMs: number;
  checkAtMs: number;
}

/**
 * The receipt of a forwarded put or of a retry is *spent* once this owner has applied every copy of the write (rule
 * drop-on-proof).
 *
 * For a forwarded put, the owner notes its causal clock. All requests in it have begun, so no node stores a copy of them after one more
 * timeout. Once that moment is stable, all copies are in the causal clock, which accompanies each later write to the
 * other owners. The proof depends on no wall clock, and uses only the syncs that happen anyway.
 *
 * The attempts of a client may be minutes apart. So the receipt of a retry waits as it would in a tombstone: until the
 * end of its life is stable.
 */
export class SpentReceipts {
  private readonly progress = new Map<Partition, Progress>();

  constructor(
    private readonly deps: Pick<StabilityDeps, 'clock' | 'peerClocks' | 'currentView' | 'replicas'>,
    private readonly stability: Pick<CausalStability, 'hasWritesUntil' | 'isStable'>,
  ) {}

  /** `inherited`: the receipts that a write takes from those that it replaces. */
  withoutSpent(partition: Partition, inherited: readonly EncodedReceipt[]): readonly EncodedReceipt[] {
    const receipts = this.withoutSpentForwards(partition, inherited);
    const spent = keptAsRetries(inherited).filter((one) => this.isSpentRetry(partition, one));
    return spent.length === 0 ? receipts : receipts.filter((one) => !spent.includes(one));
  }

  private isSpentRetry(partition: Partition, receipt: EncodedReceipt): boolean {
    const endMs = timestampMs(receipt.timestamp) + RECEIPTS_MS;
    if (endMs > this.deps.peerClocks.nowMs()) return false;
    return this.stability.isStable(partition, timestampAt(endMs), undefined, inFlightMs([receipt]));
  }

  private withoutSpentForwards(partition: Partition, receipts: readonly EncodedReceipt[]): readonly EncodedReceipt[] {
    if (!receipts.some(({ isGenerated }) => isGenerated)) return receipts;
    const settled = this.settled(partition);
    // Dropping a settled receipt earlier would be safe, but would save nothing: if a write lacks a receipt that has not
    // timed out, the other owners keep it in a tombstone (`core/idempotency/orphaned-receipts.ts`).
    const untilMs = this.deps.peerClocks.nowMs() - WAIT_MS;
    const isSpent = (one: EncodedReceipt): boolean =>
      timestampMs(one.timestamp) < untilMs && hasDot(settled, one.dot) && inFlightMs([one]) <= SHORT_TIMEOUT_MS;
    return receipts.filter((one) => !one.isGenerated || !isSpent(one));
  }

  /** Begins again with each epoch, since the owners may have changed. */
  private settled(partition: Partition): DotSet {
    const { clock, currentView, replicas } = this.deps;
    const view = currentView();
    if (view === undefined) return EMPTY_DOTS;
    const nowMs = clock.monotonicMs();
    const last = this.progress.get(partition);
    let settled = EMPTY_DOTS;
    if (last?.epoch === view.epoch) {
      if (nowMs < last.checkAtMs) return last.settled;
      last.checkAtMs = nowMs + CHECK_MS;
      if (!this.stability.hasWritesUntil(partition, last.timedOutMs)) return last.settled;
      settled = last.next;
    }
    const next = replicas.of(partition).causalClock;
    const timedOutMs = nowMs + WAIT_MS;
    this.progress.set(partition, { epoch: view.epoch, settled, next, timedOutMs, checkAtMs: timedOutMs });
    return settled;
  }
}
