import { type ByteReader, type ByteWriter, DecodeError } from '../bytes.ts';
import { NO_STATES, readSumStates, type SumState, writeSumStates } from './crdt/sum-states.ts';
import { type Receipt, readReceipts, writeReceipts } from './receipt.ts';

/** What a client's context says beside dots. The owner that coordinates the client's next write may not know these facts yet. */
export interface ContextFacts {
  /** The receipts of earlier writes with an `Idempotency-Key`. */
  readonly receipts: readonly Receipt[];
  readonly sums: readonly SumState[];
}

export const NO_FACTS: ContextFacts = { receipts: [], sums: NO_STATES };

/** The encoding of the receipts, which follow the sums. 1: without stamps. */
const NO_RECEIPTS = 0;
const TIMESTAMPED_RECEIPTS = 2;

export function writeFacts(out: ByteWriter, { receipts, sums }: ContextFacts): void {
  writeSumStates(out.varint(0), sums);
  if (receipts.length === 0) out.u8(NO_RECEIPTS);
  else writeReceipts(out.u8(TIMESTAMPED_RECEIPTS), receipts);
}

/** Errors: DecodeError. */
export function readFacts(source: ByteReader): ContextFacts {
  // Contexts of earlier releases may have receipts alone.
  if (source.peekVarint() > 0) return { receipts: readReceipts(source, false), sums: NO_STATES };
  source.varint();
  const sums = readSumStates(source);
  const kind = source.u8();
  if (kind > TIMESTAMPED_RECEIPTS) throw new DecodeError('receipts of an unknown form');
  return { receipts: kind === NO_RECEIPTS ? [] : readReceipts(source, kind === TIMESTAMPED_RECEIPTS), sums };
}
