/**
 * The three requests of anti-entropy, each with one reply.
 *
 *     sync     for each partition a digest of the requester's clock, and the hash of its contents
 *              -> the clocks that differ here, and the partitions whose contents differ although the clocks are equal
 *              (rule compare-content)
 *     missing  a partition and the requester's clock -> the keys of the dots that it lacks, as they are stored here
 *     compare  a partition and a key -> the next keys, as they are stored here, without the versions that the
 *              requester has
 *
 * Everything sent was flushed before (rule sync-flushed-only), and each reply shows objects and clock of one moment.
 */

import { type ByteReader, type ByteWriter, DecodeError } from '../../core/bytes.ts';
import { type Container, decodeContainer, EMPTY_CONTAINER } from '../../core/causality/container.ts';
import { type Dot, readDot, writeDot } from '../../core/causality/dot.ts';
import { type DotSet, readDotSet, writeDotSet } from '../../core/causality/dot-set.ts';
import { NO_VERSION } from '../../core/causality/partial-container.ts';
import { inOrder } from '../../core/causality/sibling-list.ts';
import {
  decodedObjectKey,
  type Epoch,
  epoch,
  type ObjectKey,
  type Partition,
  partition as partitionOf,
} from '../../core/ids.ts';
import { defineMethod } from '../../rpc/method.ts';

export const SYNC = defineMethod('sync', 20, { hasEpoch: true });
export const SEND_MISSING = defineMethod('missing', 21, { hasEpoch: true });
export const COMPARE = defineMethod('compare', 22, { hasEpoch: true });
/** Asks an owner that had the same data as this node whether that is still true. */
export const CHECK_UNCHANGED = defineMethod('unchanged', 28, { hasEpoch: true });

/** Size limits of a reply. The requester continues where it ended. */
export interface SyncLimits {
  readonly keys: number;
  /** A reply includes no more keys after this many bytes. */
  readonly bytes: number;
  /** Missing dots whose keys are sent in one reply. */
  readonly dots: number;
}

/**
 * Small enough that neither creating a reply nor merging it delays requests. With 100-byte values, 64 keys take 0.4 ms
 * of processor time at the receiver and 0.2 at the sender. With 4,096 dots and 128 KiB it was 5.6 and 2.1 ms, and 74 in
 * a process that has just started, as a node that catches up has.
 */
export const SYNC_LIMITS: SyncLimits = { keys: 64, bytes: 64 * 1024, dots: 64 };

/** Stored bytes that one step of a full comparison reads: most of them need not be sent. */
export const SCAN_BYTES = 256 * 1024;

/** Clock and contents are from one snapshot. */
export interface PartitionDigest {
  readonly partition: Partition;
  readonly digest: bigint;
  readonly content: number | undefined;
}

export interface SyncRequest {
  readonly epoch: Epoch;
  /** Ascending by partition. */
  readonly digests: readonly PartitionDigest[];
}

/** Delta encoding: consecutive partitions take 13 bytes each; 64 of them in sync take 835, and the reply 4. */
export function writeSyncRequest(out: ByteWriter, { epoch, digests }: SyncRequest): void {
  out.varint(epoch).varint(digests.length);
  let next = 0;
  for (const { partition, digest, content } of digests) {
    out.varint(2 * (partition - next) + (content === undefined ? 0 : 1));
    out.u32(Number(digest & LOW)).u32(Number(digest >> 32n));
    if (content !== undefined) out.u32(content);
    next = partition + 1;
  }
}

export function readSyncRequest(source: ByteReader): SyncRequest {
  const at = epoch(source.varint());
  let next = 0;
  const digests = readList(source, () => {
    const head = source.varint();
    const partition = partitionOf(next + Math.floor(head / 2));
    next = partition + 1;
    const low = BigInt(source.u32());
    const digest = (BigInt(source.u32()) << 32n) | low;
    return { partition, digest, content: head % 2 === 0 ? undefined : source.u32() };
  });
  source.end();
  return { epoch: at, digests };
}

const LOW = 0xffff_ffffn;

/** Partitions that are in none of these lists are equal. */
export interface SyncReply {
  readonly differing: readonly { readonly partition: Partition; readonly causalClock: DotSet }[];
  /** Partitions that the responder cannot sync now. */
  readonly rejected: readonly Partition[];
  readonly mismatched: readonly Partition[];
  /** Partitions with equal clocks whose content hash the responder does not know. */
  readonly uncompared: readonly Partition[];
}

export function writeSyncReply(out: ByteWriter, reply: SyncReply): void {
  out.varint(reply.differing.length);
  for (const { partition, causalClock } of reply.differing) writeDotSet(out.varint(partition), causalClock);
  for (const partitions of [reply.rejected, reply.mismatched, reply.uncompared]) {
    out.varint(partitions.length);
    for (const partition of partitions) out.varint(partition);
  }
}

export function readSyncReply(source: ByteReader): SyncReply {
  const differing = readList(source, () => ({
    partition: partitionOf(source.varint()),
    causalClock: readDotSet(source),
  }));
  const readPartitions = () => readList(source, () => partitionOf(source.varint()));
  const reply = { differing, rejected: readPartitions(), mismatched: readPartitions(), uncompared: readPartitions() };
  source.end();
  return reply;
}

export interface MissingRequest {
  readonly epoch: Epoch;
  readonly partition: Partition;
  readonly causalClock: DotSet;
}

export function writeMissingRequest(out: ByteWriter, { epoch, partition, causalClock }: MissingRequest): void {
  writeDotSet(out.varint(epoch).varint(partition), causalClock);
}

export function readMissingRequest(source: ByteReader): MissingRequest {
  const request = {
    epoch: epoch(source.varint()),
    partition: partitionOf(source.varint()),
    causalClock: readDotSet(source),
  };
  source.end();
  return request;
}

/** One key as the responder has stored it. No object: nothing is left of it. */
export interface SentKey {
  readonly key: ObjectKey;
  /** The missing dots that are writes to this key. */
  readonly dots: readonly Dot[];
  readonly object: Uint8Array | undefined;
}

export interface ReceivedKey {
  readonly key: ObjectKey;
  readonly dots: readonly Dot[];
  /** As it is stored at the responder, or a partial container of that. Its versions are views into the message. */
  readonly theirs: Container;
  readonly bytes: number;
}

/** `unknown`: the responder has forgotten the keys of some dots. Only a full comparison finds them. */
export type MissingReply<Key = ReceivedKey> =
  | { readonly kind: 'keys'; readonly causalClock: DotSet; readonly keys: readonly Key[] }
  | { readonly kind: 'unknown' };

const UNKNOWN = 0;
const KEYS = 1;

export function writeMissingReply(out: ByteWriter, reply: MissingReply<SentKey>): void {
  if (reply.kind === 'unknown') {
    out.u8(UNKNOWN);
    return;
  }
  writeDotSet(out.u8(KEYS), reply.causalClock);
  writeKeys(out, reply.keys);
}

export function readMissingReply(source: ByteReader): MissingReply {
  const kind = source.u8();
  if (kind > KEYS) throw new DecodeError(`an answer of kind ${kind}`);
  const reply: MissingReply =
    kind === UNKNOWN ? { kind: 'unknown' } : { kind: 'keys', causalClock: readDotSet(source), keys: readKeys(source) };
  source.end();
  return reply;
}

export interface CompareRequest {
  readonly epoch: Epoch;
  readonly partition: Partition;
  readonly after: ObjectKey | undefined;
  readonly withAllVersions: boolean;
}

export function writeCompareRequest(
  out: ByteWriter,
  { epoch, partition, after, withAllVersions }: CompareRequest,
): void {
  out
    .varint(epoch)
    .varint(partition)
    .string(after ?? '')
    .u8(withAllVersions ? 1 : 0);
}

export function readCompareRequest(source: ByteReader): CompareRequest {
  const at = epoch(source.varint());
  const partition = partitionOf(source.varint());
  const text = source.string();
  const withAllVersions = source.u8() === 1;
  source.end();
  return { epoch: at, partition, after: text === '' ? undefined : decodedObjectKey(text), withAllVersions };
}

/** A key of a full comparison: a partial container, as the siblings with versions and the dots of the others. */
export interface ComparedKey extends Pick<SentKey, 'key' | 'object'> {
  readonly omitted: readonly Dot[];
}

export interface CompareReply<Key = ReceivedKey> {
  /**
   * Identifies the responding process. If it has restarted, the comparison must start over (rule sync-within-one-run).
   */
  readonly runId: number;
  readonly causalClock: DotSet;
  /** The hash of the contents under that clock. Undefined if it is not known. */
  readonly content: number | undefined;
  readonly keys: readonly Key[];
  readonly isLast: boolean;
}

const IS_LAST = 1;
const HAS_CONTENT = 2;

export function writeCompareReply(out: ByteWriter, reply: CompareReply<ComparedKey>): void {
  const { runId, causalClock, content, keys, isLast } = reply;
  out.u32(runId).u8((isLast ? IS_LAST : 0) | (content === undefined ? 0 : HAS_CONTENT));
  if (content !== undefined) out.u32(content);
  writeDotSet(out, causalClock);
  out.varint(keys.length);
  for (const { key, object, omitted } of keys) {
    writeObject(out.string(key), object);
    writeDots(out, omitted);
  }
}

export function readCompareReply(source: ByteReader): CompareReply {
  const runId = source.u32();
  const flags = source.u8();
  if (flags > (IS_LAST | HAS_CONTENT)) throw new DecodeError(`flags ${flags}`);
  const content = (flags & HAS_CONTENT) === 0 ? undefined : source.u32();
  const isLast = (flags & IS_LAST) !== 0;
  const causalClock = readDotSet(source);
  const keys = readList(source, () => {
    const before = source.remaining;
    const key = decodedObjectKey(source.string());
    const { siblings, context } = readObject(source);
    const omitted = readList(source, () => ({ dot: readDot(source), version: NO_VERSION }));
    const theirs = { siblings: inOrder([...siblings, ...omitted]), context };
    return { key, dots: [], theirs, bytes: before - source.remaining };
  });
  source.end();
  return { runId, isLast, content, causalClock, keys };
}

function writeKeys(out: ByteWriter, keys: readonly SentKey[]): void {
  out.varint(keys.length);
  for (const { key, dots, object } of keys) {
    writeDots(out.string(key), dots);
    writeObject(out, object);
  }
}

function writeDots(out: ByteWriter, dots: readonly Dot[]): void {
  out.varint(dots.length);
  for (const dot of dots) writeDot(out, dot);
}

function writeObject(out: ByteWriter, object: Uint8Array | undefined): void {
  out.u8(object === undefined ? 0 : 1);
  if (object !== undefined) out.bytes(object);
}

function readKeys(source: ByteReader): readonly ReceivedKey[] {
  return readList(source, () => {
    const before = source.remaining;
    const key = decodedObjectKey(source.string());
    const dots = readList(source, () => readDot(source));
    return { key, dots, theirs: readObject(source), bytes: before - source.remaining };
  });
}

function readObject(source: ByteReader): Container {
  return source.u8() === 1 ? decodeContainer(source.bytes()) : EMPTY_CONTAINER;
}

function readList<T>(source: ByteReader, read: () => T): T[] {
  const count = source.varint();
  if (count > source.remaining) throw new DecodeError('a list longer than its message');
  const list: T[] = [];
  for (let i = 0; i < count; i++) list.push(read());
  return list;
}
