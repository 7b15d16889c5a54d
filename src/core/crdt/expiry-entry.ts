/**
 * The expiry of a set or map is a last-write-wins entry of its own (rule removals-keep-expiry).
 *
 * A value expires when its latest entry says so, and all entries of an operation say the same. That is enough for a
 * counter. But removals take entries from a set or map, and the expiry would fall back to that of an earlier operation.
 * So an operation that sets the expiry also writes it into an entry which no removal names.
 *
 * Why also if nothing expires? The coordinator may have missed an earlier expiry, which "never" must outlast.
 */

import { NO_SIBLINGS, type Siblings } from '../causality/sibling-list.ts';
import type { Timestamp } from '../causality/timestamp.ts';
import { isReceiptPage } from '../versions/encoded-version.ts';
import { type DecodedEntry, isExpiryEntry, latestOf } from './entries.ts';

export interface Expiry {
  /** Of the operation that has set it. */
  readonly timestamp: Timestamp;
  /** Undefined: never. */
  readonly expiresMs: number | undefined;
}

/**
 * The expiry that a removal must write into an entry, since only a member or field has it: releases before 0.8.0 wrote
 * no entry for an addition. The copy has the timestamp of that addition, so that it loses to any later expiry which
 * this owner has missed. `entries` are those of the value.
 */
export function expiryToCopy(entries: readonly DecodedEntry[]): Expiry | undefined {
  const latest = entries.every(neverExpires) ? undefined : latestOf(entries);
  return latest?.entry.kind === 'expiry' ? undefined : latest;
}

/**
 * The members and fields that a removal can take from an expired value. Its owner may only have missed a later expiry.
 * None if only a member or field has the expiry: without that one, the rest of the value would return.
 */
export function removableAfterExpiry(value: readonly DecodedEntry[]): readonly DecodedEntry[] {
  const latest = latestOf(value);
  const hasOwnEntry = value.some(({ entry, timestamp }) => entry.kind === 'expiry' && timestamp === latest?.timestamp);
  return hasOwnEntry ? value.filter(({ entry }) => entry.kind !== 'expiry') : [];
}

const neverExpires = ({ expiresMs }: DecodedEntry): boolean => expiresMs === undefined;

/**
 * The entries for the expiry of a value that removals have emptied. They would stay until that time, or for ever. Empty
 * while the key has anything else but receipts: each change of any key asks this, and most end at the first sibling.
 *
 * An owner may only lack the remaining members, which would fall back to an earlier expiry. So it deletes these entries
 * once their timestamp is stable (rule drop-on-proof).
 */
export function orphanedExpiries(siblings: Siblings): Siblings {
  for (const sibling of siblings) if (!isReceiptPage(sibling.version) && !isExpiryEntry(sibling)) return NO_SIBLINGS;
  return siblings.filter(isExpiryEntry);
}
