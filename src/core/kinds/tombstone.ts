import { ByteReader, DecodeError } from '../bytes.ts';
import { readDot } from '../causality/dot.ts';
import { readDotSet } from '../causality/dot-set.ts';
import { isReceiptPage, isTombstone } from './encoded-version.ts';

/**
 * Whether an encoded container shows nothing to any reader, whatever the time: it remembers deletes and receipts, or only a context. What cannot be read
 * counts as a value.
 */
export function isTombstoneRecord(stored: Uint8Array): boolean {
  const source = new ByteReader(stored);
  try {
    readDotSet(source);
    for (let left = source.varint(); left > 0; left--) {
      readDot(source);
      const version = source.bytes();
      if (!isTombstone(version) && !isReceiptPage(version)) return false;
    }
    return source.remaining === 0;
  } catch (error) {
    if (error instanceof DecodeError) return false;
    throw error;
  }
}
