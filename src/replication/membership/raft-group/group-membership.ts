import type { Timestamp } from '../../../core/causality/timestamp.ts';
import type { ClusterIdentity } from '../../../core/cluster/cluster-identity.ts';
import { type ClusterState, firstRaftId } from '../../../core/cluster/cluster-state.ts';
import { isGone } from '../../../core/cluster/member-status.ts';
import { foundingConfiguration } from '../../../core/cluster/metadata-configuration.ts';
import type { NodeId } from '../../../core/ids.ts';
import { invariant } from '../../../core/invariant.ts';
import { foundingState, joiningState, type StoredState } from '../../../core/raft/types.ts';
import type { ClusterConfig } from '../../../platform/config/cluster-config.ts';
import { FatalError } from '../../../platform/contracts/errors.ts';
import {
  type Clock,
  type Logger,
  type PeerSecurity,
  type Random,
  type Store,
  sleep,
  type Transport,
} from '../../../platform/contracts/ports.ts';
import type { Calls } from '../../../platform/rpc/calls.ts';
import { CatchUp } from '../joining/catch-up.ts';
import { DataFolder } from '../joining/data-folder.ts';
import type { FlushedLogs } from '../joining/flushed-logs.ts';
import { type Incarnation, requestIncarnation } from '../joining/incarnation.ts';
import { INTRODUCE, introductionHandler } from '../joining/introduction.ts';
import { creationCommand, type JoinDeps, type JoinProblem, joinCluster } from '../joining/join-cluster.ts';
import { LostFolders } from '../joining/lost-folders.ts';
import { type UpgradeObstacle, upgradeObstacle } from '../joining/skipped-release.ts';
import { LATEST_START, latestStartHandler, StaleFolderCheck } from '../joining/stale-folder-check.ts';
import type { Peers } from '../peers.ts';
import { MetadataGroup } from './metadata-group.ts';
import { committedStateIn, type MetadataLogLimits, RaftStorage } from './raft-storage.ts';

export const OLDER_FOLDER =
  'this data folder is older than the latest one that the cluster knows of this node, or has lost acknowledged writes: the node treats it as a new folder, and catches up with the other owners';

const PEERS_WAIT_MS = 5000;
const POLL_MS = 50;

export interface MembershipOptions {
  readonly self: NodeId;
  readonly config: ClusterConfig;
  readonly store: Store;
  readonly transport: Pick<Transport, 'setPeers' | 'identify'>;
  /** Default: this node has no secret. */
  readonly security?: PeerSecurity | undefined;
  readonly clock: Clock;
  readonly random: Random;
  readonly logger: Logger;
  readonly onFatal: (error: Error) => void;
  /** Called when the folder's cluster becomes known or changes. `isConfirmed`: the node has an incarnation. */
  readonly onClusterIdentity: (clusterIdentity: ClusterIdentity, isConfirmed: boolean) => void;
  /** See `DataFolderDeps`. */
  readonly onLatestFormat: () => void;
  /** Prepares a restored or damaged data folder before its incarnation takes effect. Errors: storage-failed. */
  readonly examine: (state: ClusterState) => Promise<void>;
  readonly metadataLog?: MetadataLogLimits | undefined;
  /** The latest protocol version that this node speaks. */
  readonly protocol: number;
  readonly hasSharedPort?: boolean | undefined;
  /** Whether the data folder had the join marker at the start: its cluster exists, so no node may create one. */
  readonly mustJoin?: boolean | undefined;
  readonly onView?: () => void;
  readonly hasHints: () => boolean;
  readonly repairAwaitsMembers: () => boolean;
  /** The recent share of one processor core that this process has used. */
  readonly cpu: () => number;
  /** Whether every partition has its default quorums, as far as this node sees. */
  readonly seesQuorums: () => boolean;
}

export interface GroupMembershipOptions extends MembershipOptions {
  readonly catchUp: CatchUp;
  readonly peers: Peers;
  readonly flushedLogs: FlushedLogs;
  /** The time by most clocks. */
  readonly nowMs: () => number;
  readonly onState: (state: ClusterState) => void;
  /** Whether the node is up, and not about to stop. */
  readonly mayLead: (node: NodeId) => boolean;
  readonly effectiveAt: () => Timestamp;
  /** Undefined: the data folder and its incarnation are abandoned. All partitions must catch up. */
  readonly onIncarnation: (incarnation: Incarnation | undefined) => void;
}

/**
 * This node's membership in the metadata group. It joins at the start. It rejoins, under another Raft id and with all
 * data to resync, if its data folder turns out to be an older copy, to have lost what it promised, or to belong to a history
 * that the majority has lost (rules rejoin-after-loss, new-id-after-loss, forks-are-noticed).
 */
export class GroupMembership {
  readonly folder: DataFolder;
  /** Undefined until this node joins for the first time. */
  private deps: JoinDeps | undefined;
  private group: MetadataGroup | undefined;
  /** Whether this node stays out of the group, because its data folder may be stale. */
  private isWaiting = false;
  private isJoining = false;
  private isRenewing = false;
  private isStopped = false;
  /** Whether this process has waited for admission. */
  private isNewcomer = false;
  /** Whether this process has had an incarnation. If so, its folder was the latest and has missed no retirement. */
  private hadIncarnation = false;
  /** Whether this node was leaving in the latest cluster state, and handed over its partitions. */
  private isLeaving = false;
  /** The epoch of a history that the majority has lost, if this process has had one. */
  private lostEpoch: number | undefined;
  admission: string | undefined;
  /** Set while a node without a data folder cannot find its cluster. */
  joinProblem: JoinProblem | undefined;
  readonly lostFolders: LostFolders;

  constructor(private readonly options: GroupMembershipOptions) {
    this.folder = new DataFolder(options);
    this.lostFolders = new LostFolders(options.clock);
  }

  serve(calls: Calls): void {
    const { options, folder, lostFolders } = this;
    const group = () => this.current;
    const isWaiting = () => this.isWaiting;
    calls.serve(INTRODUCE, introductionHandler({ ...options, folder, lostFolders, group, isWaiting }));
    calls.serve(
      LATEST_START,
      latestStartHandler(() => this.group, options),
    );
  }

  get current(): MetadataGroup | undefined {
    return this.isWaiting ? undefined : this.group;
  }

  /** Call it before anything is sent. Errors: FatalError (2) for a foreign data folder, or a missing secret. */
  async claimFolder(): Promise<void> {
    const { self, store, peers, config, security } = this.options;
    const { cluster, partitions, given } = config;
    await this.folder.claim(self, { cluster, partitions: given.has('partitions') ? partitions : undefined });
    const state = committedStateIn(store);
    if (state !== undefined) {
      this.requireSecret(state);
      security?.setSecured(state.access.isClosed);
    }
    peers.start(state?.members ?? this.folder.members);
  }

  /** Resolves when this node has an incarnation, or was stopped. Errors: FatalError if it must not take part. */
  async join(calls: Calls): Promise<void> {
    const deps = {
      ...this.options,
      folder: this.folder,
      calls,
      isStopped: () => this.isStopped,
      lostEpoch: () => this.lostEpoch,
      removedError: () => this.removedError(),
      onWaiting: (admission: string | undefined) => {
        this.admission = admission;
        this.isNewcomer ||= admission !== undefined;
      },
      onJoinProblem: (joinProblem: JoinProblem | undefined) => {
        this.joinProblem = joinProblem;
      },
    };
    this.deps = deps;
    this.isJoining = true;
    try {
      while (!this.isStopped && !(await this.joinOnce(deps))) await this.renewFolder();
    } finally {
      this.isJoining = false;
    }
  }

  stop(): void {
    this.isStopped = true;
    this.group?.stop();
  }

  /** Requests a new incarnation, because this process has lost writes that it made in the current one. */
  async renewIncarnation(): Promise<void> {
    const { current: group, deps } = this;
    if (group === undefined || deps === undefined || this.isJoining || this.isRenewing) return;
    this.isRenewing = true;
    try {
      const incarnation = await requestIncarnation(deps, group);
      if (incarnation !== undefined) this.options.onIncarnation(incarnation);
      else if (!group.isStopped) this.joinAgain();
    } finally {
      this.isRenewing = false;
    }
  }

  /** The metadata group was bootstrapped again without this data folder, which has to join the new group. */
  replaced(): void {
    if (this.folder.clusterIdentity.recoveries === undefined) return;
    if (this.isJoining) this.group?.stop();
    else this.joinAgain();
  }

  /** Returns false if the data folder is not the latest, or has lost what was acknowledged from it. */
  private async joinOnce(deps: JoinDeps): Promise<boolean> {
    const { store, onClusterIdentity, onIncarnation, onFatal } = this.options;
    const storage = new RaftStorage(store);
    const stored = storage.load();
    const state = stored ?? (await this.initialState(deps, storage));
    if (state === undefined || this.isStopped) return true;
    const group = this.createGroup(deps, storage, state);
    const latest = new StaleFolderCheck(deps, group);
    this.isWaiting = stored !== undefined;
    if (this.isWaiting && !(await latest.isLatest())) group.stop();
    this.isWaiting = false;
    if (group.isStopped) return this.isStopped;
    group.start();
    if (this.isNewcomer) await this.waitForPeers(group);
    const incarnation = await this.firstIncarnation(deps, group, latest, { isNew: stored === undefined });
    if (incarnation === undefined) return this.isStopped;
    this.hadIncarnation = true;
    onIncarnation(incarnation);
    onClusterIdentity(this.folder.clusterIdentity, true);
    latest.failIfReplaced().catch(onFatal);
    if (stored !== undefined) latest.askSilentPeers(() => this.resync()).catch(onFatal);
    return true;
  }

  /** The Raft state of a folder that has none yet. Undefined if the node was stopped. */
  private async initialState(deps: JoinDeps, storage: RaftStorage): Promise<StoredState | undefined> {
    const { self, store, catchUp } = this.options;
    const cluster = await joinCluster(deps);
    if (cluster === undefined || this.isStopped) return undefined;
    const { members, isNew } = cluster;
    this.options.peers.setMembers(members, { isCurrent: false });
    const configuration = foundingConfiguration(members.map(({ raft }) => raft));
    const state = isNew ? foundingState({ ...configuration, outgoing: [] }, new Uint8Array(0)) : joiningState();
    const isReadmitted = members.some(({ id, number, raft }) => id === self && raft !== firstRaftId(number));
    const behind = isReadmitted && catchUp.isDone ? [CatchUp.ofWholeFolder({ isUnexamined: true })] : [];
    const sequence = storage.create(state, [...this.folder.join(cluster), ...behind]);
    catchUp.reload();
    await store.durable(sequence, 'flush');
    return state;
  }

  private createGroup({ calls }: JoinDeps, storage: RaftStorage, stored: StoredState): MetadataGroup {
    const { self, random, config } = this.options;
    const { members, clusterIdentity } = this.folder;
    const own = members.find(({ id }) => id === self);
    if (own === undefined) throw new FatalError(`${self} is not a member of the cluster`, 2);
    const options = {
      ...this.options,
      storage,
      calls,
      nodes: new Map(members.map(({ id, raft }) => [raft, id])),
      // Uses the partition count that the founders agreed on, even if an upgrade has changed the default since.
      creation: () =>
        creationCommand(
          { ...config, partitions: this.folder.partitions ?? config.partitions },
          clusterIdentity.clusterId ?? own.store,
          members,
          random,
        ),
      onState: (state: ClusterState) => this.onState(state),
      onLostLog: () => this.joinAgain(),
      onLostHistory: () => {
        this.lostEpoch = this.group?.currentState?.epoch;
        this.joinAgain();
      },
      lostFolders: this.lostFolders,
    };
    this.group = new MetadataGroup(options, own.raft, stored);
    return this.group;
  }

  private onState(state: ClusterState): void {
    const { folder } = this;
    const { self, store, onState, onFatal } = this.options;
    const { clusterId } = folder.clusterIdentity;
    // Legacy: release 0.1.0 bootstrapped the group and stopped before creating the cluster.
    if (clusterId === undefined) {
      const cluster = { clusterId: state.clusterId, recoveries: [], partitions: state.ownership.length };
      store.applyMeta(folder.join({ ...cluster, members: folder.members }));
    } else
      invariant(clusterId === state.clusterId, `a folder of ${clusterId} is shown the state of ${state.clusterId}`);
    this.requireSecret(state);
    folder.raiseFormat(state);
    const own = state.members.find(({ number }) => number === folder.number);
    if (folder.number !== undefined && isGone(state, self, folder.number)) {
      // A leaving member has handed over all its data only if it is gone from the state. If it is still there, as
      // `down`, an operator has declared it lost, and the process must not exit as if it had succeeded.
      this.isLeaving &&= own === undefined;
      this.group?.stop();
      return onFatal(this.removedError());
    }
    this.isLeaving = own?.state === 'leaving';
    onState(state);
  }

  /** Why this node cannot start to write, if the release of another member is the reason. */
  get upgradeObstacle(): UpgradeObstacle | undefined {
    const state = this.hadIncarnation ? undefined : this.group?.currentState;
    return state && upgradeObstacle(state);
  }

  /** Errors: FatalError (2). Without a secret, the node would serve everyone the data that the others protect. */
  private requireSecret({ access }: ClusterState): void {
    const { cluster, secret } = this.options.config;
    if (access.isClosed && secret === undefined)
      throw new FatalError(`the cluster ${cluster} is secured: the configuration needs its \`secret\``, 2);
  }

  /** The error of a node that has left. The exit code is 0 if this process has handed over everything. */
  private removedError(): FatalError {
    const { self, config } = this.options;
    return new FatalError(
      `${self} has left the cluster ${config.cluster} for good: its data folder can be deleted. To take part again, start with another one`,
      this.isLeaving && this.hadIncarnation ? 0 : 2,
    );
  }

  /**
   * Waits until this new member is connected to the others. Its first incarnation starts the move of partitions to it,
   * and from then on their writes need it for a quorum.
   */
  private async waitForPeers(group: MetadataGroup): Promise<void> {
    const { clock, mayLead } = this.options;
    const endMs = clock.monotonicMs() + PEERS_WAIT_MS;
    const arePeersUp = () => group.currentState?.members.every(({ id, state }) => state !== 'active' || mayLead(id));
    while (!group.isStopped && clock.monotonicMs() < endMs && arePeersUp() !== true) await sleep(clock, POLL_MS);
  }

  /**
   * Gets an incarnation, and examines a restored or damaged folder before the node uses it. An earlier examination
   * could miss a retirement, which the cluster can agree on without this folder until then. A later one would let the
   * folder spread retired writes to other owners.
   */
  private async firstIncarnation(
    deps: JoinDeps,
    group: MetadataGroup,
    latest: StaleFolderCheck,
    { isNew }: { readonly isNew: boolean },
  ): Promise<Incarnation | undefined> {
    const { catchUp, examine, store, onFatal } = this.options;
    let isDone = false;
    latest.stopIfOlder(() => isDone).catch(onFatal);
    try {
      const incarnation = await requestIncarnation(deps, group);
      if (incarnation === undefined || (!isNew && !(await latest.isLatestByRunningPeers()))) return undefined;
      if (group.isStopped) return undefined;
      if (catchUp.isUnexamined || store.vanished.length > 0) await examine(incarnation.state);
      return group.isStopped ? undefined : incarnation;
    } finally {
      isDone = true;
    }
  }

  /** Does nothing while the node joins: {@link join} starts over by itself when the group has stopped. */
  private joinAgain(): void {
    const { deps } = this;
    if (this.isJoining || this.isStopped || deps === undefined) return;
    this.isJoining = true;
    this.renewFolder()
      .then(() => this.join(deps.calls))
      .catch(this.options.onFatal);
  }

  /** Marks all partitions for catch-up. The node keeps its Raft state and its incarnation. */
  private async resync(): Promise<void> {
    const { store, logger, catchUp } = this.options;
    logger.warn({}, 'a peer has seen writes that this data folder lacks: the node catches up with the other owners');
    const sequence = store.applyMeta([CatchUp.ofWholeFolder({ isUnexamined: false })]);
    catchUp.reload();
    await store.durable(sequence, 'flush');
  }

  /** Drops the Raft state and the folder's id. Its objects stay, unless the examination finds them lost. */
  private async renewFolder(): Promise<void> {
    const { store, logger, catchUp, onIncarnation } = this.options;
    logger.warn({ store: this.folder.id }, OLDER_FOLDER);
    this.group?.stop();
    const storage = new RaftStorage(store);
    storage.load();
    const behind = CatchUp.ofWholeFolder({ isUnexamined: !this.hadIncarnation });
    const sequence = store.applyMeta([...this.folder.renew(), ...storage.removal(), behind]);
    // Before the flush: a sync that completes meanwhile must be recorded in the new record.
    catchUp.reload();
    onIncarnation(undefined);
    await store.durable(sequence, 'flush');
  }
}
