/** What a stored object adds to the counts of its bucket. It depends on neither the time nor the bucket's properties. */

import { ByteReader, DecodeError, tryDecode, utf8Length } from '../bytes.ts';
import { readDotSet } from '../causality/dot-set.ts';
import type { Siblings } from '../causality/sibling-list.ts';
import type { ObjectKey } from '../ids.ts';
import { liveBytesOfHead } from '../pages/head.ts';
import { isPageKey } from '../pages/page-keys.ts';
import { isCrdtContentAt, isCrdtEntry, isLinearizable, isTombstone, mayExpire } from '../versions/encoded-version.ts';
import { crdtBytes, valuesIn } from '../versions/sibling-stats.ts';
import { bodyBytesOf, pagedHeadIn } from '../versions/version.ts';

export interface Counts {
  /** Keys with a value, even an expired one. */
  readonly keys: number;
  /** Those whose first value has an expiry time. A linearizable key has only one. */
  readonly expiring: number;
  /**
   * The size of these keys with their values, content types and metadata, or with the entries of their CRDTs. No
   * bookkeeping counts (rule quota-counts-data). Nor do pages, which may be garbage: a head counts with the entries that
   * it reaches.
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

/** The weight of an encoded container. */
export function weightOf(key: ObjectKey, stored: Uint8Array | undefined): Weight {
  if (stored === undefined || isPageKey(key)) return NO_WEIGHT;
  const source = new ByteReader(stored);
  let first: Uint8Array | undefined;
  let bytes = 0;
  try {
    readDotSet(source);
    for (let left = source.varint(); left > 0; left--) {
      source.skipVarints(DOT_VARINTS);
      const length = source.varint();
      if (first !== undefined && length <= source.remaining && isCrdtContentAt(stored, source.position)) {
        bytes += length;
        source.position += length;
        continue;
      }
      const version = source.raw(length);
      if (!isContent(version)) continue;
      first ??= version;
      bytes += isCrdtEntry(version) ? length : valueBytesOf(version);
    }
  } catch (error) {
    if (!(error instanceof DecodeError)) throw error;
    return NO_WEIGHT;
  }
  return weightWith(key, first, bytes);
}

/** The same for a decoded container. It does not visit each entry of a large set. */
export function weightOfSiblings(key: ObjectKey, siblings: Siblings): Weight {
  if (isPageKey(key)) return NO_WEIGHT;
  let bytes = crdtBytes(siblings);
  for (const { version } of valuesIn(siblings)) if (isContent(version)) bytes += valueBytesOf(version);
  return weightWith(key, siblings.find(({ version }) => isContent(version))?.version, bytes);
}

const DOT_VARINTS = 3;

const isContent = (version: Uint8Array): boolean =>
  isCrdtEntry(version) ? isCrdtContentAt(version, 0) : !isTombstone(version);

const valueBytesOf = (version: Uint8Array): number => bodyBytesOf(version) + pagedBytesOf(version);

function weightWith(key: ObjectKey, first: Uint8Array | undefined, bytes: number): Weight {
  if (first === undefined) return NO_WEIGHT;
  return BYTE * (utf8Length(key) + bytes) + IS_KEY + (mayExpire(first) ? IS_EXPIRING : 0);
}

/** The size of the entries that the version has in pages. 0 if it is not a readable head. */
function pagedBytesOf(version: Uint8Array): number {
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
