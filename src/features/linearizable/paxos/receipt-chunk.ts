/**
 * Keeps the receipts of clients' writes for {@link RECEIPTS_MS}, however many writes follow (rule lasting-receipts).
 *
 * A receipt that a version no longer inherits moves to the version's *chunk*. Each owner that stores a version with a
 * full chunk also archives that chunk (`../archive/`). The next version begins a new chunk, which names the full one as
 * its predecessor. So the chunks of a key form a linked list, whose head Paxos agrees on:
 *
 * 1. The list has the receipts of exactly the writes that led to its version. A chunk of a version that was never chosen
 *    is not reached from a chosen one.
 * 2. An id belongs to one content, so a chunk can be copied from any node.
 * 3. An owner knows that it has all receipts if it can follow the list to a chunk that has expired, or to its end.
 *
 * ```
 * chunk = [id][u8 whether it has a predecessor][its id][receipts, the latest first, if there are any]
 * id    = [timestamp][dot]
 * ```
 */
import { ByteReader, ByteWriter, tryDecode } from '../../../core/bytes.ts';
import { type Dot, readDot, sameDot, writeDot } from '../../../core/causality/dot.ts';
import type { Sibling } from '../../../core/causality/sibling-list.ts';
import { type Timestamp, timestampMs } from '../../../core/causality/timestamp.ts';
import { RECEIPTS_MS } from '../../../core/idempotency/receipt-quotas.ts';
import { receiptChunkIn } from '../../../core/versions/encoded-version.ts';
import { type EncodedReceipt, NO_RECEIPTS, readReceipts, writeReceipts } from '../../../core/versions/receipt.ts';
import { inheritedReceipts, receiptLogOf } from './linearizable-receipts.ts';

/** Larger chunks need fewer records in the archive, but make each version larger. */
const FULL_RECEIPTS = 8;

export interface ChunkId {
  /** That of the latest receipt in the chunk or its predecessors. */
  readonly timestamp: Timestamp;
  /** The first dot of the round that has made the chunk. */
  readonly dot: Dot;
}

/** A view of an encoded chunk. Each write handles it several times, but rarely needs its receipts. */
export class ReceiptChunk {
  readonly id: ChunkId;
  readonly previous: ChunkId | undefined;
  readonly isFull: boolean;
  private readonly receiptsAt: number;

  /** Errors: DecodeError. */
  constructor(readonly bytes: Uint8Array) {
    const source = new ByteReader(bytes);
    this.id = readId(source);
    this.previous = source.u8() === 0 ? undefined : readId(source);
    this.receiptsAt = source.position;
    this.isFull = source.remaining > 0 && source.varint() >= FULL_RECEIPTS;
  }

  /** The latest first. Errors: DecodeError. */
  get receipts(): readonly EncodedReceipt[] {
    const source = new ByteReader(this.bytes);
    source.position = this.receiptsAt;
    return source.remaining === 0 ? NO_RECEIPTS : readReceipts(source);
  }
}

export const isSameChunk = (a: ChunkId | undefined, b: ChunkId | undefined): boolean =>
  a !== undefined && b !== undefined && sameDot(a.dot, b.dot) && a.timestamp === b.timestamp;

/** Whether a client may still retry the write of this receipt, or a write of this chunk. */
export const isRetryable = ({ timestamp }: Pick<ChunkId, 'timestamp'>, nowMs: number): boolean =>
  timestampMs(timestamp) + RECEIPTS_MS > nowMs;

/** The chunk for the version that new writes to `before` make. `first`: the dot of the first of them. */
export function nextChunk(before: Sibling | undefined, first: Dot, nowMs: number): Uint8Array | undefined {
  const log = receiptLogOf(before);
  const added = log.receipts
    .slice(inheritedReceipts(log).length)
    .filter((receipt) => !receipt.isGenerated && isRetryable(receipt, nowMs));
  const stored = chunkIn(before);
  const chunk = stored !== undefined && isRetryable(stored.id, nowMs) ? stored : undefined;
  const timestamp = (added[0] ?? chunk?.id)?.timestamp;
  if (timestamp === undefined) return undefined;
  const id = { timestamp, dot: first };
  if (chunk === undefined || chunk.isFull) return encodeChunk(id, chunk?.id, added);
  return added.length === 0 ? chunk.bytes : encodeChunk(id, chunk.previous, [...added, ...chunk.receipts]);
}

/** Never fails, like `headOf`. */
export function chunkIn(sibling: Pick<Sibling, 'version'> | undefined): ReceiptChunk | undefined {
  const bytes = sibling && receiptChunkIn(sibling.version);
  return bytes && tryDecode(() => new ReceiptChunk(bytes));
}

const out = new ByteWriter();

function encodeChunk(id: ChunkId, previous: ChunkId | undefined, receipts: readonly EncodedReceipt[]): Uint8Array {
  writeId(out.reset(), id);
  out.u8(previous === undefined ? 0 : 1);
  if (previous !== undefined) writeId(out, previous);
  if (receipts.length > 0) writeReceipts(out, receipts);
  return out.copy();
}

const writeId = (writer: ByteWriter, { timestamp, dot }: ChunkId): void => writeDot(writer.varint(timestamp), dot);

const readId = (source: ByteReader): ChunkId => ({ timestamp: source.varint() as Timestamp, dot: readDot(source) });
