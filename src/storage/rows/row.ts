/**
 * A row holds one version of an object or of a meta record, in memory outside the garbage collector's heap:
 *
 *     row = sequence f64 | weight f64 | old weight f64 | hash i32 | position u32 | value length u16 | text length u16
 *           | flags u8 | prefix length u8 | key prefix | key text | value | checksum u32 | padding
 *
 * Key, value and checksum are those of the state table, so a checkpoint hands it views of the row. Key and value never
 * change, and a slab is never reused: readers may keep their views.
 */

import { copyInto, viewOf } from '../../core/bytes.ts';
import type { Weight } from '../../core/reduction/weight.ts';
import type { Sequence } from '../../platform/contracts/ports.ts';
import type { Checksum32 } from '../devices.ts';
import { CHECKSUM_BYTES, KEY_PREFIX_BYTES_MAX, withChecksum, writeKeyPrefix } from '../state/state-format.ts';
import { PRELOADED, type RowAddress } from './row-index.ts';
import type { RowKey } from './row-key.ts';

/**
 * Where the state table has an object. Tombstones follow all values of their partition, so that listings need not skip
 * them. Those of a migrated folder may still be among the values.
 */
export type Region = 'nowhere' | 'values' | 'tombstones';

/** Where the state table has an object, and what it adds to the counts of its bucket. */
export interface Footprint {
  readonly region: Region;
  readonly weight: Weight;
  /** Whether the table's record could not be read. It may be missing. */
  readonly isUnreadable: boolean;
}

export const SLAB_BYTES_MAX = 1 << 16;
/** A larger value has memory of its own. */
export const INLINE_BYTES_MAX = SLAB_BYTES_MAX / 4;
/** An address is the number of a slab, and then these bits for the row's offset in units of 8 bytes. */
export const OFFSET_BITS = 13;

const CACHE_LINE_BYTES = 64;
const PRELOADED_BYTES = 4 * CACHE_LINE_BYTES;

const SEQUENCE_AT = 0;
const WEIGHT_AT = 8;
const OLD_WEIGHT_AT = 16;
const HASH_AT = 24;
const POSITION_AT = 28;
const VALUE_LENGTH_AT = 32;
const TEXT_LENGTH_AT = 34;
const FLAGS_AT = 36;
const PREFIX_LENGTH_AT = 37;
const KEY_AT = 38;

/** The flags begin with the region and the old region, in two bits each. */
const OLD_REGION_SHIFT = 2;
const IS_LARGE = 16;
const WAS_UNREADABLE = 32;
const IS_REPLACED = 64;

const codeOf = (region: Region): number => (region === 'values' ? 1 : region === 'nowhere' ? 0 : 2);
const regionIn = (flags: number): Region => (flags & 1 ? 'values' : flags & 2 ? 'tombstones' : 'nowhere');
const padded = (bytes: number): number => (bytes + 7) & ~7;

/** The most that a row takes of its slab. */
export const rowBytesMax = (key: RowKey, valueBytes: number): number =>
  padded(
    KEY_AT + KEY_PREFIX_BYTES_MAX + key.length + (valueBytes > INLINE_BYTES_MAX ? 0 : valueBytes) + CHECKSUM_BYTES,
  );

/** A piece of memory to which rows are appended. */
export class Slab {
  readonly bytes: Buffer;
  readonly memory: ArrayBufferLike;
  readonly view: DataView;
  used = 0;
  /** The memtable whose changes the rows are. Undefined if they are clean: the state table has them. */
  memtable: object | undefined = undefined;
  /** Clean rows may be read until this monotonic time. */
  usableUntilMs = Number.NEGATIVE_INFINITY;
  /** The large values, by the offsets of their rows. Clean rows have lost theirs. */
  large: Map<number, LargeValue> | undefined = undefined;

  constructor(
    readonly number: number,
    readonly size: number,
  ) {
    this.bytes = Buffer.allocUnsafeSlow(size);
    this.memory = this.bytes.buffer;
    this.view = new DataView(this.memory);
  }

  /** The row must fit. The caller sets what belongs to a change, and a large value. */
  append(key: RowKey, region: Region, weight: Weight, value: Uint8Array | undefined): Row {
    const { view, bytes, used: at } = this;
    const isLarge = value !== undefined && value.length > INLINE_BYTES_MAX;
    const valueLength = value === undefined || isLarge ? 0 : value.length;
    const textAt = writeKeyPrefix(bytes, at + KEY_AT, key.partition, region === 'tombstones');
    view.setFloat64(at + WEIGHT_AT, weight, true);
    view.setInt32(at + HASH_AT, key.hash, true);
    view.setUint16(at + VALUE_LENGTH_AT, valueLength, true);
    view.setUint16(at + TEXT_LENGTH_AT, key.length, true);
    view.setUint8(at + FLAGS_AT, codeOf(region) | (isLarge ? IS_LARGE : 0));
    view.setUint8(at + PREFIX_LENGTH_AT, textAt - at - KEY_AT);
    // The last word may reach into the value or the checksum, which are written later.
    for (let i = 0; i < key.length; i += 4) view.setInt32(textAt + i, key.view.getInt32(i, true), true);
    if (value !== undefined && !isLarge) bytes.set(value, textAt + key.length);
    this.used = padded(textAt + key.length + valueLength + CHECKSUM_BYTES);
    return new Row(this, at);
  }
}

/** Reads and writes the fields of one row. It is meant to be short-lived: keep the address instead. */
export class Row {
  constructor(
    readonly slab: Slab,
    private readonly at: number,
  ) {}

  get address(): RowAddress {
    return ((this.slab.number << OFFSET_BITS) | (this.at >> 3)) >>> 0;
  }

  /** Reads a byte of each cache line that a small row has, so that the processor fetches them. */
  preload(): void {
    const { view, used } = this.slab;
    const end = Math.min(used, this.at + PRELOADED_BYTES);
    for (let at = this.at; at < end; at += CACHE_LINE_BYTES) PRELOADED[0] = view.getUint8(at);
  }

  /** The offset of the slab's next row. */
  get end(): number {
    return padded(this.valueAt + this.inlineLength + CHECKSUM_BYTES);
  }

  get hash(): number {
    return this.slab.view.getInt32(this.at + HASH_AT, true);
  }

  /** Where the state table has the object once it has this row. */
  get region(): Region {
    return regionIn(this.flags);
  }

  get weight(): Weight {
    return this.slab.view.getFloat64(this.at + WEIGHT_AT, true);
  }

  get isRemoved(): boolean {
    return this.region === 'nowhere';
  }

  get isLarge(): boolean {
    return (this.flags & IS_LARGE) !== 0;
  }

  /** Whether its key has a later row. */
  get isReplaced(): boolean {
    return (this.flags & IS_REPLACED) !== 0;
  }

  markReplaced(): void {
    this.slab.view.setUint8(this.at + FLAGS_AT, this.flags | IS_REPLACED);
  }

  /** Makes the row a change. `position`: its key's place in a `RowList`. `stored`: see {@link Row.stored}. */
  setChange(sequence: Sequence, position: number, stored: Footprint): void {
    const { at } = this;
    const { view } = this.slab;
    view.setFloat64(at + SEQUENCE_AT, sequence, true);
    view.setFloat64(at + OLD_WEIGHT_AT, stored.weight, true);
    view.setUint32(at + POSITION_AT, position, true);
    const old = (codeOf(stored.region) << OLD_REGION_SHIFT) | (stored.isUnreadable ? WAS_UNREADABLE : 0);
    view.setUint8(at + FLAGS_AT, this.flags | old);
  }

  get sequence(): Sequence {
    return this.slab.view.getFloat64(this.at + SEQUENCE_AT, true);
  }

  get position(): number {
    return this.slab.view.getUint32(this.at + POSITION_AT, true);
  }

  /** What the state table has of the key before the memtable of this change is written to it. */
  get stored(): Footprint {
    const { flags } = this;
    return {
      region: regionIn(flags >> OLD_REGION_SHIFT),
      weight: this.slab.view.getFloat64(this.at + OLD_WEIGHT_AT, true),
      isUnreadable: (flags & WAS_UNREADABLE) !== 0,
    };
  }

  /** Undefined: removed. */
  get value(): Uint8Array | undefined {
    return this.isLarge ? this.slab.large?.get(this.at)?.share() : this.peek();
  }

  /** The value, for a caller that does not keep it: the next change may overwrite a large one. */
  peek(): Uint8Array | undefined {
    if (this.isLarge) return this.slab.large?.get(this.at)?.bytes;
    return this.isRemoved ? undefined : viewOf(this.slab.memory, this.valueAt, this.inlineLength);
  }

  get valueLength(): number {
    return this.isLarge ? (this.peek()?.length ?? 0) : this.inlineLength;
  }

  setLarge(value: LargeValue): void {
    this.slab.large ??= new Map();
    this.slab.large.set(this.at, value);
  }

  /** Removes the large value, if there is one. Only for a row that is never read again. */
  takeLarge(): LargeValue | undefined {
    if (!this.isLarge) return undefined;
    const value = this.slab.large?.get(this.at);
    this.slab.large?.delete(this.at);
    return value;
  }

  /** The key in the state table. That of a removed object is its key among the values. */
  get stateKey(): Buffer {
    return viewOf(this.slab.memory, this.at + KEY_AT, this.valueAt - this.at - KEY_AT);
  }

  /** The value as the state table stores it. Undefined: removed. Only a large one is copied. */
  checkedValue(checksum32: Checksum32): Uint8Array | undefined {
    if (this.isRemoved) return undefined;
    const large = this.isLarge ? this.peek() : undefined;
    if (large !== undefined) return withChecksum(this.stateKey, large, checksum32);
    const { valueAt, inlineLength } = this;
    const { memory, view } = this.slab;
    const keyAt = this.at + KEY_AT;
    view.setUint32(valueAt + inlineLength, checksum32(viewOf(memory, keyAt, valueAt + inlineLength - keyAt)), true);
    return viewOf(memory, valueAt, inlineLength + CHECKSUM_BYTES);
  }

  /** The object's key, or the name of the meta record. */
  get text(): string {
    return this.slab.bytes.toString('utf8', this.textAt, this.valueAt);
  }

  hasText(key: RowKey): boolean {
    return this.textLength === key.length && this.startsWith(key);
  }

  startsWith({ view, length }: RowKey): boolean {
    return this.textLength >= length && compareBytes(this.slab.view, this.textAt, view, 0, length) === 0;
  }

  /** Compares the texts in byte order. */
  compare(other: Row): number {
    return this.compareText(other.slab.view, other.textAt, other.textLength);
  }

  compareWith(key: RowKey): number {
    return this.compareText(key.view, 0, key.length);
  }

  private compareText(view: DataView, at: number, length: number): number {
    const { textLength } = this;
    return compareBytes(this.slab.view, this.textAt, view, at, Math.min(textLength, length)) || textLength - length;
  }

  private get flags(): number {
    return this.slab.view.getUint8(this.at + FLAGS_AT);
  }

  private get textAt(): number {
    return this.at + KEY_AT + this.slab.view.getUint8(this.at + PREFIX_LENGTH_AT);
  }

  private get textLength(): number {
    return this.slab.view.getUint16(this.at + TEXT_LENGTH_AT, true);
  }

  private get valueAt(): number {
    return this.textAt + this.textLength;
  }

  private get inlineLength(): number {
    return this.slab.view.getUint16(this.at + VALUE_LENGTH_AT, true);
  }
}

function compareBytes(a: DataView, aAt: number, b: DataView, bAt: number, length: number): number {
  let i = 0;
  while (i + 4 <= length && a.getInt32(aAt + i, true) === b.getInt32(bAt + i, true)) i += 4;
  for (; i < length; i++) {
    const difference = a.getUint8(aAt + i) - b.getUint8(bAt + i);
    if (difference !== 0) return difference;
  }
  return 0;
}

/** A copy of a value that is too large for a slab. */
export class LargeValue {
  readonly bytes: Uint8Array;
  /** The memory, until a reader gets a view into it. */
  private reusable: Buffer | undefined;

  /** Overwrites `replaced` if it can: allocating and collecting large buffers costs more than a copy. */
  constructor(value: Uint8Array, replaced: LargeValue | undefined) {
    this.reusable = copyInto(replaced?.reusable, value);
    this.bytes = this.reusable.subarray(0, value.length);
  }

  share(): Uint8Array {
    this.reusable = undefined;
    return this.bytes;
  }
}
