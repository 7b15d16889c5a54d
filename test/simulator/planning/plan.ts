import type { CountLevel, QuorumLevel } from '../../../src/core/quorum/quorum-spec.ts';
import type { IndexLimits } from '../../../src/features/listings/index/key-indexes.ts';
import type { MetadataLogLimits } from '../../../src/replication/membership/raft-group/raft-storage.ts';
import type { SyncLimits } from '../../../src/replication/repair/anti-entropy/messages/sent-keys.ts';
import type { BackupRound } from '../workloads/backups/backup-plan.ts';
import type { Increment } from '../workloads/bounded-counters.ts';
import type { Wave } from '../workloads/churn.ts';
import type { LinearizableOperation } from '../workloads/linearizable-keys.ts';
import type { DocumentCall } from '../workloads/patched-documents.ts';
import type { RacingOperation } from '../workloads/racing-clients.ts';
import type { RedisOperation } from '../workloads/redis/redis-plan.ts';
import type { RetriedOperation } from '../workloads/retries/calls.ts';
import type { Rollback } from '../workloads/rollbacks/rollback-plan.ts';
import type { AdminOperation } from '../workloads/settings/admin-plan.ts';
import type { DeletionOperation } from '../workloads/settings/deletion-plan.ts';
import type { PropertyOperation } from '../workloads/settings/property-plan.ts';
import type { SessionOperation } from '../workloads/settings/session-plan.ts';
import type { BucketOperation } from '../workloads/special-buckets.ts';
import type { TransactionCall } from '../workloads/transactions/transaction-plan.ts';
import type { TypedOperation } from '../workloads/typed-operations.ts';
import type { NetworkWeather } from '../world/simulated-network.ts';
import type { BadSpell } from './bad-node-plan.ts';
import type { CollectionOperation } from './collection-plan.ts';
import type { Asks } from './request-parameters.ts';
import type { Feature } from './swarm.ts';

/**
 * Everything a run does, drawn from the seed beforehand: arrays, so that a failing run can be made smaller by leaving
 * things out.
 */
export interface Plan {
  readonly seed: number;
  /** What the seed has switched on, for the report. */
  readonly features?: readonly Feature[];
  readonly shape: ClusterShape;
  readonly operations: readonly Operation[];
  readonly faults: readonly Fault[];
  /** Requests for buckets that are not like others. Left out: none. */
  readonly bucketOperations?: readonly BucketOperation[];
  /** Changes of the cluster's settings and tokens. Left out: none. */
  readonly adminOperations?: readonly AdminOperation[];
  /** Deletions of buckets that are in use. Left out: none. */
  readonly deletionOperations?: readonly DeletionOperation[];
  /** Changes of the properties of buckets that are in use. Left out: none. */
  readonly propertyOperations?: readonly PropertyOperation[];
  /** Requests for values whose expiry changes. Left out: none. */
  readonly sessionOperations?: readonly SessionOperation[];
  /** Requests for counters, sets and maps. Left out: none. */
  readonly typedOperations?: readonly TypedOperation[];
  /** Requests for a bucket that refuses conflicts. Left out: none. */
  readonly agreedOperations?: readonly LinearizableOperation[];
  /** Of counters in the same bucket. */
  readonly increments?: readonly Increment[];
  /** Of JSON documents in the same bucket. */
  readonly documentCalls?: readonly DocumentCall[];
  /** Transactions, and other requests for their keys. Left out: none. */
  readonly transactionCalls?: readonly TransactionCall[];
  /** At how many timestamps, at most, the cluster is cut and searched for parts of transactions. Left out: none. */
  readonly transactionCuts?: number;
  /** Requests for large Redis collections. Left out: none. */
  readonly collectionOperations?: readonly CollectionOperation[];
  /** The `quotaBytes` of their bucket. */
  readonly collectionQuota?: number;
  /** What Redis clients send. Left out: nothing. */
  readonly redisOperations?: readonly RedisOperation[];
  /** Writes and retries that race each other. Left out: none. */
  readonly racingOperations?: readonly RacingOperation[];
  /** Calls for counters, sets and maps whose first attempts are abandoned. Left out: none. */
  readonly retriedOperations?: readonly RetriedOperation[];
  /** Left out: no backups are taken. */
  readonly backupRounds?: readonly BackupRound[];
  /** A continuous backup polls the nodes. */
  readonly isFollowed?: true;
  /** The run ends as soon as the owners agree, without probes and without a time of rest. */
  readonly isDense?: true;
  /** Left out: an ordinary run. If set, the plan needs nothing else but its shape. */
  readonly rollback?: Rollback;
  /** When a single node is bad. Clients avoid it, and their requests are timed. */
  readonly spells?: readonly BadSpell[];
  /** Requests for keys that come and go by the thousand. Left out: none. */
  readonly waves?: readonly Wave[];
  /** How many clients follow the changes of the default bucket. Left out: the seed decides. */
  readonly feedReaders?: number;
  /** When the faults end, in ms after the cluster was first ready. */
  readonly healMs: number;
  /**
   * Some connections outlive a split, and deliver what was sent meanwhile. Left out: that is lost, as schedules made by
   * hand expect.
   */
  readonly hasLastingLinks?: boolean;
}

export interface ClusterShape {
  readonly nodes: number;
  /** Further nodes, numbered after the others, which are no members until they are let in. */
  readonly spares?: number;
  readonly zones: number;
  /** Each runs every so manieth node, and can be lost whole. Left out: one runs all. */
  readonly hosts?: number;
  /** Whether nodes announce another address to clients. */
  readonly announces?: boolean;
  readonly n: number;
  readonly partitions: number;
  /** Of the first partition, by machine, in order. Undefined: as planned. */
  readonly owners?: readonly number[] | undefined;
  readonly durability: 'flush' | 'os';
  /** The cluster is created with the default, strict quorums. Left out: with `sloppy: true`. */
  readonly isStrict?: true;
  readonly keys: number;
  /** See `key-names.ts`. Left out: the whole key chooses the partition. */
  readonly hasPartitionKeys?: true;
  readonly siblings: number;
  /** The size limit of a value; left out: a few kB. */
  readonly valueBytes?: number;
  /** The size limit of a key with all its siblings; left out: more than a run can fill. */
  readonly objectBytes?: number;
  /** `timeouts.idempotency`; left out: ten minutes, as in production. */
  readonly idempotencyMs?: number;
  /** Room for hints at each node; left out: more than a run can fill. */
  readonly hintBytes?: number;
  /** When the metadata log becomes a snapshot; left out: as in production, too late for a short run. */
  readonly metadataLog?: MetadataLogLimits;
  /**
   * How large an answer of anti-entropy may be; left out: as in production, where one answer holds all keys of a short
   * run.
   */
  readonly exchange?: SyncLimits;
  /**
   * Owners find together by hints and read repair alone: for schedules made by hand, as exchanges mend what hints have
   * lost.
   */
  readonly antiEntropy?: false;
  /**
   * What is larger is answered by its dots alone, to who asks for no more; left out: as in production, more than any
   * value here.
   */
  readonly fullReplyBytes?: number;
  /** Of so few writes the nodes remember the keys for each other. */
  readonly dotLogMax?: number;
  /** Larger keys keep a context that their clock covers. Left out: as in production. */
  readonly strippedBytesMax?: number;
  /** Default: those of the product. */
  readonly indexLimits?: IndexLimits;
  /** Keys are prefetched, as with more data than memory. */
  readonly isCold?: true;
  /**
   * A process knows the keys of the writes that its log still has from the one before. Left out: not, as schedules made
   * by hand expect.
   */
  readonly remembersWrites?: true;
  /**
   * From which size of an object on the log has only what changes; left out: as in production, more than most objects
   * here.
   */
  readonly splicedBytes?: number;
  /** How often ended actors are looked for; left out: as in production, too seldom for a short run. */
  readonly retirementMs?: number;
  /** So many of the nodes pass for ones of the release before, until they are restarted. Left out: none. */
  readonly upgraded?: number;
  /** Per node: how fast its clock goes, and what it is off by. */
  readonly clocks: readonly { readonly rate: number; readonly offsetMs: number }[];
}

/** A client's request, at a time after the cluster was first ready. `node`, `key` and `client` are numbers from 0. */
export interface Operation extends Asks {
  readonly id: number;
  readonly atMs: number;
  readonly client: number;
  readonly node: number;
  readonly key: number;
  readonly kind: 'get' | 'put' | 'delete' | 'configure' | 'inspect' | 'list';
  readonly level: QuorumLevel;
  readonly owners: CountLevel;
  readonly context: NonNullable<Asks['context']>;
  /** Writes with the same number go together, as a batch. */
  readonly batch?: number;
}

export type Fault =
  | {
      readonly kind: 'crash';
      readonly atMs: number;
      readonly node: number;
      /**
       * `sending`: when next it sends with something unflushed; `granted`: at once, and again when its next start is
       * granted.
       */
      readonly moment: 'now' | 'sending' | 'granted';
      readonly power: boolean;
      readonly silent: boolean;
      readonly forMs: number;
    }
  | {
      /** All machines lose power, as soon as a client has been answered; their disks are slow before that. */
      readonly kind: 'outage';
      readonly atMs: number;
      readonly after: 'read' | 'written';
      readonly slowness: number;
      readonly power: boolean;
      readonly forMs: number;
    }
  | { readonly kind: 'pause'; readonly atMs: number; readonly node: number; readonly forMs: number }
  | {
      /** The process is paused again and again. */
      readonly kind: 'stutter';
      readonly atMs: number;
      readonly node: number;
      readonly stoppedMs: number;
      readonly runningMs: number;
      readonly forMs: number;
    }
  | {
      readonly kind: 'cut';
      readonly atMs: number;
      readonly links: readonly (readonly [from: number, to: number])[];
      readonly forMs: number;
      readonly flapMs: number;
    }
  | {
      /** Messages on these links take so much longer. */
      readonly kind: 'lag';
      readonly atMs: number;
      readonly links: readonly (readonly [from: number, to: number])[];
      readonly delayMs: number;
      readonly forMs: number;
    }
  /** The node gets no messages of the metadata group. If it is the leader, the next node is struck instead. */
  | { readonly kind: 'late-view'; readonly atMs: number; readonly node: number; readonly forMs: number }
  | { readonly kind: 'weather'; readonly atMs: number; readonly weather: NetworkWeather; readonly forMs: number }
  | { readonly kind: 'reset'; readonly atMs: number; readonly from: number; readonly to: number }
  /** Until the faults are over, the disk has this size, and fills by what is written: see `DiskCapacity`. */
  | {
      readonly kind: 'fill';
      readonly atMs: number;
      readonly node: number;
      readonly totalBytes: number;
      readonly roomBytes: number;
    }
  | {
      readonly kind: 'disk';
      readonly atMs: number;
      readonly node: number;
      readonly slowness: number;
      readonly isFull: boolean;
      readonly readErrors: number;
      readonly forMs: number;
    }
  | { readonly kind: 'clock'; readonly atMs: number; readonly node: number; readonly jumpMs: number }
  | { readonly kind: 'wipe'; readonly atMs: number; readonly node: number }
  /**
   * All nodes of a host end at once, and are started again together: `isEmptied`, with empty folders, if nothing is on
   * theirs alone.
   */
  | {
      readonly kind: 'host';
      readonly atMs: number;
      readonly host: number;
      readonly power: boolean;
      readonly isEmptied: boolean;
      readonly forMs: number;
    }
  /**
   * The disk loses an object, or (`isAltered`) keeps another value in its place, and the process ends and is started
   * again.
   */
  | { readonly kind: 'damage'; readonly atMs: number; readonly node: number; readonly isAltered: boolean }
  /**
   * The disk changes a byte of an object where it lies; `place`, from 0 to below 1, chooses which. The process finds
   * out when it looks.
   */
  | {
      readonly kind: 'rot';
      readonly atMs: number;
      readonly node: number;
      readonly place: number;
      /** It strikes a key of a workload. Left out: one of the default bucket, or a page. */
      readonly isOfWorkload?: true;
      /** It strikes a record of fingerprints instead of an object. */
      readonly isOfMarks?: true;
      /** A bit of the object's key flips, or the object is gone. Left out: a byte of its value changes. */
      readonly loss?: 'key' | 'record';
    }
  /** The process ends, the disk loses two objects of a partition and its fingerprints, and the process starts again. */
  | { readonly kind: 'vanish'; readonly atMs: number; readonly node: number; readonly place: number }
  /**
   * The process ends, and the next one is given a data folder of another cluster of the same name, until it has ended
   * too.
   */
  | { readonly kind: 'foreign'; readonly atMs: number; readonly node: number }
  /**
   * A second process of the node is started elsewhere: on a copy of its data folder as it is then, or on an empty one.
   */
  | { readonly kind: 'double'; readonly atMs: number; readonly node: number; readonly isCopied: boolean }
  /**
   * All processes end, and the metadata group is founded anew from the node's folder; others are lost, if nothing is on
   * them alone.
   */
  | { readonly kind: 'recover'; readonly atMs: number; readonly node: number }
  /** Every partition is to have other owners, drawn by `draw`, and maybe another number of them; `node` proposes it. */
  | {
      readonly kind: 'move';
      readonly atMs: number;
      readonly node: number;
      readonly draw: number;
      readonly n: number | undefined;
    }
  /** The node is down for a while, and an operator has one copy fewer of everything. */
  | { readonly kind: 'fewer'; readonly atMs: number; readonly node: number; readonly forMs: number }
  /** The node is started, with an empty folder unless it waits already, and let in. */
  | { readonly kind: 'join'; readonly atMs: number; readonly node: number }
  | { readonly kind: 'leave'; readonly atMs: number; readonly node: number }
  /** The node is lost for good, if nothing is on its disk alone, and the spare takes its place. */
  | { readonly kind: 'replace'; readonly atMs: number; readonly node: number; readonly by: number }
  /** The folder is copied while the node runs, and put back after `liveMs` or later: see `Snapshots`. */
  | { readonly kind: 'snapshot'; readonly atMs: number; readonly node: number; readonly liveMs: number }
  /** The folder is copied, and put back after the node has run for `liveMs`, and then been down for `downMs`. */
  | {
      readonly kind: 'restore';
      readonly atMs: number;
      readonly node: number;
      readonly liveMs: number;
      readonly downMs?: number;
    };

/** An operation or a fault. Times are in ms after the cluster was first ready. */
export interface Scheduled {
  readonly atMs: number;
  readonly forMs?: number;
}

/** The plan's faults, and then the operations of each workload, with the name of their field. */
export function schedulesOf({ faults, ...rest }: Plan): readonly (readonly [string, readonly Scheduled[]])[] {
  const isSchedule = (entry: [string, unknown]): entry is [string, Scheduled[]] =>
    Array.isArray(entry[1]) && entry[1].every((one) => one.atMs !== undefined);
  return Object.entries<unknown>({ faults, ...rest }).filter(isSchedule);
}

/** The operations of all workloads. */
export const operationsOf = (plan: Plan): readonly Scheduled[] =>
  schedulesOf(plan).flatMap(([name, schedule]) => (name === 'faults' ? [] : schedule));
