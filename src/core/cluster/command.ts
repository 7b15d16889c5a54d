import type { Retirement } from '../causality/retirement.ts';
import type { Timestamp } from '../causality/timestamp.ts';
import type { Epoch, LogIndex, MemberNumber, NodeId, Partition } from '../ids.ts';
import type { OwnershipTable } from '../ring/planner.ts';
import type { AccessChange } from './access.ts';
import type { ConversionStage, PropertyChanges } from './bucket-properties.ts';
import type {
  Addresses,
  Announcement,
  ClusterSettings,
  Located,
  MetadataConfiguration,
  NewMember,
  Origin,
  StagedChange,
  WaitingNode,
} from './cluster-state.ts';

export type Command =
  | CreateCommand
  | IncarnationCommand
  | ReadmitCommand
  | ReconfigureCommand
  | SettingsCommand
  | BucketCommand
  | DeleteBucketCommand
  | PurgedCommand
  | TouchedCommand
  | RetireCommand
  | IntroduceCommand
  | StageCommand
  | DiscardCommand
  | ApplyCommand
  | StepCommand
  | UnreachableCommand
  | AccessCommand
  | FollowCommand
  | LocateCommand
  | AnnounceCommand;

/** Creates the cluster. The first leader proposes it from its cluster.yaml. */
export interface CreateCommand {
  readonly kind: 'create';
  readonly cluster: string;
  readonly clusterId: string;
  readonly secret: Uint8Array;
  readonly n: number;
  readonly settings: ClusterSettings;
  readonly members: readonly NewMember[];
  readonly ownership: readonly (readonly MemberNumber[])[];
  /** The cluster is secured from the start: its founders have a secret. */
  readonly isClosed?: true;
}

export interface AccessCommand {
  readonly kind: 'access';
  readonly origin: Origin;
  readonly change: AccessChange;
}

/** Without `follower`, the cluster expects none any more. */
export interface FollowCommand {
  readonly kind: 'follow';
  readonly origin: Origin;
  readonly follower?: string;
}

export interface LocateCommand extends Located {
  readonly kind: 'locate';
  readonly origin: Origin;
}

/** Replaces the announcement of the member that proposes it. */
export interface AnnounceCommand {
  readonly kind: 'announce';
  readonly origin: Origin;
  readonly announcement: Announcement;
}

/** Gives one start of a node its incarnation, and so the right to write. */
export interface IncarnationCommand {
  readonly kind: 'grant';
  readonly member: NodeId;
  readonly store: string;
  /** A nonce that was on disk before this command was proposed. */
  readonly start: string;
  /**
   * The nonces of all starts since the last one that is known to have got an incarnation, that one included. The
   * member's latest incarnation went to one of them; otherwise the folder is an old copy.
   */
  readonly attempts: readonly string[];
  readonly addresses: Addresses;
  readonly protocol: number;
  /** Seconds since 1970. The leader adds it. Legacy: missing before folder format 9. */
  readonly time?: number;
}

/**
 * Readmits a member whose data folder was lost or restored from a copy, with its current folder. It gets a new Raft id,
 * because what it promised under the old one is forgotten (rule new-id-after-loss), and must catch up with its data
 * (rule catch-up-after-loss).
 */
export interface ReadmitCommand {
  readonly kind: 'readmit';
  readonly member: NodeId;
  /**
   * The folder that the member is registered with, so that the command takes effect once. Empty if there is none: then
   * this registers the first folder before it promises anything, so that its loss is noticed even before the first
   * incarnation.
   */
  readonly replaces: string;
  /** The epoch of a history that the member has given up. The next epoch is later, so that it replaces that one. */
  readonly lostEpoch?: number;
  readonly store: string;
}

/**
 * Changes the metadata group by one step, if it is still as in `from`. The leader proposes one at a time (rule
 * one-voter-at-a-time).
 */
export interface ReconfigureCommand {
  readonly kind: 'reconfigure';
  readonly from: MetadataConfiguration;
  readonly to: MetadataConfiguration;
}

export interface SettingsCommand {
  readonly kind: 'settings';
  readonly origin: Origin;
  readonly settings: Partial<ClusterSettings>;
}

/** Changes the properties of a bucket. Without any, the bucket is no longer listed. */
export interface BucketCommand {
  readonly kind: 'bucket';
  readonly origin: Origin;
  readonly bucket: string;
  readonly properties: PropertyChanges;
  /** The properties that are not named stay. Default: they are reset. */
  readonly merges?: true;
  /** The HLC timestamp of the change. No write under the earlier properties has a later one. */
  readonly stamp: Timestamp;
  /** Set if the bucket is to become linearizable. */
  readonly stage?: ConversionStage;
}

/** Marks a bucket before its first touch (rule latest-touch-wins). */
export interface TouchedCommand {
  readonly kind: 'touched';
  readonly origin: Origin;
  readonly bucket: string;
  readonly since: Timestamp;
}

/** Begins the deletion of a bucket, unless it is running ({@link ./bucket-deletion.ts}). */
export interface DeleteBucketCommand {
  readonly kind: 'deleteBucket';
  readonly origin: Origin;
  readonly bucket: string;
}

/** The proposing member holds nothing of the bucket. Ignored unless the deletion that began in `since` is running. */
export interface PurgedCommand {
  readonly kind: 'purged';
  readonly origin: Origin;
  readonly bucket: string;
  readonly since: Epoch;
}

/**
 * Retires previous incarnations of one member, with the entries that the owners of every partition agree on (rule
 * agreed-retirement).
 */
export interface RetireCommand extends Retirement {
  readonly kind: 'retire';
  readonly origin: Origin;
  /**
   * Each member's incarnation when it promised to reject late writes of the retired ones. If a member has restarted
   * since, the command is rejected, because it may run on a data folder that lacks that promise.
   */
  readonly lives: readonly MemberIncarnation[];
}

export interface MemberIncarnation {
  readonly member: MemberNumber;
  /** The incarnation. */
  readonly grant: LogIndex;
}

/** Registers a node that asks for admission. A member proposes it on the node's behalf. */
export interface IntroduceCommand {
  readonly kind: 'introduce';
  readonly node: WaitingNode;
}

/** Adds a change to the staged ones. It replaces an earlier one about the same thing. */
export interface StageCommand {
  readonly kind: 'stage';
  readonly origin: Origin;
  readonly change: StagedChange;
}

export interface DiscardCommand {
  readonly kind: 'discard';
  readonly origin: Origin;
  readonly change?: StagedChange;
}

/** Applies the staged changes, if the cluster is still in the epoch for which the new owners were planned. */
export interface ApplyCommand {
  readonly kind: 'apply';
  readonly origin: Origin;
  readonly epoch: Epoch;
  /** The target owners. They are part of the command because another release may plan differently. */
  readonly ownership: OwnershipTable;
}

/** The proposing member has done its part in the current stage of these partitions ({@link ./ownership-change.ts}). */
export interface StepCommand {
  readonly kind: 'step';
  readonly origin: Origin;
  /** Each partition with the epoch in which its stage began. Ignored if the partition has advanced since. */
  readonly partitions: readonly (readonly [Partition, Epoch])[];
  /** Whether a leaving member holds nothing any more, and is not needed. */
  readonly hasLeft: boolean;
}

/** Replaces the list of unreachable members (rule joint-steps-back). The leader proposes it. */
export interface UnreachableCommand {
  readonly kind: 'unreachable';
  readonly members: readonly MemberNumber[];
}
