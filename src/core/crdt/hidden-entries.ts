/**
 * The entries that duplicates of operations have left behind a removal (rule attempts-end-together): twins
 * ({@link ./duplicate-entries.ts}), and the sums of empty counters ({@link ./empty-counters.ts}).
 *
 * Reads hide them. No merge drops them, since a hint may bring a receipt before its entry. An owner deletes them with a
 * write, once the receipts have expired and that time is stable. Until then, those receipts stay. The same write
 * ends an expiry that such a duplicate has set ({@link ./abandoned-expiry.ts}).
 */

import type { Dot } from '../causality/dot.ts';
import type { Sibling, Siblings } from '../causality/sibling-list.ts';
import { type Timestamp, timestampAt } from '../causality/timestamp.ts';
import type { IsStable } from '../versions/kind.ts';
import { statsOf } from '../versions/sibling-stats.ts';
import { type AbandonedExpiry, abandonedExpiries } from './abandoned-expiry.ts';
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

/** A write that replaces the `covered` siblings by the versions. */
export interface Deletion {
  readonly covered: readonly Dot[];
  readonly versions: readonly Uint8Array[];
}

/** The entries must ascend by dot, and lack those that a waiting removal has taken. */
export function hiddenEntries(decoded: DecodedEntries): ReadonlySet<Sibling> {
  const twins = hiddenTwins(decoded).flatMap(({ entries }) => entries);
  const sums = emptyCounters(decoded).flatMap((counter) => counter.sums);
  return siblingsOf([...twins, ...sums]);
}

/** The pages of receipts without which an entry would be shown again or be hidden, or an expiry would return. */
export function decidingPages(decoded: DecodedEntries): ReadonlySet<Sibling> {
  const twins = survivingTwins(decoded);
  const unchecked = twins.length === 0 ? undefined : uncheckedPage(decoded);
  const ofTwins = siblingsOf(unchecked === undefined ? twins.flatMap(({ pages }) => pages) : [unchecked]);
  const duplicates = emptyCounters(decoded).flatMap((counter) => counter.duplicates);
  const ofExpiries = siblingsOf(abandonedExpiries(decoded).flatMap(({ pages }) => pages));
  return new Set([...ofTwins, ...ofExpiries, ...duplicates.flatMap(({ page, original }) => [page, original])]);
}

/**
 * Deletes the hidden entries and abandoned expiries whose operations each have a receipt whose expiry is stable. The
 * entries of all attempts have then arrived, and one that is missing is gone (rule drop-on-proof). Undefined if there
 * are none.
 */
export function deletionOfHidden(siblings: Siblings, nowMs: number, isStable: IsStable): Deletion | undefined {
  const isFinal = ({ expiresMs = Number.POSITIVE_INFINITY }: ReceiptPage): boolean =>
    expiresMs <= nowMs && isStable(timestampAt(expiresMs));
  const receipts = receiptPagesIn(statsOf(siblings).bookkeeping);
  const final = siblingsOf(receipts.filter(isFinal));
  if (receipts.length < 2 || final.size === 0) return undefined;
  const decoded = decodeEntries(siblings);
  const twins = hiddenTwins(decoded)
    .filter(({ pages }) => pages.some(({ sibling }) => final.has(sibling)))
    .flatMap(({ entries }) => entries);
  const sums = emptyCounters(decoded)
    .filter(({ duplicates }) => duplicates.every(({ page, original }) => final.has(page) || final.has(original)))
    .flatMap((counter) => counter.sums);
  const expiries = abandonedExpiries(decoded).filter(
    (one) => one.twinPages.every(({ sibling }) => final.has(sibling)) && isLiftedOrUnused(one, decoded),
  );
  const setters = expiries.flatMap((one) => one.setters);
  const covered = Array.from(siblingsOf([...twins, ...sums, ...setters]), ({ dot }) => dot);
  const versions = expiries.map(neverAfter);
  if (sums.length === 0) return covered.length === 0 ? undefined : { covered, versions };
  // The actor of a sum may be continuing it, and the receipts are about to go. So its state is removed, as by a client.
  const states = sums.flatMap(({ state = [] }) => state);
  const { entry, replaced } = removedSums(decoded.entries, states);
  const version = encodeEntry('counter', entry, { timestamp: timestampAt(nowMs) });
  return { covered: [...covered, ...replaced], versions: [...versions, version] };
}

/** False while only members that have returned to a deleted key have the expiry. */
function isLiftedOrUnused({ value, isContinued }: AbandonedExpiry, decoded: DecodedEntries): boolean {
  if (isContinued) return true;
  const hidden = hiddenEntries(decoded);
  return value.every(({ entry, sibling }) => entry.kind === 'expiry' || hidden.has(sibling));
}

/** Overrides the expiry in what is left of the attempt, such as a sum, and loses to every later `ttl`. */
function neverAfter({ latest: { type, entry, timestamp, sinceMs } }: AbandonedExpiry): Uint8Array {
  return encodeEntry(type, entry, { timestamp: (timestamp + 1) as Timestamp, sinceMs });
}

function hiddenTwins(decoded: DecodedEntries): readonly Survivors[] {
  const twins = survivingTwins(decoded);
  return twins.length === 0 || uncheckedPage(decoded) === undefined ? twins : [];
}

const siblingsOf = (all: readonly (DecodedEntry | ReceiptPage)[]): ReadonlySet<Sibling> =>
  new Set(all.map(({ sibling }) => sibling));
