/**
 * The entries that duplicates of operations have left behind a removal (rule attempts-end-together): twins
 * ({@link ./duplicate-entries.ts}), and the sums of empty counters ({@link ./empty-counters.ts}).
 *
 * Reads hide them. No merge drops them, since a hint may bring a receipt before its entry. An owner deletes them with a
 * write, once the receipts have expired and that time is stable. Until then, those receipts stay.
 */

import type { Sibling, Siblings } from '../causality/sibling-list.ts';
import { timestampAt } from '../causality/timestamp.ts';
import type { IsStable } from '../versions/kind.ts';
import { statsOf } from '../versions/sibling-stats.ts';
import { type Deletion, effectiveEntries } from './deleted-expiry.ts';
import { type Survivors, survivingTwins, uncheckedPage } from './duplicate-entries.ts';
import { emptyCounters } from './empty-counters.ts';
import {
  type DecodedEntries,
  type DecodedEntry,
  decodeEntries,
  encodeEntry,
  type ReceiptPage,
  receiptPagesIn,
} from './entries.ts';
import { removedSums } from './sums.ts';

/** The entries must ascend by dot, and lack those that a waiting removal has taken. */
export function hiddenEntries(decoded: DecodedEntries): ReadonlySet<Sibling> {
  const twins = hiddenTwins(decoded).flatMap(({ entries }) => entries);
  const sums = emptyCounters(decoded).flatMap((counter) => counter.sums);
  return siblingsOf([...twins, ...sums]);
}

/** The pages of receipts without which an entry would be shown again or be hidden. */
export function decidingPages(decoded: DecodedEntries): ReadonlySet<Sibling> {
  const twins = survivingTwins(decoded);
  const unchecked = twins.length === 0 ? undefined : uncheckedPage(decoded);
  const ofTwins = siblingsOf(unchecked === undefined ? twins.flatMap(({ pages }) => pages) : [unchecked]);
  const duplicates = emptyCounters(decoded).flatMap((counter) => counter.duplicates);
  return new Set([...ofTwins, ...duplicates.flatMap(({ page, original }) => [page, original])]);
}

/**
 * Deletes the hidden entries whose operations each have a receipt whose expiry is stable. The entries of all attempts
 * have then arrived, and one that is missing is gone (rule drop-on-proof). Undefined if there are none.
 */
export function deletionOfHidden(siblings: Siblings, nowMs: number, isStable: IsStable): Deletion | undefined {
  const isFinal = ({ expiresMs = Number.POSITIVE_INFINITY }: ReceiptPage): boolean =>
    expiresMs <= nowMs && isStable(timestampAt(expiresMs));
  const receipts = receiptPagesIn(statsOf(siblings).bookkeeping);
  const final = siblingsOf(receipts.filter(isFinal));
  if (receipts.length < 2 || final.size === 0) return undefined;
  const decoded = decodeEntries(effectiveEntries(siblings));
  const twins = hiddenTwins(decoded)
    .filter(({ pages }) => pages.some(({ sibling }) => final.has(sibling)))
    .flatMap(({ entries }) => entries);
  const sums = emptyCounters(decoded)
    .filter(({ duplicates }) => duplicates.every(({ page, original }) => final.has(page) || final.has(original)))
    .flatMap((counter) => counter.sums);
  const covered = Array.from(siblingsOf([...twins, ...sums]), ({ dot }) => dot);
  if (sums.length === 0) return covered.length === 0 ? undefined : { covered, versions: [] };
  // The actor of a sum may be continuing it, and the receipts are about to go. So its state is removed, as by a client.
  const states = sums.flatMap(({ state = [] }) => state);
  const { entry, replaced } = removedSums(decoded.entries, states);
  const version = encodeEntry('counter', entry, { timestamp: timestampAt(nowMs) });
  return { covered: [...covered, ...replaced], versions: [version] };
}

function hiddenTwins(decoded: DecodedEntries): readonly Survivors[] {
  const twins = survivingTwins(decoded);
  return twins.length === 0 || uncheckedPage(decoded) === undefined ? twins : [];
}

const siblingsOf = (all: readonly (DecodedEntry | ReceiptPage)[]): ReadonlySet<Sibling> =>
  new Set(all.map(({ sibling }) => sibling));
