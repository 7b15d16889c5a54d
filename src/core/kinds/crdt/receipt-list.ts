/**
 * Receipts that one actor has given for operations on a key, each with the `Idempotency-Key` of its operation.
 *
 * A client may retry an increment at an owner that does not know of the first attempt yet. Then both are in the sums,
 * and the receipts reveal it ({@link ./sums.ts}).
 *
 * A busy counter has tens of thousands of them, on many pages, and every operation looks for one. So they stay encoded,
 * as records of fixed size, ascending by fingerprint, for binary search.
 */
import { bufferOf, DecodeError } from '../../bytes.ts';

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
}

const PAGE_RECEIPTS = 128;
const BYTES = 36;
const COUNTER = 8;
const BY = 16;
const DIGEST = 24;
const FIELD = 28;
const DOTS = 32;

export class ReceiptList {
  private readonly bytes: Buffer;
  readonly length: number;

  /** Errors: DecodeError. */
  constructor(bytes: Uint8Array) {
    if (bytes.length % BYTES !== 0) throw new DecodeError('half a receipt');
    this.bytes = bufferOf(bytes);
    this.length = bytes.length / BYTES;
  }

  fingerprintAt(index: number): number {
    return this.bytes.readDoubleLE(index * BYTES);
  }

  get isFull(): boolean {
    return this.length >= PAGE_RECEIPTS;
  }

  private at(index: number): OperationReceipt {
    const [{ bytes }, start] = [this, index * BYTES];
    return {
      fingerprint: bytes.readDoubleLE(start),
      counter: bytes.readDoubleLE(start + COUNTER),
      by: bytes.readDoubleLE(start + BY),
      digest: bytes.readUInt32LE(start + DIGEST),
      field: bytes.readUInt32LE(start + FIELD),
      dots: bytes.readUInt32LE(start + DOTS),
    };
  }

  /** The receipts of one operation. */
  with(fingerprint: number): readonly OperationReceipt[] {
    const found: OperationReceipt[] = [];
    for (let at = this.firstFrom(fingerprint); at < this.length && this.fingerprintAt(at) === fingerprint; at++)
      found.push(this.at(at));
    return found;
  }

  /** The encoded list with the receipts of one more operation. */
  plus(receipts: readonly OperationReceipt[]): Uint8Array {
    const at = this.firstFrom(receipts[0]?.fingerprint ?? 0) * BYTES;
    const end = at + receipts.length * BYTES;
    const longer = Buffer.allocUnsafe(this.bytes.length + end - at);
    this.bytes.copy(longer, 0, 0, at);
    for (const [i, receipt] of receipts.entries()) write(longer, at + i * BYTES, receipt);
    this.bytes.copy(longer, end, at);
    return longer;
  }

  private firstFrom(fingerprint: number): number {
    let [low, high] = [0, this.length];
    while (low < high) {
      const middle = (low + high) >> 1;
      if (this.fingerprintAt(middle) < fingerprint) low = middle + 1;
      else high = middle;
    }
    return low;
  }
}

function write(
  bytes: Buffer,
  start: number,
  { fingerprint, counter, by, digest, field, dots }: OperationReceipt,
): void {
  bytes.writeDoubleLE(fingerprint, start);
  bytes.writeDoubleLE(counter, start + COUNTER);
  bytes.writeDoubleLE(by, start + BY);
  bytes.writeUInt32LE(digest, start + DIGEST);
  bytes.writeUInt32LE(field, start + FIELD);
  bytes.writeUInt32LE(dots, start + DOTS);
}

/** Fingerprints in several lists. Hot path of counter reads: sorting 50,000 takes 7 ms, a map 26 ms. */
export function sharedFingerprints(lists: readonly ReceiptList[]): readonly number[] {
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
  return [...new Set(sorted.filter((fingerprint, i) => fingerprint === sorted[i - 1]))];
}

/** FNV-1a hash. */
export function fieldHash(field: string): number {
  let hash = 0x811c9dc5;
  for (let i = 0; i < field.length; i++) hash = Math.imul(hash ^ field.charCodeAt(i), 0x01000193);
  return hash >>> 0;
}
