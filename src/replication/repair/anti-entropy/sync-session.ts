import { ByteWriter, tryDecode } from '../../../core/bytes.ts';
import { type DotSet, isSubset } from '../../../core/causality/dot-set.ts';
import type { NodeId, Partition } from '../../../core/ids.ts';
import type { Logger } from '../../../platform/contracts/ports.ts';
import type { FailureDetector } from '../../membership/failure-detection/failure-detector.ts';
import type { CatchUp } from '../../membership/joining/catch-up.ts';
import type { MembershipView } from '../../membership/membership-view.ts';
import type { ServingState } from '../../membership/serving-state.ts';
import { storeErrorOf } from '../../replica/partition/record-errors.ts';
import type { OwnershipSteps } from '../rebalancing/ownership-steps.ts';
import type { CausalStability } from './causal-stability.ts';
import type { ContentChecks } from './content-checks.ts';
import { ContentRepair } from './content-repair.ts';
import type { ContentScan } from './content-scan.ts';
import type { InSyncPeers } from './in-sync-peers.ts';
import { type PartitionDigest, readSyncReply, SYNC, type SyncReply, writeSyncRequest } from './messages/sync.ts';
import { isPeerUnchanged } from './messages/unchanged.ts';
import { PartitionPull, type PullDeps } from './partition-pull.ts';

export interface SyncSessionDeps extends PullDeps {
  readonly detector: FailureDetector;
  readonly digest: (causalClock: DotSet) => bigint;
  /** What this node must resync before it serves (rule catch-up-after-loss). */
  readonly catchUp: CatchUp;
  readonly servingState: ServingState;
  /** Called before a resynced partition is served again. */
  readonly caughtUp: (partition: Partition) => void;
  readonly waitsFor: (view: MembershipView, partition: Partition) => readonly unknown[];
  readonly contents: ContentChecks;
  readonly scan: ContentScan;
  readonly steps: OwnershipSteps;
  readonly inSync: InSyncPeers;
  readonly stability: Pick<CausalStability, 'isAwaited'>;
}

export interface SyncListener {
  /** The peer has shown its clock of every partition that both have. */
  complete(peer: NodeId): void;
  /** The peer has no incarnation yet, and will have one soon. */
  notReady(peer: NodeId): void;
}

const CALL_MS = 5000;

interface Round {
  readonly view: MembershipView;
  /**
   * The partitions that were lost when the round began. Earlier clocks say nothing about later losses (rule
   * catch-up-after-loss).
   */
  readonly lost: ReadonlySet<Partition>;
  /** By peer, the clocks that it has shown, until they are processed. */
  readonly peerClocks: Map<NodeId, Map<Partition, DotSet>>;
}

/**
 * One sync with other owners, about all partitions that this node has in common with them. If both were equal at the
 * last sync and neither has changed since, one request is enough ({@link InSyncPeers}). Otherwise:
 *
 * 1. It requests their clocks.
 * 2. It pulls what they have and this node lacks ({@link PartitionPull}), one partition after the other: one that was
 *    lost is served again as soon as it is complete, and does not wait for the others.
 * 3. Where clocks are equal, contents must be equal too: it compares their hashes, and repairs differences
 *    ({@link ContentRepair}).
 */
export class SyncSession {
  private isStopped = false;
  count = 0;
  readonly pulled = { keys: 0, bytes: 0, comparisons: 0 };

  constructor(
    private readonly deps: SyncSessionDeps,
    private readonly listener: SyncListener,
  ) {}

  stop(): void {
    this.isStopped = true;
  }

  /** `latePeers`: returns peers that have become available only now, given those that have shown their clocks. */
  async run(
    peers: readonly NodeId[],
    latePeers: (peerClocks: readonly NodeId[]) => readonly NodeId[] = () => [],
  ): Promise<void> {
    const { currentView, self, catchUp, contents } = this.deps;
    const view = currentView();
    if (view === undefined) return;
    const lost = new Set(view.partitionsHeldBy(self).filter((partition) => catchUp.isPending(partition)));
    const round: Round = { view, lost, peerClocks: new Map() };
    const { peerClocks } = round;
    await this.requestClocks(round, peers);
    while ([...peerClocks.values()].some(({ size }) => size > 0)) {
      for (const partition of this.pullOrder(round)) {
        const mayContinue = !this.isStopped && (await this.pull(round, partition));
        if (!mayContinue) return;
        await this.requestClocks(round, latePeers([...peerClocks.keys()]));
      }
    }
    for (const peer of peerClocks.keys()) {
      for (const partition of contents.due(peer)) {
        if (this.isStopped) return;
        await new ContentRepair(this.deps, view, peer, partition).run();
      }
    }
  }

  private async requestClocks(round: Round, peers: readonly NodeId[]): Promise<void> {
    const { self, detector, clock, replicas } = this.deps;
    const { view } = round;
    for (const peer of peers) {
      if (this.isStopped) return;
      if (await this.isUnchanged(view, peer)) {
        this.count++;
        this.listener.complete(peer);
        continue;
      }
      if (this.isStopped) return;
      const common = view.partitionsHeldBy(self).filter((partition) => view.holds(peer, partition));
      if (!detector.isUp(peer, clock.monotonicMs())) {
        // An unreachable peer is compared by its last known clock, so that its reported lag keeps growing.
        for (const replica of common.map((partition) => replicas.of(partition))) {
          const { theirs } = replica.sync.peer(peer);
          if (theirs !== undefined) replica.sync.peer(peer).compared(replica.causalClock, theirs, clock.monotonicMs());
        }
        continue;
      }
      if (common.length === 0) continue;
      this.count++;
      const clocks = await this.compareClocks(view, peer, common);
      if (this.isStopped) return;
      if (clocks.size === common.length) this.listener.complete(peer);
      if (clocks.size > 0) round.peerClocks.set(peer, clocks);
      this.completeCovered(round, peer, [...clocks.keys()]);
    }
  }

  /** The order rotates while partitions move or the disk is full: a sync may then end before the last partition. */
  private pullOrder({ peerClocks }: Round): readonly Partition[] {
    const { store, steps } = this.deps;
    const partitions = [...new Set([...peerClocks.values()].flatMap((clocks) => [...clocks.keys()]))];
    const first = store.hasSpaceFor(1) && !steps.isDue ? 0 : this.count % partitions.length;
    return [...partitions.slice(first), ...partitions.slice(0, first)];
  }

  /** Pulls the partition from one peer after the other. Returns false if the disk is full. */
  private async pull(round: Round, partition: Partition): Promise<boolean> {
    const { self, replicas, store, logger } = this.deps;
    const { view, peerClocks } = round;
    const replica = replicas.of(partition);
    for (const [peer, clocks] of peerClocks) {
      const theirs = clocks.get(partition);
      clocks.delete(partition);
      // Never pulls from two peers in parallel (rule adopt-clock-last).
      if (theirs === undefined || isSubset(theirs, replica.causalClock)) continue;
      if (!view.owns(self, partition) || replica.sync.pull !== undefined) continue;
      const pull = new PartitionPull(this.deps, view, peer, partition, this.pulled);
      await runOrLog(logger, partition, () => pull.run());
      if (this.isStopped) return false;
      replica.sync.unnamedDeletes.forgetIfNamed();
      // What one owner has sent may be everything that others have shown.
      for (const other of peerClocks.keys()) this.completeCovered(round, other, [partition]);
      if (!store.hasSpaceFor(1)) return false;
      // A silent peer must not cost a timeout for each partition.
      if (pull.hasTimedOut) clocks.clear();
    }
    return true;
  }

  private async isUnchanged(view: MembershipView, peer: NodeId): Promise<boolean> {
    const { inSync, catchUp, steps, calls, detector, clock, stability } = this.deps;
    // These wait for a completed sync of each partition, which the short request does not record.
    if (!catchUp.isDone || steps.isDue || stability.isAwaited) return false;
    if (!inSync.isUnchanged(peer, view.epoch) || !detector.isUp(peer, clock.monotonicMs())) return false;
    return await isPeerUnchanged(calls, peer, view.epoch, CALL_MS);
  }

  /** Returns the peer's clocks of the partitions, without those that it cannot sync now. */
  private async compareClocks(
    view: MembershipView,
    peer: NodeId,
    partitions: readonly Partition[],
  ): Promise<Map<Partition, DotSet>> {
    const { store, calls, clock, digest, replicas, contents, inSync } = this.deps;
    const begunMs = clock.monotonicMs();
    const current = inSync.current();
    const mine = partitions.map((partition) => {
      const { causalClock, content } = contents.prepare(partition);
      return { partition, causalClock, digest: digest(causalClock), content };
    });
    await store.durable(store.lastSequence, 'flush');
    const out = new ByteWriter();
    writeSyncRequest(out, { epoch: view.epoch, digests: mine });
    const outcome = await calls.request(peer, SYNC, out.view(), CALL_MS);
    if (outcome.kind === 'refused' && outcome.code === 'not-ready') this.listener.notReady(peer);
    const reply = outcome.kind === 'reply' ? tryDecode(() => readSyncReply(outcome.body)) : undefined;
    if (reply === undefined) return new Map();
    const differing = new Map(reply.differing.map((one) => [one.partition, one.causalClock]));
    const clocks = new Map<Partition, DotSet>();
    for (const { partition, causalClock } of mine) {
      if (reply.rejected.includes(partition)) continue;
      const theirs = differing.get(partition) ?? causalClock;
      const other = replicas.of(partition).sync.peer(peer);
      other.compared(causalClock, theirs, clock.monotonicMs());
      other.latestSync = { startedMs: begunMs, since: view.since(partition), causalClock: theirs };
      clocks.set(partition, theirs);
    }
    this.compareContents(peer, mine, reply);
    if (isInSync(reply) && mine.every(({ content }) => content !== undefined)) inSync.record(peer, current);
    return clocks;
  }

  private compareContents(peer: NodeId, mine: readonly PartitionDigest[], reply: SyncReply): void {
    const { differing, rejected, uncompared, mismatched } = reply;
    const others = new Set([...differing.map(({ partition }) => partition), ...rejected, ...uncompared]);
    const different = new Set(mismatched);
    for (const { partition, content } of mine) {
      if (content !== undefined && !others.has(partition))
        this.deps.contents.compared(peer, partition, !different.has(partition));
    }
  }

  /**
   * A sync is complete once this node has all that the peer's clock has. The last one ends a catch-up (rule
   * catch-up-after-loss).
   */
  private completeCovered({ view, lost }: Round, peer: NodeId, partitions: readonly Partition[]): void {
    const { catchUp, replicas } = this.deps;
    const owner = view.member(peer);
    const open = partitions.filter((partition) => {
      const replica = replicas.of(partition);
      const other = replica.sync.peer(peer);
      if (other.latestSync === undefined || !isSubset(other.latestSync.causalClock, replica.causalClock)) return false;
      other.completedSync = other.latestSync;
      other.unfinished = undefined;
      return catchUp.isPending(partition) && lost.has(partition);
    });
    if (open.length === 0 || owner === undefined) return;
    catchUp.synced(open, owner.number);
    this.serve(view, open);
  }

  private serve(view: MembershipView, partitions: readonly Partition[]): void {
    const { catchUp, servingState, caughtUp, waitsFor, self } = this.deps;
    if (servingState.safeActor === undefined) return;
    const ready = partitions.filter(
      (partition) =>
        view.owns(self, partition) && catchUp.isPending(partition) && waitsFor(view, partition).length === 0,
    );
    for (const partition of ready) caughtUp(partition);
    if (ready.length > 0) catchUp.complete(ready);
  }

  /** Call it periodically: a partition may also stop waiting because an owner was declared lost. */
  endCatchUp(view: MembershipView): void {
    const { catchUp, servingState, self, logger } = this.deps;
    if (catchUp.isDone || servingState.safeActor === undefined) return;
    const owned = view.partitionsOf(self);
    this.serve(view, owned);
    catchUp.endIfComplete(owned);
    if (catchUp.isDone) logger.info({ partitions: owned.length }, 'caught up with the other owners');
  }
}

function isInSync({ differing, rejected, uncompared, mismatched }: SyncReply): boolean {
  return differing.length + rejected.length + uncompared.length + mismatched.length === 0;
}

/** Runs a task on one partition. A damaged record there is logged, and does not block the other partitions. */
export async function runOrLog(logger: Logger, partition: Partition, task: () => void | Promise<void>): Promise<void> {
  try {
    await task();
  } catch (error) {
    const failure = storeErrorOf(error);
    // The store itself reports a full disk, and an ownership change is not an error.
    if (failure.code === 'disk-full' || failure.code === 'conflict') return;
    logger.warn({ partition, reason: failure.message }, 'could not compare or clean up a partition');
  }
}
