/**
 * Read repair (Dynamo 5). A read merges the replies of several owners, and so learns which of them are stale. That half
 * is in `src/replication/coordinator/read/`. This is the other: it sends them the merged result as an ordinary
 * replicated write. Usually that happens after the response. A *write-back* happens before it, if a later quorum read
 * could otherwise return an older value.
 */

import type { NodeId } from '../../../core/ids.ts';
import type { StoreError } from '../../../platform/contracts/errors.ts';
import type { CallDone } from '../../../platform/rpc/calls.ts';
import { REPLICATE, type ReplicateDeps, replicateLocally, sendRepair } from '../../replica/messages/replicate.ts';
import type { ReplicateRequest } from '../../replica/writes/replicated-write.ts';
import type { RepairDeps } from '../repair-deps.ts';

const RUNNING_MAX = 256;
const TIMEOUT_MS = 2000;

/**
 * Sends and counts repairs. A repair is a merge, never an overwrite, and carries the epoch of the read (rule
 * repair-merges). It spreads only durable writes, because replies to reads await durability (rule reply-after-flush).
 */
export class ReadRepairs {
  private running = 0;
  private isStopped = false;
  private readonly counts = { sent: 0, failed: 0, dropped: 0, writtenBack: 0 };

  constructor(private readonly deps: ReplicateDeps & RepairDeps<'clock'>) {}

  repairLater(owners: readonly NodeId[], update: ReplicateRequest): void {
    this.deps.clock.after(0, () => {
      const repair = { ...update, canWait: true };
      if (!this.isStopped) for (const owner of owners) this.repair(owner, repair);
    });
  }

  /** Call this before the store is closed. */
  stop(): void {
    this.isStopped = true;
  }

  /** Skips the repair if too many are in flight. The next read or anti-entropy will do it. */
  private repair(owner: NodeId, update: ReplicateRequest): void {
    if (this.running >= RUNNING_MAX) {
      this.counts.dropped++;
      return;
    }
    this.running++;
    this.counts.sent++;
    sendRepair(this.deps, owner, update, TIMEOUT_MS, (failure) => {
      this.running--;
      if (failure !== undefined) this.counts.failed++;
    });
  }

  /** Repairs this node before the response (rule monotonic-reads). `done` may be called synchronously. */
  writeBackLocally(update: ReplicateRequest, done: (error: StoreError | undefined) => void): void {
    this.counts.writtenBack++;
    replicateLocally(this.deps, update, done);
  }

  /** Repairs another owner before the response (rule monotonic-reads). `update` is a block. */
  writeBackTo(owner: NodeId, update: Uint8Array, timeoutMs: number, done: CallDone): void {
    this.counts.writtenBack++;
    this.deps.calls.call(owner, REPLICATE, update, timeoutMs, done);
  }

  stats(): Readonly<ReadRepairs['counts']> {
    return { ...this.counts };
  }
}
