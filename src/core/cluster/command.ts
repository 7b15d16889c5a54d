import type { Retirement } from '../causality/retirement.ts';
import type { Timestamp } from '../causality/timestamp.ts';
import type { Epoch, LogIndex, MemberNumber, NodeId, Partition } from '../ids.ts';
import type { OwnershipTable } from '../ring/planner.ts';
import type { AccessChange } from './access.ts';
import type { BucketProperties, ConversionStage } from './bucket-properties.ts';
import type {
  Addresses,
  ClusterSettings,
  Located,
  MetadataConfiguration,
  NewMember,
  Origin,
  StagedChange,
  WaitingNode,
} from './cluster-state.ts';

/** An entry of the metadata group's log, with all that {@link applyCommand} needs besides the state. */
export type Command =
  | CreateCommand
  | IncarnationCommand
  | ReadmitCommand
  | ReconfigureCommand
  | SettingsCommand
  | BucketCommand
  | RetireCommand
  | IntroduceCommand
  | StageCommand
  | DiscardCommand
  | ApplyCommand
  | StepCommand
  | AccessCommand
  | LocateCommand;

/** Creates the cluster. The first leader proposes it from its cluster.yaml. */
export interface CreateCommand {
  readonly kind: 'create';
  readonly cluster: string;
  readonly clusterId: string;
  readonly secret: Uint8Array;
  readonly n: number;
  readonly settings: ClusterSettings;
  readonly members: readonly NewMember[];
  /** The owners of each partition. */
  readonly ownership: readonly (readonly MemberNumber[])[];
  /** The cluster begins closed: its founders have a secret. */
  readonly isClosed?: true;
}

/** Changes who may use the cluster. */
export interface AccessCommand {
  readonly kind: 'access';
  readonly origin: Origin;
  readonly change: AccessChange;
}

/** The proposing member says on which machine it runs. */
export interface LocateCommand extends Located {
  readonly kind: 'locate';
  readonly origin: Origin;
}

/** Grants one start of a node the right to write. */
export interface IncarnationCommand {
  readonly kind: 'grant';
  readonly member: NodeId;
  readonly store: string;
  /** A nonce that was on disk before this command was proposed. */
  readonly start: string;
  /**
   * The nonces of all starts since the last one that is known to have got a grant, that one included. The member's
   * latest grant went to one of them; otherwise the folder is an old copy.
   */
  readonly attempts: readonly string[];
  readonly addresses: Addresses;
  /** The latest protocol version that the node speaks. */
  readonly protocol: number;
}

/**
 * Readmits a member whose data folder was lost or restored from a copy, with its present folder. It gets a
 * new Raft id, because what it promised under the old one is forgotten (R3), and must catch up with its data (C8).
 */
export interface ReadmitCommand {
  readonly kind: 'readmit';
  readonly member: NodeId;
  /**
   * The folder that the member is registered with, so that the command takes effect once. Empty if there is none: then
   * this registers the first folder before it promises anything, so that its loss is noticed even before the first
   * grant.
   */
  readonly replaces: string;
  readonly store: string;
}

/** Changes the metadata group by one step, if it is still as in `from`. The leader proposes one at a time (R5). */
export interface ReconfigureCommand {
  readonly kind: 'reconfigure';
  readonly from: MetadataConfiguration;
  readonly to: MetadataConfiguration;
}

export interface SettingsCommand {
  readonly kind: 'settings';
  readonly origin: Origin;
  /** The settings to change. */
  readonly settings: Partial<ClusterSettings>;
}

/** Replaces all properties of a bucket. Without any, the bucket is no longer listed. */
export interface BucketCommand {
  readonly kind: 'bucket';
  readonly origin: Origin;
  readonly bucket: string;
  readonly properties: BucketProperties;
  /** The time of the change. No write under the earlier properties has a later stamp. */
  readonly stamp: Timestamp;
  /** Set if the bucket is to refuse conflicts. */
  readonly stage?: ConversionStage;
}

/** Retires ended actors of one member, with the entries that the owners of every partition agree on (C9). */
export interface RetireCommand extends Retirement {
  readonly kind: 'retire';
  readonly origin: Origin;
  /**
   * The latest grant of every member when it agreed. If a member has started since, the agreement is void, because its
   * folder may be another one than that which holds the promise.
   */
  readonly lives: readonly MemberIncarnation[];
}

export interface MemberIncarnation {
  readonly member: MemberNumber;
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

/** Drops staged changes. */
export interface DiscardCommand {
  readonly kind: 'discard';
  readonly origin: Origin;
  /** The change to drop. Default: all. */
  readonly change?: StagedChange;
}

/** Applies the staged changes, if the cluster is still in the epoch for which the new owners were planned. */
export interface ApplyCommand {
  readonly kind: 'apply';
  readonly origin: Origin;
  readonly epoch: Epoch;
  /** The owners that each partition is to have. The command includes them, because another release may plan differently. */
  readonly ownership: OwnershipTable;
}

/** The proposing member has done its part in the present stage of these partitions ({@link ./ownership-change.ts}). */
export interface StepCommand {
  readonly kind: 'step';
  readonly origin: Origin;
  /** The partitions, each with the epoch in which its stage began. The command is void for partitions that have gone on since. */
  readonly partitions: readonly (readonly [Partition, Epoch])[];
  /** Whether a leaving member holds nothing any more, and is not needed. */
  readonly hasLeft: boolean;
}
