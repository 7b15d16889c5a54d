import type { ObjectKey } from './ids.ts';

/** A hash of an object's key: an integer from 1 to 2^48 - 1. It is stored, so it must never change. */
export type Fingerprint = number;

export const fingerprintOf = (key: ObjectKey): Fingerprint => fingerprintAt(Buffer.from(key), 0);

/**
 * The fingerprint of the UTF-8 key in `bytes` from `start` to `end`. Two multiplicative hashes of 32 bits, each mixed
 * into the other at the end. It takes a fraction of a call into WebAssembly, and every lookup hashes its key.
 */
export function fingerprintAt(bytes: Uint8Array, start: number, end = bytes.length): Fingerprint {
  let low = 0x811c9dc5;
  let high = 0x9e3779b9;
  for (let i = start; i < end; i++) {
    const byte = bytes[i] ?? 0;
    low = Math.imul(low ^ byte, 0x9e3779b1);
    high = Math.imul(high ^ byte, 0x5f356495);
    high ^= high >>> 15;
  }
  return (mix32(high ^ mix32(low)) >>> 16) * 2 ** 32 + mix32(low + mix32(high)) || 1;
}

/** The finalizer of MurmurHash3: each bit of the input affects all of the output. */
export function mix32(value: number): number {
  let mixed = Math.imul(value ^ (value >>> 16), 0x85ebca6b);
  mixed = Math.imul(mixed ^ (mixed >>> 13), 0xc2b2ae35);
  return (mixed ^ (mixed >>> 16)) >>> 0;
}
