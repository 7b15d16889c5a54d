/**
 * Idempotency records: what a key remembers of writes with an `Idempotency-Key`, so that no retry is applied twice
 * (rule idempotent-retries).
 *
 * Each sibling has its own receipt, and of the writes that it has replaced, directly or through others, the latest
 * {@link RECEIPTS_KEPT}. So a key remembers the writes whose value is still there, and the latest 8 others.
 *
 * A node that forwards a put may send it to several owners, so it names a put that has no `Idempotency-Key`
 * ({@link forwardedName}). These receipts are counted apart: they never push out a client's.
 *
 * Laws, for either sort, with `r(H)` the latest 8 receipts of the writes `H`, one for each `Idempotency-Key`:
 * 1. `r(A ∪ B) = r(r(A) ∪ r(B))`. So it does not matter in which order siblings are joined, or at which owner.
 * 2. If the sibling `b` replaces `a`, `b` has every receipt of `a`, or 8 that are later.
 *
 * Which receipt is later? Neither dots nor positions in a list can tell: two siblings may both have begun with the same
 * 7 writes, and the one that is joined last would push the other out. So receipts have the timestamps of their writes.
 * Those of versions that a release before 0.4.0 has written have none ({@link NO_TIMESTAMP}). They count as earlier
 * than all others, in the order in which their siblings list them.
 */

import { compareDots, sameDot } from '../causality/dot.ts';
import type { Sibling } from '../causality/sibling-list.ts';
import { NO_TIMESTAMP } from '../causality/timestamp.ts';
import { isPlain } from './encoded-version.ts';
import type { Receipt } from './receipt.ts';
import { type HeadWithReceipts, headWithReceipts, withHead } from './version.ts';

/** How many replaced writes with an `Idempotency-Key` are recognised, beside those whose value is still there. */
const RECEIPTS_KEPT = 8;

/** How long receipts outlive a deleted or expired value: clients may still retry the writes. */
export const RECEIPTS_MS = 600_000;

/**
 * The prefix of generated names. No client can send this character, so they never collide with an `Idempotency-Key`.
 */
const FORWARDED = '\0';

/** The name of a forwarded put. No copy of it is stored after its timeout, so it is needed only for that long. */
export const forwardedName = (unique: string, timeoutMs: number): string =>
  `${FORWARDED}${Math.ceil(timeoutMs / 1000)} ${unique}`;

export const isForwardedName = (name: string): boolean => name.startsWith(FORWARDED);

/**
 * How long a tombstone must keep these receipts. A generated name without a timeout is that of a linearizable version,
 * which a restore of release 0.6.0 has left in an eventual bucket.
 */
export function receiptsLifeMs(receipts: readonly Receipt[]): number {
  const lifeMs = ({ idempotencyKey: name }: Receipt): number =>
    isForwardedName(name) ? 1000 * (Number.parseInt(name.slice(FORWARDED.length), 10) || 0) : RECEIPTS_MS;
  return Math.max(0, ...receipts.map(lifeMs));
}

export interface ReceiptHolder extends Pick<HeadWithReceipts, 'timestamp' | 'receipts'> {
  readonly sibling: Pick<Sibling, 'dot'>;
}

/** The receipts that a write inherits from the siblings that it replaces. `seen` are those in the client's context. */
export function receiptsOf(siblings: readonly Sibling[], seen: readonly Receipt[] = []): readonly Receipt[] {
  if (seen.length === 0 && siblings.every(({ version }) => isPlain(version))) return [];
  const heads = siblings.map(withHead);
  const missing = seen.filter((one) => !heads.some((head) => hasReceipt(head, one)));
  const [first, ...others] = heads;
  if (first !== undefined && others.length + missing.length === 0) return firstOfEachSort(timestamped(first));
  return latestReceipts([...heads.map(timestamped), missing]);
}

/** The latest `count` receipts of either sort, one for each name. Each list has its latest one first. */
export function latestReceipts(lists: readonly (readonly Receipt[])[], count = RECEIPTS_KEPT): readonly Receipt[] {
  const placed = lists.flatMap((list) => list.map((receipt, place) => ({ receipt, place })));
  placed.sort((a, b) => compareReceipts(b.receipt, a.receipt) || a.place - b.place);
  const byName = new Map<string, Receipt>();
  for (const { receipt } of placed)
    if (!byName.has(receipt.idempotencyKey)) byName.set(receipt.idempotencyKey, receipt);
  return firstOfEachSort([...byName.values()], count);
}

/** The receipts that a key must not lose: those of its latest write, and of the 8 before. */
export const receiptsStillDue = (holders: readonly ReceiptHolder[]): readonly Receipt[] =>
  latestReceipts(holders.map(timestamped), RECEIPTS_KEPT + 1);

function firstOfEachSort(receipts: readonly Receipt[], count = RECEIPTS_KEPT): readonly Receipt[] {
  if (receipts.length <= count) return receipts;
  let [clients, forwarded] = [0, 0];
  return receipts.filter(({ idempotencyKey }) => (isForwardedName(idempotencyKey) ? forwarded++ : clients++) < count);
}

/** Whether later siblings have the receipts of one that goes (law 2). Otherwise they must stay without it. */
export function areReceiptsInherited(gone: ReceiptHolder, later: readonly ReceiptHolder[]): boolean {
  return timestamped(gone).every((receipt) => isInherited(receipt, later));
}

export const isInherited = (receipt: Receipt, later: readonly ReceiptHolder[]): boolean =>
  later.some((one) => hasReceipt(one, receipt) || isEvicted(receipt, one));

export const hasReceipt = (
  { receipts }: Pick<ReceiptHolder, 'receipts'>,
  { idempotencyKey }: Pick<Receipt, 'idempotencyKey'>,
): boolean => receipts.some((one) => one.idempotencyKey === idempotencyKey);

export function receiptWith(siblings: readonly Sibling[], idempotencyKey: string): Receipt | undefined {
  return siblings
    .flatMap(({ version }) => headWithReceipts(version).receipts)
    .find((receipt) => receipt.idempotencyKey === idempotencyKey);
}

/** Whether the sibling has replaced 8 later writes of the receipt's sort. */
function isEvicted(receipt: Receipt, one: ReceiptHolder): boolean {
  const isForwarded = isForwardedName(receipt.idempotencyKey);
  const others = timestamped(one).filter(
    ({ dot, idempotencyKey }) => !sameDot(dot, one.sibling.dot) && isForwardedName(idempotencyKey) === isForwarded,
  );
  const last = others[RECEIPTS_KEPT - 1];
  return last !== undefined && compareReceipts(last, receipt) >= 0;
}

/** Legacy: fills in the timestamp of the version's own receipt. It can go with ./legacy-receipts.ts. */
function timestamped({ sibling, timestamp, receipts }: ReceiptHolder): readonly Receipt[] {
  const isOwn = (one: Receipt): boolean => one.timestamp === NO_TIMESTAMP && sameDot(one.dot, sibling.dot);
  return receipts.some(isOwn) ? receipts.map((one) => (isOwn(one) ? { ...one, timestamp } : one)) : receipts;
}

const compareReceipts = (a: Receipt, b: Receipt): number =>
  a.timestamp - b.timestamp || (a.timestamp === NO_TIMESTAMP ? 0 : compareDots(a.dot, b.dot));
