import * as crypto from 'node:crypto';
import { ByteWriter } from '../../core/bytes.ts';
import { TOKEN_MAC_BYTES, type TokenMac } from '../../core/contexts/context-token.ts';

const message = new ByteWriter();
const ALGORITHM = 'sha512-256';

/** `crypto.hash` needs Node 20.12. With one character per byte, neither variant allocates a native buffer. */
const sha512Half: (bytes: Uint8Array) => string =
  crypto.hash === undefined
    ? (bytes) => crypto.createHash(ALGORITHM).update(bytes).digest('binary')
    : (bytes) => crypto.hash(ALGORITHM, bytes, 'binary');

/**
 * Computes the MACs of context tokens: SHA-512/256 (FIPS 180-4) over the secret, the cluster, bucket and key, and the
 * body, truncated to 16 bytes. All fields but the last are length-prefixed, so the encoding is unambiguous. A hash with
 * the secret as its prefix is a safe MAC here, unlike with SHA-256: the truncated digest hides half of the internal
 * state, which rules out length extension attacks.
 *
 * This takes one call, without the native object that each HMAC needs.
 */
export function tokenMacs(clusterId: string, secret: Uint8Array): TokenMac {
  const start = new ByteWriter().bytes(secret).string(clusterId).copy();
  return (key, body) => sha512Half(message.reset().raw(start).string(key).raw(body).view()).slice(0, TOKEN_MAC_BYTES);
}
