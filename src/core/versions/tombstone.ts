import { ByteReader, DecodeError } from '../bytes.ts';
import { readDot } from '../causality/dot.ts';
import { readDotSet } from '../causality/dot-set.ts';
import { isReceiptPage, isTombstone } from './encoded-version.ts';

/** Whether an encoded container has only tombstones, receipts or a context. False if it cannot be read. */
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
