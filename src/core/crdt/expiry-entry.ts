/**
 * The expiry of a set or map is a last-write-wins entry of its own (rule removals-keep-expiry).
 *
 * A value expires when its latest entry says so, and all entries of an operation say the same. That is enough for a
 * counter. But removals take entries from a set or map, and the expiry would fall back to that of an earlier operation.
 * So an operation that sets the expiry also writes it into an entry which no removal names.
 *
 * A value none of whose entries expires needs no such entry.
 */

import { tryDecode } from '../bytes.ts';
import type { Dot } from '../causality/dot.ts';
import type { Sibling, Siblings } from '../causality/sibling-list.ts';
import type { Timestamp } from '../causality/timestamp.ts';
import { isCrdtEntry, isReceiptPage } from '../versions/encoded-version.ts';
import { type DecodedEntry, decodeEntries, latestOf } from './entries.ts';

export interface Expiry {
  /** Of the operation that has set it. */
  readonly timestamp: Timestamp;
  /** Undefined: never. */
  readonly expiresMs: number | undefined;
}

/** The value's entries for its expiry stay, go, or are replaced by one with this expiry. */
export type ExpiryChange = 'keep' | 'drop' | Expiry;

/**
 * What an operation does to the expiry of the value, which had these `entries`. `requested` is undefined if it only
 * removes, and names no expiry. `isEmptied`: nothing is left, here or among the entries that its client has seen.
 */
export function expiryChange(
  entries: readonly DecodedEntry[],
  requested: Expiry | undefined,
  isEmptied: boolean,
): ExpiryChange {
  if (isEmptied || (requested?.expiresMs === undefined && entries.every(neverExpires))) return 'drop';
  if (requested !== undefined) return requested;
  // Releases before 0.8.0 wrote no entry for an addition, and nor does an owner that knows of no expiry. The copy has the
  // timestamp of that addition, so that it loses to any later expiry which this owner has missed.
  const latest = latestOf(entries);
  return latest === undefined || latest.entry.kind === 'expiry' ? 'keep' : latest;
}

const neverExpires = ({ expiresMs }: DecodedEntry): boolean => expiresMs === undefined;

/**
 * The entries for the expiry of a value that racing removals have emptied. They would stay until that time, or for ever.
 * Empty while the key has anything else but receipts. Each change of any key asks this, and most end at the first sibling.
 */
export function orphanedExpiries(siblings: Siblings): readonly Dot[] {
  for (const sibling of siblings) if (!isReceiptPage(sibling.version) && !isExpiryEntry(sibling)) return NONE;
  return siblings.filter(isExpiryEntry).map(({ dot }) => dot);
}

export function isExpiryEntry(sibling: Sibling): boolean {
  if (!isCrdtEntry(sibling.version)) return false;
  return tryDecode(() => decodeEntries([sibling]))?.entries[0]?.entry.kind === 'expiry';
}

const NONE: readonly Dot[] = [];
