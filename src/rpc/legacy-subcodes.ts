/** Legacy: nodes of 0.6.0 reject a failure that has a subcode. They send and compare this exact sentence instead. */
import type { PeerError, Subcode } from '../contracts/errors.ts';

const FIRST_WITH_SUBCODES = 18;
const TOO_LATE = 'the write came too late';

/** The error as a peer with that protocol version understands it. Every version understands the old form. */
export function forProtocol(error: PeerError, version = 0): PeerError {
  if (version >= FIRST_WITH_SUBCODES) return error;
  return { code: error.code, message: error.subcode === 'stale-timestamp' ? TOO_LATE : error.message };
}

export const subcodeOfSentence = (message: string): Subcode | undefined =>
  message === TOO_LATE ? 'stale-timestamp' : undefined;
