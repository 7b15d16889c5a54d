import { ByteReader, ByteWriter, DecodeError, tryDecode } from '../bytes.ts';
import { type Dot, readDot, sameDot, writeDot } from '../causality/dot.ts';
import type { Sibling } from '../causality/sibling-list.ts';
import { NO_TIMESTAMP, type Timestamp, timestampAt } from '../causality/timestamp.ts';
import { readTouch, type Touch, writeTouch } from '../causality/touch.ts';
import {
  EXPIRES,
  FORMAT,
  FORMAT_1,
  FORMAT_WITH_LOCK,
  FORMAT_WITH_MARKS,
  FORMAT_WITH_TOUCH,
  HAS_ORIGINS,
  HAS_RANK,
  HAS_READ_MAJORITY,
  HAS_RECEIPT_CHUNK,
  HAS_RECEIPTS,
  HAS_TIMESTAMPS,
  hasFlags,
  IS_CRDT_ENTRY,
  IS_LINEARIZABLE,
  IS_TOMBSTONE,
} from '../causality/version-flags.ts';
import { PAGED_TYPE, totalsOfHead } from '../pages/head.ts';
import { afterVarint, TIMESTAMP_AT, varintAt } from './encoded-version.ts';
import { readLegacyReceipts, withTimestamps } from './legacy-receipts.ts';
import { type EncodedReceipt, NO_RECEIPTS, readReceipts, writeReceipts } from './receipt.ts';

/** CRDTs, whose entries are siblings of their own ({@link ../crdt/entries.ts}). */
export const CRDT_TYPES = ['counter', 'set', 'map'] as const;

export type CrdtType = (typeof CRDT_TYPES)[number];

/** `receipts` belong to no type: they outlive the value for which they were given. */
export type CrdtTag = CrdtType | 'receipts';

/** The index of a type is its number in an encoded version. */
const CRDT_TAGS: readonly CrdtTag[] = ['receipts', ...CRDT_TYPES];

/** The fields by which replicas drop versions on their own. Everything else in a version matters to clients only. */
export interface VersionHead {
  /** When the coordinator accepted the write. In linearizable buckets: the timestamp of the version's ballot. */
  readonly timestamp: Timestamp;
  /** When the coordinator accepted the client's write, in linearizable buckets. Undefined in all others. */
  readonly written?: Timestamp | undefined;
  /** In linearizable buckets: encoded `Origins` (`src/features/linearizable/paxos/origins.ts`), as a view into the version. */
  readonly origins?: Uint8Array | undefined;
  /** In linearizable buckets: an encoded `ReceiptChunk` (`src/features/linearizable/paxos/receipt-chunk.ts`), as a view. */
  readonly receiptChunk?: Uint8Array | undefined;
  /** Legacy: false in versions of `FORMAT_1`, whose timestamps are wall time and may contradict causality. */
  readonly isOrdered: boolean;
  /** From this time on, in ms since 1970, the version is not visible and may be dropped. Undefined: never. */
  readonly expiresMs: number | undefined;
  /** The last change of the expiry, if a client has made one. Only in eventual buckets. */
  readonly touch?: Touch | undefined;
  /** A delete that must be remembered, because an older write could still arrive. */
  readonly isTombstone: boolean;
  /** Undefined for a plain value. */
  readonly crdtTag: CrdtTag | undefined;
  /** Its place in the order that decides between racing writes ({@link ../races/rank.ts}). Mostly the timestamp. */
  readonly rank: Timestamp;
  /** For a blind put or delete that has read a majority: the zone of that majority, or {@link ALL_ZONES}. */
  readonly majorityZone: string | undefined;
  /** For any other version: the highest of those that it has replaced, directly or not. Since folder format 10. */
  readonly replacedWinner: Winner | undefined;
  /** In a page of marks: their encoded receipts, as a view ({@link ../idempotency/mark-pages.ts}). */
  readonly marks?: Uint8Array | undefined;
  /** In linearizable buckets: the encoded lock of a transaction, as a view ({@link ./lock.ts}). */
  readonly lock?: Uint8Array | undefined;
}

/** The place of a checked put or delete in the order of racing writes ({@link ../races/winners.ts}). */
export interface Winner {
  readonly rank: Timestamp;
  readonly majorityZone: string;
  readonly dot: Dot;
}

/** No zone has this name. */
export const ALL_ZONES = '*';

export function isExpired({ expiresMs }: Pick<VersionHead, 'expiresMs'>, nowMs: number): boolean {
  return expiresMs !== undefined && expiresMs <= nowMs;
}

/** A head with the receipts of the version. They are most of its bytes, so {@link headOf} skips them. */
export interface HeadWithReceipts extends VersionHead {
  /** The receipts of this write and of earlier ones that it has replaced, the latest first. */
  readonly receipts: readonly EncodedReceipt[];
  /** The number of writes in the Paxos round that made the version. 1 if it is not linearizable. */
  readonly roundSize: number;
}

/** A client's value with its metadata. */
export interface Version extends HeadWithReceipts {
  readonly value: Uint8Array;
  /** Empty means `application/octet-stream`. */
  readonly contentType: string;
  /** Names in lower case. */
  readonly meta: readonly (readonly [name: string, value: string])[];
}

export const NO_CONTENT: Pick<Version, 'value' | 'contentType' | 'meta'> = {
  value: new Uint8Array(0),
  contentType: '',
  meta: [],
};

const scratch = new ByteWriter();

/** A version to be encoded: always ordered, and a CRDT entry only where it says so. */
export type NewVersion = Omit<Version, 'isOrdered' | OptionalField> & {
  readonly [Field in OptionalField]?: Version[Field] | undefined;
};

type OptionalField = 'crdtTag' | 'roundSize' | 'rank' | 'majorityZone' | 'replacedWinner';

/** Encodes in the newest format. An encoded version is never empty. */
export function encodeVersion(version: NewVersion): Uint8Array {
  const { timestamp, written, expiresMs, touch, isTombstone, crdtTag, rank = timestamp, majorityZone } = version;
  const { receipts, roundSize = 1, origins, receiptChunk, replacedWinner, marks, contentType, meta, value } = version;
  const isUsual = rank === timestamp && (majorityZone ?? ALL_ZONES) === ALL_ZONES && replacedWinner === undefined;
  const hasRank = written === undefined && !isUsual;
  const out = scratch.reset().u8(formatOf(version));
  out.u8(
    (expiresMs === undefined ? 0 : EXPIRES) |
      (isTombstone ? IS_TOMBSTONE : 0) |
      (receipts.length === 0 ? 0 : HAS_RECEIPTS | HAS_TIMESTAMPS) |
      (crdtTag === undefined ? 0 : IS_CRDT_ENTRY) |
      (origins === undefined ? 0 : HAS_ORIGINS) |
      (receiptChunk === undefined ? 0 : HAS_RECEIPT_CHUNK) |
      (written === undefined ? 0 : IS_LINEARIZABLE) |
      (majorityZone === undefined ? 0 : HAS_READ_MAJORITY) |
      (hasRank ? HAS_RANK : 0),
  );
  out.varint(timestamp);
  if (written !== undefined) out.varint(written);
  if (expiresMs !== undefined) out.varint(expiresMs);
  if (touch !== undefined) writeTouch(out, touch);
  if (receiptChunk !== undefined) out.bytes(receiptChunk);
  if (receipts.length > 0) writeReceipts(written === undefined ? out : out.varint(roundSize), receipts);
  if (crdtTag !== undefined) out.u8(CRDT_TAGS.indexOf(crdtTag));
  if (hasRank && majorityZone !== undefined) out.varint(rank).string(majorityZone);
  else if (hasRank) writeWinner(out.varint(rank), replacedWinner);
  if (origins !== undefined) out.bytes(origins);
  if (marks !== undefined) out.bytes(marks);
  if (version.lock !== undefined) out.bytes(version.lock);
  out.string(contentType).varint(meta.length);
  for (const [name, text] of meta) out.string(name).string(text);
  return out.raw(value).copy();
}

function formatOf({ touch, marks, lock }: NewVersion): number {
  if (lock !== undefined) return FORMAT_WITH_LOCK;
  if (marks !== undefined) return FORMAT_WITH_MARKS;
  return touch === undefined ? FORMAT : FORMAT_WITH_TOUCH;
}

/** Decodes a version with the first `receiptsMax` receipts. The value is a view into `bytes`. Errors: DecodeError. */
export function decodeVersion(bytes: Uint8Array, receiptsMax = Number.POSITIVE_INFINITY): Version {
  const source = new ByteReader(bytes);
  const head = readHead(source, receiptsMax);
  const contentType = source.string();
  const count = source.count('metadata');
  const meta = count === 0 ? NO_META : Array.from({ length: count }, () => [source.string(), source.string()] as const);
  const { timestamp, written, isOrdered, expiresMs, isTombstone, crdtTag, receipts, roundSize, rank, majorityZone } =
    head;
  return {
    timestamp,
    written,
    isOrdered,
    expiresMs,
    touch: head.touch,
    isTombstone,
    crdtTag,
    receipts,
    roundSize,
    origins: head.origins,
    receiptChunk: head.receiptChunk,
    rank,
    majorityZone,
    replacedWinner: head.replacedWinner,
    marks: head.marks,
    lock: head.lock,
    contentType,
    meta,
    value: source.rest(),
  };
}

/**
 * The size of a version's value, content type and metadata, and of those in its lock. 0 for a delete, and for a version
 * that cannot be read.
 */
export function contentBytesOf(version: Uint8Array): number {
  const source = new ByteReader(version);
  try {
    const { isTombstone, lock } = readHead(source, 0);
    const lockedBytes = lock === undefined ? 0 : varintAt(lock, afterVarint(lock, 0));
    if (isTombstone) return lockedBytes;
    const head = pagedHeadIn(version);
    return lockedBytes + (head === undefined ? source.remaining : PAGED_BYTES_MIN + totalsOfHead(head).contentBytes);
  } catch (error) {
    if (error instanceof DecodeError) return 0;
    throw error;
  }
}

/** The size of all that follows the head: value, content type and metadata. 0 if the version cannot be read. */
export function bodyBytesOf(version: Uint8Array): number {
  const flags = version[1] ?? 0;
  if (version[0] === FORMAT && (flags & ~(EXPIRES | HAS_READ_MAJORITY)) === 0) {
    // The head of most values has only their times.
    const at = afterVarint(version, TIMESTAMP_AT);
    return Math.max(0, version.length - ((flags & EXPIRES) === 0 ? at : afterVarint(version, at)));
  }
  const source = new ByteReader(version);
  try {
    readHead(source, 0);
    return source.remaining;
  } catch (error) {
    if (error instanceof DecodeError) return 0;
    throw error;
  }
}

/**
 * Added to the size of a paged value, so that one that shrinks until it fits into one record never counts as growing.
 */
const PAGED_BYTES_MIN = 64 * 1024;

/** The head of a paged value, as a view into its version. Undefined for any other version, readable or not. */
export function pagedHeadIn(version: Uint8Array): Uint8Array | undefined {
  return tryDecode(() => {
    const source = new ByteReader(version);
    readHead(source, 0);
    if (source.varint() === 0 || source.u8() !== PAGED_TYPE.charCodeAt(0)) return undefined;
    return decodeVersion(version, 0).value;
  });
}

/** Reads the head of a CRDT entry, and leaves its value unread. Errors: DecodeError. */
export function openCrdtEntry(version: Uint8Array): { readonly head: VersionHead; readonly value: ByteReader } {
  const value = new ByteReader(version);
  const head = readHead(value);
  if (value.bytes().length + value.varint() > 0) throw new DecodeError('a part with a content type or metadata');
  return { head, value };
}

/** Never fails: a version that cannot be read has no timestamp and no expiry, so that nothing drops it. */
export const headOf = (version: Uint8Array): VersionHead => headWithReceipts(version, 0);

/** When the version's lock is overdue, in ms since 1970. Never fails, like {@link headOf}. */
export const lockDueMsOf = (locked: Uint8Array): number => varintAt(headOf(locked).lock ?? NO_CONTENT.value, 0);

/** Reads no further, and so spares the walk over the receipts. Never fails, like {@link headOf}. */
export function timestampOf(version: Uint8Array): Timestamp {
  const timestamp = varintAt(version, TIMESTAMP_AT);
  return version[0] === FORMAT && Number.isSafeInteger(timestamp)
    ? (timestamp as Timestamp)
    : headOf(version).timestamp;
}

/** The head with at most `receiptsMax` receipts. Never fails, like {@link headOf}. */
export function headWithReceipts(version: Uint8Array, receiptsMax = Number.POSITIVE_INFINITY): HeadWithReceipts {
  try {
    return readHead(new ByteReader(version), receiptsMax);
  } catch (error) {
    if (error instanceof DecodeError) return UNKNOWN_HEAD;
    throw error;
  }
}

/** A plain value or a tombstone, with the fields that decide between siblings. */
export interface SiblingWithHead
  extends Omit<HeadWithReceipts, 'written' | 'origins' | 'receiptChunk' | 'roundSize' | 'crdtTag'> {
  readonly sibling: Sibling;
}

export function withHead(sibling: Sibling): SiblingWithHead {
  const head = headWithReceipts(sibling.version);
  // V8 copies the fields of a spread one by one, which takes longer than reading the head.
  const { timestamp, isOrdered, expiresMs, touch, isTombstone, rank, majorityZone, replacedWinner, marks, receipts } =
    head;
  return {
    sibling,
    timestamp,
    isOrdered,
    expiresMs,
    touch,
    isTombstone,
    rank,
    majorityZone,
    replacedWinner,
    marks,
    receipts,
  };
}

/** The dot by which clients know a linearizable write. It stays when the version is proposed again with another dot. */
export const dotOfWrite = (dot: Dot, { receipts: [own] }: Pick<HeadWithReceipts, 'receipts'>): Dot => own?.dot ?? dot;

export function ownReceipt({ receipts }: Pick<HeadWithReceipts, 'receipts'>, dot: Dot): EncodedReceipt | undefined {
  return receipts.find((receipt) => sameDot(receipt.dot, dot));
}

function readHead(source: ByteReader, receiptsMax = Number.POSITIVE_INFINITY): HeadWithReceipts {
  const format = source.u8();
  if (format === FORMAT_1) {
    const timestamp = timestampAt(source.varint());
    return { ...UNKNOWN_HEAD, timestamp, rank: timestamp };
  }
  if (!hasFlags(format)) throw new DecodeError(`version format ${format}`);
  const flags = source.u8();
  if ((flags & (HAS_RECEIPTS | HAS_TIMESTAMPS)) === HAS_TIMESTAMPS)
    throw new DecodeError(`a version with the flags ${flags}`);
  const timestamp = source.varint() as Timestamp;
  const written = (flags & IS_LINEARIZABLE) === 0 ? undefined : (source.varint() as Timestamp);
  const expiresMs = (flags & EXPIRES) === 0 ? undefined : source.varint();
  const touch = format === FORMAT_WITH_TOUCH ? readTouch(source) : undefined;
  const receiptChunk = written !== undefined && (flags & HAS_RECEIPT_CHUNK) !== 0 ? source.bytes() : undefined;
  const hasReceipts = (flags & HAS_RECEIPTS) !== 0;
  const areTimestamped = (flags & HAS_TIMESTAMPS) !== 0;
  const isLegacy = written !== undefined && hasReceipts && !areTimestamped && receiptsMax > 0;
  let roundSize = written !== undefined && areTimestamped ? source.varint() : 1;
  let receipts = NO_RECEIPTS;
  if (hasReceipts) receipts = areTimestamped ? readReceipts(source, receiptsMax) : readLegacyReceipts(source);
  if (isLegacy) ({ receipts, roundSize } = withTimestamps(receipts, written, receiptsMax));
  const crdtTag = (flags & IS_CRDT_ENTRY) === 0 ? undefined : readCrdtTag(source);
  const isTombstone = (flags & IS_TOMBSTONE) !== 0;
  const hasRank = written === undefined && (flags & HAS_RANK) !== 0;
  const rank = hasRank ? (source.varint() as Timestamp) : timestamp;
  const isChecked = written === undefined && (flags & HAS_READ_MAJORITY) !== 0;
  const zone = hasRank && isChecked ? source.string() : ALL_ZONES;
  const majorityZone = isChecked ? zone : undefined;
  const replacedWinner = hasRank && !isChecked ? readWinner(source) : undefined;
  const origins = written !== undefined && (flags & HAS_ORIGINS) !== 0 ? source.bytes() : undefined;
  return {
    timestamp,
    written,
    origins,
    receiptChunk,
    isOrdered: true,
    expiresMs,
    touch,
    isTombstone,
    crdtTag,
    receipts,
    roundSize,
    rank,
    majorityZone,
    replacedWinner,
    marks: format === FORMAT_WITH_MARKS ? source.bytes() : undefined,
    lock: format === FORMAT_WITH_LOCK ? source.bytes() : undefined,
  };
}

/** No winner has the rank 0, so that stands for none. */
function writeWinner(out: ByteWriter, winner: Winner | undefined): void {
  out.varint(winner?.rank ?? NO_TIMESTAMP);
  if (winner !== undefined) writeDot(out.string(winner.majorityZone), winner.dot);
}

function readWinner(source: ByteReader): Winner | undefined {
  const rank = source.varint() as Timestamp;
  return rank === NO_TIMESTAMP ? undefined : { rank, majorityZone: source.string(), dot: readDot(source) };
}

function readCrdtTag(source: ByteReader): CrdtTag {
  const number = source.u8();
  const crdtTag = CRDT_TAGS[number];
  if (crdtTag === undefined) throw new DecodeError(`a part of type ${number}`);
  return crdtTag;
}

const NO_META: Version['meta'] = [];
const UNKNOWN_HEAD: HeadWithReceipts = {
  timestamp: NO_TIMESTAMP,
  written: undefined,
  origins: undefined,
  receiptChunk: undefined,
  isOrdered: false,
  expiresMs: undefined,
  touch: undefined,
  isTombstone: false,
  crdtTag: undefined,
  receipts: NO_RECEIPTS,
  roundSize: 1,
  rank: NO_TIMESTAMP,
  majorityZone: undefined,
  replacedWinner: undefined,
  marks: undefined,
  lock: undefined,
};
