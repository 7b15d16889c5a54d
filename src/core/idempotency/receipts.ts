/**
 * Idempotency records: what a key remembers of writes with an `Idempotency-Key`, so that no retry is applied twice
 * (rule idempotent-retries).
 *
 * Each sibling has its own receipt, and of the writes that it has replaced, directly or through others, the latest
 * {@link RECEIPTS_KEPT}. So a key remembers the writes whose value is still there, and the latest 8 others.
 *
 * A node that forwards a put may send it to several owners, so it names a put that has no `Idempotency-Key`
 * (`./forwarded-name.ts`). These receipts are counted apart: they never push out a client's.
 *
 * An earlier copy of a write may be stored at an owner that is paused or cut off, and arrive after any number of later
 * writes. So the receipt of a retry has a *mark*, and the latest {@link MARKED_KEPT} with a mark stay too, however many
 * others follow them (rule retries-stay-remembered). A forwarding node's hedge or failover is a retry as well, and its
 * marks are counted apart too, unless the put has a client's name: see {@link hasFewRetries}.
 *
 * Why does a write inherit these receipts even after their timeout? An owner that has stored a copy in time, and was then paused,
 * brings it any time later. Without the receipt, that copy would be a sibling, or outlive a delete. So a write omits
 * only those that are proven to be *spent*: see `replication/repair/anti-entropy/spent-receipts.ts`.
 *
 * Laws, for each of the four sorts and its quota `q`, with `r(H)` the latest `q` receipts of the writes `H`, one for each name:
 * 1. `r(A ∪ B) = r(r(A) ∪ r(B))`. So it does not matter in which order siblings are joined, or at which owner.
 * 2. If the sibling `b` replaces `a`, `b` has every receipt of `a` that is not spent, or `q` that are later.
 *
 * Which receipt is later? Neither dots nor positions in a list can tell: two siblings may both have begun with the same
 * 7 writes, and the one that is joined last would push the other out. So receipts have the timestamps of their writes.
 * Those of versions that a release before 0.4.0 has written have none ({@link NO_TIMESTAMP}). They count as earlier
 * than all others, in the order in which their siblings list them.
 */

import { compareDots, sameDot } from '../causality/dot.ts';
import type { Sibling } from '../causality/sibling-list.ts';
import { NO_TIMESTAMP } from '../causality/timestamp.ts';
import { TIMEOUT_MS_MAX } from '../timeout.ts';
import { isPlain } from '../versions/encoded-version.ts';
import { withTimestamp } from '../versions/legacy-receipts.ts';
import { type EncodedReceipt, NO_RECEIPTS } from '../versions/receipt.ts';
import { type HeadWithReceipts, headWithReceipts, ownReceipt, withHead } from '../versions/version.ts';
import { timeoutMsOfForwarded } from './forwarded-name.ts';

/** How many replaced writes with an `Idempotency-Key` are recognised, beside those whose value is still there. */
export const RECEIPTS_KEPT = 8;

/** The same for retries. One pause makes every concurrent caller of a key retry, so eight are soon reached. */
export const MARKED_KEPT = 64;

/** How long receipts outlive a deleted or expired value: clients may still retry the writes. */
export const RECEIPTS_MS = 600_000;

/** How long a tombstone must keep these receipts. */
export function receiptsLifeMs(receipts: readonly EncodedReceipt[]): number {
  const lifeMs = (one: EncodedReceipt) => (one.isGenerated ? timeoutMsOfForwarded(one.idempotencyKey) : RECEIPTS_MS);
  return Math.max(0, ...receipts.map(lifeMs));
}

/** For how long copies of these writes may be in flight. A client's name does not tell the timeout. */
export const inFlightMs = (receipts: readonly EncodedReceipt[]): number =>
  Math.min(TIMEOUT_MS_MAX, receiptsLifeMs(receipts));

export interface ReceiptHolder extends Pick<HeadWithReceipts, 'timestamp' | 'receipts'> {
  readonly sibling: Pick<Sibling, 'dot'>;
}

/** The receipts that a write inherits from the siblings that it replaces. `seen` are those in the client's context. */
export function receiptsOf(siblings: readonly Sibling[], seen = NO_RECEIPTS): readonly EncodedReceipt[] {
  if (seen.length === 0 && siblings.every(({ version }) => isPlain(version))) return NO_RECEIPTS;
  const heads = siblings.map(withHead);
  const missing = seen.filter((one) => !heads.some((head) => hasReceipt(head, one)));
  const [first] = heads;
  if (first !== undefined && heads.length === 1 && missing.length === 0)
    return timestamped(first).filter(quotaOfEachSort(RECEIPTS_KEPT, MARKED_KEPT));
  return latestReceipts([...heads.map(timestamped), missing]);
}

/** The latest receipts of each sort, one for each name. Each list has its latest one first. */
export function latestReceipts(
  lists: readonly (readonly EncodedReceipt[])[],
  quota = RECEIPTS_KEPT,
  markedQuota = MARKED_KEPT,
): readonly EncodedReceipt[] {
  const placed = lists.flatMap((list) => list.map((receipt, place) => ({ receipt, place, time: receipt.timestamp })));
  placed.sort((a, b) => b.time - a.time || compareReceipts(b.receipt, a.receipt) || a.place - b.place);
  const receipts: EncodedReceipt[] = [];
  const admit = quotaOfEachSort(quota, markedQuota);
  for (const { receipt } of placed) if (!hasReceipt({ receipts }, receipt) && admit(receipt)) receipts.push(receipt);
  return receipts;
}

/** The receipts that a key must not lose: those of its latest write, and the quota of each sort before. */
export const receiptsStillDue = (holders: readonly ReceiptHolder[]): readonly EncodedReceipt[] =>
  latestReceipts(holders.map(timestamped), RECEIPTS_KEPT + 1, MARKED_KEPT + 1);

/** Returns a test that admits the first receipts of each sort. A marked receipt also counts among all of its origin. */
function quotaOfEachSort(quota: number, markedQuota: number): (receipt: EncodedReceipt) => boolean {
  let clients = 0;
  let retries = 0;
  let forwarded = 0;
  let hedges = 0;
  return ({ isGenerated, isRetry }) => {
    const isAmongMarked = isRetry && (isGenerated ? hedges++ : retries++) < markedQuota;
    return (isGenerated ? forwarded++ : clients++) < quota || isAmongMarked;
  };
}

/** Those of a write's inherited receipts that go once they are spent: all but the latest with a client's name. */
export function keptUntilSpent(inherited: readonly EncodedReceipt[]): readonly EncodedReceipt[] {
  let clients = 0;
  return inherited.filter(({ isGenerated }) => isGenerated || clients++ >= RECEIPTS_KEPT);
}

/** Whether later siblings have the receipts of one that goes (law 2). Otherwise they must stay without it. */
export function areReceiptsInherited(gone: ReceiptHolder, later: readonly ReceiptHolder[]): boolean {
  return timestamped(gone).every((receipt) => isInherited(receipt, later));
}

export const isInherited = (receipt: EncodedReceipt, later: readonly ReceiptHolder[]): boolean =>
  later.some((one) => hasReceipt(one, receipt) || isEvicted(receipt, one));

export function hasReceipt({ receipts }: Pick<ReceiptHolder, 'receipts'>, receipt: EncodedReceipt): boolean {
  for (const one of receipts) if (one.isSameWrite(receipt)) return true;
  return false;
}

export function receiptWith(siblings: readonly Sibling[], idempotencyKey: string): EncodedReceipt | undefined {
  for (const { version } of siblings)
    for (const receipt of headWithReceipts(version).receipts) if (receipt.hasName(idempotencyKey)) return receipt;
  return undefined;
}

/** Whether the sibling has replaced a full quota of later writes of the receipt's sort. Only marks evict a mark. */
function isEvicted(receipt: EncodedReceipt, one: ReceiptHolder): boolean {
  const { isGenerated, isRetry } = receipt;
  const own = ownReceipt(one, one.sibling.dot);
  const isOfSort = (other: EncodedReceipt): boolean => other.isGenerated === isGenerated && (!isRetry || other.isRetry);
  const quota = isRetry ? MARKED_KEPT : RECEIPTS_KEPT;
  const last = one.receipts.filter((other) => other !== own && isOfSort(other))[quota - 1];
  return last !== undefined && compareReceipts(last, receipt) >= 0;
}

/** Legacy: fills in the timestamp of the version's own receipt. It can go with ../versions/legacy-receipts.ts. */
function timestamped({ sibling, timestamp, receipts }: ReceiptHolder): readonly EncodedReceipt[] {
  const isOwn = (one: EncodedReceipt): boolean => !one.hasTimestamp && sameDot(one.dot, sibling.dot);
  return receipts.some(isOwn) ? receipts.map((one) => (isOwn(one) ? withTimestamp(one, timestamp) : one)) : receipts;
}

const compareReceipts = (a: EncodedReceipt, b: EncodedReceipt): number =>
  a.timestamp - b.timestamp || (a.timestamp === NO_TIMESTAMP ? 0 : compareDots(a.dot, b.dot));
