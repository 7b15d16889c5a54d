/**
 * Legacy: the name that release 0.13.0 gives a put without an `Idempotency-Key`, which it may forward to several owners.
 * Both releases must merge the receipts of such puts alike. This can go once no upgrade starts from that release.
 *
 * Stored format: `GENERATED_PREFIX`, the put's timeout in decimal seconds, a space, and a unique text. No copy of the
 * put is stored after that timeout, so it tells tombstones when to expire.
 */

import { GENERATED_PREFIX } from '../versions/receipt.ts';

export const isForwardedName = (name: string): boolean => name.startsWith(GENERATED_PREFIX);

/**
 * Returns 0 for a generated name without a timeout. That is the name of a linearizable version, which a restore of
 * release 0.6.0 has left in an ordinary bucket.
 */
export function timeoutMsOfForwarded(name: string): number {
  const seconds = Number.parseInt(name.slice(GENERATED_PREFIX.length), 10);
  return Number.isNaN(seconds) ? 0 : 1000 * seconds;
}
