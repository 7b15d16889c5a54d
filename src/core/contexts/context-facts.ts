import { type ByteReader, type ByteWriter, DecodeError } from '../bytes.ts';
import { NO_STATES, readSumStates, type SumState, writeSumStates } from '../crdt/sum-states.ts';
import { copyReceipts, type EncodedReceipt, writeReceipts } from '../versions/receipt.ts';

/** What a client's context carries beside dots, since the coordinator of its next write may not know it yet. */
export interface ContextFacts {
  readonly receipts: readonly EncodedReceipt[];
  readonly sums: readonly SumState[];
}

export const NO_FACTS: ContextFacts = { receipts: [], sums: NO_STATES };

/** Begins the facts. Earlier forms began with any other byte, and must not be taken for this one. */
const FORM = 0;
/** The encoding of the receipts, which follow the sums. */
const NO_RECEIPTS = 0;
const TIMESTAMPED_RECEIPTS = 2;

export function writeFacts(out: ByteWriter, { receipts, sums }: ContextFacts): void {
  writeSumStates(out.u8(FORM), sums);
  if (receipts.length === 0) out.u8(NO_RECEIPTS);
  else writeReceipts(out.u8(TIMESTAMPED_RECEIPTS), receipts);
}

/** Errors: DecodeError. */
export function readFacts(source: ByteReader): ContextFacts {
  if (source.u8() !== FORM) throw new DecodeError('facts of an unknown form');
  const sums = readSumStates(source);
  const kind = source.u8();
  if (kind === NO_RECEIPTS) return { receipts: [], sums };
  if (kind !== TIMESTAMPED_RECEIPTS) throw new DecodeError('receipts of an unknown form');
  return { receipts: copyReceipts(source), sums };
}
