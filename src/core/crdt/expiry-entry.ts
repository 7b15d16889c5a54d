/**
 * The expiry of a counter, set or map is a last-write-wins entry of its own (rule operations-keep-expiry).
 *
 * An operation either *sets* the expiry, to a time or to "never", or *keeps* it. A value expires as its latest setter
 * says. Removals take members and fields, and increments replace sums, so the expiry would fall back to that of an
 * earlier operation. So a setter also writes it into an entry which only a later setter replaces.
 *
 * Why does an operation that keeps the expiry not repeat it? With a new timestamp, an owner that has missed an extension
 * would undo it. With the old one, an owner that has missed a delete would pass the expiry on to the next value.
 *
 * Why store "never"? The coordinator may have missed an earlier expiry, which "never" must outlast.
 */

import { NO_SIBLINGS, type Siblings } from '../causality/sibling-list.ts';
import type { Timestamp } from '../causality/timestamp.ts';
import { isReceiptPage } from '../versions/encoded-version.ts';
import { type DecodedEntry, decodeEntries, expiryOf, isExpiryEntry, latestSetterOf, setsExpiry } from './entries.ts';

/** What the entries of one operation say of the expiry. */
export interface Expiry {
  /** Of the operation. */
  readonly timestamp: Timestamp;
  /** Undefined: never, unless it is kept. */
  readonly expiresMs: number | undefined;
  /** See {@link DecodedEntry.keptAtMs}. */
  readonly keptAtMs: number | undefined;
}

/**
 * Legacy: the expiry that an operation must write into an entry before it changes the value, since only a sum, member or
 * field has it. Counters had no such entry before folder format 10, and additions none before release 0.8.0. The copy
 * has its setter's timestamp, so that it loses to any later expiry which this owner has missed.
 */
export function expiryToCopy(value: readonly DecodedEntry[]): Expiry | undefined {
  // The "never" of a set is in all its later members too, and to find the latest would take a visit to each.
  if (value[0]?.type !== 'counter' && value.every(neverExpires)) return undefined;
  return hasExpiryEntry(value) ? undefined : latestSetterOf(value);
}

/**
 * The members and fields that a removal can take from an expired value. Its owner may only have missed a later expiry.
 * None if only a member or field has the expiry: without that one, the rest of the value would return.
 */
export function removableAfterExpiry(value: readonly DecodedEntry[]): readonly DecodedEntry[] {
  return hasExpiryEntry(value) ? value.filter(({ entry }) => entry.kind !== 'expiry') : [];
}

/** Whether the latest setter has an entry for the expiry. */
function hasExpiryEntry(value: readonly DecodedEntry[]): boolean {
  const { timestamp } = latestSetterOf(value) ?? {};
  return value.some((one) => one.entry.kind === 'expiry' && setsExpiry(one) && one.timestamp === timestamp);
}

const neverExpires = ({ expiresMs }: DecodedEntry): boolean => expiresMs === undefined;

/**
 * The entries for the expiry of a value that removals have emptied, and that never expires. They would stay for ever.
 * Empty while the key has anything else but receipts: each change of any key asks this, and most end at the first sibling.
 *
 * An owner may only lack the remaining members, which would fall back to an earlier expiry. So it deletes these entries
 * once their timestamp is stable (rule drop-on-proof). An expiry at a time stays until then, for later additions.
 */
export function orphanedExpiries(siblings: Siblings): Siblings {
  for (const sibling of siblings) if (!isReceiptPage(sibling.version) && !isExpiryEntry(sibling)) return NO_SIBLINGS;
  const orphans = siblings.filter(isExpiryEntry);
  const expires = orphans.length > 0 && expiryOf(decodeEntries(orphans).entries) !== undefined;
  return expires ? NO_SIBLINGS : orphans;
}
