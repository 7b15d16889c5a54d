/**
 * The name that a node gives a put without an `Idempotency-Key`, before it forwards the put to one or more owners.
 *
 * Stored format: `GENERATED_PREFIX`, the put's timeout in decimal seconds, a space, and a unique text. No copy of the
 * put is stored after that timeout, so it tells tombstones when to expire. A receipt has no field of its own for it.
 */

import { GENERATED_PREFIX } from '../versions/receipt.ts';

export const forwardedName = (unique: string, timeoutMs: number): string =>
  `${GENERATED_PREFIX}${Math.ceil(timeoutMs / 1000)} ${unique.replace(GENERATED_PREFIX, '')}`;

export const isForwardedName = (name: string): boolean => name.startsWith(GENERATED_PREFIX);

/**
 * Returns 0 for a generated name without a timeout. That is the name of a linearizable version, which a restore of
 * release 0.6.0 has left in an ordinary bucket.
 */
export function timeoutMsOfForwarded(name: string): number {
  const seconds = Number.parseInt(name.slice(GENERATED_PREFIX.length), 10);
  return Number.isNaN(seconds) ? 0 : 1000 * seconds;
}
