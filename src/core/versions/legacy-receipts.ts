/**
 * Reads the receipts of linearizable versions that releases before 0.5.0 have stored without timestamps. The timestamps
 * are in the `Idempotency-Key` of an extra receipt, right after those that they belong to, and the size of the round is
 * its tag. No client can send that key.
 *
 * Release 0.3.0 knew no timestamps, and passed on all receipts that it found: it has left versions with some in front
 * of the timestamps, or without any. This file can go once data that releases before 0.5.0 have written need not be
 * opened.
 */
import { type ByteReader, DecodeError, readList } from '../bytes.ts';
import { readDot } from '../causality/dot.ts';
import { NO_TIMESTAMP, type Timestamp } from '../causality/timestamp.ts';
import { EncodedReceipt } from './receipt.ts';

export const TIMESTAMPS = '\0fences ';
export const RADIX = 36;

/** Before 0.4.0, other versions had this form too. Errors: DecodeError, also if there are none. */
export function readLegacyReceipts(source: ByteReader): readonly EncodedReceipt[] {
  if (source.peekVarint() === 0) throw new DecodeError('0 receipts');
  return readList(source, () =>
    EncodedReceipt.of({
      idempotencyKey: source.string(),
      tag: source.u32(),
      dot: readDot(source),
      timestamp: NO_TIMESTAMP,
    }),
  );
}

export const withTimestamp = (receipt: EncodedReceipt, timestamp: Timestamp): EncodedReceipt =>
  EncodedReceipt.of({ ...receipt.decode(), timestamp });

/** The first `max`, with their timestamps. `written`: the version's own. */
export function withTimestamps(
  stored: readonly EncodedReceipt[],
  written: Timestamp,
  max: number,
): { readonly receipts: readonly EncodedReceipt[]; readonly roundSize: number } {
  const last = stored.at(-1);
  const timestamps =
    last?.idempotencyKey.startsWith(TIMESTAMPS) === true ? timestampsIn(last.idempotencyKey) : undefined;
  const receipts = timestamps === undefined ? stored : stored.slice(0, -1);
  const first = receipts.length - (timestamps?.length ?? 0);
  return {
    receipts: receipts
      .slice(0, max)
      .map((receipt, index) =>
        withTimestamp(receipt, timestamps?.[index - first] ?? (index === 0 ? written : NO_TIMESTAMP)),
      ),
    roundSize: timestamps === undefined ? 1 : Math.max(1, last?.tag ?? 1),
  };
}

/** Decodes the timestamps, each of which is stored as its distance from the one before. Errors: DecodeError. */
function timestampsIn(text: string): readonly Timestamp[] {
  let timestamp = 0;
  return text
    .slice(TIMESTAMPS.length)
    .split(' ')
    .map((distance) => {
      timestamp += Number.parseInt(distance, RADIX);
      if (!Number.isSafeInteger(timestamp) || timestamp < 0) throw new DecodeError('a receipt without a time');
      return timestamp as Timestamp;
    });
}
