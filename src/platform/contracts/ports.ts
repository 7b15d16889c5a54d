/**
 * The ports of a node (hexagonal architecture). Production and the simulator differ only in their implementations.
 * The contract of each port is a test suite that every implementation passes.
 */

import type { Dot } from '../../core/causality/dot.ts';
import type { DotSet } from '../../core/causality/dot-set.ts';
import type { ClusterIdentity } from '../../core/cluster/cluster-identity.ts';
import type { NodeId, ObjectKey, Partition } from '../../core/ids.ts';
import type { Fingerprint } from '../../core/key-fingerprint.ts';
import type { KeyOrder } from '../../core/key-order.ts';
import type { Counts, Weight } from '../../core/reduction/weight.ts';
import type { MetaChange, StoreChange } from './store-change.ts';

export interface Clock {
  /** Wall clock time: milliseconds since 1970. It may jump when the clock is adjusted. */
  wallMs(): number;
  /** Milliseconds from an arbitrary start, including suspensions of the machine. All timeouts are based on it. */
  monotonicMs(): number;
  /** Runs `task` once after `delayMs`; if that is negative, soon. */
  after(delayMs: number, task: () => void): Timer;
}

export interface Timer {
  cancel(): void;
}

export function sleep(clock: Pick<Clock, 'after'>, ms: number): Promise<void> {
  return new Promise((resolve) => {
    clock.after(ms, resolve);
  });
}

const WAIT_STEP_MS = 1000;

/**
 * Whether the work ends within this time. If not, it continues, and its result is ignored. The time is counted in
 * steps, so a pause of the process, during which the work cannot proceed either, uses up only one of them. A client's
 * timeout runs on during a pause, and so needs `countsPauses`.
 */
export async function endsWithin(
  clock: Pick<Clock, 'after'>,
  ms: number,
  work: Promise<unknown>,
  { countsPauses = false } = {},
): Promise<boolean> {
  let timer: Timer | undefined;
  const late = new Promise<false>((resolve) => {
    const wait = (leftMs: number): void => {
      const stepMs = countsPauses ? leftMs : Math.min(leftMs, WAIT_STEP_MS);
      timer = clock.after(stepMs, () => (leftMs > stepMs ? wait(leftMs - stepMs) : resolve(false)));
    };
    wait(ms);
  });
  try {
    return await Promise.race([work.then(() => true), late]);
  } finally {
    timer?.cancel();
  }
}

export interface Random {
  /** Uniformly distributed in [0, 1). */
  next(): number;
  /** Random bytes for secrets and identities, unpredictable in production. */
  bytes(length: number): Uint8Array;
}

export interface Logger {
  debug(fields: object, message: string): void;
  info(fields: object, message: string): void;
  warn(fields: object, message: string): void;
  error(fields: object, message: string): void;
}

/**
 * Message transport between nodes, with guarantees similar to those of TCP.
 *
 * 1. Messages arrive whole and unchanged, and `from` was authenticated by the handshake (name and cluster).
 * 2. `send` never blocks, and never throws because of the network. It copies `message`, which the caller may reuse
 *    immediately.
 * 3. `received` is called in a separate event-loop tick, never from within `send`.
 * 4. Messages from one node arrive in order and at most once, even if the connection was replaced. Some may be missing:
 *    a broken connection loses those in flight.
 * 5. Nodes exchange no more messages once either of them has found that they belong to different clusters.
 */
export interface Transport {
  start(receiver: TransportReceiver): Promise<void>;
  /** Sets the cluster of this node's data folder. `isConfirmed`: the metadata group has admitted this process. */
  setClusterIdentity(clusterIdentity: ClusterIdentity, isConfirmed: boolean): void;
  /** Disconnects and rejects nodes before this protocol version. `release` is the first that speaks it. */
  requireProtocol(least: number, release: string): void;
  /** Sets the nodes to stay connected to, replacing the earlier set. The addresses of each are tried in turn. */
  setPeers(peers: ReadonlyMap<NodeId, readonly PeerAddress[]>): void;
  /** Identifies the node at an address. Undefined if none responds, or one of a cluster with another name. */
  identify(address: PeerAddress): Promise<NodeId | undefined>;
  /** Why the last attempt to reach a peer, or to identify an address, has failed. Undefined if that is not known. */
  diagnose?(target: NodeId | PeerAddress): Diagnosis | undefined;
  send(to: NodeId, message: Uint8Array): SendOutcome;
  /** Closes all connections after their send queues have been passed to the system. */
  stop(): Promise<void>;
}

export interface Diagnosis {
  /** Whether a setting is at fault, so that it does not help to start the peer. */
  readonly isMisconfigured: boolean;
  /** The cause and the remedy, as sentences without the last full stop. */
  readonly advice: string;
}

export interface PeerAddress {
  readonly host: string;
  readonly port: number;
}

export function isSameAddress(one: PeerAddress, other: PeerAddress): boolean {
  return one.host === other.host && one.port === other.port;
}

/** A shared key with which both sides of a connection between nodes authenticate. */
export interface PeerKey {
  /** Identifies the key in the handshake: a hash that reveals nothing about it. */
  readonly identity: string;
  readonly key: Buffer;
}

/** Encryption between nodes, for a node whose cluster has a secret. */
export interface PeerSecurity {
  /** A secured cluster allows only encrypted connections. It is assumed to be secured until this is called. */
  setSecured(isSecured: boolean): void;
  /** Whether the peer is connected and uses the same secret as this node. */
  isEncrypted(peer: NodeId): boolean;
}

/** `full`: the peer's send queue has reached its limit, and the message was dropped. */
export type SendOutcome = 'sent' | 'disconnected' | 'full';

export interface TransportReceiver {
  /** `message` may be a view into a larger buffer: copy it to keep it for long. */
  received(from: NodeId, message: Uint8Array): void;
  /** This node can now send to `peer`. */
  connected(peer: NodeId): void;
  /** The connection to `peer` was lost. Messages that were not answered may be lost as well. */
  disconnected(peer: NodeId, reason: string): void;
  /** The peer rejects this node. It is dialed again, in case that changes. */
  rejected(peer: NodeId, rejection: PeerRejection): void;
}

/**
 * `foreign`: the data folders belong to two clusters; `outdated`: the metadata group of this node was replaced;
 * `doubled`: another process is already running as this node, at the address known to the others; `too-old`: the peer's
 * release is incompatible with this one.
 */
export interface PeerRejection {
  readonly cause: 'foreign' | 'outdated' | 'doubled' | 'too-old';
  /** Human-readable text that names both sides. */
  readonly reason: string;
  /** Whether the peer's metadata group has confirmed this. */
  readonly isConfirmed: boolean;
}

/** The sequence number of a change in a store, from 1. 0 means that there is nothing to wait for. */
export type Sequence = number;

/** `flush`: on disk. `os`: passed to the operating system, which survives a process crash, but not a power failure. */
export type Durability = 'flush' | 'os';

export interface MetaPage {
  readonly keys: readonly string[];
  /** The next page begins after this key. Undefined if there is none. */
  readonly resumeAfter: string | undefined;
}

/**
 * The purpose of a change, which decides how much of the reserved disk space it may use. Each leaves some to the next,
 * and the last leaves some to deletes.
 *
 * - `moving`: it belongs to a replica that moves to this node, and leaves space for clients above the reserve.
 * - `growing`: it adds data, and may use none of the reserve.
 * - `catchUp`: it adds data that other owners already have, and a request waits for it.
 * - `replacing`: the data keeps its size, but its bookkeeping grows, for example by an expiry time.
 * - `copying`: it removes data from pages, whose originals stay until they are swept. A sweep may rewrite their head.
 * - `shrinking`: it removes data, or the key as a whole does not grow.
 */
export type SpaceClaim = 'moving' | 'growing' | 'catchUp' | 'replacing' | 'copying' | 'shrinking';

/**
 * The storage engine of a node: the objects and the clock of every partition, and small records of the node itself
 * (Raft's log and vote, the cluster state, the store's identity).
 *
 * 1. A change is immediately visible to reads, and durable once {@link Store.durable} resolves.
 * 2. A change is atomic: after a crash, either both its object and its dots are there, or neither.
 * 3. After a crash, the state is a prefix of the changes which contains at least all durable ones.
 * 4. A failed write or flush is final: `failed` is called once, nothing more becomes durable, and the process must end.
 *    A full disk is not a failure: applied changes wait for space.
 * 5. Damaged data is an error (`storage-failed`), and never reported as absent.
 */
export interface Store {
  /**
   * The object's stored bytes, or undefined. The caller may keep them, but must not modify them. Errors: storage-failed,
   * also if the disk has lost the object.
   */
  read(partition: Partition, key: ObjectKey): Uint8Array | undefined;
  /** Lets the processor fetch the keys' places in memory all at once. It changes nothing but the time of their reads. */
  preload(keys: readonly StoredKey[]): void;
  /** Whether reads have lately waited for the disk. Only then is a prefetch worth its cost. */
  readonly isCold: boolean;
  /**
   * Resolves when a read of the key will probably not wait for the disk. Undefined if that is so already. Those that
   * wait for one key continue in their order, and the store is cold until then (rule prefetch-keeps-order).
   */
  prefetch(partition: Partition, key: ObjectKey, bodyBytes?: number): Promise<void> | undefined;
  /** The same for a {@link Store.scan}. */
  readAhead(
    partition: Partition,
    after: ObjectKey | undefined,
    limit: number,
    bytesMax: number,
  ): Promise<void> | undefined;
  /**
   * The sequence of the last change that affects the key, or 0 if that is already on disk. It may be a change of the
   * object or its removal, or one of the clock by {@link Store.applyClock}, which may imply that there is no object
   * (rule reply-after-flush).
   */
  unflushed(partition: Partition, key: ObjectKey): Sequence;
  /** The sequence of the object's last change: while that stays, so do its bytes. Undefined after a checkpoint. */
  revision(partition: Partition, key: ObjectKey): Sequence | undefined;
  /** The partition's clock: the dots of all writes that have been applied to it, flushed or not. */
  causalClock(partition: Partition): DotSet;
  /**
   * Atomically stores a copy of the object (undefined deletes it) and adds `dots` to the partition's clock. With its
   * `weight`, the store need not read a large object to count it.
   */
  apply(
    partition: Partition,
    key: ObjectKey,
    object: Uint8Array | undefined,
    dots: readonly Dot[],
    weight?: Weight,
  ): Sequence;
  /** Adds dots to the partition's clock. Their writes must have been applied to its objects already. */
  applyClock(partition: Partition, dots: DotSet): Sequence;
  /** Replaces the partition's clock by that of the writes which its objects actually contain. */
  replaceClock(partition: Partition, causalClock: DotSet): Sequence;
  /**
   * Partitions whose objects on disk were found to differ from those written, when the store was opened: several have
   * vanished, but their dots are still in the clock. A partition remains in this list until its clock is replaced, even
   * by a later process.
   */
  readonly vanished: readonly Partition[];
  readonly lostKeys: LostKeys;
  /**
   * Up to `limit` objects of the partition after the key `after`, in byte order of their keys, as {@link Store.read}
   * returns them. There are fewer if they would exceed `bytesMax` together with their keys. With that limit, the scan
   * also ends early if it waits for the disk. But there is at least one: only an empty result means the end.
   */
  scan(partition: Partition, after: ObjectKey | undefined, limit: number, bytesMax?: number): readonly StoredObject[];
  /**
   * The same, but with the outline (`src/core/reduction/outline.ts`) in place of each large object, so the size of values
   * does not matter. Damage within such a value is not noticed.
   */
  scanOutlines(partition: Partition, after: ObjectKey | undefined, scan: OutlineScan): readonly StoredObject[];
  /** One object as {@link Store.scanOutlines} returns it. Errors: storage-failed. */
  readOutline(partition: Partition, key: ObjectKey): StoredObject | undefined;
  /** Reports each key of the partition that changes, until the returned function is called. One watch at a time. */
  watch(partition: Partition, changed: (key: ObjectKey) => void): () => void;
  /**
   * Reports each change as it is made, until the returned function is called. Its bytes are valid only during the call.
   * An object comes as splices only after it has come whole.
   */
  tap(changed: (changes: readonly StoreChange[]) => void): () => void;

  readonly counts: BucketCounts;
  /** Begins to count the partition again, and cancels an earlier recount of it. Undefined while space is short. */
  recount(partition: Partition): Recount | undefined;
  /** Whether the partition's counts are stale, and a recount could begin. */
  needsRecount(partition: Partition): boolean;

  meta(key: string): Uint8Array | undefined;
  /** All records whose key starts with `prefix`, in byte order. Errors: storage-failed, if one of them is damaged. */
  metaWithPrefix(prefix: string): readonly { readonly key: string; readonly value: Uint8Array }[];
  /** Visits the same records one by one in any order, to save memory. A damaged one has no value. */
  visitMeta(prefix: string, visit: (key: string, value: Uint8Array | undefined) => void): void;
  /** Up to `limit` keys with `prefix` after `after`, in byte order. A page ends early among many deleted records. */
  metaAfter(prefix: string, after: string, limit: number): MetaPage;
  /** Applies all changes atomically. */
  applyMeta(changes: readonly MetaChange[]): Sequence;

  /** The latest writes in the write-ahead log when the store was opened, the oldest first. Returned only once. */
  takeLogged(): readonly LoggedWrite[];

  /** The sequence of the last change; 0 before the first. */
  readonly lastSequence: Sequence;
  /** All changes up to this one survive a power cut. */
  readonly flushedSequence: Sequence;
  /** Resolves once all changes up to `sequence` are durable at `level`. Errors: storage-failed. */
  durable(sequence: Sequence, level: Durability): Promise<void>;
  /** Backpressure: too many changes wait for the disk, so writes must be rejected until it has caught up. */
  readonly isBehind: boolean;
  /**
   * Backpressure for background writers, which begins long before that for clients: no write may begin that can wait
   * (rule clients-first).
   */
  readonly hasBacklog: boolean;
  /** Bytes per second that clients may write in batches without causing rejections. Infinity without a backlog. */
  readonly writeRate: number;
  /** Whether a change may write a record of this size, or of each. Pure deletes need no check. `claim` defaults to `growing`. */
  hasSpaceFor(bytes: number | readonly number[], claim?: SpaceClaim): boolean;
  /** Whether the disk hangs: it has not completed the last write within a second, not counting pauses. */
  readonly stalled: boolean;
  /** How long the last flush took; 0 unless it is recent, and several in a row have been slow. */
  readonly slowWritesMs: number;
  stats(): StoreStats;
  /** The estimated size of each partition on disk at the last checkpoint, derived from its number of objects. Cheap. */
  partitionBytes(): ReadonlyMap<Partition, number>;
  /** Undefined if the store has no file that could shrink. */
  readonly compaction?: Compaction | undefined;
  /** Resolves once all changes are on disk and all files are closed. */
  close(): Promise<void>;
}

/**
 * Objects that were written, and that the disk no longer has under their keys (rule loss-is-noticed). A read of one
 * fails until it is written again. A scan omits it, so whoever takes that for a delete must verify the partition.
 */
export interface LostKeys {
  /** Those found so far. The store does not know their keys. No set is empty. */
  readonly byPartition: ReadonlyMap<Partition, ReadonlySet<Fingerprint>>;
  /** The partitions that have objects in the state table, or should have. */
  readonly storedPartitions: readonly Partition[];
  /** How often a partition was found to lack objects, since the store began to open. */
  readonly detected: number;
  /**
   * Looks for lost objects among all keys of the partition, and yields between steps. Concurrent callers name different
   * jobs. Errors: storage-failed, if it finds any.
   */
  verify(partition: Partition, job: string): IterableIterator<ReadAhead>;
  /** Run it before each `verifyRange`. The first run is like `verify`, and keeps a few bytes of memory for each key. */
  prepareRanges(partition: Partition, job: string): Iterable<ReadAhead>;
  /**
   * Verifies one page of a scan, in one step: the keys after `after`, up to `last`. Without `last` it is the last page,
   * and the memory is freed.
   */
  verifyRange(partition: Partition, job: string, after: ObjectKey | undefined, last: ObjectKey | undefined): void;
  /** Lets the object count as absent. False if it is not lost, or if a pending repair of the store may yet find it. */
  forget(partition: Partition, fingerprint: Fingerprint): boolean;
}

/** The keys and bytes of each bucket in each partition, including the latest change. Reading them scans no objects. */
export interface BucketCounts {
  of(partition: Partition, bucket: string): Counts;
  /** The first `limit` buckets after the named one that have any bytes, ascending. Errors: storage-failed. */
  after(partition: Partition, bucket: string | undefined, limit: number): readonly CountedBucket[];
  /** False if the counts may be wrong, until a recount has ended. Ask after reading them, which may reveal damage. */
  isExact(partition: Partition): boolean;
  /** Sets the one listener, which hears of each change of an object's counts, but not of recounts. */
  listen(listener: BytesListener | undefined): void;
}

export interface CountedBucket {
  readonly bucket: string;
  readonly counts: Counts;
}

export type BytesListener = (partition: Partition, bucket: string, addedBytes: number) => void;

/** Counts a partition during a scan. Writes may continue meanwhile. */
export interface Recount {
  /** Call it for each object of the scan, in the event-loop tick in which it was read. */
  add(key: ObjectKey, object: Uint8Array | undefined): void;
  /**
   * Call it in the tick in which the scan found its end, unless an object was damaged. `corrected`: the counts passed
   * for exact, but were wrong. `rebuilt`: they were stale. Errors: storage-failed.
   */
  end(): 'confirmed' | 'corrected' | 'rebuilt' | 'cancelled';
  abort(): void;
}

/** Returns the free part of the state file to the file system, while the store is read and written. */
export interface Compaction {
  /** Whether a compaction is worthwhile, and the disk has space for it. Call it about once a second. */
  isDue(): Promise<boolean>;
  /** Resolves when a compaction has ended or was abandoned. Errors: FatalError, if the store cannot continue. */
  run(): Promise<void>;
  /** Abandons a compaction in progress, and prevents further ones. */
  stop(): Promise<void>;
  readonly isRunning: boolean;
  readonly completed: number;
  readonly failures: number;
}

/** A change of an object, without its value. */
export interface LoggedWrite {
  readonly partition: Partition;
  readonly key: ObjectKey;
  readonly dots: readonly Dot[];
  readonly isRemoval: boolean;
}

export interface StoredKey {
  readonly partition: Partition;
  readonly key: ObjectKey;
}

export interface StoredObject {
  readonly key: ObjectKey;
  /** Undefined when the record is damaged. */
  readonly object: Uint8Array | undefined;
  readonly isOutline?: boolean;
  /** The size of the whole object, if that had to be read for the outline. */
  readonly wholeBytes?: number;
}

/** Brings what the next step of a job needs into memory, as {@link Store.readAhead}. */
export type ReadAhead = () => Promise<void> | undefined;

export interface OutlineScan {
  readonly limit: number;
  /** Default: ascending. A descending scan returns the keys below `after`, the highest first. */
  readonly order?: KeyOrder;
  readonly bytesMax?: number;
  /** Without it, the scan skips tombstones that are stored apart at no cost. Those among the values still appear. */
  readonly withTombstones?: boolean;
}

/** In bytes unless the name says otherwise. Counters start when the store is opened. */
export interface StoreStats {
  /** The current number in all partitions. */
  readonly objects: number;
  readonly flushes: number;
  /** The longest flush of about the last second, without pauses of the process. 0 if there was none lately. */
  readonly flushMs: number;
  readonly logBytes: number;
  readonly checkpoints: number;
  readonly checkpointBytes: number;
  readonly memtableBytes: number;
  readonly memtableEntries: number;
  readonly stateBytes: number;
  readonly stateFreeBytes: number;
  readonly readAheadErrors: number;
  readonly commitRetries: number;
  /** Undefined if they are unknown. */
  readonly diskFreeBytes: number | undefined;
  readonly diskBytes: number | undefined;
  /** How much replicas that move to this node may add in total, at the last check of the disk. */
  readonly bytesForMoves: number | undefined;
}

export interface ProcessPort {
  readonly version: string;
  usage(): ProcessUsage;
  /** The ids of the secrets that the node accepts, the one in use first. Undefined without a secret. */
  secrets(): readonly string[] | undefined;
}

export interface ProcessUsage {
  /** The recent share of one processor core. */
  readonly cpu: number;
  readonly memoryBytes: number;
}
