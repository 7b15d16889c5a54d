import type { Actor } from '../../core/causality/dot.ts';
import type { Partition } from '../../core/ids.ts';
import { invariant } from '../../core/invariant.ts';
import { StoreError } from '../../platform/contracts/errors.ts';
import type { CatchUp } from './joining/catch-up.ts';

/** Why a node does not serve: in its status, at `/readyz` and in errors. */
export const NO_INCARNATION =
  'this node has not reached a majority of the metadata group since its start, so it coordinates no writes, even with w=1';
export const CATCHING_UP = 'compares its data with other owners, and serves each partition after that';

/**
 * The current rights of this node on its partitions.
 *
 * Without an incarnation it applies the writes of other nodes, but coordinates none, and reads wait: this data folder
 * may be an older copy. If there is no metadata leader, a folder that is not empty serves reads provisionally. A
 * partition that is catching up (rule catch-up-after-loss) neither serves reads nor coordinates writes, since it may
 * lack writes that a quorum has acknowledged.
 */
export class ServingState {
  private ownActor: Actor | undefined;
  private provisional = false;
  private starting = true;
  /** Whether this process has lost a write that it made under the current incarnation. */
  private hasLostWrite = false;
  private waiting = new Map<() => void, Partition>();

  constructor(private readonly catchUp: Pick<CatchUp, 'isPending' | 'isDone'>) {}

  /** The actor of this node's writes; undefined while it has no incarnation. */
  get actor(): Actor | undefined {
    return this.ownActor;
  }

  /** The actor of writes to a partition that this node owns. Also undefined while the partition is catching up. */
  actorOf(partition: Partition): Actor | undefined {
    return this.catchUp.isPending(partition) ? undefined : this.ownActor;
  }

  /** Whether it has an incarnation and all of its data, so that other nodes may choose it as a coordinator. */
  get mayCoordinate(): boolean {
    return this.ownActor !== undefined && this.catchUp.isDone;
  }

  isReadable(partition: Partition): boolean {
    return this.mayRead && !this.catchUp.isPending(partition);
  }

  get isAllReadable(): boolean {
    return this.mayRead && this.catchUp.isDone;
  }

  isCatchingUp(partition: Partition): boolean {
    return this.catchUp.isPending(partition);
  }

  /** Whether other nodes' writes are applied. A folder that lacks data must be examined first. */
  acceptsWrites(partition: Partition): boolean {
    return this.ownActor !== undefined || !this.catchUp.isPending(partition);
  }

  /** Until the first incarnation brings the current cluster state, or this node gives up waiting for a leader. */
  get isStarting(): boolean {
    return this.starting;
  }

  get isProvisional(): boolean {
    return this.provisional && this.ownActor === undefined;
  }

  get waitingReads(): number {
    return this.waiting.size;
  }

  /**
   * Undefined after a lost write, until the next incarnation: a new write could reuse its dot (rule loss-is-noticed).
   */
  get safeActor(): Actor | undefined {
    return this.hasLostWrite ? undefined : this.ownActor;
  }

  setActor(actor: Actor): void {
    invariant(this.ownActor === undefined || this.ownActor < actor, 'grants ascend');
    this.ownActor = actor;
    this.hasLostWrite = false;
    this.release();
  }

  /** Call it when this process has lost its own write: no catch-up ends before the next incarnation. */
  noteLostWrite(): void {
    this.hasLostWrite = true;
  }

  revoke(): void {
    this.ownActor = undefined;
  }

  readProvisionally(): void {
    this.provisional = true;
    this.release();
  }

  /**
   * Runs the task as soon as reads may be served. The returned function cancels it, and returns whether it was still
   * waiting: reads that have timed out must not pile up. Errors: not-ready if the partition is catching up.
   */
  whenReadable(partition: Partition, task: () => void): () => boolean {
    if (this.catchUp.isPending(partition)) {
      throw new StoreError('not-ready', this.notReadyReason(partition), { retryable: true, retryAfterS: 1 });
    }
    if (this.mayRead) task();
    else this.waiting.set(task, partition);
    return () => this.waiting.delete(task);
  }

  /** Why this node does not serve the partition. */
  notReadyReason(partition: Partition): string {
    return this.catchUp.isPending(partition) ? `this node ${CATCHING_UP}` : NO_INCARNATION;
  }

  get mayRead(): boolean {
    return this.ownActor !== undefined || this.provisional;
  }

  private release(): void {
    this.starting = false;
    const tasks = this.waiting;
    this.waiting = new Map();
    // If the partition turned out to lack data, the read is dropped, and times out.
    for (const [task, partition] of tasks) if (!this.catchUp.isPending(partition)) task();
  }
}
