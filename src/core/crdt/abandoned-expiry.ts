/**
 * Finds the `ttl` of an abandoned attempt that a delete has missed (rule attempts-end-together).
 *
 * Each attempt of an operation sets the expiry, in an entry of its own and in all that it adds. A delete takes those of
 * the attempt that it has seen. The others would decide when the next value expires, unless that has a `ttl` itself.
 *
 * Law: the expiry of a value is *abandoned* if
 * 1. each entry that sets it has a twin of which nothing is left, and was written while that twin's receipt was valid;
 * 2. these entries are of one operation, or one of those twins cannot have been replaced by any of them.
 * Such a value never expires once an operation that keeps the expiry has added to it.
 *
 * Why 2? A later setter also takes a twin. If two owners apply two operations in opposite orders, each remaining entry
 * has lost its twin, although nothing was deleted.
 *
 * Why not hide only the entry for the expiry, with the attempt's other entries? Those have the expiry too, and are often
 * shown: a sum as soon as its counter begins again, and a member wherever hiding it could lose an update.
 *
 * Why wait for an operation? A member that has returned to a deleted key would otherwise stay for ever.
 */

import { timestampMs } from '../causality/timestamp.ts';
import { type Attempt, attemptOf } from './attempt-record.ts';
import { isInSum } from './duplicate-increments.ts';
import {
  type DecodedEntries,
  type DecodedEntry,
  isValueEntry,
  latestSetterOf,
  type ReceiptPage,
  setsExpiry,
  valuesOf,
} from './entries.ts';
import { attemptRecordIn, type OperationReceipt } from './receipt-list.ts';

export interface AbandonedExpiry {
  readonly value: readonly DecodedEntry[];
  /** Its entries for the expiry that set one, and the one of them that decides. */
  readonly setters: readonly DecodedEntry[];
  readonly latest: DecodedEntry;
  /** With the receipts of the twins that are gone. */
  readonly twinPages: readonly ReceiptPage[];
  /** With those, and the receipts of the setters. */
  readonly pages: readonly ReceiptPage[];
  /** Whether an operation that keeps the expiry has added to the value. */
  readonly isContinued: boolean;
}

/** The attempt of a setter, and its twins that are gone. */
interface Orphan {
  readonly own: Attempt;
  readonly twins: readonly Attempt[];
}

const NONE: readonly never[] = [];

/** The entries, of which those of a continued value with an abandoned expiry never expire. */
export function withoutAbandonedExpiries(decoded: DecodedEntries): readonly DecodedEntry[] {
  const continued = abandonedExpiries(decoded).filter(({ isContinued }) => isContinued);
  if (continued.length === 0) return decoded.entries;
  const lifted = new Set(continued.flatMap(({ value }) => value));
  return decoded.entries.map((one) => (lifted.has(one) ? { ...one, expiresMs: undefined } : one));
}

export function abandonedExpiries(decoded: DecodedEntries): readonly AbandonedExpiry[] {
  if (!mayHaveAbandonedExpiry(decoded)) return NONE;
  return valuesOf(decoded.entries).flatMap((value) => {
    const setters = value.filter(isSetter);
    const latest = latestSetterOf(setters);
    if (latest?.expiresMs === undefined || latest.timestamp !== latestSetterOf(value)?.timestamp) return NONE;
    const orphans = setters.flatMap((setter) => orphanOf(setter, decoded) ?? NONE);
    if (orphans.length < setters.length || mayHaveReplacedTwins(orphans, latest)) return NONE;
    const twinPages = orphans.flatMap(({ twins }) => twins.map(({ page }) => page));
    const pages = [...twinPages, ...orphans.map(({ own }) => own.page)];
    const isContinued = value.some((one) => one.entry.kind !== 'expiry' && !setsExpiry(one));
    return { value, setters, latest, twinPages, pages, isContinued };
  });
}

/** If false, it is also false with further members, registers and sums. */
export const mayHaveAbandonedExpiry = (decoded: DecodedEntries): boolean =>
  decoded.receipts.length > 1 &&
  decoded.entries.some((one) => one.expiresMs !== undefined && isSetter(one) && orphanOf(one, decoded) !== undefined);

const isSetter = (one: DecodedEntry): boolean => one.entry.kind === 'expiry' && setsExpiry(one);

/** Undefined unless condition 1 holds. Pages from before folder format 10 do not count: older owners would drop them. */
function orphanOf(setter: DecodedEntry, { entries, receipts: pages }: DecodedEntries): Orphan | undefined {
  const own = attemptOf(setter.sibling.dot, pages);
  const [first] = own?.receipts ?? NONE;
  if (own === undefined || first === undefined) return undefined;
  const twins = pages.flatMap((page) => {
    if (page === own.page || !page.list.namesPrevious) return NONE;
    const receipts = page.list.with(first.fingerprint);
    const isTwin = receipts[0]?.digest === first.digest && timestampMs(setter.timestamp) < (page.expiresMs ?? 0);
    return isTwin && !entries.some((one) => isOfAttempt(one, { page, receipts })) ? { page, receipts } : NONE;
  });
  return twins.length === 0 ? undefined : { own, twins };
}

/** Whether the attempt has written the entry, or has an amount in it. */
function isOfAttempt(one: DecodedEntry, { page: { sibling: page }, receipts }: Attempt): boolean {
  const { actor } = page.dot;
  const { dot } = one.sibling;
  return receipts.some((receipt) => {
    if (one.state !== undefined) return isInSum(one, { actor, receipt, page });
    const offset = dot.counter - receipt.counter;
    return dot.actor === actor && offset >= 0 && offset < receipt.dots && isValueEntry(one);
  });
}

/** The opposite of condition 2. No setter replaces a later one, or takes an amount out of a sum. */
function mayHaveReplacedTwins(orphans: readonly Orphan[], latest: DecodedEntry): boolean {
  if (new Set(orphans.map(({ own }) => own.receipts[0]?.fingerprint)).size === 1) return false;
  const isBeyondReplacing = (receipt: OperationReceipt): boolean =>
    (receipt.since ?? 0) > 0 || (attemptRecordIn(receipt)?.timestamp ?? 0) > latest.timestamp;
  return !orphans.some(({ twins }) => twins.some(({ receipts }) => receipts.some(isBeyondReplacing)));
}
