/**
 * Keys and values of the state table.
 *
 *     1                                  -> version u8 | completed varint (every change up to it is in the table)
 *                                           | generation of the outlines, varint
 *                                           | 1: the digests are valid
 *     2 | partition                      -> the partition's clock, a dot set
 *     3 | meta key                       -> a meta record
 *     4 | partition | object key         -> a stored object
 *     4 | partition | 0xff | object key  -> a tombstone
 *     5 | partition                      -> the number of its objects in the table, plus 1; 0: some have vanished
 *     6 | generation | partition | key   -> the outline of a large object, see `Outlines`
 *     7 | partition | bucket             -> keys | expiring keys | bytes, varints, see `StoredCounts`
 *     8                                  -> generation | the partitions whose counts are stale, varints
 *     9 | partition                      -> the digest of its objects' keys: two varints, see `KeyDigest`
 *    10 | partition | index u32          -> marks of its objects' keys: big-endian f64s, see `StoredMarks`
 *
 * A partition is a big-endian u16, a generation a u48. Keys are UTF-8, which has no byte 0xff, so tombstones follow
 * all other objects. A checksum follows each value, see `CheckedTable`.
 */

import { ByteReader, ByteWriter, bufferOf, utf8Length, writeUtf8 } from '../../core/bytes.ts';
import { type DotSet, readDotSet, writeDotSet } from '../../core/causality/dot-set.ts';
import { decodedObjectKey, type ObjectKey, type Partition, partition as partitionOf } from '../../core/ids.ts';
import { type Fingerprint, fingerprintAt } from '../../core/key-fingerprint.ts';
import { ASCENDING, type KeyOrder } from '../../core/key-order.ts';
import { memoized } from '../../core/memoized.ts';
import { FatalError } from '../../platform/contracts/errors.ts';
import type { Sequence } from '../../platform/contracts/ports.ts';
import { DamagedData } from '../damaged-data.ts';
import {
  BOTH_SIDES,
  type Checksum32,
  type Side,
  type StateEntry,
  type StateTable,
  type StateWrite,
} from '../devices.ts';
import { migrateTable, type TableRecord } from '../folder-format/migrations.ts';
import { type KeyDigest, type KeyMark, markOf } from '../keys/key-set.ts';
import { TableDamage } from './table-damage.ts';

export const STORE_KEY = Buffer.of(1);
const CLOCKS = 2;
const META = 3;
const OBJECTS = 4;
const COUNTS = 5;
const OUTLINES = 6;
const BUCKET_ROWS = 7;
export const STALE_COUNTS_KEY = Buffer.of(8);
const DIGESTS = 9;
const MARKS = 10;
const STATE_VERSION = 1;
const HAS_DIGESTS = 1;

export type Bounds = readonly [start: Buffer, end: Buffer];

export const EVERYTHING: Bounds = [Buffer.alloc(0), Buffer.of(0xff)];
export const ALL_CLOCKS: Bounds = startingWith(Buffer.of(CLOCKS));
export const ALL_OBJECTS: Bounds = startingWith(Buffer.of(OBJECTS));
export const ALL_COUNTS: Bounds = startingWith(Buffer.of(COUNTS));
export const ALL_DIGESTS: Bounds = startingWith(Buffer.of(DIGESTS));

const partitionKey = (kind: number, partition: Partition): Buffer => Buffer.of(kind, partition >>> 8, partition & 0xff);

export const clockKey = (partition: Partition): Buffer => partitionKey(CLOCKS, partition);
export const countKey = (partition: Partition): Buffer => partitionKey(COUNTS, partition);
export const digestKey = (partition: Partition): Buffer => partitionKey(DIGESTS, partition);

export const marksKey = (partition: Partition, index: number): Buffer =>
  Buffer.of(MARKS, partition >>> 8, partition, index >>> 24, index >>> 16, index >>> 8, index);
export const marksIndex = (key: Uint8Array): number => bufferOf(key).readUInt32BE(KEY_AT);
export const marksBounds = (partition: Partition): Bounds => startingWith(partitionKey(MARKS, partition));
export const isMarksKey = (key: Uint8Array): boolean => key[0] === MARKS;

/** Whether the key has only a kind and a partition. */
export const isPartitionKey = (key: Uint8Array): boolean => key.length === KEY_AT;
/** Whether the key lies among a partition's objects. One flipped bit puts the key of its count there. */
export const isObjectKey = (key: Uint8Array): boolean => key[0] === OBJECTS && key.length >= KEY_AT;

/** Whether nothing would show that the record is missing. */
export const isEssentialKey = (key: Uint8Array): boolean =>
  (key.length <= KEY_AT && !isObjectKey(key)) || key[0] === META || key[0] === BUCKET_ROWS;

export type StateKey =
  | { readonly kind: 'clock'; readonly partition: Partition }
  | { readonly kind: 'meta'; readonly key: string }
  | { readonly kind: 'object'; readonly partition: Partition; readonly key: ObjectKey }
  | { readonly kind: 'own' };

/** `own`: records that the store keeps for itself. */
export function stateKeyKind(key: Uint8Array): StateKey['kind'] {
  if (key[0] === OBJECTS) return 'object';
  if (key[0] === CLOCKS) return 'clock';
  return key[0] === META ? 'meta' : 'own';
}

export function parseStateKey(key: Uint8Array): StateKey {
  const kind = stateKeyKind(key);
  if (kind === 'object') return { kind, partition: keyPartition(key), key: objectKeyText(key) };
  if (kind === 'clock') return { kind, partition: keyPartition(key) };
  return kind === 'meta' ? { kind, key: metaKeyText(key) } : { kind };
}

export function keyPartition(key: Uint8Array): Partition {
  return partitionOf(((key[1] ?? 0) << 8) | (key[2] ?? 0));
}

export function metaStateKey(key: string): Buffer {
  return Buffer.concat([Buffer.of(META), Buffer.from(key)]);
}

export function metaKeyText(key: Uint8Array): string {
  return bufferOf(key).toString('utf8', 1);
}

export const metaBounds = (prefix: string): Bounds => startingWith(metaStateKey(prefix));

export function objectStateKey(partition: Partition, key: ObjectKey): Buffer {
  const length = utf8Length(key);
  const bytes = Buffer.allocUnsafe(KEY_AT + length);
  bytes[0] = OBJECTS;
  writeUtf8(bytes, bytes.writeUInt16BE(partition, 1), key, length);
  return bytes;
}

export function tombstoneStateKey(partition: Partition, key: ObjectKey): Buffer {
  return prefixed(tombstonePrefix(partition), key);
}

export const KEY_PREFIX_BYTES_MAX = 4;

/** Writes what precedes the text of an object's key, or without a partition of a meta key. Returns where that ends. */
export function writeKeyPrefix(
  to: Uint8Array,
  at: number,
  partition: Partition | undefined,
  isTombstone: boolean,
): number {
  to[at] = partition === undefined ? META : OBJECTS;
  if (partition === undefined) return at + 1;
  to[at + 1] = partition >>> 8;
  to[at + 2] = partition;
  if (!isTombstone) return at + KEY_AT;
  to[at + KEY_AT] = TOMBSTONE;
  return at + KEY_AT + 1;
}

function prefixed(prefix: Buffer, key: ObjectKey): Buffer {
  const length = utf8Length(key);
  const bytes = Buffer.allocUnsafe(prefix.length + length);
  bytes.set(prefix);
  writeUtf8(bytes, prefix.length, key, length);
  return bytes;
}

export function objectKeyText(key: Uint8Array): ObjectKey {
  return decodedObjectKey(bufferOf(key).toString('utf8', textStart(key)));
}

export const objectFingerprint = (key: Uint8Array): Fingerprint => fingerprintAt(key, textStart(key));
export const objectMark = (key: Uint8Array): KeyMark => markOf(objectFingerprint(key), key[KEY_AT] === TOMBSTONE);

/** Whether two keys of one partition name the same object, as a value or as a tombstone. */
export const isSameObject = (a: Uint8Array, b: Uint8Array): boolean =>
  a.length - textStart(a) === b.length - textStart(b) &&
  a.at(-1) === b.at(-1) &&
  Buffer.compare(a.subarray(textStart(a)), b.subarray(textStart(b))) === 0;

const textStart = (key: Uint8Array): number => (key[KEY_AT] === TOMBSTONE ? KEY_AT + 1 : KEY_AT);

/** The offset of the text of an object's key, or of the mark of a tombstone. */
const KEY_AT = 3;
const TOMBSTONE = 0xff;

const valuePrefix = (partition: Partition): Buffer => partitionKey(OBJECTS, partition);
const tombstonePrefix = (partition: Partition): Buffer =>
  Buffer.of(OBJECTS, partition >>> 8, partition & 0xff, TOMBSTONE);

export const objectBounds = (partition: Partition): Bounds => startingWith(valuePrefix(partition));

/** The bounds of the partition's objects, without tombstones that are stored apart. */
export const valueBounds = (partition: Partition): Bounds =>
  memoized(VALUE_BOUNDS, partition, () => [valuePrefix(partition), tombstonePrefix(partition)]);

/** A listing needs the bounds of every partition. */
const VALUE_BOUNDS = new Map<Partition, Bounds>();

export const tombstoneBounds = (partition: Partition): Bounds => startingWith(tombstonePrefix(partition));

/** What a scan has left of a partition's values, tombstones or outlines after the key `after`. */
export function boundsAfter(all: Bounds, after: ObjectKey | undefined, order: KeyOrder): Bounds {
  return after === undefined ? all : splitAt(all, prefixed(all[0], after), order).after;
}

/** The key for which a scan of the bounds searches, before it reads on from there. */
export const searchedKey = ([start, end]: Bounds, order: KeyOrder): Buffer => (order.isReverse ? end : start);

/** The parts of the bounds that a scan reads before and after the key. */
export function splitAt([start, end]: Bounds, key: Buffer, order: KeyOrder): Record<'before' | 'after', Bounds> {
  const below: Bounds = [start, key];
  const above: Bounds = [keyAfter(key), end];
  return order.isReverse ? { before: above, after: below } : { before: below, after: above };
}

const GENERATION_BYTES = 6;
const OUTLINE_KEY_AT = KEY_AT + GENERATION_BYTES;

function outlinePrefix(generation: number, partition: Partition): Buffer {
  const prefix = Buffer.allocUnsafe(OUTLINE_KEY_AT);
  prefix[0] = OUTLINES;
  prefix.writeUInt16BE(partition, prefix.writeUIntBE(generation, 1, GENERATION_BYTES));
  return prefix;
}

export function outlineStateKey(generation: number, partition: Partition, key: ObjectKey): Buffer {
  return prefixed(outlinePrefix(generation, partition), key);
}

export function outlineKeyText(key: Uint8Array): ObjectKey {
  return decodedObjectKey(bufferOf(key).toString('utf8', OUTLINE_KEY_AT));
}

export function outlineBounds(generation: number, partition: Partition): Bounds {
  return startingWith(outlinePrefix(generation, partition));
}

export function outdatedOutlineBounds(generation: number): Bounds {
  return [Buffer.of(OUTLINES), outlinePrefix(generation, partitionOf(0))];
}

/** Bucket names are ASCII. As Latin-1, even a damaged one leads back to its record. */
export function bucketRowKey(partition: Partition, bucket: string): Buffer {
  const key = Buffer.allocUnsafe(KEY_AT + bucket.length);
  key[0] = BUCKET_ROWS;
  key.write(bucket, key.writeUInt16BE(partition, 1), 'latin1');
  return key;
}

export const bucketRowName = (key: Uint8Array): string => bufferOf(key).toString('latin1', KEY_AT);

export function bucketRowBounds(partition: Partition, after: string | undefined): Bounds {
  const [start, end] = startingWith(bucketRowKey(partition, ''));
  return [after === undefined ? start : keyAfter(bucketRowKey(partition, after)), end];
}

/** The order of the table. For short keys, a loop is faster than the call of `Buffer.compare`. */
export function isBefore(a: Uint8Array, b: Uint8Array): boolean {
  const length = Math.min(a.length, b.length);
  let at = 0;
  while (at < length && a[at] === b[at]) at++;
  return at === length ? a.length < b.length : (a[at] ?? 0) < (b[at] ?? 0);
}

/** The immediate successor in byte order. */
export function keyAfter(key: Uint8Array): Buffer {
  const next = Buffer.allocUnsafe(key.length + 1);
  next.set(key);
  next[key.length] = 0;
  return next;
}

/** The bounds of all keys that start with `prefix`, which must not be all 0xff. */
function startingWith(prefix: Buffer): Bounds {
  let length = prefix.length;
  while (length > 0 && prefix[length - 1] === 0xff) length--;
  const end = Buffer.from(prefix.subarray(0, length));
  end[length - 1] = (end[length - 1] ?? 0) + 1;
  return [prefix, end];
}

export function clockValue(causalClock: DotSet): Uint8Array {
  writeDotSet(scratch.reset(), causalClock);
  return scratch.copy();
}

export function readClock(value: Uint8Array): DotSet {
  const source = new ByteReader(value);
  const causalClock = readDotSet(source);
  source.end();
  return causalClock;
}

/** `count` is undefined if some objects have vanished. */
export function countValue(count: number | undefined): Uint8Array {
  return scratch
    .reset()
    .varint(count === undefined ? 0 : count + 1)
    .copy();
}

export function readCount(value: Uint8Array): number | undefined {
  const source = new ByteReader(value);
  const code = source.varint();
  source.end();
  return code === 0 ? undefined : code - 1;
}

export function digestValue({ sum, check }: KeyDigest): Uint8Array {
  return scratch.reset().varint(sum).varint(check).copy();
}

export function readDigest(value: Uint8Array): readonly [sum: number, check: number] {
  const source = new ByteReader(value);
  const digest = [source.varint(), source.varint()] as const;
  source.end();
  return digest;
}

export function storeRecord(completed: Sequence, generation: number): Uint8Array {
  return new ByteWriter().u8(STATE_VERSION).varint(completed).varint(generation).u8(HAS_DIGESTS).copy();
}

/** Undefined in a new store. Errors: storage-failed, FatalError. */
export function tableRecordOf(table: CheckedTable): TableRecord | undefined {
  const record = table.get(STORE_KEY, "the store's own record");
  if (record === undefined) return undefined;
  const source = new ByteReader(record);
  if (source.u8() !== STATE_VERSION) throw new FatalError('The data folder was written by another version of Quorate.');
  return migrateTable({
    completed: source.varint(),
    ...(source.remaining > 0 && { generation: source.varint() }),
    ...(source.remaining > 0 && { hasDigests: source.u8() === HAS_DIGESTS }),
  });
}

export interface CheckedEntry {
  readonly key: Uint8Array;
  readonly value: Uint8Array | undefined;
}

/**
 * The state table with a checksum of key and value after each value. So damage is an error, never an absence or another
 * key's value. An unreadable entry is a `StoreError`, which names `where`.
 */
export class CheckedTable {
  readonly damage = new TableDamage(({ key, value }) => checkedContent(key, value, this.checksum32) !== undefined);

  constructor(
    private readonly table: StateTable,
    readonly checksum32: Checksum32,
  ) {}

  get(key: Uint8Array, where: string): Uint8Array | undefined {
    let stored: Uint8Array | undefined;
    try {
      stored = this.table.get(key);
    } catch (error) {
      throw unreadable(where, error);
    }
    if (stored === undefined || this.damage.isMisnamed(key)) return undefined;
    const value = this.verified(key, stored);
    if (value === undefined) throw damaged(where);
    return value;
  }

  /** A damaged entry has no value: it must not hide the others. */
  *range([start, end]: Bounds, where: string, order = ASCENDING): Generator<CheckedEntry, void> {
    try {
      for (const { key, value } of this.table.range(start, end, order.isReverse))
        if (!this.damage.isMisnamed(key)) yield { key, value: this.verified(key, value) };
    } catch (error) {
      throw unreadable(where, error);
    }
  }

  /** The keys of all entries, including damaged ones. */
  *keys([start, end]: Bounds, where: string): Generator<Uint8Array, void> {
    try {
      for (const key of this.table.keys(start, end)) if (!this.damage.isMisnamed(key)) yield key;
    } catch (error) {
      throw unreadable(where, error);
    }
  }

  misleads(key: Uint8Array, where: string, sides: readonly Side[] = BOTH_SIDES): boolean {
    try {
      return sides.some((side) => this.table.misleads(key, side));
    } catch (error) {
      throw unreadable(where, error);
    }
  }

  isIntact({ key, value }: StateEntry): boolean {
    return this.verified(key, value) !== undefined;
  }

  /** The number of entries, including damaged ones. */
  count([start, end]: Bounds, where: string): number {
    if (this.damage.hasMisnamed) return [...this.keys([start, end], where)].length;
    try {
      return this.table.count(start, end);
    } catch (error) {
      throw unreadable(where, error);
    }
  }

  /** Encodes an entry. The value is copied, but the key must not change until the entry is written. */
  entry(key: Uint8Array, value: Uint8Array | undefined): StateWrite {
    return { key, value: value && withChecksum(key, value, this.checksum32) };
  }

  private verified(key: Uint8Array, stored: Uint8Array): Uint8Array | undefined {
    const content = checkedContent(key, stored, this.checksum32);
    if (content === undefined) this.damage.onBadChecksum({ key, value: stored });
    return content;
  }
}

/** A copy of the value, as the table stores it. */
export function withChecksum(key: Uint8Array, value: Uint8Array, checksum32: Checksum32): Uint8Array {
  const stored = Buffer.allocUnsafe(value.length + CHECKSUM_BYTES);
  stored.set(value);
  stored.writeUInt32LE(checksumOf(key, value, checksum32), value.length);
  return stored;
}

/** A stored value without its checksum. Undefined if that does not match. */
export function checkedContent(key: Uint8Array, stored: Uint8Array, checksum32: Checksum32): Uint8Array | undefined {
  const value = bufferOf(stored);
  const length = value.length - CHECKSUM_BYTES;
  if (length < 0) return undefined;
  const content = value.subarray(0, length);
  return checksumOf(key, content, checksum32) === value.readUInt32LE(length) ? content : undefined;
}

function checksumOf(key: Uint8Array, value: Uint8Array, checksum32: Checksum32): number {
  return checksum32(scratch.reset().raw(key).raw(value).view()) >>> 0;
}

export const CHECKSUM_BYTES = 4;
const scratch = new ByteWriter();

export function damaged(where: string): DamagedData {
  return new DamagedData(`Stored data is damaged: the checksum does not match (${where}).`);
}

function unreadable(where: string, cause: unknown): DamagedData {
  return new DamagedData(`Stored data cannot be read (${where}).`, {}, { cause });
}
