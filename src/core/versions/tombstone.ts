import { ByteReader, DecodeError } from '../bytes.ts';
import type { Container } from '../causality/container.ts';
import { readDot } from '../causality/dot.ts';
import { readDotSet } from '../causality/dot-set.ts';
import { isLocked, isReceiptPage, isTombstone } from './encoded-version.ts';

/** A locked tombstone may have a value that is committed already. */
const mayBeVisible = (version: Uint8Array): boolean =>
  (!isTombstone(version) && !isReceiptPage(version)) || isLocked(version);

/** Whether the container has only tombstones, receipts or a context. */
export const hasOnlyTombstones = ({ siblings }: Container): boolean =>
  !siblings.some(({ version }) => mayBeVisible(version));

/** The same for an encoded container. False if it cannot be read. */
export function isTombstoneRecord(stored: Uint8Array): boolean {
  const source = new ByteReader(stored);
  try {
    readDotSet(source);
    for (let left = source.varint(); left > 0; left--) {
      readDot(source);
      if (mayBeVisible(source.bytes())) return false;
    }
    return source.remaining === 0;
  } catch (error) {
    if (error instanceof DecodeError) return false;
    throw error;
  }
}
