import type { Sibling } from '../../../core/causality/sibling-list.ts';
import { NO_TIMESTAMP } from '../../../core/causality/timestamp.ts';
import { consistencyOf } from '../../../core/cluster/bucket-properties.ts';
import { bucketOf, type ObjectKey, type Partition } from '../../../core/ids.ts';
import { acceptedIn } from '../../../core/reduction/linearizable.ts';
import { hasLock, lockOf } from '../../../core/versions/lock.ts';
import { lockDueMsOf } from '../../../core/versions/version.ts';
import { StoreError } from '../../../platform/contracts/errors.ts';
import { BackgroundJob, busy, DONE, type Progress } from '../../../platform/scheduling/background-job.ts';
import { tryRead } from '../../../replication/replica/partition/record-errors.ts';
import { hasExpired } from '../paxos/linearizable-write.ts';
import { enqueueRequest, type ProposerDeps } from '../requests/proposers.ts';
import type { Settle } from './lock-queues.ts';

/** Maximum number of rounds in a batch, which shares messages and flushes. */
const ROUNDS_MAX = 64;
/** Maximum queue length. Further keys are skipped, and found again by the next scan for overdue values. */
const WAITING_MAX = 20_000;
const ROUND_MS = 2000;
/** How long the other owners leave an expired value to the key's coordinator. */
const TAKEOVER_MS = 30_000;

/**
 * Deletes expired values in linearizable buckets, where an expiry is a write (rule agreed-expiry). The key's
 * coordinator does it: it has usually written the value, and can skip phase 1. It also settles overdue locks.
 *
 * Thousands may expire at once. So each batch of rounds is followed by a pause as long as it took.
 */
export class LinearizableExpiry extends BackgroundJob {
  private readonly waiting = new Map<ObjectKey, Partition>();

  constructor(
    private readonly deps: ProposerDeps,
    private readonly settle: Settle,
  ) {
    super(deps.clock, () => this.runBatch(), { writesTo: deps.store });
  }

  onExpired(partition: Partition, key: ObjectKey): void {
    if (this.waiting.size >= WAITING_MAX || !this.shouldDelete(partition, key)) return;
    this.waiting.set(key, partition);
    this.wake();
  }

  private shouldDelete(partition: Partition, key: ObjectKey): boolean {
    const { self, proposers, currentView, peerClocks } = this.deps;
    const view = currentView();
    const accepted = this.expiredVersion(partition, key);
    if (view === undefined || accepted === undefined || consistencyOf(view.state, bucketOf(key)) !== 'linearizable')
      return false;
    if (!view.owns(self, partition)) return false;
    return proposers.inOrder(view, partition)[0] === self || isOverdue(accepted, peerClocks.nowMs() - TAKEOVER_MS);
  }

  private expiredVersion(partition: Partition, key: ObjectKey): Sibling | undefined {
    const { replicas, peerClocks } = this.deps;
    const { siblings } = replicas.of(partition).container(key);
    const accepted = acceptedIn(siblings);
    return isOverdue(accepted, peerClocks.nowMs()) ? accepted : undefined;
  }

  private async runBatch(): Promise<Progress> {
    const { clock } = this.deps;
    const startedMs = clock.monotonicMs();
    const rounds: Promise<unknown>[] = [];
    for (const [key, partition] of this.waiting) {
      this.waiting.delete(key);
      if (rounds.push(this.runRound(partition, key)) === ROUNDS_MAX) break;
    }
    await Promise.all(rounds);
    return this.waiting.size > 0 ? busy(clock.monotonicMs() - startedMs) : DONE;
  }

  /** A read of an expired value writes its tombstone. After a failure, a later scan finds the value again. */
  private runRound(partition: Partition, key: ObjectKey): Promise<unknown> {
    const lock = tryRead(() => lockOf(this.expiredVersion(partition, key)));
    if (lock !== undefined && !(lock instanceof StoreError)) return this.settle(key, lock);
    const read = { write: undefined, level: 'quorum', sent: NO_TIMESTAMP, origin: undefined, isHedge: false } as const;
    return new Promise((end) =>
      enqueueRequest(
        this.deps,
        { partition, key, ...read, passesLocks: true, timeoutMs: ROUND_MS },
        { done: end, failed: end },
      ),
    );
  }
}

const isOverdue = (accepted: Sibling | undefined, nowMs: number): boolean =>
  accepted !== undefined && hasLock(accepted) ? lockDueMsOf(accepted.version) <= nowMs : hasExpired(accepted, nowMs);
