import { NO_TIMESTAMP, type Timestamp, timestampAt } from '../../../core/causality/timestamp.ts';
import { bucketOf, type ObjectKey } from '../../../core/ids.ts';
import type { Clock } from '../../../platform/contracts/ports.ts';
import { BackgroundJob, DONE } from '../../../platform/scheduling/background-job.ts';
import { SKEW_MS_MAX } from '../../membership/failure-detection/peer-clocks.ts';
import type { MembershipView } from '../../membership/membership-view.ts';
import type { HybridClock } from '../hybrid-clock.ts';

export interface LwwProofDeps {
  readonly clock: Clock;
  readonly hlc: Pick<HybridClock, 'next'>;
  /** The wall clock that most nodes agree on. */
  readonly nowMs: () => number;
  readonly currentView: () => MembershipView | undefined;
  /** Updates the view by a read of the metadata that a majority confirms. False if that has failed. */
  readonly confirmView: () => Promise<boolean>;
}

/** The delay before a read, which all losers of that time share. */
export const PROOF_DELAY_MS = { normal: 500, urgent: 10 } as const;

/**
 * Proves up to which timestamp a bucket has used last-write-wins (LWW), so that losers may be dropped (rule
 * drop-on-proof).
 *
 * This node's view alone does not prove that: the bucket may have changed to keeping siblings while the node was paused
 * or cut off. So it takes a timestamp, and then reads the metadata. If the bucket still uses LWW, any change comes after
 * that timestamp. Reads are made only while some key has a loser.
 */
export class LwwProof extends BackgroundJob {
  private latest = { timestamp: NO_TIMESTAMP, begunMs: 0 };

  constructor(private readonly deps: LwwProofDeps) {
    super(deps.clock, () => {
      // A slow read must not delay the next one.
      void this.read();
      return DONE;
    });
  }

  /** A sibling of the key may be dropped if it loses to a version with this timestamp, or an earlier one. */
  until(key: ObjectKey): Timestamp {
    const { currentView, clock, nowMs } = this.deps;
    const { conflict, lastWonUntil = NO_TIMESTAMP } = currentView()?.state.buckets.get(bucketOf(key)) ?? {};
    if (conflict !== 'lww') return lastWonUntil;
    // If the clock was far ahead at the read, and has been corrected since, the timestamp would vouch for the future.
    const begunMs = nowMs() - (clock.monotonicMs() - this.latest.begunMs);
    return Math.max(lastWonUntil, Math.min(this.latest.timestamp, timestampAt(begunMs + SKEW_MS_MAX))) as Timestamp;
  }

  /** Asks for a proof that includes the versions that this node has now. A read that fails is not repeated. */
  request(priority: keyof typeof PROOF_DELAY_MS): void {
    this.wake(PROOF_DELAY_MS[priority]);
  }

  private async read(): Promise<void> {
    const { clock, hlc, confirmView } = this.deps;
    const read = { timestamp: hlc.next(NO_TIMESTAMP), begunMs: clock.monotonicMs() };
    if ((await confirmView()) && read.begunMs > this.latest.begunMs) this.latest = read;
  }
}
