/**
 * The format of the write-ahead log. A segment holds groups one after the other; a group is written, and becomes
 * durable, as a whole.
 *
 *     group  = magic u32 | checksum u32 | body length u32 | count u32 | segment u48 | first u48 | flushed u48 | body
 *     body   = record * count                     (the sequences first, first + 1, ...)
 *     record = 1 | partition | key | dots | object          an object was put
 *            | 2 | partition | key | dots                   it was removed
 *            | 3 | count | (key | present | value?)*        meta records changed
 *            | 4 | partition | dot set                      the clock grew
 *            | 6 | partition | dot set                      it became another one
 *            | 7 | partition | key | dots | from | removed | inserted       an object was spliced
 *
 * The checksum covers everything after it, including the segment's number. A recycled segment gets a new number, so the
 * groups that it held before are never mistaken for new ones. `flushed` is the highest sequence known to be flushed
 * when the group was written: it distinguishes a torn write at the end, after a power cut, from damage to what had been
 * durable.
 */

import { ByteReader, ByteWriter, bufferOf, DecodeError } from '../../core/bytes.ts';
import { type Dot, readDot, writeDot } from '../../core/causality/dot.ts';
import { readDotSet, writeDotSet } from '../../core/causality/dot-set.ts';
import { decodedObjectKey, partition as partitionOf } from '../../core/ids.ts';
import { invariant } from '../../core/invariant.ts';
import type { Sequence } from '../../platform/contracts/ports.ts';
import type { MetaChange, ObjectChange, StoreChange } from '../../platform/contracts/store-change.ts';
import type { Checksum32 } from '../devices.ts';

export interface LogGroup {
  readonly first: Sequence;
  readonly count: number;
  /** The highest sequence known to be flushed when this group was written. */
  readonly flushed: Sequence;
  /** A view into the segment's bytes. */
  readonly body: Uint8Array;
  /** The offset of the next group. */
  readonly end: number;
}

/** "QRL1", little-endian. */
const MAGIC = 0x314c5251;
export const GROUP_MAGIC = Buffer.from('QRL1', 'latin1');
const GROUP_HEADER_BYTES = 34;
const CHECKSUM_AT = 4;
const CHECKED_FROM = 8;
const LENGTH_AT = 8;
const COUNT_AT = 12;
const SEGMENT_AT = 16;
const FIRST_AT = 22;
const FLUSHED_AT = 28;
const NUMBER_BYTES = 6;
const EMPTY_HEADER = new Uint8Array(GROUP_HEADER_BYTES);

const OBJECT_PUT = 1;
const OBJECT_REMOVED = 2;
const META = 3;
const CLOCK = 4;
const NEW_CLOCK = 6;
const OBJECT_SPLICED = 7;

/** Encodes the records of one group. `restart` reuses the memory for the next one. */
export class GroupBuffer {
  private readonly out = new ByteWriter();
  private first: Sequence = 0;
  private count = 0;

  restart(first: Sequence): this {
    this.out.reset().raw(EMPTY_HEADER);
    this.first = first;
    this.count = 0;
    return this;
  }

  get length(): number {
    return this.out.length;
  }

  get last(): Sequence {
    return this.first + this.count - 1;
  }

  add(record: StoreChange): void {
    writeRecord(this.out, record);
    this.count++;
  }

  /** The finished group, valid until the next `restart`. */
  seal(segment: number, flushed: Sequence, checksum32: Checksum32): Uint8Array {
    invariant(this.count > 0 && flushed < this.first, 'a group holds records that are not yet flushed');
    const bytes = bufferOf(this.out.view());
    bytes.writeUInt32LE(MAGIC, 0);
    bytes.writeUInt32LE(bytes.length - GROUP_HEADER_BYTES, LENGTH_AT);
    bytes.writeUInt32LE(this.count, COUNT_AT);
    bytes.writeUIntLE(segment, SEGMENT_AT, NUMBER_BYTES);
    bytes.writeUIntLE(this.first, FIRST_AT, NUMBER_BYTES);
    bytes.writeUIntLE(flushed, FLUSHED_AT, NUMBER_BYTES);
    bytes.writeUInt32LE(checksum32(bytes.subarray(CHECKED_FROM)) >>> 0, CHECKSUM_AT);
    return bytes;
  }
}

/** The group at `offset`. Undefined unless it is complete, and was written since the segment was recycled. */
export function groupAt(bytes: Buffer, offset: number, segment: number, checksum32: Checksum32): LogGroup | undefined {
  if (offset + GROUP_HEADER_BYTES > bytes.length || bytes.readUInt32LE(offset) !== MAGIC) return undefined;
  if (bytes.readUIntLE(offset + SEGMENT_AT, NUMBER_BYTES) !== segment) return undefined;
  const end = offset + GROUP_HEADER_BYTES + bytes.readUInt32LE(offset + LENGTH_AT);
  if (end > bytes.length) return undefined;
  const checked = bytes.subarray(offset + CHECKED_FROM, end);
  if (checksum32(checked) >>> 0 !== bytes.readUInt32LE(offset + CHECKSUM_AT)) return undefined;
  return {
    first: bytes.readUIntLE(offset + FIRST_AT, NUMBER_BYTES),
    count: bytes.readUInt32LE(offset + COUNT_AT),
    flushed: bytes.readUIntLE(offset + FLUSHED_AT, NUMBER_BYTES),
    body: bytes.subarray(offset + GROUP_HEADER_BYTES, end),
    end,
  };
}

/** Whether a group written since the segment was recycled starts at `offset`, complete or not. */
export function groupStartsAt(bytes: Buffer, offset: number, segment: number): boolean {
  return (
    offset + FIRST_AT <= bytes.length &&
    bytes.readUInt32LE(offset) === MAGIC &&
    bytes.readUIntLE(offset + SEGMENT_AT, NUMBER_BYTES) === segment
  );
}

/** The group's records, whose byte strings are views into the body. Errors: DecodeError. */
export function recordsOf(group: LogGroup): StoreChange[] {
  const source = new ByteReader(group.body);
  const records: StoreChange[] = [];
  for (let i = 0; i < group.count; i++) records.push(readRecord(source));
  source.end();
  return records;
}

function writeRecord(out: ByteWriter, record: StoreChange): void {
  switch (record.kind) {
    case 'object': {
      const { object } = record;
      writeObjectHead(out.u8(object === undefined ? OBJECT_REMOVED : OBJECT_PUT), record);
      if (object !== undefined) out.bytes(object);
      return;
    }
    case 'splice':
      writeObjectHead(out.u8(OBJECT_SPLICED), record);
      out.varint(record.from).varint(record.removed).bytes(record.inserted);
      return;
    case 'meta':
      out.u8(META).varint(record.changes.length);
      for (const { key, value } of record.changes) {
        out.string(key).u8(value === undefined ? 0 : 1);
        if (value !== undefined) out.bytes(value);
      }
      return;
    case 'clock':
      return writeDotSet(out.u8(CLOCK).varint(record.partition), record.dots);
    case 'new-clock':
      return writeDotSet(out.u8(NEW_CLOCK).varint(record.partition), record.causalClock);
  }
}

function writeObjectHead(out: ByteWriter, { partition, key, dots }: ObjectChange): void {
  out.varint(partition).string(key).varint(dots.length);
  for (const dot of dots) writeDot(out, dot);
}

function readRecord(source: ByteReader): StoreChange {
  const kind = source.u8();
  if (kind === META) return { kind: 'meta', changes: readMetaChanges(source) };
  const partition = partitionOf(source.varint());
  if (kind === CLOCK) return { kind: 'clock', partition, dots: readDotSet(source) };
  if (kind === NEW_CLOCK) return { kind: 'new-clock', partition, causalClock: readDotSet(source) };
  if (kind !== OBJECT_PUT && kind !== OBJECT_REMOVED && kind !== OBJECT_SPLICED)
    throw new DecodeError(`a record of kind ${kind}`);
  const key = decodedObjectKey(source.string());
  const dots: Dot[] = [];
  for (let left = source.varint(); left > 0; left--) dots.push(readDot(source));
  if (kind === OBJECT_SPLICED) {
    const [from, removed] = [source.varint(), source.varint()];
    return { kind: 'splice', partition, key, dots, from, removed, inserted: source.bytes() };
  }
  return { kind: 'object', partition, key, dots, object: kind === OBJECT_PUT ? source.bytes() : undefined };
}

function readMetaChanges(source: ByteReader): MetaChange[] {
  const changes: MetaChange[] = [];
  for (let left = source.varint(); left > 0; left--) {
    const key = source.string();
    changes.push({ key, value: source.u8() === 1 ? source.bytes() : undefined });
  }
  return changes;
}
