/** Decides which CRDT entries a replica may hide or drop on its own. A value expires as a whole. */

import { type DotSet, EMPTY_DOTS, hasDot, union } from '../causality/dot-set.ts';
import type { Sibling, Siblings } from '../causality/sibling-list.ts';
import { timestampAt, timestampMs } from '../causality/timestamp.ts';
import { expiryIn, isReceiptPage, isRemoval, mayExpire } from '../versions/encoded-version.ts';
import type { ExpiryResult, IsStable, SiblingKind } from '../versions/kind.ts';
import { statsOf } from '../versions/sibling-stats.ts';
import { duplicateIncrements } from './duplicate-increments.ts';
import {
  type DecodedEntries,
  type DecodedEntry,
  decodeEntries,
  entryName,
  expiryOf,
  isRemovedSum,
  isValueEntry,
  isValueExpired,
  outlivesValue,
  receiptPagesIn,
  removalsFrom,
  valuesOf,
} from './entries.ts';
import { orphanedExpiries } from './expiry-entry.ts';
import { decidingPages, hiddenEntries } from './hidden-entries.ts';
import { repeatedReceipts } from './receipt-list.ts';

/** LWW does not apply to CRDTs: each entry is only a part of the value, so the latest cannot replace the others. */
export const crdtKind: SiblingKind = {
  reduce: withoutRemoved,
  visible: (siblings, _lwwUntil, nowMs) => visibleEntries(siblings, nowMs),
  permanent,
  withoutExpired: (siblings, _lwwUntil, nowMs, isStable) => withoutExpiredEntries(siblings, nowMs, isStable),
  masksOlder: () => true,
};

/** Applies removals to the entries that they have waited for. */
function withoutRemoved(siblings: Siblings): Siblings {
  if (!statsOf(siblings).bookkeeping.some(({ version }) => isRemoval(version))) return siblings;
  const { entries } = decodeEntries(siblings);
  const removed = new Map<string, DotSet>();
  for (const { entry } of entries) {
    if (entry.kind !== 'removal') continue;
    const name = entryName(entry.field, entry.member);
    removed.set(name, union(removed.get(name) ?? EMPTY_DOTS, entry.seen));
  }
  const isRemoved = (name: string, { dot }: Sibling): boolean => hasDot(removed.get(name) ?? EMPTY_DOTS, dot);
  const gone = new Set<Sibling>();
  // An entry with several sums goes with the last of them.
  const left = new Set<Sibling>();
  for (const one of entries.filter(isValueEntry)) {
    const { entry, sibling } = one;
    const isMember = entry.kind === 'member' && isRemoved(entryName(entry.field, entry.member), sibling);
    const isField = entry.kind !== 'expiry' && isRemoved(entryName(entry.field, undefined), sibling);
    if (isMember || isField || isRemovedSum(one)) gone.add(sibling);
    else left.add(sibling);
  }
  for (const sibling of left) gone.delete(sibling);
  return gone.size === 0 ? siblings : siblings.filter((sibling) => !gone.has(sibling));
}

/** The visible entries, with the receipts and removed states that sums need. Empty if no value is left. */
export function visibleEntries(siblings: Siblings, nowMs: number): Siblings {
  if (statsOf(siblings).collectable.length === 0) return orphanedExpiries(siblings).length === 0 ? siblings : [];
  // A listing may pass thousands of expired values, which need not be decoded.
  if (siblings.every(({ version }) => mayExpire(version) && expiryIn(version) <= nowMs)) return [];
  const decoded = decodeEntries(withoutRemoved(siblings));
  const { entries, receipts } = decoded;
  const current = shownValues(decoded).flatMap((value) => (isValueExpired(value, nowMs) ? [] : value));
  const removed = entries.filter(({ entry }) => entry.kind === 'removed sums');
  return current.length === 0 ? [] : [...new Set([...current, ...removed, ...receipts].map(({ sibling }) => sibling))];
}

/** The time from which {@link visibleEntries} is empty: 0 if it always is, infinity if it never is. */
export function visibleUntilMs(siblings: Siblings): number {
  // Most values never expire. Any of their entries shows that, and there may be thousands.
  const first = onlyReceiptsExpire(siblings) ? siblings.find((one) => !outlivesValue(one)) : undefined;
  if (first !== undefined && hasContent(decodeEntries([first]).entries) && !hasRepeatedOperation(siblings))
    return Number.POSITIVE_INFINITY;
  const values = shownValues(decodeEntries(withoutRemoved(siblings)));
  return values.reduce((untilMs, value) => Math.max(untilMs, expiryOf(value) ?? Number.POSITIVE_INFINITY), 0);
}

/** The values without their hidden entries, except those of which nothing else is left. They may have expired. */
function shownValues(decoded: DecodedEntries): readonly (readonly DecodedEntry[])[] {
  const hidden = hiddenEntries(decoded);
  const values = valuesOf(decoded.entries);
  const shown = hidden.size === 0 ? values : values.map((value) => value.filter(({ sibling }) => !hidden.has(sibling)));
  return shown.filter(hasContent);
}

const hasRepeatedOperation = (siblings: Siblings): boolean =>
  repeatedReceipts(receiptPagesIn(statsOf(siblings).bookkeeping)).length > 0;

const hasContent = (value: readonly DecodedEntry[]): boolean => value.some(({ entry }) => entry.kind !== 'expiry');

function permanent(siblings: Siblings): Siblings {
  const { collectable, bookkeeping } = statsOf(siblings);
  // A CRDT with any expiring entry is not permanent.
  if (collectable.length === siblings.length) return [];
  if (onlyReceiptsExpire(siblings))
    return bookkeeping.length === 0 ? siblings : siblings.filter((one) => !outlivesValue(one));
  const { entries } = decodeEntries(siblings);
  const values = valuesOf(entries).filter((value) => value.every((one) => one.expiresMs === undefined));
  const kept = new Set(values.flat().map(({ sibling }) => sibling));
  for (const { sibling } of removalsFrom(values.flat(), entries)) kept.add(sibling);
  return siblings.filter((one) => kept.has(one));
}

/** Whether all siblings are entries, of which only receipts may expire. */
export function onlyReceiptsExpire(siblings: Siblings): boolean {
  const { values, collectable } = statsOf(siblings);
  return values === 0 && collectable.every(({ version }) => isReceiptPage(version));
}

/**
 * Drops
 * - a value that has expired, once no write can arrive that would have prolonged it;
 * - a removal, once nothing can arrive that it removes;
 * - receipts that have expired, once no duplicate of their operations can arrive from another owner. They stay while
 *   they name an increment that is in the sums twice ({@link ./fold-duplicates.ts}), or decide whether an entry is hidden
 *   ({@link ./hidden-entries.ts}).
 */
export function withoutExpiredEntries(siblings: Siblings, nowMs: number, isStable: IsStable): ExpiryResult {
  const decoded = decodeEntries(siblings);
  const expired = new Set<Sibling>();
  let blockedSinceMs: number | undefined;
  const dropOrWait = (one: Sibling, sinceMs: number, canDrop: boolean): void => {
    if (canDrop) expired.add(one);
    else blockedSinceMs = Math.min(blockedSinceMs ?? nowMs, sinceMs);
  };
  const needed = removalsFrom(decoded.entries, decoded.entries);
  for (const one of decoded.entries.filter((entry) => !isValueEntry(entry))) {
    const canDrop = !needed.includes(one) && isStable(one.timestamp, one.sibling.dot);
    dropOrWait(one.sibling, timestampMs(one.timestamp), canDrop);
  }
  for (const value of valuesOf(decoded.entries)) {
    const expiresMs = expiryOf(value);
    if (expiresMs === undefined || expiresMs > nowMs) continue;
    const canDrop = isStable(timestampAt(expiresMs));
    for (const { sibling } of value) dropOrWait(sibling, expiresMs, canDrop);
  }
  const pages = decoded.receipts.filter(({ expiresMs = Number.POSITIVE_INFINITY }) => expiresMs <= nowMs);
  if (pages.length > 0) {
    const deciding = decidingPages(decoded);
    const duplicates = new Set(duplicateIncrements(decoded).map(({ receipt }) => receipt.fingerprint));
    for (const { sibling, list, expiresMs = nowMs } of pages) {
      if (deciding.has(sibling)) dropOrWait(sibling, expiresMs, false);
      else if (!list.hasAny(duplicates)) dropOrWait(sibling, expiresMs, isStable(timestampAt(expiresMs)));
    }
  }
  return { siblings: siblings.filter((one) => !expired.has(one)), blockedSinceMs };
}
