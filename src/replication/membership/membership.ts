import type { ClusterState, Member } from '../../core/cluster/cluster-state.ts';
import { type Epoch, type NodeId, type Partition, partition } from '../../core/ids.ts';
import { FatalError } from '../../platform/contracts/errors.ts';
import type { Logger, PeerRejection } from '../../platform/contracts/ports.ts';
import type { Calls } from '../../platform/rpc/calls.ts';
import { RELEASE_MIN } from '../../platform/rpc/protocol.ts';
import { LATEST_FORMAT } from '../../storage/folder-format/identity.ts';
import { CompactionTurns } from './compaction-turns.ts';
import { type Condition, FailureDetector, HEARTBEAT_MS } from './failure-detection/failure-detector.ts';
import { HEARTBEAT, Heartbeats, PauseDetector } from './failure-detection/heartbeats.ts';
import { PeerClocks, SKEW_MS_MAX } from './failure-detection/peer-clocks.ts';
import { Vitals } from './failure-detection/vitals.ts';
import { CatchUp } from './joining/catch-up.ts';
import type { DataFolder } from './joining/data-folder.ts';
import { FlushedLogs } from './joining/flushed-logs.ts';
import type { Incarnation } from './joining/incarnation.ts';
import type { JoinProblem } from './joining/join-cluster.ts';
import { leaderAdvice } from './joining/lost-folders.ts';
import type { UpgradeObstacle } from './joining/skipped-release.ts';
import { MembershipView } from './membership-view.ts';
import { Peers } from './peers.ts';
import { PropertySync } from './property-sync.ts';
import { Proposals } from './proposals.ts';
import { GroupMembership, type MembershipOptions } from './raft-group/group-membership.ts';
import type { MetadataGroup } from './raft-group/metadata-group.ts';
import { RAFT } from './raft-group/metadata-group.ts';
import { ServingState } from './serving-state.ts';

/** How long reads wait for a metadata leader. Then a data folder that is not empty serves them provisionally. */
const PROVISIONAL_AFTER_MS = 5000;
const PROVISIONAL_RETRY_MS = 500;
/**
 * How long a node that has reached a foreign cluster searches for its own, before it exits. `StaleFolderCheck` waits
 * longer than this for silent peers, so a node with the wrong folder exits before it can get an incarnation.
 */
const FIND_OWN_MS = 500;

/** Logged for each partition that has fewer objects on disk than were written. */
export const OBJECTS_VANISHED =
  'the disk has lost objects of a partition: it is not served until it has resynced with every other owner';

/**
 * What a node knows about its cluster. There are two sources, and neither changes the other:
 *
 * - Members, owners and settings are *agreed*, by Raft (`raft-group/`). Each new cluster state becomes a {@link
 *   MembershipView}, which requests read without waiting for the group. {@link Proposals} changes it.
 * - Which peers are up is *observed*, by each node for itself, from heartbeats (`failure-detection/`). That decides
 *   whom a request asks, but only an operator removes a member.
 *
 * At its start, a node finds its cluster, checks that its data folder is the latest, and gets an incarnation
 * (`joining/`). Until then, {@link ServingState} limits what it serves.
 */
export class Membership {
  readonly detector = new FailureDetector();
  readonly catchUp: CatchUp;
  readonly servingState: ServingState;
  readonly peerClocks: PeerClocks;
  readonly pauseDetector: PauseDetector;
  readonly vitals: Vitals;
  readonly properties: PropertySync;
  readonly proposals: Proposals;
  private readonly groupMembership: GroupMembership;
  private readonly peers: Peers;
  private readonly flushedLogs: FlushedLogs;
  private readonly compactionTurns: CompactionTurns;
  private heartbeats: Heartbeats | undefined;
  private isStopped = false;
  private hasSeenQuorums = false;
  private isClockRight = true;
  isDraining = false;
  private current: MembershipView | undefined;
  /** The state of the current view, as the metadata group has it. */
  private recorded: ClusterState | undefined;
  /** Peers whose data folders belong to another cluster than this node's. */
  private readonly foreignPeers = new Set<NodeId>();
  /** Peers that run, but with a release that is incompatible with this one. */
  private readonly tooOld = new Set<NodeId>();
  /** Whether one of them has rejected this node, which now searches for members of its own cluster. */
  private isSearchingCluster = false;
  private readonly epochWaiters = new Map<() => void, Epoch>();

  constructor(private readonly options: MembershipOptions) {
    this.catchUp = new CatchUp(options.store);
    this.servingState = new ServingState(this.catchUp);
    this.peers = new Peers({ ...options, onAddresses: () => this.updateView() });
    this.flushedLogs = new FlushedLogs(options.store, () => this.metadata?.id);
    this.peerClocks = new PeerClocks(options.clock);
    this.pauseDetector = new PauseDetector(options.clock);
    this.vitals = new Vitals({
      ...options,
      detector: this.detector,
      members: () => this.current?.state.members ?? [],
      flushMs: () => options.store.stats().flushMs,
    });
    this.properties = new PropertySync({
      ...options,
      detector: this.detector,
      pauseDetector: this.pauseDetector,
      state: () => this.current?.state,
      leader: () => this.leader,
      voters: () => this.metadata?.voters ?? [],
      isStarting: () => !this.proposals.hasSession && !this.properties.isInformed,
      waitForEpoch: (epoch, withinMs) => this.waitForEpoch(epoch, withinMs),
      onFetched: () => this.current && this.setView(this.current.state),
    });
    this.proposals = new Proposals({
      ...options,
      peerClocks: this.peerClocks,
      properties: this.properties,
      metadata: () => this.metadata,
      state: () => this.current?.state,
      isStopped: () => this.isStopped,
    });
    this.compactionTurns = new CompactionTurns({ ...options, detector: this.detector, peers: () => this.peers.ids });
    this.groupMembership = new GroupMembership({
      ...options,
      catchUp: this.catchUp,
      peers: this.peers,
      flushedLogs: this.flushedLogs,
      nowMs: () => this.peerClocks.nowMs(),
      onState: (state) => this.onState(state),
      onIncarnation: (incarnation) => this.onIncarnation(incarnation),
      effectiveAt: () => this.proposals.effectiveAt(),
      mayLead: (node) => this.detector.mayCoordinate(node, options.clock.monotonicMs()),
    });
  }

  get logger(): Logger {
    return this.options.logger;
  }

  get folder(): Pick<DataFolder, 'format' | 'hasFormat' | 'onPeerFormat'> {
    return this.groupMembership.folder;
  }

  get upgradeObstacle(): UpgradeObstacle | undefined {
    return this.groupMembership.upgradeObstacle;
  }

  get view(): MembershipView | undefined {
    return this.current;
  }

  /** Set while the node waits for admission: the command that admits it, or why that is not possible yet. */
  get admission(): string | undefined {
    return this.groupMembership.admission;
  }

  get whyNoView(): string {
    const { admission, options } = this;
    return admission === undefined
      ? (this.joinProblem?.problem ?? 'the cluster state is not known yet')
      : `${options.self} waits to be admitted: ${admission}`;
  }

  get joinProblem(): JoinProblem | undefined {
    return this.groupMembership.joinProblem;
  }

  get leaderAdvice(): string {
    return leaderAdvice(this.metadata?.lostVoters ?? [], this.options);
  }

  hasLostFolder(node: NodeId): boolean {
    return this.groupMembership.lostFolders.hasLost(node);
  }

  get metadata(): MetadataGroup | undefined {
    return this.groupMembership.current;
  }

  get leader(): NodeId | undefined {
    return this.metadata?.leader;
  }

  get raftMetrics(): MetadataGroup['metrics'] | undefined {
    return this.metadata?.metrics;
  }

  /** Call it before anything is sent. Errors: FatalError (2) if the data folder belongs to another node or cluster. */
  async claimStore(): Promise<void> {
    await this.groupMembership.claimFolder();
    for (const partition of this.options.store.vanished) {
      this.logger.error({ partition }, OBJECTS_VANISHED);
      this.catchUp.markLost(partition);
    }
  }

  serve(calls: Calls): void {
    this.groupMembership.serve(calls);
    this.properties.serve(calls);
    calls.listen(RAFT, (from, body) => this.metadata?.received(from, body));
    calls.listen(HEARTBEAT, (from, body) => {
      this.heartbeats?.received(from, body);
      this.checkClock();
      this.checkQuorums();
    });
  }

  connected(peer: NodeId): void {
    this.foreignPeers.delete(peer);
    this.tooOld.delete(peer);
    this.peers.connected(peer);
    this.detector.connected(peer);
    this.heartbeats?.beat();
  }

  disconnected(peer: NodeId): void {
    this.foreignPeers.delete(peer);
    this.tooOld.delete(peer);
    this.peers.disconnected(peer);
    this.detector.disconnected(peer, this.options.clock.monotonicMs());
    this.peerClocks.disconnected(peer);
    this.vitals.disconnected(peer);
    this.metadata?.disconnected(peer);
  }

  /** The peer refuses to communicate with this node. Stops this process if it is the one at fault. */
  rejected(peer: NodeId, { cause, reason, isConfirmed }: PeerRejection): void {
    const { onFatal, clock } = this.options;
    if (cause === 'doubled') return onFatal(new FatalError(`${reason}: this duplicate process exits`));
    if (cause === 'outdated') return this.groupMembership.replaced();
    if (cause === 'too-old') return void this.tooOld.add(peer);
    this.foreignPeers.add(peer);
    // One of the two nodes has the wrong data folder. It can be this one only if it has no incarnation, and is known
    // not to be the peer only if that has one (`isConfirmed`).
    if (this.servingState.actor !== undefined || !isConfirmed || this.isSearchingCluster) return;
    this.isSearchingCluster = true;
    // Another cluster may run at a member's former address. This node is at fault only if it finds no member.
    clock.after(FIND_OWN_MS, () => {
      this.isSearchingCluster = false;
      const advice = `point \`data\` at the right folder, or correct the address of ${peer} in the configuration`;
      if (!this.isStopped && !this.peers.isConnected) onFatal(new FatalError(`${reason}: ${advice}`, 2));
    });
  }

  /** The first release with which the peer would work with this node. Undefined if it does, or is unreachable. */
  releaseNeededBy(peer: NodeId): string | undefined {
    if (!this.tooOld.has(peer)) return undefined;
    return this.folder.hasFormat(LATEST_FORMAT.format) ? LATEST_FORMAT.readFrom : RELEASE_MIN;
  }

  /** The cause and the remedy, if a wrong address or secret keeps this node and the peer apart. */
  misconfigurationOf(peer: NodeId): string | undefined {
    const diagnosis = this.peers.diagnose(peer);
    return diagnosis?.isMisconfigured ? diagnosis.advice : undefined;
  }

  timedOut(peer: NodeId, waitedMs: number): void {
    this.detector.timedOut(peer, this.options.clock.monotonicMs(), waitedMs);
  }

  private checkClock(): void {
    const { agrees, skewMs } = this.peerClocks;
    if (agrees === this.isClockRight) return;
    if (!agrees && Math.abs(this.peerClocks.provenSkewMs) <= SKEW_MS_MAX) return;
    this.isClockRight = agrees;
    const { logger } = this.options;
    if (agrees) return logger.info({}, 'the clock of this node agrees with those of most nodes again');
    const advice = 'synchronise it (NTP)';
    logger.warn({ leadMs: Math.round(skewMs) }, `the clock of this node disagrees with those of most nodes: ${advice}`);
  }

  /** Sends a heartbeat as soon as this node sees the default quorums: the others may wait for that to become ready. */
  private checkQuorums(): void {
    if (this.hasSeenQuorums || !this.options.seesQuorums()) return;
    this.hasSeenQuorums = true;
    this.heartbeats?.beat();
  }

  get isCutOff(): boolean {
    const { self, clock } = this.options;
    return this.view !== undefined && isCutOff(this.view, self, this.detector, clock.monotonicMs());
  }

  get condition(): Condition {
    const { store, hasHints, repairAwaitsMembers } = this.options;
    return {
      mayCoordinate: this.servingState.mayCoordinate && !this.isDraining,
      isStalled: store.stalled,
      isFull: !store.hasSpaceFor(1),
      movesLackSpace: !store.hasSpaceFor(1, 'moving'),
      hasHints: hasHints(),
      repairAwaitsMembers: repairAwaitsMembers(),
      isCatchingUp: !this.catchUp.isDone,
      awaitsIncarnation: !this.servingState.mayRead,
      lacksQuorums: !this.hasSeenQuorums,
      isCutOff: this.isCutOff,
      claimsCompaction: this.compactionTurns.isClaimed,
      slowWritesMs: store.slowWritesMs,
    };
  }

  /** Resolves when this node may coordinate writes. Errors: FatalError if it may not take part. */
  async join(calls: Calls): Promise<void> {
    const { clock, onFatal } = this.options;
    this.heartbeats = new Heartbeats({
      calls,
      clock,
      detector: this.detector,
      pauseDetector: this.pauseDetector,
      peerClocks: this.peerClocks,
      vitals: this.vitals,
      flushedLogs: this.flushedLogs,
      properties: this.properties,
      peers: () => this.peers.ids,
      condition: () => (this.current === undefined ? undefined : this.condition),
      leader: () => this.leader,
      onBeat: () => {
        this.metadata?.time.beat();
        this.checkQuorums();
      },
    });
    this.vitals.start();
    this.heartbeats.start();
    clock.after(PROVISIONAL_AFTER_MS, () => this.readProvisionally());
    const isLost = () => this.leader === undefined;
    this.peers.search(isLost, () => this.isStopped).catch(onFatal);
    await this.groupMembership.join(calls);
    this.compactionTurns.start();
  }

  /** Updates this node's view from the metadata group. False if there is no leader in time. */
  refresh(timeoutMs: number): Promise<boolean> {
    return this.metadata?.refresh(timeoutMs) ?? Promise.resolve(false);
  }

  /**
   * Handles the loss of a write that this process made. The partition must catch up before it is served (rule
   * catch-up-after-loss), and later writes need a new incarnation, or they could reuse the lost write's dot (rule
   * loss-is-noticed).
   */
  onLostWrite(partition: Partition): void {
    if (this.catchUp.isPending(partition) && this.servingState.safeActor === undefined) return;
    this.logger.error(
      { partition },
      'other owners have a write of this process that is missing here: the partition catches up',
    );
    this.catchUp.markLost(partition);
    this.servingState.noteLostWrite();
    this.heartbeats?.beat();
    this.groupMembership.renewIncarnation().catch(this.options.onFatal);
  }

  /** Whether a message of another node has had a later epoch. If not, the view may still be outdated. */
  get isViewOutdated(): boolean {
    return this.properties.latestPeerEpoch > (this.current?.epoch ?? 0);
  }

  /** Resolves when this node has the view of that epoch, or a later one, or after `withinMs`. */
  waitForEpoch(epoch: Epoch, withinMs: number): Promise<void> {
    if (epoch <= (this.current?.epoch ?? 0)) return Promise.resolve();
    return new Promise((resolve) => {
      const timer = this.options.clock.after(withinMs, () => waiting());
      const waiting = (): void => {
        if (!this.epochWaiters.delete(waiting)) return;
        timer.cancel();
        resolve();
      };
      this.epochWaiters.set(waiting, epoch);
    });
  }

  /**
   * The owners with which the partition has yet to sync (rule catch-up-after-loss). One that an operator has excepted
   * counts again while it is up, since its writes can then be fetched after all.
   */
  waitsFor(view: MembershipView, partition: Partition): readonly Member[] {
    const { self, clock } = this.options;
    const nowMs = clock.monotonicMs();
    return view.holdersOf(partition).filter(({ id, number, state }) => {
      if (id === self || state === 'down' || this.catchUp.hasSynced(partition, number)) return false;
      return !this.catchUp.excepted.includes(number) || this.detector.isUp(id, nowMs);
    });
  }

  /** Asks peers not to choose this node as a coordinator, and transfers the leadership. `false` cancels that. */
  drain(isDraining: boolean): void {
    this.isDraining = isDraining;
    this.heartbeats?.beat();
    if (isDraining) this.transferLeadership();
  }

  transferLeadership(): boolean {
    return this.metadata?.transferLeadership() ?? false;
  }

  stop(): void {
    this.isStopped = true;
    this.heartbeats?.stop();
    this.vitals.stop();
    this.compactionTurns.stop();
    this.groupMembership.stop();
  }

  private onIncarnation(incarnation: Incarnation | undefined): void {
    if (incarnation === undefined) this.servingState.revoke();
    else {
      this.proposals.beginSession(incarnation.start);
      // Members can have changed since the grant, while this node waited for peers or examined its folder.
      const { members } = this.metadata?.currentState ?? incarnation.state;
      this.peers.setMembers(members, { isCurrent: true });
      this.servingState.setActor(incarnation.actor);
      void this.proposals.reportSelf();
    }
    this.heartbeats?.beat();
  }

  private onState(recorded: ClusterState): void {
    const state = this.peers.withUsableAddresses(recorded);
    // A node that rejoins receives all states from the beginning: the current one stays until a later one arrives.
    if (this.current !== undefined && state.epoch < this.current.epoch) return;
    if (this.current?.epoch !== state.epoch) {
      this.options.logger.info({ epoch: state.epoch, members: state.members.length }, 'cluster state');
      const isCurrent = this.servingState.actor !== undefined;
      // A node that joins replays old states, which may lack members that it knows from its introduction. It must stay
      // connected to these, so states from before its admission are skipped.
      if (isCurrent || state.members.some(({ id }) => id === this.options.self))
        this.peers.setMembers(recorded.members, { isCurrent });
      if (isCurrent) this.peerClocks.keepOnly(state.members);
    }
    const isFirst = this.current === undefined;
    this.options.security?.setSecured(state.access.isClosed);
    const zone = state.members.find(({ id }) => id === this.options.self)?.zone;
    const others = state.members.filter(({ id }) => id !== this.options.self);
    this.detector.peerLateness.setPeers(others.map((member) => ({ id: member.id, isDistant: member.zone !== zone })));
    this.recorded = recorded;
    this.setView(state);
    for (const [waiting, epoch] of this.epochWaiters) if (epoch <= state.epoch) waiting();
    void this.proposals.reportSelf();
    if (isFirst) this.heartbeats?.beat();
  }

  private updateView(): void {
    if (this.recorded !== undefined) this.setView(this.peers.withUsableAddresses(this.recorded));
  }

  private setView(state: ClusterState): void {
    this.current = new MembershipView(this.properties.overlay(state));
    this.options.onView?.();
  }

  private readProvisionally(): void {
    const { clock, logger } = this.options;
    if (this.servingState.mayRead || this.isStopped || this.current === undefined) return;
    // Keeps waiting if there is a leader, which will soon decide whether this folder is the latest; and if a peer
    // belongs to another cluster, because then this may be the wrong folder altogether.
    if (this.leader !== undefined || this.foreignPeers.size > 0)
      return void clock.after(PROVISIONAL_RETRY_MS, () => this.readProvisionally());
    logger.warn({}, 'no metadata leader: reads are answered from this data folder, which may be outdated');
    this.servingState.readProvisionally();
  }
}

/**
 * Whether clients of linearizable buckets must be sent elsewhere: this node reaches a majority of the owners for no
 * partition, or it is in a minority of the members that has one for less than half of the partitions. To require all
 * partitions would turn the loss of a few into the loss of every node.
 */
function isCutOff(view: MembershipView, self: NodeId, detector: FailureDetector, nowMs: number): boolean {
  const members = view.state.members.filter(({ state }) => state !== 'down');
  const silent = members.filter(({ id }) => id !== self && !detector.isUp(id, nowMs));
  if (silent.length === 0) return false;
  // Peers that are lost together become suspect up to a heartbeat apart. In between, this node would think that it
  // still has a majority, and announce itself as the Redis master in place of the first one. So a peer counts only if
  // it was heard well after the others fell silent.
  const heardMs = ({ id }: Member): number => detector.heardMs(id) ?? Number.NEGATIVE_INFINITY;
  const sinceMs = Math.max(...silent.map(heardMs)) + 1.5 * HEARTBEAT_MS;
  const reachesMost = (nodes: readonly Member[]): boolean =>
    nodes.filter((node) => node.id === self || heardMs(node) > sinceMs).length > nodes.length / 2;
  const { ownership } = view.state;
  const served = ownership.filter((_, index) => reachesMost(view.servingOwnersOf(partition(index)))).length;
  return served === 0 || (served < ownership.length / 2 && !reachesMost(members));
}
