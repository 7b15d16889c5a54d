/**
 * The protocol between nodes: the methods, and the binary encoding of messages on the hot path.
 *
 * They are encoded by hand with `ByteWriter`: in a cluster of three nodes on two cores, this serves 1.1-1.3x as many
 * requests as generic serialization. The rest (Raft, introductions, forwarded errors) is msgpack, see `membership/`.
 * Every message about a partition carries the epoch of the sender's view (rule epoch-check).
 */

import { StoreError } from '../contracts/errors.ts';
import { type ByteReader, ByteWriter, DecodeError } from '../core/bytes.ts';
import { type Container, readContainer, writeContainer } from '../core/causality/container.ts';
import { compareDots, type Dot, readDot, writeDot } from '../core/causality/dot.ts';
import { type DotSet, EMPTY_DOTS, readDotSet, writeDotSet } from '../core/causality/dot-set.ts';
import { type HintedWrites, readHinted, writeHinted } from '../core/causality/hinted-writes.ts';
import { NO_VERSION } from '../core/causality/partial-container.ts';
import type { Sibling } from '../core/causality/sibling-list.ts';
import {
  decodedObjectKey,
  type Epoch,
  epoch,
  type MemberNumber,
  memberNumber,
  type ObjectKey,
  type Partition,
  partition,
} from '../core/ids.ts';
import { DELETE, type KeyChange, type Operate, type Put, TOUCH } from '../core/key-change.ts';
import { NO_FACTS, readFacts, writeFacts } from '../core/kinds/context-facts.ts';
import { decodeOperation, encodeOperation } from '../core/kinds/crdt/operation.ts';
import type { SumState } from '../core/kinds/crdt/sum-states.ts';
import type { Receipt } from '../core/kinds/receipt.ts';
import { CRDT_TYPES, type CrdtType } from '../core/kinds/version.ts';
import { LEVEL_WORDS, type QuorumLevel } from '../core/quorum/quorum-spec.ts';

/** Incremented with every change of these encodings. Two nodes use the highest version that both support. */
export const PROTOCOL_VERSION = 18;
/** The lowest version that this release still supports, for rolling upgrades. */
export const PROTOCOL_VERSION_MIN = 17;
/** The first release with {@link PROTOCOL_VERSION_MIN}. Earlier ones must be upgraded to it first. */
export const RELEASE_MIN = '0.6.0';

/** The keys are metric labels, and must not be renamed. */
export const METHOD = {
  heartbeat: 1,
  raft: 2,
  introduce: 3,
  latestStart: 18,
  read: 4,
  replicate: 5,
  /** Forwards a write to its coordinator. */
  store: 38,
  storeAll: 39,
  /** Legacy: see {@link rejectLegacyWrite}. */
  write: 6,
  writeAll: 8,
  /** Batches of requests of one kind, see {@link BATCH_METHODS}. */
  replicateAll: 7,
  hintAll: 9,
  /** The read before a write: all that is known of a key, except its values. */
  summary: 36,
  summaryAll: 37,
  /** Paxos phase 1 (prepare). */
  promise: 10,
  accept: 11,
  promiseAll: 14,
  acceptAll: 15,
  /** Makes an acceptor reject all lower ballots of a partition. */
  floor: 23,
  /** Forwards a linearizable request to its proposer. */
  agree: 12,
  agreeAll: 19,
  /** Asks whether a node has any data of a bucket. */
  vacancy: 13,
  hint: 16,
  readHint: 17,
  sync: 20,
  missing: 21,
  /** Asks an owner that had the same data as this node whether that is still true. */
  unchanged: 28,
  compare: 22,
  retirement: 24,
  /** The sizes of a node's partitions, and its transfers. */
  report: 25,
  state: 26,
  latencies: 27,
  /** The causal clocks of some partitions, and the changes since the clocks that are sent, if any. */
  changes: 33,
  /** Subscribes to a notification when a bucket changes, for a while. */
  watch: 34,
  changed: 35,
  list: 30,
  /** The keys and bytes of buckets in some partitions. */
  counts: 50,
  /** The pages of large values, see `features/collections/pages/page-messages.ts`. */
  changePages: 40,
  stagePages: 41,
  fetchPages: 42,
  holdPages: 43,
  /** Pub/sub: messages for a node's subscribers, and a query of their numbers. */
  publish: 60,
  subscribers: 61,
  /** The script caches of Redis clients. */
  fetchScript: 62,
  keepScript: 63,
  flushScripts: 64,
} as const;

/** Requests that can be batched, and the method of the batch. */
export const BATCH_METHODS = {
  [METHOD.store]: METHOD.storeAll,
  [METHOD.write]: METHOD.writeAll,
  [METHOD.replicate]: METHOD.replicateAll,
  [METHOD.hint]: METHOD.hintAll,
  [METHOD.summary]: METHOD.summaryAll,
  [METHOD.promise]: METHOD.promiseAll,
  [METHOD.accept]: METHOD.acceptAll,
  [METHOD.agree]: METHOD.agreeAll,
} as const;

/**
 * Legacy: a node of release 0.6.0 writes in the protocol of 0.5.0 while its folder has format 4, as a new one does at
 * first. `not-ready` tells it that nothing was stored. Can go once no member can run 0.6.0.
 */
export function rejectLegacyWrite(): never {
  const detail = 'a node of release 0.6.0 uses an unsupported write protocol until all members have started';
  throw new StoreError('not-ready', detail);
}

export interface KeyAddress {
  readonly epoch: Epoch;
  readonly partition: Partition;
  readonly key: ObjectKey;
}

export function writeAddress(out: ByteWriter, address: KeyAddress): void {
  out.varint(address.epoch).varint(address.partition).string(address.key);
}

export function readAddress(source: ByteReader): KeyAddress {
  return {
    epoch: epoch(source.varint()),
    partition: partition(source.varint()),
    key: readKey(source),
  };
}

function readKey(source: ByteReader): ObjectKey {
  const text = source.string();
  if (!text.includes('\0')) throw new DecodeError('a key without a bucket');
  return decodedObjectKey(text);
}

export interface ReadRequest extends KeyAddress {
  /** Omits large values: the dots show whether the reader's replica is stale. */
  readonly digest: boolean;
  /** Even an owner that is catching up replies, with the data that it has. */
  readonly partial: boolean;
}

const DIGEST = 1;
const PARTIAL = 2;
const DELETIONS = 4;

export function writeReadRequest(out: ByteWriter, address: KeyAddress, digest: boolean, partial = false): void {
  writeAddress(out, address);
  out.u8((digest ? DIGEST : 0) | (partial ? PARTIAL : 0));
}

export function readReadRequest(source: ByteReader): ReadRequest {
  const { epoch, partition, key } = readAddress(source);
  const flags = source.u8();
  if (flags > (DIGEST | PARTIAL)) throw new DecodeError('an unknown flag');
  source.end();
  return { epoch, partition, key, digest: (flags & DIGEST) !== 0, partial: (flags & PARTIAL) !== 0 };
}

/** What a replica returns in addition to a key's container. */
export interface ReadMetadata {
  readonly causalClock: DotSet;
  /** The dots of late writes to the key that left no sibling; usually empty. */
  readonly deletions: DotSet;
}

/** The replica's causal clock and the stored container, which together form the filled container. */
export function writeReadReply(out: ByteWriter, metadata: ReadMetadata, stored: Uint8Array | undefined): void {
  writeReadMetadata(out, 0, metadata);
  if (stored !== undefined) out.raw(stored);
}

/** A reply without values: the stored context and the dots of the siblings. */
export function writeReadDigest(out: ByteWriter, metadata: ReadMetadata, stored: Container): void {
  writeReadMetadata(out, DIGEST, metadata);
  writeDotSet(out, stored.context);
  out.varint(stored.siblings.length);
  for (const { dot } of stored.siblings) writeDot(out, dot);
}

function writeReadMetadata(out: ByteWriter, flags: number, { causalClock, deletions }: ReadMetadata): void {
  const hasDeletions = deletions.length > 0;
  out.u8(hasDeletions ? flags | DELETIONS : flags);
  writeDotSet(out, causalClock);
  if (hasDeletions) writeDotSet(out, deletions);
}

export interface ReadReply extends ReadMetadata {
  /** For a digest, a partial container without values. */
  readonly stored: Container | undefined;
}

export function readReadReply(source: ByteReader): ReadReply {
  const flags = source.u8();
  if ((flags & ~(DIGEST | DELETIONS)) !== 0) throw new DecodeError(`a read answer with the flags ${flags}`);
  const causalClock = readDotSet(source);
  const deletions = (flags & DELETIONS) === 0 ? EMPTY_DOTS : readDotSet(source);
  if (flags >= DELETIONS && deletions.length === 0) throw new DecodeError('no deletions after all');
  const digest = (flags & DIGEST) !== 0;
  if (!digest && source.remaining === 0) return { causalClock, deletions, stored: undefined };
  const stored = digest ? readDigest(source) : readContainer(source);
  source.end();
  return { causalClock, deletions, stored };
}

function readDigest(source: ByteReader): Container {
  const context = readDotSet(source);
  const count = source.varint();
  if (count > source.remaining) throw new DecodeError('more siblings than bytes');
  const siblings: Sibling[] = [];
  for (let i = 0; i < count; i++) {
    const dot = readDot(source);
    const previous = siblings[i - 1];
    if (previous !== undefined && compareDots(previous.dot, dot) >= 0) throw new DecodeError('siblings must ascend');
    siblings.push({ dot, version: NO_VERSION });
  }
  return { siblings, context };
}

/** Replicates a write to another owner: the coordinator's filled container, and the dots of the writes. */
export interface ReplicateRequest extends KeyAddress {
  /** Hinted handoff. Only such a message may bring writes of previous incarnations (rule agreed-retirement). */
  readonly isHintDelivery?: boolean;
  /** A read waits for this repair, so even a full disk accepts it. Otherwise the key could not be read. */
  readonly writeBack?: boolean;
  readonly dots: readonly Dot[];
  readonly container: Container;
  /**
   * The coordinator's clock, if the container is only the delta of a CRDT operation. The reply has the dots of that
   * clock which the owner lacks. If one of them may belong to this key, the owner needs the whole container.
   */
  readonly deltaClock?: DotSet | undefined;
}

const HINT_DELIVERY = 1;
const WRITE_BACK = 2;
const LEGACY_BLIND = 4;
const DELTA = 16;

export function writeReplicateRequest(out: ByteWriter, request: ReplicateRequest): void {
  writeAddress(out, request);
  out.u8(
    (request.isHintDelivery === true ? HINT_DELIVERY : 0) |
      (request.writeBack === true ? WRITE_BACK : 0) |
      (request.deltaClock === undefined ? 0 : DELTA),
  );
  if (request.deltaClock !== undefined) writeDotSet(out, request.deltaClock);
  out.varint(request.dots.length);
  for (const dot of request.dots) writeDot(out, dot);
  writeContainer(out, request.container);
}

export function readReplicateRequest(source: ByteReader): ReplicateRequest {
  const { epoch, partition, key } = readAddress(source);
  const flags = source.u8();
  if ((flags & LEGACY_BLIND) !== 0) rejectLegacyWrite();
  if ((flags & ~(HINT_DELIVERY | WRITE_BACK | DELTA)) !== 0) throw new DecodeError('an unknown flag');
  const deltaClock = (flags & DELTA) === 0 ? undefined : readDotSet(source);
  const count = source.varint();
  if (count > source.remaining) throw new DecodeError('more dots than bytes');
  // Almost always one.
  const dots: Dot[] = count === 0 ? [] : [readDot(source)];
  for (let i = 1; i < count; i++) dots.push(readDot(source));
  const container = readContainer(source);
  source.end();
  // No spread: it takes microseconds, and this runs for every write.
  const [isHintDelivery, writeBack] = [(flags & HINT_DELIVERY) !== 0, (flags & WRITE_BACK) !== 0];
  return { epoch, partition, key, dots, container, isHintDelivery, writeBack, deltaClock };
}

/** The reply to a replicate request once the write is durable. */
export const ACK: Uint8Array = new Uint8Array(0);

/** The reply to a delta if the owner lacks these writes. */
export function lackingWritesReply(dots: DotSet): Uint8Array {
  const out = new ByteWriter();
  writeDotSet(out, dots);
  return out.view();
}

export function readLackingWrites(source: ByteReader): DotSet {
  const dots = readDotSet(source);
  source.end();
  return dots;
}

/** Hinted handoff: a write that a fallback keeps for an unreachable owner. The reply is that of a replicate request. */
export interface HintRequest extends ReplicateRequest {
  /** The unreachable owner. */
  readonly target: MemberNumber;
}

export function writeHintRequest(out: ByteWriter, request: HintRequest): void {
  // The epoch comes first in every message about a partition.
  writeReplicateRequest(out.varint(request.epoch).varint(request.target), request);
}

export function readHintRequest(source: ByteReader): HintRequest {
  source.varint();
  const target = memberNumber(source.varint());
  return { ...readReplicateRequest(source), target };
}

/** The writes to a key that a fallback keeps as hints. An empty message if there are none. */
export function writeHintReply(out: ByteWriter, hint: HintedWrites | undefined): void {
  if (hint !== undefined) writeHinted(out, hint);
}

export function readHintReply(source: ByteReader): HintedWrites | undefined {
  if (source.remaining === 0) return undefined;
  const hint = readHinted(source);
  source.end();
  return hint;
}

/** A client's write, forwarded to the node that coordinates it. It is never forwarded again. */
export interface ForwardedWrite extends KeyAddress {
  /** The coordinator resolves levels such as `quorum`, because its view of the owners may be newer. */
  readonly w: QuorumLevel;
  readonly pw: QuorumLevel;
  /** Whether fallbacks may accept the write for unreachable owners (sloppy quorum). */
  readonly sloppy: boolean;
  readonly returnValue: boolean;
  /** Undefined for a blind write. */
  readonly context: DotSet | undefined;
  readonly change: KeyChange;
  /** The TTL from the time when the coordinator accepts the value, or an absolute expiry time: see `endMs`. */
  readonly ttlMs?: number | undefined;
  readonly idempotencyKey?: string | undefined;
  /** Receipts of earlier writes, from the client's context. */
  readonly receipts?: readonly Receipt[] | undefined;
  /** States of counters that the client has seen. */
  readonly sums?: readonly SumState[] | undefined;
}

const NO_META: Put['meta'] = [];
const HAS_CONTEXT = 1;
const HAS_VALUE = 2;
const RETURNS_VALUE = 4;
const SLOPPY = 8;
const HAS_TTL = 16;
const HAS_IDEMPOTENCY_KEY = 32;
/** With a value, the write is a CRDT operation. Without one, it is a touch. */
const HAS_TYPE = 64;
const HAS_FACTS = 128;

export function writeForwardedWrite(out: ByteWriter, request: ForwardedWrite): void {
  const { context, change, ttlMs, idempotencyKey } = request;
  const { receipts = NO_FACTS.receipts, sums = NO_FACTS.sums } = request;
  const hasFacts = receipts.length + sums.length > 0;
  writeAddress(out, request);
  writeLevel(out, request.w);
  writeLevel(out, request.pw);
  out.u8(
    (context === undefined ? 0 : HAS_CONTEXT) |
      (change.kind === 'put' || change.kind === 'operate' ? HAS_VALUE : 0) |
      (request.returnValue ? RETURNS_VALUE : 0) |
      (request.sloppy ? SLOPPY : 0) |
      (ttlMs === undefined ? 0 : HAS_TTL) |
      (idempotencyKey === undefined ? 0 : HAS_IDEMPOTENCY_KEY) |
      (change.kind === 'operate' || change.kind === 'touch' ? HAS_TYPE : 0) |
      (hasFacts ? HAS_FACTS : 0),
  );
  if (context !== undefined) writeDotSet(out, context);
  if (ttlMs !== undefined) out.varint(ttlMs);
  if (idempotencyKey !== undefined) out.string(idempotencyKey);
  if (change.kind === 'operate') out.u8(CRDT_TYPES.indexOf(change.operation.type));
  if (hasFacts) writeFacts(out, { receipts, sums });
  if (change.kind === 'put') {
    out.string(change.contentType).varint(change.meta.length);
    for (const [name, text] of change.meta) out.string(name).string(text);
    out.raw(change.value);
  } else if (change.kind === 'operate') {
    // An operation is encoded as a value without content type and metadata.
    out.string('').varint(0).raw(encodeOperation(change.operation));
  }
}

/** A number n is encoded as 2n, and the word with index n as 2n + 1. */
function writeLevel(out: ByteWriter, level: QuorumLevel): void {
  out.varint(typeof level === 'number' ? 2 * level : 2 * LEVEL_WORDS.indexOf(level) + 1);
}

function readLevel(source: ByteReader): QuorumLevel {
  const code = source.varint();
  const level = code % 2 === 0 ? code / 2 : LEVEL_WORDS[(code - 1) / 2];
  if (level === undefined) throw new DecodeError(`quorum level ${code}`);
  return level;
}

export function readForwardedWrite(source: ByteReader): ForwardedWrite {
  const { epoch, partition, key } = readAddress(source);
  const w = readLevel(source);
  const pw = readLevel(source);
  const flags = source.u8();
  const context = (flags & HAS_CONTEXT) === 0 ? undefined : readDotSet(source);
  const ttlMs = (flags & HAS_TTL) === 0 ? undefined : source.varint();
  const idempotencyKey = (flags & HAS_IDEMPOTENCY_KEY) === 0 ? undefined : source.string();
  const isTouch = (flags & (HAS_TYPE | HAS_VALUE)) === HAS_TYPE;
  const type = (flags & HAS_TYPE) === 0 || isTouch ? undefined : CRDT_TYPES[source.u8()];
  const facts = (flags & HAS_FACTS) === 0 ? undefined : readFacts(source);
  const put = (flags & HAS_VALUE) === 0 ? undefined : readPut(source);
  source.end();
  const change = (flags & HAS_TYPE) === 0 ? (put ?? DELETE) : isTouch ? TOUCH : operationIn(put, type);
  const [sloppy, returnValue] = [(flags & SLOPPY) !== 0, (flags & RETURNS_VALUE) !== 0];
  return { epoch, partition, key, w, pw, sloppy, returnValue, context, change, ttlMs, idempotencyKey, ...facts };
}

function operationIn(put: Put | undefined, type: CrdtType | undefined): Operate {
  const operation = put && decodeOperation(put.value);
  if (operation === undefined || operation.type !== type) throw new DecodeError('an operation without its type');
  return { kind: 'operate', operation };
}

function readPut(source: ByteReader): Put {
  const contentType = source.string();
  const count = source.varint();
  if (count > source.remaining) throw new DecodeError('more metadata than bytes');
  const meta = count === 0 ? NO_META : Array.from({ length: count }, () => [source.string(), source.string()] as const);
  return { kind: 'put', value: source.rest(), contentType, meta };
}
