/** What a stored object adds to the counts of its bucket. It depends on neither the time nor the bucket's properties. */

import { ByteReader, DecodeError, tryDecode, utf8Length } from '../bytes.ts';
import { readDot } from '../causality/dot.ts';
import { readDotSet } from '../causality/dot-set.ts';
import type { Sibling } from '../causality/sibling-list.ts';
import { decodeEntries } from '../crdt/entries.ts';
import type { ObjectKey } from '../ids.ts';
import { liveBytesOfHead } from '../pages/head.ts';
import { isPageKey } from '../pages/page-keys.ts';
import { isCrdtEntry, isLinearizable, isReceiptPage, isTombstone, mayExpire } from '../versions/encoded-version.ts';
import { pagedHeadIn } from '../versions/version.ts';

export interface Counts {
  /** Keys with a value, even an expired one. */
  readonly keys: number;
  /** Those whose first value has an expiry time. A linearizable key has only one. */
  readonly expiring: number;
  /**
   * The size of these keys with their siblings. Contexts differ between replicas, and are excluded. So are pages, which
   * may be garbage: a head counts with the entries that it reaches.
   */
  readonly bytes: number;
}

export const NO_COUNTS: Counts = { keys: 0, expiring: 0, bytes: 0 };

/** The {@link Counts} of one object, packed into a number: each entry of the memtable has two. */
export type Weight = number;

export const NO_WEIGHT: Weight = 0;
const IS_KEY = 1;
const IS_EXPIRING = 2;
const BYTE = 4;

/** Reads only up to the first value: a set may have tens of thousands of entries. */
export function weightOf(key: ObjectKey, stored: Uint8Array | undefined): Weight {
  if (stored === undefined || isPageKey(key)) return NO_WEIGHT;
  const source = new ByteReader(stored);
  try {
    readDotSet(source);
    const size = utf8Length(key) + source.remaining;
    for (let left = source.varint(); left > 0; left--) {
      const sibling = { dot: readDot(source), version: source.bytes() };
      if (!isContent(sibling)) continue;
      return BYTE * (size + pagedBytesOf(sibling.version)) + IS_KEY + (mayExpire(sibling.version) ? IS_EXPIRING : 0);
    }
  } catch (error) {
    if (!(error instanceof DecodeError)) throw error;
  }
  return NO_WEIGHT;
}

function isContent(sibling: Sibling): boolean {
  const { version } = sibling;
  if (isTombstone(version) || isReceiptPage(version)) return false;
  return !isCrdtEntry(version) || decodeEntries([sibling]).entries[0]?.entry.kind !== 'expiry';
}

/** The size of the entries that the version has in pages. 0 if it is not a readable head. */
export function pagedBytesOf(version: Uint8Array): number {
  const head = isLinearizable(version) ? pagedHeadIn(version) : undefined;
  return (head && tryDecode(() => liveBytesOfHead(head))) ?? 0;
}

export const keysIn = (weight: Weight): number => weight & IS_KEY;
export const bytesIn = (weight: Weight): number => Math.floor(weight / BYTE);
const expiringIn = (weight: Weight): number => Number((weight & IS_EXPIRING) !== 0);

/** The counts after an object has changed. None falls below zero, even if they lacked the object. */
export function reweighed({ keys, expiring, bytes }: Counts, before: Weight, after: Weight): Counts {
  return {
    keys: Math.max(0, keys + keysIn(after) - keysIn(before)),
    expiring: Math.max(0, expiring + expiringIn(after) - expiringIn(before)),
    bytes: Math.max(0, bytes + bytesIn(after) - bytesIn(before)),
  };
}

export const sameCounts = (a: Counts, b: Counts): boolean =>
  a.keys === b.keys && a.expiring === b.expiring && a.bytes === b.bytes;
