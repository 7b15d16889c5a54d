/** The keys that a node chooses for a `POST` to a bucket. */

import { createHash } from 'node:crypto';
import { KEY_BYTES_MAX } from '../../../core/ids.ts';
import type { Clock, Random } from '../../../platform/contracts/ports.ts';
import { badParameter } from '../request/query-parameters.ts';

/** Errors: `bad-parameter`. */
export function checkPrefix(prefix: string): void {
  const bytesMax = KEY_BYTES_MAX - KEY_LENGTH;
  if (Buffer.byteLength(prefix) > bytesMax) throw badParameter('prefix', `has at most ${bytesMax} bytes`);
  if (/(?:^|\/)\.\.?\//.test(prefix)) throw badParameter('prefix', 'must have no segment . or ..');
}

const KEY_LENGTH = 26;
/** Crockford's base 32, in ascending order of bytes: keys sort like their numbers. */
const KEY_DIGITS = '0123456789abcdefghjkmnpqrstvwxyz';

/** Generates a key for `POST`, like a ULID: 48 bits of milliseconds, then 80 random bits. */
export function serverKey(clock: Clock, random: Random): string {
  return keyOfBits((BigInt(Math.max(0, Math.floor(clock.wallMs()))) << 80n) | bitsOf(random.bytes(10)));
}

/** A retried `POST` must get the key of its first attempt, which has its receipt (rule idempotent-retries). */
export function idempotentKey(idempotencyKey: string): string {
  return keyOfBits(bitsOf(createHash('sha256').update(idempotencyKey, 'latin1').digest().subarray(0, 16)));
}

const bitsOf = (bytes: Uint8Array): bigint => BigInt(`0x${Buffer.from(bytes).toString('hex')}`);

function keyOfBits(bits: bigint): string {
  let key = '';
  for (let rest = bits; key.length < KEY_LENGTH; rest >>= 5n) key = KEY_DIGITS.charAt(Number(rest & 31n)) + key;
  return key;
}
