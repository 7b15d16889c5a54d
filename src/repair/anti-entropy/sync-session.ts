import type { Logger } from '../../contracts/ports.ts';
import { ByteWriter, tryDecode } from '../../core/bytes.ts';
import { type DotSet, isSubset } from '../../core/causality/dot-set.ts';
import type { NodeId, Partition } from '../../core/ids.ts';
import type { FailureDetector } from '../../membership/failure-detection/failure-detector.ts';
import type { CatchUp } from '../../membership/joining/catch-up.ts';
import type { MembershipView } from '../../membership/membership-view.ts';
import type { Permissions } from '../../membership/permissions.ts';
import { storeErrorOf } from '../../replica/partition/damaged-records.ts';
import type { OwnershipSteps } from '../rebalancing/ownership-steps.ts';
import { type ContentChecks, ContentRepair } from './content-repair.ts';
import type { ContentScan } from './content-scan.ts';
import type { InSyncPeers } from './in-sync-peers.ts';
import { PartitionPull, type PullDeps } from './partition-pull.ts';
import { CHECK_UNCHANGED, readSyncReply, SYNC, type SyncReply, writeSyncRequest } from './sync-messages.ts';

export interface SyncSessionDeps extends PullDeps {
  readonly self: NodeId;
  readonly detector: FailureDetector;
  readonly currentView: () => MembershipView | undefined;
  readonly digest: (causalClock: DotSet) => bigint;
  /** What this node must resync before it serves (rule catch-up-after-loss). */
  readonly catchUp: CatchUp;
  readonly permissions: Permissions;
  /** Called before a resynced partition is served again. */
  readonly caughtUp: (partition: Partition) => void;
  readonly waitsFor: (view: MembershipView, partition: Partition) => readonly unknown[];
  readonly contents: ContentChecks;
  readonly scan: ContentScan;
  readonly steps: OwnershipSteps;
  readonly inSync: InSyncPeers;
  /** Whether something waits for the time of each partition's last sync. */
  readonly isAwaited: () => boolean;
}

export interface SyncListener {
  /** The peer has shown its clock of every partition that both have. */
  complete(peer: NodeId): void;
  /** The peer has no incarnation yet, and will have one soon. */
  notReady(peer: NodeId): void;
}

interface PartitionState {
  readonly partition: Partition;
  readonly causalClock: DotSet;
  readonly content: number | undefined;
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
    private readonly options: SyncSessionDeps,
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
    const { currentView, self, catchUp, contents } = this.options;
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
        await new ContentRepair(this.options, view, peer, partition).run();
      }
    }
  }

  private async requestClocks(round: Round, peers: readonly NodeId[]): Promise<void> {
    const { self, detector, clock, replicas } = this.options;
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
        // Assumes that the peer has only what it showed last.
        for (const replica of common.map((partition) => replicas.of(partition))) {
          const { theirs } = replica.peer(peer);
          if (theirs !== undefined) replica.peer(peer).compared(replica.causalClock, theirs, clock.monotonicMs());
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

  /** On a full disk only deletes are accepted and the rest is sent in vain, so the order of partitions rotates. */
  private pullOrder({ peerClocks }: Round): readonly Partition[] {
    const { store, steps } = this.options;
    const partitions = [...new Set([...peerClocks.values()].flatMap((clocks) => [...clocks.keys()]))];
    const first = store.hasSpaceFor(1) && !steps.isDue ? 0 : this.count % partitions.length;
    return [...partitions.slice(first), ...partitions.slice(0, first)];
  }

  /** Pulls the partition from one peer after the other. Returns false if the disk is full. */
  private async pull(round: Round, partition: Partition): Promise<boolean> {
    const { self, replicas, store, logger } = this.options;
    const { view, peerClocks } = round;
    const replica = replicas.of(partition);
    for (const [peer, clocks] of peerClocks) {
      const theirs = clocks.get(partition);
      clocks.delete(partition);
      // Never pulls from two peers in parallel (rule adopt-clock-last).
      if (theirs === undefined || isSubset(theirs, replica.causalClock)) continue;
      if (!view.owns(self, partition) || replica.pull !== undefined) continue;
      const pull = new PartitionPull(this.options, view, peer, partition, this.pulled);
      await runOrLog(logger, partition, () => pull.run());
      if (this.isStopped) return false;
      // What one owner has sent may be everything that others have shown.
      for (const other of peerClocks.keys()) this.completeCovered(round, other, [partition]);
      if (!store.hasSpaceFor(1)) return false;
      // A silent peer must not cost a timeout for each partition.
      if (pull.hasTimedOut) clocks.clear();
    }
    return true;
  }

  private async isUnchanged(view: MembershipView, peer: NodeId): Promise<boolean> {
    const { inSync, catchUp, steps, calls, detector, clock, isAwaited } = this.options;
    if (
      !inSync.isUnchanged(peer, view.epoch) ||
      !catchUp.isDone ||
      steps.isDue ||
      isAwaited() ||
      !detector.isUp(peer, clock.monotonicMs())
    )
      return false;
    const outcome = await calls.request(peer, CHECK_UNCHANGED, new ByteWriter().varint(view.epoch).view(), CALL_MS);
    return outcome.kind === 'reply' && tryDecode(() => outcome.body.u8()) === 1;
  }

  /** Returns the peer's clocks of the partitions, without those that it rejects to show. */
  private async compareClocks(
    view: MembershipView,
    peer: NodeId,
    partitions: readonly Partition[],
  ): Promise<Map<Partition, DotSet>> {
    const { store, calls, clock, digest, replicas, contents, inSync } = this.options;
    const begunMs = clock.monotonicMs();
    const current = inSync.current();
    const mine = partitions.map((partition) => {
      return { partition, causalClock: replicas.of(partition).causalClock, content: contents.hashOf(partition) };
    });
    await store.durable(store.lastSequence, 'flush');
    const out = new ByteWriter();
    const digests = mine.map(({ partition, causalClock, content }) => ({
      partition,
      digest: digest(causalClock),
      content,
    }));
    writeSyncRequest(out, { epoch: view.epoch, digests });
    const outcome = await calls.request(peer, SYNC, out.view(), CALL_MS);
    if (outcome.kind === 'refused' && outcome.code === 'not-ready') this.listener.notReady(peer);
    const reply = outcome.kind === 'reply' ? tryDecode(() => readSyncReply(outcome.body)) : undefined;
    if (reply === undefined) return new Map();
    const differing = new Map(reply.differing.map((one) => [one.partition, one.causalClock]));
    const clocks = new Map<Partition, DotSet>();
    for (const { partition, causalClock } of mine) {
      if (reply.rejected.includes(partition)) continue;
      const theirs = differing.get(partition) ?? causalClock;
      const other = replicas.of(partition).peer(peer);
      other.compared(causalClock, theirs, clock.monotonicMs());
      other.latestSync = { startedMs: begunMs, since: view.since(partition), causalClock: theirs };
      clocks.set(partition, theirs);
    }
    this.compareContents(peer, mine, reply);
    if (isInSync(reply) && mine.every(({ content }) => content !== undefined)) inSync.record(peer, current);
    return clocks;
  }

  private compareContents(peer: NodeId, mine: readonly PartitionState[], reply: SyncReply): void {
    const { differing, rejected, uncompared, mismatched } = reply;
    const others = new Set([...differing.map(({ partition }) => partition), ...rejected, ...uncompared]);
    const different = new Set(mismatched);
    for (const { partition, content } of mine) {
      if (content !== undefined && !others.has(partition))
        this.options.contents.compared(peer, partition, !different.has(partition));
    }
  }

  /**
   * A sync is complete once this node has all that the peer's clock has. The last one ends a catch-up (rule
   * catch-up-after-loss).
   */
  private completeCovered({ view, lost }: Round, peer: NodeId, partitions: readonly Partition[]): void {
    const { catchUp, replicas } = this.options;
    const owner = view.member(peer);
    const open = partitions.filter((partition) => {
      const replica = replicas.of(partition);
      const other = replica.peer(peer);
      if (other.latestSync === undefined || !isSubset(other.latestSync.causalClock, replica.causalClock)) return false;
      other.completedSync = other.latestSync;
      return catchUp.isPending(partition) && lost.has(partition);
    });
    if (open.length === 0 || owner === undefined) return;
    catchUp.synced(open, owner.number);
    this.serve(view, open);
  }

  private serve(view: MembershipView, partitions: readonly Partition[]): void {
    const { catchUp, permissions, caughtUp, waitsFor, self } = this.options;
    if (permissions.safeActor === undefined) return;
    const ready = partitions.filter(
      (partition) =>
        view.owns(self, partition) && catchUp.isPending(partition) && waitsFor(view, partition).length === 0,
    );
    for (const partition of ready) caughtUp(partition);
    if (ready.length > 0) catchUp.complete(ready);
  }

  /** Call it periodically: a partition may also stop waiting because an owner was declared lost. */
  endCatchUp(view: MembershipView): void {
    const { catchUp, permissions, self, logger } = this.options;
    if (catchUp.isDone || permissions.safeActor === undefined) return;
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
    logger.warn({ partition, reason: failure.message }, 'a partition could not be compared or tidied');
  }
}
