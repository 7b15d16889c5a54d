/** The API of a node, which serves HTTP and the simulator's clients: keys, monitoring and administration. */

import type { AccessToken } from '../core/cluster/access.ts';
import type { BucketProperties, Consistency, PropertyChanges } from '../core/cluster/bucket-properties.ts';
import type { ClientAddress, ClusterSettings, MemberState, StagedChange } from '../core/cluster/cluster-state.ts';
import type { Epoch, NodeId, Partition } from '../core/ids.ts';
import type { ChangeFeeds } from '../features/feeds/change-feed.ts';
import type { KeyWatch } from '../features/feeds/key-watch.ts';
import type { BucketUsage, KeyApi } from '../replication/coordinator/api.ts';
import type { SlowBulkRequests, SlowRequest } from '../replication/coordinator/slow-log.ts';
import type { Trouble } from './health/findings.ts';
import type { HealthView } from './health/health.ts';
import type { SharedMachines } from './health/shared-machines.ts';
import type { NodesView } from './node-states.ts';
import type { QuorumAim, QuorumsView } from './quorums-view.ts';
import type { RequestHistory } from './request-history.ts';
import type { SeenAs } from './seen-members.ts';
import type { SyncView } from './sync-view.ts';
import type { LoadSummary } from './top/load-summary.ts';
import type { TopQuery, TopView } from './top/top-view.ts';

export interface NodeApi {
  readonly keys: KeyApi;
  readonly feeds: Pick<ChangeFeeds, 'begin' | 'next' | 'loadGoal'>;
  readonly watch: Pick<KeyWatch, 'follow'>;
  /** A unique id, which differs if the cluster is created again under the same name. Errors: not-ready. */
  clusterId(): string;
  cluster(): ClusterView;
  /** The time by which values expire, in ms since 1970. It is that of most nodes if this node's clock is wrong. */
  nowMs(): number;
  /** The members that clients may connect to, by number. Errors: not-ready. */
  clientNodes(): readonly ClientNode[];
  /** The health of the cluster. Also available before the node has the cluster state. */
  health(): HealthView;
  nodes(): Promise<NodesView>;
  readonly requests: RequestHistory;
  readonly load: Pick<LoadSummary, 'draw' | 'count'>;
  /** Errors: not-ready. */
  top(query: TopQuery): Promise<TopView>;
  /** The slowest requests for single keys in the last hour, at most 50. */
  slowest(): readonly SlowRequest[];
  readonly slowBulk: SlowBulkRequests;
  /** The number of partitions, without the cost of a view of the cluster. */
  partitionCount(): number;
  ring(): RingView;
  ringOf(bucket: string, key: string): KeyPlacement;
  sync(): SyncView;
  catchUp(): CatchUpView;
  /**
   * Stops waiting for an owner that will never come back. Writes that only this owner had besides this node may be
   * missed by reads from now on, with any quorum. Errors: bad-body (not another member), conflict (it is reachable, or
   * nothing waits for it).
   */
  exceptOwner(owner: string): Promise<CatchUpView>;
  hints(): HintsView;
  /** Predicts staleness and latency for each r and w, and selects the setting that meets the aim. Errors: not-ready. */
  quorums(aim: QuorumAim): Promise<QuorumsView>;
  buckets(): BucketsView['buckets'];
  /** The names of the buckets that are being deleted, ascending. */
  deletingBuckets(): readonly string[];
  /** The names of the buckets that are becoming linearizable, ascending. */
  convertingBuckets(): readonly string[];
  /** The effective properties of a bucket: its own, with the cluster's as defaults. */
  bucket(bucket: string): EffectiveProperties;
  ownProperties(bucket: string): BucketProperties;
  /** Whether the bucket is `lww`, or its change to `siblings` has yet to take effect. */
  lastWriteWins(bucket: string): boolean;
  consistency(bucket: string): Consistency;
  /** Whether the bucket is being deleted, or may have been after that epoch. */
  mayBeDeleted(bucket: string, since: Epoch): boolean;
  /**
   * Replaces all properties of the bucket. Returns the members that are not known to have the change: one that is cut off
   * goes on with the old properties. Errors: no-leader, deadline-exceeded.
   */
  putBucket(bucket: string, properties: BucketProperties, timeoutMs: number): Promise<readonly NodeId[]>;
  /** Changes the named properties, and keeps the others. Result and errors: as putBucket. */
  changeBucket(bucket: string, changes: PropertyChanges, timeoutMs: number): Promise<readonly NodeId[]>;
  /**
   * Deletes the bucket with its keys and properties. Returns the nodes that have not finished yet, and go on by
   * themselves. Errors: as putBucket; not-found.
   */
  deleteBucket(bucket: string, timeoutMs: number): Promise<readonly NodeId[]>;
  /** Changes the given settings, and keeps the others. Result and errors: as putBucket. */
  putSettings(settings: Partial<ClusterSettings>, timeoutMs: number): Promise<readonly NodeId[]>;
  tokens(): readonly AccessToken[];
  /** Errors: as putBucket; conflict if another token has the name. */
  addToken(token: AccessToken, timeoutMs: number): Promise<void>;
  /** Errors: as putBucket; conflict if there is no token of that name. */
  removeToken(name: string, timeoutMs: number): Promise<void>;
  /**
   * Secures the cluster permanently: from then on it requires the secret from nodes, and a token from clients. Errors:
   * conflict, if a member would be locked out; no-leader, deadline-exceeded.
   */
  secureCluster(timeoutMs: number): Promise<void>;
  readonly changes: ClusterChanges;
  readonly isDraining: boolean;
  draining(): DrainView;
  /** Starts to hand over, or retries what has failed. False: cancels that. */
  drain(isDraining: boolean): DrainView;
  /** Undefined when the node is ready, otherwise what is missing, as text. */
  notReady(): string | undefined;
  /** Undefined while the node has its own data, reaches a majority and does not drain. Otherwise why not, as text. */
  notServing(): string | undefined;
  /** Set while no write can succeed here, because the node has started without a majority. */
  whyNoCoordinator(): string | undefined;
}

/**
 * Changes of the cluster's members and partition owners: they are staged, reviewed as a plan, and applied together.
 *
 * Errors of all methods that change something: no-leader, deadline-exceeded, and conflict if the cluster's state
 * forbids it.
 */
export interface ClusterChanges {
  /** Errors: bad-body for an unknown node; conflict for a change that could not be applied. */
  stage(change: StagedChange, timeoutMs: number): Promise<void>;
  /** Discards this change, or all staged ones. Errors: conflict if it is not staged, or if others depend on it. */
  discard(timeoutMs: number, change?: StagedChange): Promise<void>;
  plan(): Promise<PlanView>;
  /** Applies the plan of this epoch. Errors: conflict if it is outdated, or loses a quorum without consent. */
  apply(planned: Epoch, timeoutMs: number, acceptsQuorumLoss?: boolean): Promise<void>;
  transfers(): Promise<TransfersView>;
}

/** Without `ttl`, values do not expire by default. Without `sloppy`, quorums are strict. */
export type EffectiveProperties = Required<Pick<BucketProperties, 'r' | 'w' | 'conflict' | 'valueBytes'>> &
  BucketProperties &
  DeletionView;

/** Both fields are present only while the bucket is being deleted. */
export interface DeletionView {
  readonly deleting?: true;
  /** The nodes that have yet to remove it. */
  readonly waitsFor?: readonly string[];
}

export interface BucketsView {
  /** The buckets that have properties of their own. */
  readonly buckets: readonly { readonly bucket: string; readonly properties: BucketProperties }[];
  /** Other buckets that have keys. Empty if no owner replies. */
  readonly others: readonly string[];
  /** False if there may be more. */
  readonly complete: boolean;
  /** The buckets that are being deleted, if any. */
  readonly deleting?: readonly string[];
  /** The buckets that are becoming linearizable, if any. Meanwhile they serve no key. */
  readonly converting?: readonly string[];
  /** The counts of the buckets of both lists, ascending, up to `next`. May be absent during an upgrade. */
  readonly usage?: readonly BucketUsage[];
  /** With `usage`: the number of partitions that no owner could count. */
  readonly missingPartitions?: number;
  /** Only if more buckets may follow: pass it as `after`. */
  readonly next?: string;
}

export interface ClusterView {
  /** A unique id, which differs if the cluster is created again. Added by the HTTP server. */
  readonly creation?: string;
  readonly cluster: string;
  readonly epoch: Epoch;
  readonly leader: NodeId | null;
  readonly n: number;
  readonly partitions: number;
  readonly settings: ClusterSettings;
  /** Whether any bucket has `local_quorum` as its `r` or `w`. */
  readonly localQuorums?: true;
  /** Nodes that wait for admission come last. */
  readonly members: readonly {
    readonly id: NodeId;
    /** Null for a node that waits for admission. */
    readonly number: number | null;
    readonly zone: string;
    /** Nodes with the same value share a machine. */
    readonly machine: string;
    readonly weight: number;
    /** Empty for a member of a restored cluster that has not started yet, unless `cluster.yaml` has its address. */
    readonly host: string;
    readonly http: number;
    readonly rpc: number;
    /** The setting `announce`. For most clients, the HTTP server also puts it in `host` and `http`. */
    readonly announced?: ClientAddress;
    /** The settings `host` and `http`, if `announced` has taken their place. Added by the HTTP server. */
    readonly internal?: ClientAddress;
    readonly state: MemberState | 'waiting';
    readonly seenAs: SeenAs;
    /** Why the node is slow or cut off, although it runs. Absent if it is neither. */
    readonly trouble?: Trouble;
  }[];
  readonly staged: readonly StagedChange[];
  /** Absent if no plan could spread the replicas better over machines. */
  readonly sharedMachines?: SharedMachines;
  /** Absent on a node without a secret. */
  readonly access?: AccessView;
  /** The processes of the machine, if the request was sent to its shared port. Added by the HTTP server. */
  readonly processes?: readonly NodeId[];
  /** The rights of the request's token. Absent if it has full access. Added by the HTTP server. */
  readonly rights?: TokenRights;
  /** Problems of the cluster, as human-readable text. Empty when all is well. */
  readonly problems: readonly string[];
}

/** A member as Redis clients see it: the processes of a machine all have its shared port. */
export interface ClientNode {
  readonly id: NodeId;
  readonly number: number;
  readonly host: string;
  readonly http: number;
  readonly rpc: number;
  readonly announced?: ClientAddress;
  /** Higher for a node that has started later. */
  readonly incarnation: number;
  /** Whether it is up, has all of its data, and is neither cut off nor about to stop. */
  readonly isReady: boolean;
}

/** The tokens of clients, without their secrets. */
export interface TokensView {
  readonly tokens: readonly TokenView[];
}

export interface TokenView extends TokenRights {
  readonly name: string;
  /** The public part of the token, after `qt_`. */
  readonly id: string;
}

export interface NewToken extends TokenView {
  /** Secret. It cannot be retrieved again. */
  readonly token: string;
}

/** Rights on keys are written as `carts` for a bucket, `carts/eu/` for a key prefix, and `*` for all buckets. */
export interface TokenRights {
  readonly read: readonly string[];
  /** Includes reading. */
  readonly write: readonly string[];
  readonly metrics: boolean;
  /** May change the cluster, create tokens, and take backups. */
  readonly admin: boolean;
}

export interface AccessView {
  /** Whether nodes need the secret, and clients HTTPS and a token. */
  readonly closed: boolean;
  /** The members that prevent `closed`, each with the reason: `n3, which is down`. */
  readonly waitsFor: readonly string[];
}

export interface RingView {
  readonly epoch: Epoch;
  readonly partitions: readonly {
    readonly partition: Partition;
    readonly owners: readonly NodeId[];
    /** The owners to which the partition is moving, or null. */
    readonly next: readonly NodeId[] | null;
  }[];
}

/**
 * The effects of the staged changes or, without any, of rebalancing. Sizes are estimates, and null if no owner could be
 * asked.
 */
export interface PlanView {
  /** Pass it to `apply`. */
  readonly epoch: Epoch;
  readonly changes: readonly StagedChange[];
  readonly moves: readonly {
    readonly partition: Partition;
    /** Members that drop their replica. */
    readonly from: readonly NodeId[];
    /** Members that fetch one. */
    readonly to: readonly NodeId[];
    /** The total size of the fetched replicas. */
    readonly bytes: number | null;
  }[];
  readonly bytes: number;
  /** For each member that fetches replicas. */
  readonly space: Readonly<Record<string, PlanSpace>>;
  readonly balance: Readonly<Record<string, BeforeAndAfter<Holding>>>;
  readonly zones: Readonly<Record<string, BeforeAndAfter<Holding>>>;
  /** The minimum number of zones over which a partition's replicas are spread. */
  readonly spread: BeforeAndAfter<number>;
  /** The minimum number of machines that a partition's replicas span. */
  readonly machines: BeforeAndAfter<number>;
  readonly warnings: readonly PlanWarning[];
}

export interface PlanSpace {
  /** The estimated size of the replicas that the member fetches. */
  readonly neededBytes: number;
  /** The space that they may take on its disk. Null if the member has not reported it. */
  readonly availableBytes: number | null;
}

export interface BeforeAndAfter<T> {
  readonly before: T;
  readonly after: T;
}

export interface Holding {
  /** Partitions with a replica there. */
  readonly partitions: number;
  /** The share of all replicas in the cluster, from 0 to 1. */
  readonly share: number;
}

/**
 * `impossible`: the staged changes no longer fit the cluster. `quorum-above-n`: r or w exceeds the new n.
 * `quorums-apart`: r + w no longer does. `dead-is-up`: a member to be declared lost is reachable. `leaving-is-down`,
 * `joining-is-down`, `owner-is-down`: a member that the plan needs is not. `quorum-loss`: partitions would lose their
 * quorum until owners are back, which `apply` must accept. `already-changing`: an earlier plan is in progress.
 * `size-unknown`: no owner of some partitions could be asked. `disk-space`: a member lacks the space for its new
 * replicas.
 */
export interface PlanWarning {
  readonly code:
    | 'impossible'
    | 'quorum-above-n'
    | 'quorums-apart'
    | 'dead-is-up'
    | 'leaving-is-down'
    | 'joining-is-down'
    | 'owner-is-down'
    | 'quorum-loss'
    | 'already-changing'
    | 'size-unknown'
    | 'disk-space';
  /** The warning as human-readable text. */
  readonly detail: string;
  /** Whether the plan cannot be applied until this is resolved. */
  readonly prevents: boolean;
  /** The bucket whose quorums are affected; absent for the cluster's own. */
  readonly bucket?: string;
}

/** Every replica that is being transferred or is queued. Empty when none is left. */
export interface TransfersView {
  readonly transfers: readonly Transfer[];
}

export interface Transfer {
  readonly partition: Partition;
  /** The node that is sending, or that drops its replica. */
  readonly from: NodeId | null;
  /** The node that fetches the replica. Null if one is only dropped. */
  readonly to: NodeId | null;
  /** An estimate; null if no owner could be asked. */
  readonly bytes: number | null;
  readonly doneBytes: number;
  readonly bytesPerSecond: number;
  /** What the transfer waits for, as human-readable text such as `n1, which is down`. Null while it makes progress. */
  readonly waitsFor: string | null;
}

/** The hints on this node: writes that it keeps for unreachable owners. */
export interface HintsView {
  readonly bytes: number;
  readonly bytesMax: number;
  /** Hints refused for lack of space, since the start. */
  readonly refused: number;
  /** Hints whose record is unreadable. The other figures exclude them. */
  readonly damaged: number;
  readonly targets: readonly {
    /** For a member that was removed, its number: its hints go to the current owners. */
    readonly target: NodeId;
    readonly count: number;
    readonly bytes: number;
    /** The age of the oldest hint. */
    readonly oldestMs: number;
  }[];
}

export interface DrainView {
  readonly node: NodeId;
  readonly draining: boolean;
  /** The remaining tasks, as text. Empty once the node can be stopped. */
  readonly waitsFor: readonly string[];
  /** Partitions that have no quorum without this node, even if all others are up. Absent if there are none. */
  readonly withoutQuorum?: number;
}

/** The partitions in which this node must catch up before it serves them again. */
export interface CatchUpView {
  readonly node: NodeId;
  /** Empty in normal operation. */
  readonly partitions: readonly {
    readonly partition: Partition;
    /** The other owners with which this node still has to exchange data. */
    readonly waitsFor: readonly NodeId[];
  }[];
  /** Those of these owners that must first repair damaged records, and the unreachable members that they need for it. */
  readonly repairs?: readonly { readonly node: NodeId; readonly waitsFor: readonly NodeId[] }[];
  /** Owners that an operator has told this node not to wait for, in a partition or for a damaged record. */
  readonly excepted: readonly NodeId[];
}

export interface KeyPlacement {
  readonly epoch: Epoch;
  readonly partition: Partition;
  readonly owners: readonly NodeId[];
  /** The owners in order, followed by the fallbacks. */
  readonly preferenceList: readonly NodeId[];
}
