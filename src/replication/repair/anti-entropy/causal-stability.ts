import type { Dot } from '../../../core/causality/dot.ts';
import { hasDot } from '../../../core/causality/dot-set.ts';
import { timestampMs } from '../../../core/causality/timestamp.ts';
import type { Partition } from '../../../core/ids.ts';
import type { IsStable } from '../../../core/versions/kind.ts';
import type { Clock } from '../../../platform/contracts/ports.ts';
import type { FailureDetector } from '../../membership/failure-detection/failure-detector.ts';
import type { PeerClocks } from '../../membership/failure-detection/peer-clocks.ts';
import type { MembershipView } from '../../membership/membership-view.ts';
import type { HintStore } from '../../replica/hints/hint-store.ts';
import type { PeerReplica } from '../../replica/partition/peer-replica.ts';
import type { Replicas } from '../../replica/replicas.ts';
import type { RepairDeps } from '../repair-deps.ts';

export interface StabilityDeps extends RepairDeps<'self' | 'currentView'> {
  readonly clock: Pick<Clock, 'monotonicMs'>;
  readonly peerClocks: Pick<PeerClocks, 'nowMs' | 'steadySinceMs'>;
  readonly detector: Pick<FailureDetector, 'hintlessSinceMs'>;
  readonly hints: Pick<HintStore, 'emptySinceMs'>;
  readonly replicas: Pick<Replicas, 'of'>;
}

/** After this time every node's hybrid logical clock is past a timestamp. */
const PAST_MS = 2000;

/**
 * Causal stability: a timestamp is stable once every write up to it has reached all owners of its partition. Then a
 * delete need not be remembered, since no older write can arrive any more and win as the last one.
 *
 * A write that some owner lacks is in another owner's clock, or in a hint of any member. So a timestamp is stable if
 *
 * 1. no member has had a hint since a moment after which only later timestamps were given, as each has
 *    reported after that moment;
 * 2. since that moment, this node has completed a sync with each other owner.
 *
 * For a removal from a counter, that is not enough: an owner that did not know of it may have written later. If all
 * clocks of these syncs have the removal (`known`), all such writes are here.
 *
 * If the clocks have jumped ahead, a timestamp from before the jump seems older than it is, and syncs that preceded
 * its write would count. So the moment is never before the last jump, nor before the start of this process.
 */
export class CausalStability {
  private awaitedMs = Number.NEGATIVE_INFINITY;

  constructor(private readonly deps: StabilityDeps) {}

  /** Whether something waits for a timestamp to be stable: then this node must start its own syncs. */
  get isAwaited(): boolean {
    return this.deps.clock.monotonicMs() - this.awaitedMs < AWAITED_MS;
  }

  isStable(partition: Partition, ...[timestamp, known, timeoutMs = 0]: Parameters<IsStable>): boolean {
    const { clock, peerClocks } = this.deps;
    const monotonicMs = clock.monotonicMs();
    this.awaitedMs = monotonicMs;
    const atMs = monotonicMs - (peerClocks.nowMs() - timestampMs(timestamp));
    return this.hasWritesUntil(partition, Math.max(atMs, peerClocks.steadySinceMs + timeoutMs) + PAST_MS, known);
  }

  /** Whether this node has all that any node had stored by `pastMs`, on the monotonic clock. */
  private hasWritesUntil(partition: Partition, pastMs: number, known?: Dot): boolean {
    const { self, currentView, replicas } = this.deps;
    const view = currentView();
    const quietSinceMs = view && this.quietSinceMs(view, pastMs);
    if (view === undefined || quietSinceMs === undefined) return false;
    const sinceMs = Math.max(pastMs, quietSinceMs);
    const replica = replicas.of(partition);
    const isComplete = ({ completedSync: sync }: PeerReplica): boolean =>
      sync !== undefined && sync.startedMs > sinceMs && (known === undefined || hasDot(sync.causalClock, known));
    return (
      view.transitionOwnersOf(partition).length === 0 &&
      view.holdersOf(partition).every(({ id }) => id === self || isComplete(replica.sync.peer(id)))
    );
  }

  /** Since when no member has had a hint. Undefined: some have, or have not reported since `pastMs`. */
  private quietSinceMs({ state }: MembershipView, pastMs: number): number | undefined {
    const { self, clock, detector, hints } = this.deps;
    const nowMs = clock.monotonicMs();
    let sinceMs = 0;
    for (const member of state.members) {
      if (member.state === 'down') continue;
      const hintlessMs = member.id === self ? hints.emptySinceMs : detector.hintlessSinceMs(member.id, nowMs, pastMs);
      if (hintlessMs === undefined) return undefined;
      sinceMs = Math.max(sinceMs, hintlessMs);
    }
    return sinceMs;
  }
}

const AWAITED_MS = 10_000;
