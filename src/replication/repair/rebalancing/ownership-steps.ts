import { isSubset, union } from '../../../core/causality/dot-set.ts';
import type { Member, PartitionOwners } from '../../../core/cluster/cluster-state.ts';
import { isNeeded, isOwnershipStable, standbysOf } from '../../../core/cluster/ownership-change.ts';
import type { Epoch, Partition } from '../../../core/ids.ts';
import { StoreError } from '../../../platform/contracts/errors.ts';
import type { MembershipView } from '../../membership/membership-view.ts';
import type { HintStore } from '../../replica/hints/hint-store.ts';
import type { RepairDeps } from '../repair-deps.ts';

export type PartitionSteps = readonly (readonly [Partition, Epoch])[];

export interface OwnershipStepsDeps
  extends RepairDeps<'self' | 'store' | 'replicas' | 'clock' | 'pacer' | 'logger' | 'currentView'> {
  readonly hints: Pick<HintStore, 'isEmpty'>;
  /** Drains this node: it still serves while clients and other nodes switch to others. False cancels that. */
  readonly drain: (isDraining: boolean) => void;
  readonly drainNoticeMs: number;
  /** Reports to the metadata group that this node has done its part. Errors: no-leader, conflict. */
  readonly propose: (partitions: PartitionSteps, hasLeft: boolean) => Promise<void>;
}

/** Keys removed in one step of a drop. */
const KEYS_PER_STEP = 100;
const PACE = { pauseMs: 2 };
const TIME_SLICE_MS = 1000;

/**
 * This node's part in moving partitions ({@link ../../../core/cluster/ownership-change.ts}):
 *
 * 1. As a next owner it has to sync with every current one, after that one has stopped serving earlier views. The sync
 *    itself is ordinary anti-entropy, and this class only checks that it has happened. Owners that stay sync too,
 *    because a write may have been acknowledged only by those that leave.
 * 2. Once the partition is switched, it has to reject earlier views.
 * 3. As a former owner it keeps its replica until every current one has all of it on disk (rule drop-after-handover),
 *    and then drops it.
 * 4. As a standby of a suspended partition it hands over its replica in the same way, but keeps it.
 */
export class OwnershipSteps {
  private drainedMs: number | undefined;
  private isStopped = false;

  constructor(private readonly deps: OwnershipStepsDeps) {}

  stop(): void {
    this.isStopped = true;
  }

  /** Whether this node has something to do, so that syncs should come soon. */
  get isDue(): boolean {
    const view = this.deps.currentView();
    return view !== undefined && (!isOwnershipStable(view.state) || this.hasLeft(view));
  }

  /** The current owners with which a next one has yet to sync since they began to reject earlier views. */
  waitsFor(view: MembershipView, partition: Partition): readonly Member[] {
    const replica = this.deps.replicas.of(partition);
    const since = view.since(partition);
    return view
      .servingOwnersOf(partition)
      .filter(
        ({ id, state }) =>
          id !== this.deps.self && state !== 'down' && replica.sync.peer(id).completedSync?.since !== since,
      );
  }

  /** Takes the steps that are due, and reports them to the metadata group. Errors: storage-failed. */
  async run(): Promise<void> {
    const { currentView, self, store, propose, logger } = this.deps;
    const view = currentView();
    const own = view?.member(self);
    if (own !== undefined && own.state !== 'leaving') this.stay();
    if (view === undefined || own === undefined || !this.isDue) return;
    const steps: [Partition, Epoch][] = [];
    const endMs = this.deps.clock.monotonicMs() + TIME_SLICE_MS;
    for (const partition of view.partitionsHeldBy(self)) {
      const owners = view.state.ownership[partition];
      // The view may have changed during the previous partitions. This node may even be an owner of this one again.
      if (owners === undefined || currentView()?.since(partition) !== owners.since) continue;
      if (!(await this.isDone(view, own, partition, owners, endMs))) continue;
      steps.push([partition, owners.since]);
    }
    const hasLeft = this.hasLeft(view) && this.isDrained();
    if (this.isStopped || (steps.length === 0 && !hasLeft)) return;
    // What this node reports must hold after a crash as well: its data, and the view that it is based on.
    await store.durable(store.lastSequence, 'flush');
    try {
      await propose(steps, hasLeft);
    } catch (error) {
      if (!(error instanceof StoreError)) throw error;
      logger.debug({ reason: error.message }, 'a change of owners waits for the metadata group');
    }
  }

  private async isDone(
    view: MembershipView,
    { number }: Member,
    partition: Partition,
    owners: PartitionOwners,
    endMs: number,
  ): Promise<boolean> {
    const { change, suspended, former = [] } = owners;
    if (former.includes(number))
      return this.hasHandedOver(view, partition, 'each') && this.hasDropped(partition, endMs);
    if (standbysOf(owners).includes(number))
      return !suspended?.done.includes(number) && this.hasHandedOver(view, partition, 'any');
    if (change === undefined || change.done.includes(number)) return false;
    if (change.stage === 'switched') return this.deps.replicas.ownership.rejectsEarlierStages(partition, view.epoch);
    return change.others.includes(number) && this.waitsFor(view, partition).length === 0;
  }

  /** Whether a leaving member no longer holds data, for itself or for others, and has no vote. */
  private hasLeft(view: MembershipView): boolean {
    const { self, hints } = this.deps;
    const own = view.member(self);
    return own?.state === 'leaving' && hints.isEmpty && !isNeeded(view.state, own);
  }

  /** Waits until clients have switched to other nodes, since a node that has left can serve no request. */
  private isDrained(): boolean {
    const { clock, drain, drainNoticeMs } = this.deps;
    const nowMs = clock.monotonicMs();
    if (this.drainedMs === undefined) {
      this.drainedMs = nowMs;
      drain(true);
    }
    return nowMs - this.drainedMs >= drainNoticeMs;
  }

  /** Cancels the drain if an operator has cancelled the `leave` at the last moment. */
  private stay(): void {
    if (this.drainedMs === undefined) return;
    this.drainedMs = undefined;
    this.deps.drain(false);
  }

  /**
   * Whether this node takes no more writes of the partition, and each of those that it took is at `each` owner, or at
   * `any`. A standby keeps its replica, and must not wait for an owner whose full disk the move is meant to relieve.
   */
  private hasHandedOver(view: MembershipView, partition: Partition, owners: 'each' | 'any'): boolean {
    const { replicas, store } = this.deps;
    if (!replicas.ownership.rejectsEarlierStages(partition, view.epoch)) return false;
    const causalClock = store.causalClock(partition);
    if (causalClock.length === 0) return true;
    const since = view.since(partition);
    const live = view.allOwnersOf(partition).filter(({ state }) => state !== 'down');
    const syncs = live.map(({ id }) => replicas.of(partition).sync.peer(id).latestSync);
    const clocks = syncs.flatMap((sync) => (sync?.since === since ? [sync.causalClock] : []));
    if (clocks.length < live.length) return false;
    const needed = owners === 'any' && clocks.length > 0 ? [clocks.reduce(union)] : clocks;
    return needed.every((theirs) => isSubset(causalClock, theirs));
  }

  private async hasDropped(partition: Partition, endMs: number): Promise<boolean> {
    const { replicas, store, clock, logger } = this.deps;
    if (store.causalClock(partition).length > 0) {
      logger.info({ partition }, 'the new owners have all of the partition: its copy here is dropped');
      replicas.beginDrop(partition);
    }
    const replica = replicas.of(partition);
    const job = this.deps.pacer.job(PACE);
    for (;;) {
      if (store.hasBacklog) return false;
      if (!replica.discardNext(KEYS_PER_STEP)) return true;
      await job.rest();
      if (this.isStopped || clock.monotonicMs() >= endMs) return false;
    }
  }
}
