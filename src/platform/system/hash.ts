import xxhash from 'xxhash-wasm';

/** xxHash (Collet): a fast non-cryptographic hash, not safe against adversaries. Synchronous once loaded. */
export interface Hashes {
  /** XXH64, seed 0, of the text's UTF-8 bytes: 0..2^64-1. */
  hash64(text: string): bigint;
  /** XXH32, seed 0, of the bytes: 0..2^32-1. The checksum of stored records. */
  checksum32(bytes: Uint8Array): number;
}

export async function loadHashes(): Promise<Hashes> {
  const { h64, h32Raw } = await xxhash();
  return {
    hash64: (text) => h64(text),
    checksum32: (bytes) => h32Raw(bytes),
  };
}
