import { ByteReader, ByteWriter, bufferOf, DecodeError } from '../bytes.ts';
import { type Dot, dotOf, writeDot } from '../causality/dot.ts';
import type { Timestamp } from '../causality/timestamp.ts';
import { afterVarint, CONTINUED, varintAt } from './encoded-version.ts';

/** Idempotency record: the write with this `Idempotency-Key` was applied. */
export interface Receipt {
  readonly idempotencyKey: string;
  /**
   * 32 bits that help to answer a retry. Their meaning depends on the write:
   * - A put or delete: the digest of the request, which detects the reuse of its `Idempotency-Key` for another one.
   * - An `Update`: its short reply. It needs no digest, because its key is generated and never reused.
   * - A linearizable touch: a constant, which tells it from a put with the same `Idempotency-Key`.
   */
  readonly tag: number;
  /** The value that an increment has left in a linearizable counter. Since folder format 7. */
  readonly sum?: number | undefined;
  /** The mark: an earlier attempt or copy may have been applied. Only in eventual buckets, since folder format 8. */
  readonly isRetry?: boolean | undefined;
  readonly dot: Dot;
  /** When the coordinator accepted the write. `NO_TIMESTAMP` if no node knows that any more. */
  readonly timestamp: Timestamp;
}

/** Begins the names that nodes generate. No client can send it, so they never collide with an `Idempotency-Key`. */
export const GENERATED_PREFIX = '\0';

const TAG_BYTES = 4;
/**
 * Precedes a sum, or the mark of a retry. No dot begins with it, since members are numbered from 1. So other receipts
 * need no flag.
 */
const HAS_EXTRA = 0;
/** A mark stands in place of the sign of a sum, and no number follows it. */
const MARK = 3;
/** Legacy: the mark of folder format 8. */
const FORMER_MARK = 2;
const isMark = (byte: number | undefined): boolean => byte === MARK || byte === FORMER_MARK;
/** {@link HAS_EXTRA}, and the sign or the mark. */
const EXTRA_PREFIX_BYTES = 2;
const scratch = new ByteWriter();

/**
 * A receipt as a view of its bytes: name, tag, sum or mark if any, dot and timestamp. An overwrite may handle a thousand
 * receipts, but only compares and copies them, so each field is decoded when it is asked for.
 *
 * It keeps its whole version in memory. To hold it for longer than a request, {@link EncodedReceipt.decode} it.
 */
export class EncodedReceipt implements Receipt {
  constructor(
    readonly bytes: Uint8Array,
    readonly start: number,
    private readonly tagAt: number,
    readonly end: number,
  ) {}

  static of({ idempotencyKey, tag, sum, isRetry, dot, timestamp }: Receipt): EncodedReceipt {
    const tagAt = scratch.reset().string(idempotencyKey).length;
    scratch.u32(tag);
    if (sum !== undefined) scratch.u8(HAS_EXTRA).signed(sum);
    else if (isRetry) scratch.u8(HAS_EXTRA).u8(MARK);
    writeDot(scratch, dot);
    const bytes = scratch.varint(timestamp).copy();
    return new EncodedReceipt(bytes, 0, tagAt, bytes.length);
  }

  get idempotencyKey(): string {
    return bufferOf(this.bytes).toString('utf8', afterVarint(this.bytes, this.start), this.tagAt);
  }

  get tag(): number {
    return bufferOf(this.bytes).readUInt32LE(this.tagAt);
  }

  get sum(): number | undefined {
    const at = this.tagAt + TAG_BYTES;
    if (this.bytes[at] !== HAS_EXTRA || this.isRetry) return undefined;
    return new ByteReader(this.bytes.subarray(at + 1)).signed();
  }

  get isRetry(): boolean {
    const at = this.tagAt + TAG_BYTES;
    return this.bytes[at] === HAS_EXTRA && isMark(this.bytes[at + 1]);
  }

  get dot(): Dot {
    const { bytes } = this;
    const member = dotAt(bytes, this.tagAt);
    const incarnation = afterVarint(bytes, member);
    const counter = afterVarint(bytes, incarnation);
    return dotOf(varintAt(bytes, member), varintAt(bytes, incarnation), varintAt(bytes, counter));
  }

  get timestamp(): Timestamp {
    let at = this.end - 1;
    while ((this.bytes[at - 1] ?? 0) >= CONTINUED) at--;
    return varintAt(this.bytes, at) as Timestamp;
  }

  get hasTimestamp(): boolean {
    return this.bytes[this.end - 1] !== 0;
  }

  /** Whether a node has named the write, and not its client. */
  get isGenerated(): boolean {
    const nameAt = afterVarint(this.bytes, this.start);
    return nameAt < this.tagAt && this.bytes[nameAt] === GENERATED_PREFIX.charCodeAt(0);
  }

  hasName(name: string): boolean {
    const nameAt = afterVarint(this.bytes, this.start);
    for (let i = 0; i < name.length; i++) {
      const code = name.charCodeAt(i);
      // Only ASCII characters are their own bytes.
      if (code > 0x7f) return this.idempotencyKey === name;
      if (code !== this.bytes[nameAt + i]) return false;
    }
    return nameAt + name.length === this.tagAt;
  }

  /** Whether both have one name. The attempts at a write differ in their dots. */
  isSameWrite(other: EncodedReceipt): boolean {
    return this.sharesBytes(other, this.tagAt - this.start);
  }

  equals(other: EncodedReceipt): boolean {
    return this.sharesBytes(other, this.end - this.start);
  }

  decode(): Receipt {
    const { idempotencyKey, tag, sum, isRetry, dot, timestamp } = this;
    if (isRetry) return { idempotencyKey, tag, isRetry, dot, timestamp };
    return sum !== undefined ? { idempotencyKey, tag, sum, dot, timestamp } : { idempotencyKey, tag, dot, timestamp };
  }

  /** Compares the first `count` bytes, backwards, because names often differ only in a counter at their end. */
  private sharesBytes({ bytes: theirs, start: theirStart }: EncodedReceipt, count: number): boolean {
    const { bytes, start } = this;
    if (theirStart + count > theirs.length) return false;
    for (let i = count - 1; i >= 0; i--) if (bytes[start + i] !== theirs[theirStart + i]) return false;
    return true;
  }
}

export const NO_RECEIPTS: readonly EncodedReceipt[] = [];

/** Copies receipts that follow each other in their version in one piece. */
export function writeReceipts(out: ByteWriter, receipts: readonly EncodedReceipt[]): void {
  out.varint(receipts.length);
  let pieceStart: number | undefined;
  receipts.forEach(({ bytes, start, end }, index) => {
    pieceStart ??= start;
    const next = receipts[index + 1];
    if (next?.bytes === bytes && next.start === end) return;
    out.raw(end - pieceStart === bytes.length ? bytes : bytes.subarray(pieceStart, end));
    pieceStart = undefined;
  });
}

/** Returns views of the first `max` receipts, and skips the others. Errors: DecodeError, also if there are none. */
export function readReceipts(reader: ByteReader, max = Number.POSITIVE_INFINITY): readonly EncodedReceipt[] {
  const count = reader.count('receipts');
  if (count === 0) throw new DecodeError('0 receipts');
  const receipts = new Array<EncodedReceipt>(Math.min(count, max));
  for (let i = 0; i < count; i++) {
    const { source, position: start } = reader;
    reader.skipBytes();
    const tagAt = reader.position;
    reader.position = afterReceipt(source, tagAt);
    if (i < max) receipts[i] = new EncodedReceipt(source, start, tagAt, reader.position);
  }
  return receipts;
}

/** Like {@link readReceipts}, for a message, whose body is valid only while it is handled. */
export function copyReceipts(reader: ByteReader): readonly EncodedReceipt[] {
  const start = reader.position;
  readReceipts(reader, 0);
  return readReceipts(new ByteReader(Buffer.from(reader.source.subarray(start, reader.position))));
}

/** The limits of `readDot` and `ByteReader.varint`. */
const BITS = { member: 20, incarnation: 32, integer: 53 };

/** Checks the numbers while it skips them, so that every view has a valid dot and timestamp. Errors: DecodeError. */
function afterReceipt(bytes: Uint8Array, tagAt: number): number {
  const incarnation = afterPositive(bytes, dotAt(bytes, tagAt), BITS.member);
  const counter = afterPositive(bytes, incarnation, BITS.incarnation);
  const timestamp = afterPositive(bytes, counter, BITS.integer);
  return afterInteger(bytes, timestamp);
}

/** Skips the tag, and the sum or mark if there is one. Errors: DecodeError. */
function dotAt(bytes: Uint8Array, tagAt: number): number {
  const at = tagAt + TAG_BYTES;
  if (bytes[at] !== HAS_EXTRA) return at;
  return isMark(bytes[at + 1]) ? at + EXTRA_PREFIX_BYTES : afterInteger(bytes, at + EXTRA_PREFIX_BYTES);
}

const afterInteger = (bytes: Uint8Array, start: number): number =>
  bytes[start] === 0 ? start + 1 : afterPositive(bytes, start, BITS.integer);

function afterPositive(bytes: Uint8Array, start: number, bitsMax: number): number {
  const end = afterVarint(bytes, start);
  const highest = bytes[end - 1] ?? 0;
  const bits = 7 * (end - 1 - start) + 32 - Math.clz32(highest);
  if (highest === 0 || bits > bitsMax) throw new DecodeError('a receipt that is truncated or out of range');
  return end;
}
