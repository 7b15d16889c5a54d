/**
 * Folds duplicate increments into their sums, so that the receipts that reveal them can go.
 *
 * The total of a sum must never be lowered, since clients' contexts name it. So a fold records a removed state
 * ({@link ./sum-states.ts}) whose total is that of the duplicates, and which ends just before the last of them.
 *
 * Laws:
 * 1. A fold leaves the value of every counter as it is.
 * 2. Folds are cumulative, and all owners pick the same attempts as duplicates. So concurrent folds subtract each once.
 * 3. A removal whose client has seen the last folded duplicate supersedes the fold, and is exact. One whose client read
 *    earlier would take nothing from that sum, so it is rejected ({@link predatesFold}). Owners begin to reject it when
 *    the pages expire, and the fold waits until that time is stable. So the two cannot race.
 */

import { versionBytes } from '../causality/container.ts';
import { compareDots, type Dot } from '../causality/dot.ts';
import type { Sibling, Siblings } from '../causality/sibling-list.ts';
import { type Timestamp, timestampAt } from '../causality/timestamp.ts';
import { statsOf } from '../versions/sibling-stats.ts';
import { type Duplicate, duplicateIncrements, isInSum, totalOf } from './duplicate-increments.ts';
import { type DecodedEntry, decodeEntries, encodeEntry, type ReceiptPage, receiptPagesIn } from './entries.ts';
import { LatestStates, type SumState } from './sum-states.ts';
import { removedSums } from './sums.ts';

/** Tells a fold from a client's removal. It is stored as `sinceMs`, which only the entries of values use otherwise. */
const FOLD_MARK = 1;

/** A write that replaces the `covered` siblings by one version. */
export interface Fold {
  readonly covered: readonly Dot[];
  readonly version: Uint8Array;
}

/** `isFinal`: the page has expired, and all attempts of its operations are here. Undefined if no page can go yet. */
export function foldDuplicates(
  siblings: Siblings,
  isFinal: (page: ReceiptPage) => boolean,
  timestamp: Timestamp,
): Fold | undefined {
  const decoded = decodeEntries(siblings);
  const duplicates = duplicateIncrements(decoded);
  const pages = foldablePages(decoded.receipts, duplicates, isFinal);
  const folded = duplicates.filter(({ page }) => pages.has(page));
  const [first] = folded;
  if (first === undefined) return undefined;
  const states = decoded.entries.flatMap((sum) => stateWithout(sum, folded) ?? []);
  const { entry, replaced } = removedSums(decoded.entries, states);
  const version = encodeEntry('counter', entry, { timestamp, sinceMs: FOLD_MARK });
  // Receipts of 0.5.0 do not say which of two fields with one hash they belong to. A fold could then break law 1.
  const after = [...siblings.filter((one) => !pages.has(one)), { dot: first.page.dot, version }];
  if (totalsOf(after).join() !== totalsOf(siblings).join()) return undefined;
  return { covered: [...replaced, ...Array.from(pages, ({ dot }) => dot)], version };
}

/** The share of `limits.objectBytes` from which pages are folded. A few stay, so that very old contexts still work. */
const FOLDED_SHARE = 1 / 64;

export const areWorthFolding = (pages: readonly ReceiptPage[], objectBytes: number): boolean =>
  versionBytes(pages.map(({ sibling }) => sibling)) > FOLDED_SHARE * objectBytes;

/** The fold that is due once all pages that have expired by `nowMs` are final. Another owner may be writing it now. */
export function pendingFold(siblings: Siblings, nowMs: number, objectBytes: number): Fold | undefined {
  const isExpired = ({ expiresMs = Number.POSITIVE_INFINITY }: ReceiptPage): boolean => expiresMs <= nowMs;
  const expired = receiptPagesIn(statsOf(siblings).bookkeeping).filter(isExpired);
  return areWorthFolding(expired, objectBytes) ? foldDuplicates(siblings, isExpired, timestampAt(nowMs)) : undefined;
}

/** Whether a client saw a sum before a folded duplicate. How many duplicates it had then is not known any more. */
export function predatesFold(siblings: Siblings, pending: Fold | undefined, seen: readonly SumState[]): boolean {
  const unwritten = pending?.covered.slice(0, 1).map((dot) => ({ dot, version: pending.version })) ?? [];
  const { entries } = decodeEntries([...statsOf(siblings).bookkeeping, ...unwritten]);
  const folds = new LatestStates(
    entries.flatMap(({ entry, sinceMs }) =>
      entry.kind === 'removed sums' && sinceMs === FOLD_MARK ? entry.states : [],
    ),
  );
  return seen.some((state) => {
    const fold = folds.of(state);
    return fold !== undefined && (fold.upTo > state.upTo || (fold.upTo === state.upTo && fold.total !== state.total));
  });
}

/**
 * The final pages, except those that a remaining page depends on:
 * - A duplicate is recognised by the receipt of the attempt that counts, so that receipt must not go first.
 * - An actor's pages go in their order, since receipts from before a removed state would pass for removed.
 */
function foldablePages(
  pages: readonly ReceiptPage[],
  duplicates: readonly Duplicate[],
  isFinal: (page: ReceiptPage) => boolean,
): ReadonlySet<Sibling> {
  const foldable = new Set(pages.filter(isFinal).map(({ sibling }) => sibling));
  const staying = pages.map(({ sibling }) => sibling).filter((page) => !foldable.has(page));
  // The list grows during the loop.
  for (const page of staying) {
    const originals = duplicates.filter((one) => one.page === page).map(({ original }) => original);
    const later = [...foldable].filter(({ dot }) => dot.actor === page.dot.actor && compareDots(dot, page.dot) > 0);
    for (const other of [...originals, ...later]) if (foldable.delete(other)) staying.push(other);
  }
  return foldable;
}

/** The removed state that takes the duplicates out of the sum. Undefined if it has none. */
function stateWithout(sum: DecodedEntry, duplicates: readonly Duplicate[]): SumState | undefined {
  const { state, removed } = sum;
  const receipts = state && duplicates.filter((one) => isInSum(sum, one)).map(({ receipt }) => receipt);
  if (state === undefined || receipts === undefined || receipts.length === 0) return undefined;
  const last = receipts.reduce((last, { counter }) => Math.max(last, counter), 0);
  const total = receipts.reduce((total, { by }) => total + by, removed?.total ?? 0);
  // If the duplicate is the sum's first write, or its first since a removal, this is the true state after that write.
  const upTo = Math.max(last - 1, state.since, (removed?.upTo ?? 0) + 1);
  return Number.isSafeInteger(total) ? { ...state, upTo, total } : undefined;
}

function totalsOf(siblings: Siblings): readonly number[] {
  const decoded = decodeEntries(siblings);
  const duplicates = duplicateIncrements(decoded);
  const sums = decoded.entries.filter(({ state }) => state !== undefined);
  return Array.from(new Set(sums.map(({ entry }) => entry.field)), (field) => totalOf(sums, field, duplicates));
}
