/**
 * Anti-entropy (Dynamo 4.7): the owners of a partition compare their replicas in the background, so that they converge
 * even if a hint is lost and nobody reads the key.
 *
 * Dynamo finds differences with Merkle trees. Here, as in DottedDB, each write has a unique *dot*, and each replica has
 * a *clock*: the set of all dots that it has seen. The difference of two clocks is exactly the missing writes. Each
 * owner pulls those for itself, at the rate at which it can store them.
 *
 * This file decides when to sync, and `./sync-session.ts` runs one sync. The other half, in which the peer replies, is
 * in `./messages/`. The same syncs fill a new owner, and a node that has lost its data.
 */

import { type DotSet, EMPTY_DOTS } from '../../../core/causality/dot-set.ts';
import type { NodeId, Partition } from '../../../core/ids.ts';
import { type Clock, type Random, sleep } from '../../../platform/contracts/ports.ts';
import { BackgroundJob, idle } from '../../../platform/scheduling/background-job.ts';
import type { MembershipView } from '../../membership/membership-view.ts';
import type { PartitionReplica } from '../../replica/partition/partition-replica.ts';
import { storeErrorOf } from '../../replica/partition/record-errors.ts';
import { isSameSyncPoint, type SyncPoint } from './in-sync-peers.ts';
import { runOrLog, SyncSession, type SyncSessionDeps } from './sync-session.ts';

export interface AntiEntropyDeps extends SyncSessionDeps {
  readonly random: Random;
  /** Work that belongs to each round: see `src/replication/recovery/recovery.ts`. */
  readonly recovery: { pruneRetired(): void; restoreDamaged(): Promise<void> };
}

/** The poll interval until this node has its incarnation. */
const STARTUP_POLL_MS = 50;
/** The mean interval of syncs with a peer (±50 % jitter), and the same while a partition cannot be served yet. */
const ROUND_MS = 2000;
const CATCH_UP_ROUND_MS = 200;
/** The sync with a peer that is back begins within this time. */
const RETURN_MS = 200;
/** While partitions change their owners, a slow peer delays the others no longer than this. */
const SLOW_MS = 300;
/** Keys per partition and round that are checked for a context which the clock now covers; and keys per step. */
const STRIPPED_PER_ROUND = 500;
const STRIPPED_PER_STEP = 250;
/** As long as it removes contexts, stripping continues for this long in each round. */
const STRIP_SLICE_MS = 1000;
/** Writes stay in the dot logs for at least this long, if there is room: an idle feed polls only every 5 s. */
const TRIM_MS = 7000;
const STRIP_PACE = { pauseMs: 2 };

/**
 * Runs a round every few seconds: syncs with the owners that are due, and then the work that waits for syncs.
 *
 * Nothing happens before this node has its incarnation: its folder may be an older copy, which must be examined before
 * anything is compared with it (rule agreed-retirement).
 */
export class AntiEntropy {
  private readonly peers: SyncSchedule;
  private readonly job: BackgroundJob;
  /** Syncs with slow peers, which continue in parallel to the rounds. */
  private readonly slow = new Map<NodeId, Promise<void>>();
  private readonly session: SyncSession;
  /** The state at the last complete cleanup. */
  private cleanedAt: SyncPoint | undefined;
  /** When the dot logs were last trimmed, and the clocks at that time. */
  private trimmedMs = Number.NEGATIVE_INFINITY;
  private readonly trimmedClocks = new WeakMap<PartitionReplica, DotSet>();

  constructor(private readonly deps: AntiEntropyDeps) {
    this.peers = new SyncSchedule(deps.clock, deps.random);
    this.job = new BackgroundJob(deps.clock, () => this.run().then(() => idle(this.untilRoundMs)));
    this.session = new SyncSession(deps, {
      complete: (peer) => this.peers.noteReplied(peer),
      notReady: (peer) => this.connected(peer),
    });
  }

  get rounds(): number {
    return this.session.count;
  }

  get pulled(): SyncSession['pulled'] {
    return this.session.pulled;
  }

  start(): void {
    this.job.wake(this.untilRoundMs);
  }

  /** Resolves when nothing more is written to the store. Stop the calls to other nodes, or it waits for them. */
  async stop(): Promise<void> {
    this.job.stop();
    this.session.stop();
    this.deps.scan.stop();
    this.deps.steps.stop();
    await this.job.lastStep;
    await Promise.all(this.slow.values());
  }

  /** Call it when the peer is reachable again: both sides may have missed writes. */
  connected(peer: NodeId): void {
    this.peers.reconnected(peer);
    this.job.wake(this.untilRoundMs);
  }

  /** The peer's own request has shown that nothing differs. That saves a sync, unless something waits for one. */
  noteInSync(peer: NodeId): void {
    if (!this.isUrgent && !this.deps.stability.isAwaited) this.peers.noteInSync(peer);
  }

  /** Call it when the cluster state has changed: there may be partitions to fetch or to hand over. */
  viewChanged(): void {
    if (!this.deps.steps.isDue) return;
    this.peers.expedite();
    this.job.wake(this.untilRoundMs);
  }

  /** Whether partitions wait for syncs: after a loss of data, or because they change their owners. */
  private get isUrgent(): boolean {
    return !this.deps.catchUp.isDone || this.deps.steps.isDue;
  }

  private get untilRoundMs(): number {
    if (!this.hasIncarnation) return STARTUP_POLL_MS;
    const { clock, scan } = this.deps;
    return scan.isInterrupted ? 0 : Math.max(0, this.peers.nextMs - clock.monotonicMs());
  }

  private get hasIncarnation(): boolean {
    return this.deps.servingState.actor !== undefined;
  }

  private async run(): Promise<void> {
    const { currentView, self, scan, recovery } = this.deps;
    if (!this.hasIncarnation) return;
    try {
      await scan.run(currentView()?.partitionsOf(self) ?? []);
      if (this.job.isStopped) return;
      recovery.pruneRetired();
      await this.syncWith(this.duePeers());
      if (this.job.isStopped) return;
      await this.deps.steps.run();
      if (this.job.isStopped) return;
      recovery.pruneRetired();
      await recovery.restoreDamaged();
      if (!this.job.isStopped) await this.cleanUp();
    } catch (error) {
      this.warn(error);
    }
  }

  /**
   * All peers while this node catches up: a partition is served after a sync with every other owner (rule
   * catch-up-after-loss).
   */
  private duePeers(): readonly NodeId[] {
    const { partners } = this;
    const due = this.peers.take(partners, this.isUrgent ? CATCH_UP_ROUND_MS : ROUND_MS);
    return this.deps.catchUp.isDone ? due : [...new Set([...partners, ...due])];
  }

  private get partners(): readonly NodeId[] {
    const { self, currentView } = this.deps;
    return currentView()?.partnersOf(self) ?? [];
  }

  /** The owners that came back, or got their incarnation, while this node fetches what it has lost. */
  private readonly latePeers = (replied: readonly NodeId[]): readonly NodeId[] => {
    if (this.deps.catchUp.isDone) return [];
    return this.peers.takeDue(
      this.partners.filter((peer) => !replied.includes(peer)),
      CATCH_UP_ROUND_MS,
    );
  };

  /**
   * Sequential, because what one peer has sent need not be fetched from the next. While partitions are moving to this
   * node, it fetches different ones from all peers in parallel, but never one partition from two (rule
   * adopt-clock-last).
   */
  private async syncWith(peers: readonly NodeId[]): Promise<void> {
    if (!this.deps.steps.isDue) {
      await this.session.run(peers, this.latePeers);
      return;
    }
    for (const peer of peers) {
      if (!this.slow.has(peer)) this.slow.set(peer, this.syncInBackground(peer));
    }
    await Promise.race([Promise.all(this.slow.values()), sleep(this.deps.clock, SLOW_MS)]);
  }

  private async syncInBackground(peer: NodeId): Promise<void> {
    try {
      await this.session.run([peer]);
    } catch (error) {
      this.warn(error);
    } finally {
      this.slow.delete(peer);
    }
  }

  /** Rethrows other errors: a broken store or invariant stops the process. */
  private warn(error: unknown): void {
    this.deps.logger.warn({ reason: storeErrorOf(error).message }, 'an exchange with other owners failed');
  }

  /** Drops contexts that the clocks now cover, siblings that have lost, and dot log entries that all owners have. */
  private async cleanUp(): Promise<void> {
    const { replicas, currentView, self, logger, inSync } = this.deps;
    const view = currentView();
    if (view === undefined) return;
    this.session.endCatchUp(view);
    // In every round, because a late reply can bring one back.
    for (const replica of replicas.all()) replica.sync.forgetFormerPeers(view, self);
    const current = inSync.current();
    if (isSameSyncPoint(this.cleanedAt, current)) return;
    const areLogsHalfFull = [...replicas.all()].some(({ dotLog }) => dotLog.isHalfFull);
    if (areLogsHalfFull) this.trimDotLogs(view);
    let isClean = !areLogsHalfFull;
    const endMs = this.deps.clock.monotonicMs() + STRIP_SLICE_MS;
    for (const partition of view.partitionsOf(self)) {
      if (replicas.of(partition).contexts.count > 0)
        await runOrLog(logger, partition, () => this.strip(partition, endMs));
      if (this.job.isStopped) return;
      const replica = replicas.of(partition);
      const hasLosers = !replica.dropLosers();
      const areDeletesNamed = this.nameDeletes(view, replica);
      isClean &&= !hasLosers && areDeletesNamed && replica.contexts.count === 0;
    }
    this.cleanedAt = isClean ? current : undefined;
  }

  /** Trims all of them: otherwise the first partitions would always make the room, and remember nothing. */
  private trimDotLogs(view: MembershipView): void {
    const { self, replicas, clock } = this.deps;
    if (clock.monotonicMs() < this.trimmedMs + TRIM_MS) return;
    this.trimmedMs = clock.monotonicMs();
    for (const replica of view.partitionsOf(self).map((partition) => replicas.of(partition))) {
      const others = view.allOwnersOf(replica.partition).filter(({ id }) => id !== self);
      const known = others.map(({ id }) => replica.sync.peer(id).theirs ?? EMPTY_DOTS);
      replica.dotLog.forgetKnown([...known, this.trimmedClocks.get(replica) ?? EMPTY_DOTS]);
      this.trimmedClocks.set(replica, replica.causalClock);
    }
  }

  /** False if deletes from a full comparison still have no dot. */
  private nameDeletes(view: MembershipView, replica: PartitionReplica): boolean {
    const { self, servingState } = this.deps;
    const { partition, sync } = replica;
    if (!sync.unnamedDeletes.exist) return true;
    const actor = servingState.actorOf(partition);
    if (actor === undefined || sync.pull !== undefined || view !== this.deps.currentView()) return false;
    const others = view.allOwnersOf(partition).filter(({ id, state }) => id !== self && state !== 'down');
    const peers = others.map(({ id }) => sync.peer(id));
    sync.unnamedDeletes.nameIfLost(peers, replica.nextDot(actor));
    return !sync.unnamedDeletes.exist;
  }

  /**
   * A full comparison leaves a context with every key that it merges, and each small one is written once more without it.
   * So this runs in steps, and waits until the pull is complete: before that, the clock covers none.
   */
  private async strip(partition: Partition, endMs: number): Promise<void> {
    const { replicas, pacer, clock } = this.deps;
    if (replicas.of(partition).sync.pull !== undefined) return;
    const pace = pacer.job(STRIP_PACE);
    for (let keys = STRIPPED_PER_STEP; !this.job.isStopped; keys += STRIPPED_PER_STEP) {
      const { contexts } = replicas.of(partition);
      const { count } = contexts;
      const hasMore = contexts.strip(STRIPPED_PER_STEP) >= STRIPPED_PER_STEP && keys < STRIPPED_PER_ROUND;
      const makesProgress = contexts.count > 0 && contexts.count < count;
      if (!hasMore && !(makesProgress && clock.monotonicMs() < endMs)) return;
      await pace.rest();
    }
  }
}

/** When the next sync with each peer is due. Intervals have jitter, so that nodes do not all sync at the same time. */
class SyncSchedule {
  private readonly dueMs = new Map<NodeId, number>();
  /** Peers that have shown their clocks of all common partitions over the current connection. */
  private readonly replied = new Set<NodeId>();

  constructor(
    private readonly clock: Clock,
    private readonly random: Random,
  ) {}

  expedite(): void {
    for (const peer of this.dueMs.keys()) this.reconnected(peer);
  }

  reconnected(peer: NodeId): void {
    this.replied.delete(peer);
    this.dueMs.set(peer, this.clock.monotonicMs() + RETURN_MS * this.random.next());
  }

  noteReplied(peer: NodeId): void {
    this.replied.add(peer);
  }

  /** The peer's sync replaces this node's, unless this node has yet to see the peer's clocks since it reconnected. */
  noteInSync(peer: NodeId): void {
    if (this.replied.has(peer)) this.postpone(peer, ROUND_MS);
  }

  /** Takes the peers that are due, or will be soon, to save wake-ups. Each of `peers` is scheduled again. */
  take(peers: readonly NodeId[], roundMs: number): readonly NodeId[] {
    const soonMs = this.clock.monotonicMs() + roundMs / 4;
    const taken = [...this.dueMs].filter(([, atMs]) => atMs <= soonMs).map(([peer]) => peer);
    for (const peer of taken) this.dueMs.delete(peer);
    for (const peer of peers) if (!this.dueMs.has(peer)) this.postpone(peer, roundMs);
    return taken;
  }

  takeDue(peers: readonly NodeId[], roundMs: number): readonly NodeId[] {
    const nowMs = this.clock.monotonicMs();
    const due = peers.filter((peer) => (this.dueMs.get(peer) ?? Number.POSITIVE_INFINITY) <= nowMs);
    for (const peer of due) this.postpone(peer, roundMs);
    return due;
  }

  get nextMs(): number {
    return Math.min(this.clock.monotonicMs() + ROUND_MS, ...this.dueMs.values());
  }

  private postpone(peer: NodeId, roundMs: number): void {
    this.dueMs.set(peer, this.clock.monotonicMs() + roundMs * (0.5 + this.random.next()));
  }
}
