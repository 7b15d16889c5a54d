import { type ByteReader, type ByteWriter, DecodeError } from '../bytes.ts';
import { type Dot, readDot, writeDot } from '../causality/dot.ts';
import { NO_TIMESTAMP, type Timestamp } from '../causality/timestamp.ts';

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
  readonly dot: Dot;
  /** When the coordinator accepted the write. {@link NO_TIMESTAMP} if no node knows that any more. */
  readonly timestamp: Timestamp;
}

/** Encoded receipts, concatenated. */
export interface ReceiptBytes {
  readonly length: number;
  readonly bytes: Uint8Array;
}

export function writeReceipt(out: ByteWriter, { idempotencyKey, tag, dot, timestamp }: Receipt): ByteWriter {
  writeDot(out.string(idempotencyKey).u32(tag), dot);
  return out.varint(timestamp);
}

export function writeReceipts(out: ByteWriter, receipts: readonly Receipt[] | ReceiptBytes): void {
  out.varint(receipts.length);
  if ('bytes' in receipts) out.raw(receipts.bytes);
  else for (const receipt of receipts) writeReceipt(out, receipt);
}

/** Legacy: releases before 0.4.0 wrote no timestamps. The flag can go with ./legacy-receipts.ts. */
export function readReceipt(source: ByteReader, isTimestamped = true): Receipt {
  return {
    idempotencyKey: source.string(),
    tag: source.u32(),
    dot: readDot(source),
    timestamp: isTimestamped ? (source.varint() as Timestamp) : NO_TIMESTAMP,
  };
}

/** Reads the first `max` receipts, and skips the others. Errors: DecodeError, also if there are none. */
export function readReceipts(
  source: ByteReader,
  areTimestamped = true,
  max = Number.POSITIVE_INFINITY,
): readonly Receipt[] {
  const count = source.varint();
  if (count === 0 || count > source.remaining) throw new DecodeError(`${count} receipts`);
  const receipts: Receipt[] = [];
  while (receipts.length < count && receipts.length < max) receipts.push(readReceipt(source, areTimestamped));
  for (let left = count - receipts.length; left > 0; left--) {
    source.skipBytes();
    source.u32();
    source.skipVarints(areTimestamped ? 4 : 3);
  }
  return receipts;
}
