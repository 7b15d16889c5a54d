/**
 * Idempotency records: what a key remembers of writes with an `Idempotency-Key`, so that no retry is applied twice
 * (rule idempotent-retries).
 *
 * Each sibling has its own receipt, and of the writes that it has replaced, directly or through others, the latest
 * {@link RECEIPTS_KEPT}. So a key remembers the writes whose value is still there, and the latest 8 others.
 *
 * An earlier attempt of a write may be stored at an owner that is paused or cut off, and arrive after any number of later
 * writes. So the receipt of a retry has a *mark*, which keeps it for 10 minutes however many others follow it
 * (rule retries-stay-remembered). `./receipt-quotas.ts` has the limits, and `./mark-pages.ts` keeps many marks apart.
 *
 * Why does a write inherit these receipts even after that time? The owner with the earlier attempt may bring it any time
 * later. Without the receipt, it would be a sibling, or outlive a delete. So while the quota has room, a write omits only
 * those that are proven to be *spent*: see `replication/repair/anti-entropy/spent-receipts.ts`.
 *
 * Laws, with `r(H)` the receipts of the writes `H` that the quotas admit, one for each name:
 * 1. `r(A ∪ B) = r(r(A) ∪ r(B))`. So it does not matter in which order siblings are joined, or at which owner.
 * 2. If the sibling `b` replaces `a`, `b` has every receipt of `a` that is not spent, or later ones that evict it.
 *
 * Which receipt is later? Neither dots nor positions in a list can tell: two siblings may both have begun with the same
 * 7 writes, and the one that is joined last would push the other out. So receipts have the timestamps of their writes.
 * Those of versions that a release before 0.4.0 has written have none (`NO_TIMESTAMP`). They count as earlier
 * than all others, in the order in which their siblings list them.
 */

import { withoutMarkPages } from '../causality/container.ts';
import { sameDot } from '../causality/dot.ts';
import type { Sibling } from '../causality/sibling-list.ts';
import { timestampMs } from '../causality/timestamp.ts';
import { HAS_RECEIPTS, hasAnyFlag, isMarkPage } from '../causality/version-flags.ts';
import { withTimestamp } from '../versions/legacy-receipts.ts';
import { type EncodedReceipt, NO_RECEIPTS } from '../versions/receipt.ts';
import { type HeadWithReceipts, headOf, headWithReceipts, ownReceipt, withHead } from '../versions/version.ts';
import { markNamed, marksIn, PAGE_MARKS } from './mark-pages.ts';
import { ReceiptNames } from './receipt-names.ts';
import {
  compareReceipts,
  isRecentRetry,
  RECEIPTS_KEPT,
  RECEIPTS_MS,
  RETRIES_MAX,
  ReceiptQuotas,
} from './receipt-quotas.ts';

export interface ReceiptHolder extends Pick<HeadWithReceipts, 'timestamp' | 'receipts' | 'marks'> {
  readonly sibling: Pick<Sibling, 'dot'>;
}

/** The receipts that a write inherits from the siblings that it replaces. `seen` are those in the client's context. */
export function receiptsOf(siblings: readonly Sibling[], seen = NO_RECEIPTS): readonly EncodedReceipt[] {
  if (seen.length === 0 && !siblings.some(mayHaveReceipts)) return NO_RECEIPTS;
  const heads = withoutMarkPages(siblings).map(withHead);
  const missing = withoutReceiptsOf(heads, seen);
  const [first] = heads;
  if (first === undefined || heads.length > 1 || missing.length > 0)
    return latestReceipts([...heads.map(timestamped), missing]);
  const quotas = new ReceiptQuotas();
  return timestamped(first).filter((receipt) => quotas.admit(receipt));
}

const mayHaveReceipts = ({ version }: Sibling): boolean => hasAnyFlag(version, HAS_RECEIPTS);

/** The receipts that the quotas admit, one for each name. Each list has its latest one first. */
export function latestReceipts(
  lists: readonly (readonly EncodedReceipt[])[],
  quotas = new ReceiptQuotas(),
): readonly EncodedReceipt[] {
  const placed = lists.flatMap((list) => list.map((receipt, place) => ({ receipt, place, time: receipt.timestamp })));
  placed.sort((a, b) => b.time - a.time || compareReceipts(b.receipt, a.receipt) || a.place - b.place);
  const receipts: EncodedReceipt[] = [];
  const names = new ReceiptNames();
  for (const { receipt } of placed) {
    if (names.has(receipt) || !quotas.admit(receipt)) continue;
    receipts.push(receipt);
    names.add(receipt);
  }
  return receipts;
}

/** The receipts that a key must not lose: those of its latest write, and the quotas before. */
export const receiptsStillDue = (holders: readonly ReceiptHolder[]): ReceiptNames =>
  new ReceiptNames(latestReceipts(holders.map(timestamped), new ReceiptQuotas(1)));

/** Whether the key may remember one more retry. `seen` are the receipts that the retry brings along. */
export function hasRoomForRetry(siblings: readonly Sibling[], seen: readonly EncodedReceipt[], nowMs: number): boolean {
  const all = [...receiptsOf(siblings, seen), ...siblings.flatMap(({ version }) => marksIn(headOf(version)))];
  return (
    all.length < RETRIES_MAX || new ReceiptNames(all.filter((one) => isRecentRetry(one, nowMs))).size < RETRIES_MAX
  );
}

/**
 * Whether a key with these receipts, the latest first, would still have that of a write from `sinceMs` or later. It
 * forgets those that eight others follow, and all when their tombstone goes.
 */
export function reachBackTo(receipts: readonly EncodedReceipt[], sinceMs: number, nowMs: number): boolean {
  const latest = receipts.filter(({ isGenerated }) => !isGenerated).slice(0, RECEIPTS_KEPT);
  if (latest.some(({ timestamp }) => timestampMs(timestamp) < sinceMs)) return true;
  return latest.length < RECEIPTS_KEPT && nowMs - sinceMs < RECEIPTS_MS;
}

/** Divides a write's inherited receipts into those for its version, and those for a new page of marks. */
export function sealMarks(
  inherited: readonly EncodedReceipt[],
  siblings: readonly Sibling[],
): { readonly kept: readonly EncodedReceipt[]; readonly sealed: readonly EncodedReceipt[] } {
  const marks = inherited.length < PAGE_MARKS ? NO_RECEIPTS : keptUntilSpent(inherited);
  if (marks.length < PAGE_MARKS) return { kept: inherited, sealed: NO_RECEIPTS };
  // The write may have read an owner that lacks the latest page.
  const unsealed = withoutReceiptsOf(siblings.filter(isMarkPage).map(withHead), marks);
  const sealed = unsealed.length < PAGE_MARKS ? NO_RECEIPTS : unsealed;
  const inPages = new Set(sealed.length === 0 ? marks.filter((one) => !unsealed.includes(one)) : marks);
  return { kept: inherited.filter((one) => !inPages.has(one)), sealed };
}

/** Those of a write's inherited receipts that go once they are spent: all but the latest with a client's name. */
export function keptUntilSpent(inherited: readonly EncodedReceipt[]): readonly EncodedReceipt[] {
  let clients = 0;
  return inherited.filter(({ isGenerated }) => isGenerated || clients++ >= RECEIPTS_KEPT);
}

/** Whether later siblings have the receipts of one that goes (law 2). Otherwise they must stay without it. */
export function areReceiptsInherited(gone: ReceiptHolder, later: readonly ReceiptHolder[]): boolean {
  return lostReceipts(timestamped(gone), later).length === 0;
}

/** The receipts that the later siblings neither have nor evict. */
export function lostReceipts(
  receipts: readonly EncodedReceipt[],
  later: readonly ReceiptHolder[],
): readonly EncodedReceipt[] {
  const missing = withoutReceiptsOf(later, receipts);
  if (missing.length === 0) return missing;
  const quotas = later.map(quotasUsedBy);
  return missing.filter((receipt) => !quotas.some((one) => one.evicts(receipt)));
}

/** Those of `receipts` whose writes no holder remembers. */
export function withoutReceiptsOf(
  holders: readonly Pick<ReceiptHolder, 'receipts' | 'marks'>[],
  receipts: readonly EncodedReceipt[],
): readonly EncodedReceipt[] {
  const missing = holders.reduce((rest, holder) => missingFrom(holder.receipts, rest), receipts);
  const pages = missing.length === 0 ? [] : holders.filter(({ marks }) => marks !== undefined);
  if (pages.length === 0) return missing;
  return missing.filter(({ idempotencyKey }) => !pages.some((page) => markNamed(page, idempotencyKey)));
}

/** Mostly, `held` has inherited `receipts` in their order, after its own one. Only the rest is looked up by name. */
function missingFrom(held: readonly EncodedReceipt[], receipts: readonly EncodedReceipt[]): readonly EncodedReceipt[] {
  const [first] = receipts;
  if (first === undefined || held.length === 0) return receipts;
  let next = Math.max(
    0,
    held.findIndex((one) => one.isSameWrite(first)),
  );
  const rest = receipts.filter((receipt) => {
    const isNext = held[next]?.isSameWrite(receipt) === true;
    if (isNext) next++;
    return !isNext;
  });
  if (rest.length <= RECEIPTS_KEPT) return rest.filter((receipt) => !hasReceipt({ receipts: held }, receipt));
  const names = new ReceiptNames(held);
  return rest.filter((receipt) => !names.has(receipt));
}

export function hasReceipt({ receipts }: Pick<ReceiptHolder, 'receipts'>, receipt: EncodedReceipt): boolean {
  for (const one of receipts) if (one.isSameWrite(receipt)) return true;
  return false;
}

export function receiptWith(siblings: readonly Sibling[], idempotencyKey: string): EncodedReceipt | undefined {
  for (const { version } of siblings) {
    const head = headWithReceipts(version);
    const receipt = head.receipts.find((one) => one.hasName(idempotencyKey)) ?? markNamed(head, idempotencyKey);
    if (receipt !== undefined) return receipt;
  }
  return undefined;
}

/** Counts the receipts that the sibling has inherited. */
function quotasUsedBy(one: ReceiptHolder): ReceiptQuotas {
  const own = ownReceipt(one, one.sibling.dot);
  const quotas = new ReceiptQuotas();
  for (const receipt of one.receipts) if (receipt !== own) quotas.admit(receipt);
  return quotas;
}

/** Legacy: fills in the timestamp of the version's own receipt. It can go with ../versions/legacy-receipts.ts. */
function timestamped({ sibling, timestamp, receipts }: ReceiptHolder): readonly EncodedReceipt[] {
  const isOwn = (one: EncodedReceipt): boolean => !one.hasTimestamp && sameDot(one.dot, sibling.dot);
  return receipts.some(isOwn) ? receipts.map((one) => (isOwn(one) ? withTimestamp(one, timestamp) : one)) : receipts;
}
