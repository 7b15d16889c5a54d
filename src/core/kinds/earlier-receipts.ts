/**
 * Reads the receipts of agreed versions that releases before 0.5.0 have stored without stamps. The stamps are in the
 * `Idempotency-Key` of an extra receipt, right after those that they belong to, and the size of the round is its
 * digest. No client can send that key.
 *
 * Release 0.3.0 knew no stamps, and passed on all receipts that it found: it has left versions with some in front of the stamps, or without any.
 */
import { DecodeError } from '../bytes.ts';
import { NO_STAMP, type Stamp } from '../causality/stamp.ts';
import type { Receipt } from './receipt.ts';

export const STAMPS = '\0fences ';
export const RADIX = 36;

/** The first `most`, with their stamps. `written`: the version's own. */
export function withStamps(
  stored: readonly Receipt[],
  written: Stamp,
  most: number,
): { readonly receipts: readonly Receipt[]; readonly roundSize: number } {
  const last = stored.at(-1);
  const stamps = last?.idempotencyKey.startsWith(STAMPS) === true ? stampsIn(last.idempotencyKey) : undefined;
  const receipts = stamps === undefined ? stored : stored.slice(0, -1);
  const first = receipts.length - (stamps?.length ?? 0);
  return {
    receipts: receipts.slice(0, most).map((receipt, index) => {
      return { ...receipt, stamp: stamps?.[index - first] ?? (index === 0 ? written : NO_STAMP) };
    }),
    roundSize: stamps === undefined ? 1 : Math.max(1, last?.digest ?? 1),
  };
}

/** Decodes the stamps, each of which is stored as its distance from the one before. Errors: DecodeError. */
function stampsIn(text: string): readonly Stamp[] {
  let stamp = 0;
  return text
    .slice(STAMPS.length)
    .split(' ')
    .map((distance) => {
      stamp += Number.parseInt(distance, RADIX);
      if (!Number.isSafeInteger(stamp) || stamp < 0) throw new DecodeError('a receipt without a time');
      return stamp as Stamp;
    });
}
