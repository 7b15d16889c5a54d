import type { Sibling } from '../../../core/causality/sibling-list.ts';
import { NO_TIMESTAMP } from '../../../core/causality/timestamp.ts';
import { consistencyOf } from '../../../core/cluster/bucket-properties.ts';
import { bucketOf, type ObjectKey, type Partition } from '../../../core/ids.ts';
import { acceptedIn } from '../../../core/reduction/linearizable.ts';
import type { Timer } from '../../../platform/contracts/ports.ts';
import { BACKLOG_POLL_MS } from '../../../platform/scheduling/pacer.ts';
import { hasExpired } from '../paxos/linearizable-write.ts';
import { enqueueRequest, type ProposerDeps } from '../requests/proposers.ts';

/** Maximum number of rounds in a batch, which shares messages and flushes. */
const ROUNDS_MAX = 64;
/** Maximum queue length. Further keys are skipped, and found again by the next scan for overdue values. */
const WAITING_MAX = 20_000;
const ROUND_MS = 2000;
/** How long the other owners leave an expired value to the key's coordinator. */
const TAKEOVER_MS = 30_000;

/**
 * Deletes expired values in linearizable buckets, where an expiry is a write (rule agreed-expiry). The key's
 * coordinator does it: it has usually written the value, and can skip phase 1.
 *
 * Thousands may expire at once. So each batch of rounds is followed by a pause as long as it took.
 */
export class LinearizableExpiry {
  private readonly waiting = new Map<ObjectKey, Partition>();
  private inFlight = 0;
  private startedMs = 0;
  private timer: Timer | undefined;
  private readonly listener = { done: () => this.roundEnded(), failed: () => this.roundEnded() };

  constructor(private readonly deps: ProposerDeps) {}

  stop(): void {
    this.waiting.clear();
    this.timer?.cancel();
  }

  onExpired(partition: Partition, key: ObjectKey): void {
    if (this.waiting.size >= WAITING_MAX || !this.shouldDelete(partition, key)) return;
    this.waiting.set(key, partition);
    if (this.inFlight === 0) this.timer ??= this.deps.clock.after(0, () => this.startBatch());
  }

  private shouldDelete(partition: Partition, key: ObjectKey): boolean {
    const { self, proposers, currentView, peerClocks } = this.deps;
    const view = currentView();
    const accepted = this.expiredVersion(partition, key);
    if (view === undefined || accepted === undefined || consistencyOf(view.state, bucketOf(key)) !== 'linearizable')
      return false;
    if (!view.owns(self, partition)) return false;
    return proposers.inOrder(view, partition)[0] === self || hasExpired(accepted, peerClocks.nowMs() - TAKEOVER_MS);
  }

  private expiredVersion(partition: Partition, key: ObjectKey): Sibling | undefined {
    const { replicas, peerClocks } = this.deps;
    const { siblings } = replicas.of(partition).container(key);
    const accepted = acceptedIn(siblings);
    return hasExpired(accepted, peerClocks.nowMs()) ? accepted : undefined;
  }

  private startBatch(): void {
    const { store, clock } = this.deps;
    this.timer = store.hasBacklog ? clock.after(BACKLOG_POLL_MS, () => this.startBatch()) : undefined;
    if (this.timer !== undefined) return;
    this.startedMs = clock.monotonicMs();
    this.inFlight = Math.min(ROUNDS_MAX, this.waiting.size);
    let left = this.inFlight;
    for (const [key, partition] of this.waiting) {
      if (left-- === 0) break;
      this.waiting.delete(key);
      this.startRound(partition, key);
    }
  }

  /** A read of an expired value writes its tombstone. After a failure, a later scan finds the value again. */
  private startRound(partition: Partition, key: ObjectKey): void {
    const read = { write: undefined, level: 'quorum', sent: NO_TIMESTAMP, origin: undefined, isHedge: false } as const;
    enqueueRequest(this.deps, { partition, key, ...read, timeoutMs: ROUND_MS }, this.listener);
  }

  private roundEnded(): void {
    if (--this.inFlight > 0 || this.waiting.size === 0) return;
    const { clock } = this.deps;
    this.timer = clock.after(clock.monotonicMs() - this.startedMs, () => this.startBatch());
  }
}
