/**
 * Receipts that one actor has given for operations on a key, each with the `Idempotency-Key` of its operation.
 *
 * A client may retry an increment at an owner that does not know of the first attempt yet. Then both are in the sums,
 * and the receipts reveal it ({@link ./duplicate-increments.ts}). So they do for the members and registers of other
 * operations ({@link ./duplicate-entries.ts}).
 *
 * A busy counter has tens of thousands of them, on many pages, and every operation looks for one. So they stay encoded,
 * as records of fixed size, ascending by fingerprint, for binary search. One byte precedes the records, and makes
 * the length odd. That tells a page from one of 0.5.0, which has no such byte, and whose records lack `since`.
 * Records have `previous` since folder format 10.
 */

import { bufferOf, DecodeError } from '../bytes.ts';
import { areSame, type Sibling, type Siblings } from '../causality/sibling-list.ts';
import type { Timestamp } from '../causality/timestamp.ts';
import { bisect } from '../lists.ts';

export interface OperationReceipt {
  /** Hash of the `Idempotency-Key`: 53 bits. */
  readonly fingerprint: number;
  /** The counter of the operation's first dot. */
  readonly counter: number;
  /** How many dots the operation has, beside that of its receipts. */
  readonly dots: number;
  /** Hash of the operation: 32 bits. */
  readonly digest: number;
  /** The amount that the operation has added to a sum. It has a receipt for each sum. */
  readonly by: number;
  /** Hash of the field whose sum that is: 32 bits. */
  readonly field: number;
  /** The counter of that sum's first write. With actor and hash, it names the sum. Undefined on pages of 0.5.0. */
  readonly since: number | undefined;
  /** That sum has no write between this counter and the operation. Undefined if the page does not say. */
  readonly previous: number | undefined;
}

/**
 * What an attempt that has written members or registers records of itself, since folder format 8. It takes a receipt
 * without a sum: `field` holds `replaced`, `by` holds `begunBy`, and `since` the negated timestamp, which names no sum.
 */
export interface AttemptRecord {
  readonly timestamp: Timestamp;
  /** Hash of the entries that its steps have replaced or removed: 32 bits. */
  readonly replaced: number;
  /**
   * The attempt had begun by this timestamp, and so had the writes that it has replaced, directly or through others.
   * Undefined before folder format 10.
   */
  readonly begunBy: Timestamp | undefined;
}

/** The fields that differ between the receipts of one write. */
export interface ReceiptFields extends Pick<OperationReceipt, 'by' | 'field'> {
  readonly since: number;
  readonly previous?: number | undefined;
}

/** For a write that has nothing else to record. */
export const BARE_FIELDS: ReceiptFields = { by: 0, field: 0, since: 0 };
/** In place of an {@link AttemptRecord}, for an unchecked write that may take members or registers. */
export const UNCHECKED_FIELDS: ReceiptFields = { by: 0, field: 0, since: -1 };

export const fieldsOfAttempt = ({ timestamp, replaced, begunBy }: AttemptRecord): ReceiptFields => ({
  by: begunBy ?? 0,
  field: replaced,
  since: -timestamp,
});

export function attemptRecordIn({ by, field, since = 0 }: OperationReceipt): AttemptRecord | undefined {
  if (since >= UNCHECKED_FIELDS.since) return undefined;
  return { timestamp: -since as Timestamp, replaced: field, begunBy: by === 0 ? undefined : (by as Timestamp) };
}

const PAGE_RECEIPTS = 128;
/** The size of a record, by the first byte of its page. Pages of 0.5.0 count as 0. */
const RECORD_BYTES = [36, 44, 48];
const WITH_SINCE = 1;
const WITH_PREVIOUS = 2;
/** The offsets of the fields in a record, after the fingerprint. */
const COUNTER = 8;
const BY = 16;
const DIGEST = 24;
const FIELD = 28;
const DOTS = 32;
const SINCE = 36;
/** From `previous` to `counter`. 0: unknown, or too far. */
const DISTANCE = 44;
const DISTANCE_MAX = 0xffff_ffff;

export class ReceiptList {
  private readonly bytes: Buffer;
  private readonly headBytes: number;
  private readonly format: number;
  private readonly recordBytes: number;
  readonly length: number;

  static empty(): ReceiptList {
    return new ReceiptList(Uint8Array.of(WITH_PREVIOUS));
  }

  /** Errors: DecodeError. */
  constructor(bytes: Uint8Array) {
    this.bytes = bufferOf(bytes);
    this.headBytes = bytes.length % 2;
    this.format = this.headBytes === 0 ? 0 : this.bytes.readUInt8(0);
    const recordBytes = RECORD_BYTES[this.format];
    if (recordBytes === undefined) throw new DecodeError(`receipts of the unknown format ${this.format}`);
    this.recordBytes = recordBytes;
    this.length = (bytes.length - this.headBytes) / recordBytes;
    if (!Number.isInteger(this.length)) throw new DecodeError('half a receipt');
  }

  /** Whether its receipts have `since`. */
  get namesSums(): boolean {
    return this.format >= WITH_SINCE;
  }

  /** Whether its receipts can have `previous`. */
  private get namesPrevious(): boolean {
    return this.format >= WITH_PREVIOUS;
  }

  fingerprintAt(index: number): number {
    return this.bytes.readDoubleLE(this.startOf(index));
  }

  /** A page of an earlier format is not extended. */
  get hasRoom(): boolean {
    return this.namesPrevious && this.length < PAGE_RECEIPTS;
  }

  private startOf(index: number): number {
    return this.headBytes + index * this.recordBytes;
  }

  at(index: number): OperationReceipt {
    const [{ bytes }, start] = [this, this.startOf(index)];
    const counter = bytes.readDoubleLE(start + COUNTER);
    const distance = this.namesPrevious ? bytes.readUInt32LE(start + DISTANCE) : 0;
    return {
      fingerprint: bytes.readDoubleLE(start),
      counter,
      by: bytes.readDoubleLE(start + BY),
      digest: bytes.readUInt32LE(start + DIGEST),
      field: bytes.readUInt32LE(start + FIELD),
      dots: bytes.readUInt32LE(start + DOTS),
      since: this.namesSums ? bytes.readDoubleLE(start + SINCE) : undefined,
      previous: distance === 0 ? undefined : counter - distance,
    };
  }

  /** The receipts of one operation. */
  with(fingerprint: number): readonly OperationReceipt[] {
    const found: OperationReceipt[] = [];
    for (let at = this.firstFrom(fingerprint); at < this.length && this.fingerprintAt(at) === fingerprint; at++)
      found.push(this.at(at));
    return found;
  }

  /** The receipts of the operation that has the dot with this counter. */
  ofWrite(counter: number): readonly OperationReceipt[] {
    for (let at = 0; at < this.length; at++) {
      const start = this.startOf(at);
      const offset = counter - this.bytes.readDoubleLE(start + COUNTER);
      if (offset >= 0 && offset < this.bytes.readUInt32LE(start + DOTS)) return this.with(this.fingerprintAt(at));
    }
    return [];
  }

  get hasUncheckedWrite(): boolean {
    for (let at = 0; at < this.length && this.namesSums; at++)
      if (this.bytes.readDoubleLE(this.startOf(at) + SINCE) === UNCHECKED_FIELDS.since) return true;
    return false;
  }

  hasAny(fingerprints: ReadonlySet<number>): boolean {
    for (let at = 0; at < this.length; at++) if (fingerprints.has(this.fingerprintAt(at))) return true;
    return false;
  }

  /** The encoded list with the receipts of one more operation. Only for a page that {@link hasRoom}. */
  plus(receipts: readonly (OperationReceipt & { readonly since: number })[]): Uint8Array {
    const at = this.startOf(this.firstFrom(receipts[0]?.fingerprint ?? 0));
    const end = at + receipts.length * this.recordBytes;
    const longer = Buffer.allocUnsafe(this.bytes.length + end - at);
    this.bytes.copy(longer, 0, 0, at);
    for (const [
      i,
      { fingerprint, counter, by, digest, field, dots, since, previous = counter },
    ] of receipts.entries()) {
      const start = at + i * this.recordBytes;
      longer.writeDoubleLE(fingerprint, start);
      longer.writeDoubleLE(counter, start + COUNTER);
      longer.writeDoubleLE(by, start + BY);
      longer.writeUInt32LE(digest, start + DIGEST);
      longer.writeUInt32LE(field, start + FIELD);
      longer.writeUInt32LE(dots, start + DOTS);
      longer.writeDoubleLE(since, start + SINCE);
      const distance = counter - previous;
      longer.writeUInt32LE(distance > DISTANCE_MAX ? 0 : distance, start + DISTANCE);
    }
    this.bytes.copy(longer, end, at);
    return longer;
  }

  private firstFrom(fingerprint: number): number {
    return bisect(this.length, (at) => this.fingerprintAt(at) < fingerprint);
  }
}

interface Page {
  readonly sibling: Sibling;
  readonly list: ReceiptList;
}

/** The receipts of the operations that are on several pages, in the order of the pages. */
export function repeatedReceipts<OnePage extends Page>(
  pages: readonly OnePage[],
): readonly { readonly page: OnePage; readonly receipt: OperationReceipt }[] {
  const shared = cachedSharedFingerprints(pages);
  const repeated = [];
  for (const page of shared.size === 0 ? [] : pages)
    for (let index = 0; index < page.list.length; index++)
      if (shared.has(page.list.fingerprintAt(index))) repeated.push({ page, receipt: page.list.at(index) });
  return repeated;
}

/** The latest result, which lives as long as its last page. One read asks twice: what is hidden, and what is subtracted. */
const cache = new WeakMap<Sibling, { readonly siblings: Siblings; readonly shared: ReadonlySet<number> }>();

function cachedSharedFingerprints(pages: readonly Page[]): ReadonlySet<number> {
  const siblings = pages.map(({ sibling }) => sibling);
  const last = siblings.at(-1);
  const cached = last && cache.get(last);
  if (cached !== undefined && areSame(cached.siblings, siblings)) return cached.shared;
  const shared = sharedFingerprints(pages.map(({ list }) => list));
  if (last !== undefined) cache.set(last, { siblings, shared });
  return shared;
}

/** Fingerprints in several lists. Hot path of reads: sorting 50,000 takes 7 ms, a map 26 ms. */
function sharedFingerprints(lists: readonly ReceiptList[]): ReadonlySet<number> {
  const all = new Float64Array(lists.reduce((length, list) => length + list.length, 0));
  let count = 0;
  for (const list of lists) {
    let last: number | undefined;
    for (let index = 0; index < list.length; index++) {
      const fingerprint = list.fingerprintAt(index);
      if (fingerprint !== last) all[count++] = fingerprint;
      last = fingerprint;
    }
  }
  const sorted = all.subarray(0, count).sort();
  return new Set(sorted.filter((fingerprint, i) => fingerprint === sorted[i - 1]));
}

/** FNV-1a hash. */
export function fieldHash(field: string): number {
  let hash = 0x811c9dc5;
  for (let i = 0; i < field.length; i++) hash = Math.imul(hash ^ field.charCodeAt(i), 0x01000193);
  return hash >>> 0;
}
