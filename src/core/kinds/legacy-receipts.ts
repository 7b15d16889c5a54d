/**
 * Reads the receipts of linearizable versions that releases before 0.5.0 have stored without timestamps. The timestamps
 * are in the `Idempotency-Key` of an extra receipt, right after those that they belong to, and the size of the round is
 * its tag. No client can send that key.
 *
 * Release 0.3.0 knew no timestamps, and passed on all receipts that it found: it has left versions with some in front
 * of the timestamps, or without any. This file can go once data that releases before 0.5.0 have written need not be
 * opened.
 */
import { DecodeError } from '../bytes.ts';
import { NO_TIMESTAMP, type Timestamp } from '../causality/timestamp.ts';
import type { Receipt } from './receipt.ts';

export const TIMESTAMPS = '\0fences ';
export const RADIX = 36;

/** The first `max`, with their timestamps. `written`: the version's own. */
export function withTimestamps(
  stored: readonly Receipt[],
  written: Timestamp,
  max: number,
): { readonly receipts: readonly Receipt[]; readonly roundSize: number } {
  const last = stored.at(-1);
  const timestamps =
    last?.idempotencyKey.startsWith(TIMESTAMPS) === true ? timestampsIn(last.idempotencyKey) : undefined;
  const receipts = timestamps === undefined ? stored : stored.slice(0, -1);
  const first = receipts.length - (timestamps?.length ?? 0);
  return {
    receipts: receipts.slice(0, max).map((receipt, index) => {
      return { ...receipt, timestamp: timestamps?.[index - first] ?? (index === 0 ? written : NO_TIMESTAMP) };
    }),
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
