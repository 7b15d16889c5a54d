import type { Failure } from './store.ts';

/** Of a call that has ended without a status, or has the status OK and no whole message. */
export const GRPC_ERROR = 'grpc-error';

/** `grpc-status` after its length, in HPACK's Huffman code (RFC 7541, appendix B) and as plain text. */
const NAMES = [Buffer.from('889acac8b21234da8f', 'hex'), Buffer.from('\x0bgrpc-status', 'latin1')];

/**
 * Returns undefined if the last headers of a call have the status OK. They must have been encoded without HPACK's dynamic
 * table: the name is then spelled out, since the static table lacks it. The value follows, as a length and plain digits,
 * which Huffman's code would not shorten.
 */
export function failureIn(headers: Buffer): Failure | undefined {
  for (const name of NAMES) {
    const at = headers.indexOf(name);
    if (at < 0) continue;
    const start = at + name.length + 1;
    const status = headers.toString('latin1', start, start + (headers[start - 1] ?? 0));
    if (status === '0') return undefined;
    if (/^\d\d?$/.test(status)) return `grpc-status ${status}`;
  }
  return GRPC_ERROR;
}
