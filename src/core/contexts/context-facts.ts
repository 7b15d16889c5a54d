import { type ByteReader, type ByteWriter, DecodeError } from '../bytes.ts';
import { NO_STATES, readSumStates, type SumState, writeSumStates } from '../crdt/sum-states.ts';
import { readLegacyReceipts } from '../versions/legacy-receipts.ts';
import { copyReceipts, type EncodedReceipt, writeReceipts } from '../versions/receipt.ts';

/** What a client's context carries beside dots, since the coordinator of its next write may not know it yet. */
export interface ContextFacts {
  readonly receipts: readonly EncodedReceipt[];
  readonly sums: readonly SumState[];
}

export const NO_FACTS: ContextFacts = { receipts: [], sums: NO_STATES };

/** The encoding of the receipts, which follow the sums. Legacy: 1 is without timestamps, see {@link readFacts}. */
const NO_RECEIPTS = 0;
const TIMESTAMPED_RECEIPTS = 2;

export function writeFacts(out: ByteWriter, { receipts, sums }: ContextFacts): void {
  writeSumStates(out.varint(0), sums);
  if (receipts.length === 0) out.u8(NO_RECEIPTS);
  else writeReceipts(out.u8(TIMESTAMPED_RECEIPTS), receipts);
}

/** Errors: DecodeError. */
export function readFacts(source: ByteReader): ContextFacts {
  // Legacy: older contexts may have receipts alone, without timestamps. This can go once they need not be accepted.
  if (source.peekVarint() > 0) return { receipts: readLegacyReceipts(source), sums: NO_STATES };
  source.varint();
  const sums = readSumStates(source);
  const kind = source.u8();
  if (kind > TIMESTAMPED_RECEIPTS) throw new DecodeError('receipts of an unknown form');
  if (kind === NO_RECEIPTS) return { receipts: [], sums };
  return { receipts: kind === TIMESTAMPED_RECEIPTS ? copyReceipts(source) : readLegacyReceipts(source), sums };
}
