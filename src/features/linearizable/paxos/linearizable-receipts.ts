/**
 * A linearizable version has a receipt for each of its latest writes, so that a retry gets the original response. The
 * timestamp of a receipt is the write's fencing token.
 */

import { type Dot, sameDot } from '../../../core/causality/dot.ts';
import { type DotSet, hasDot } from '../../../core/causality/dot-set.ts';
import type { Sibling } from '../../../core/causality/sibling-list.ts';
import type { EncodedReceipt } from '../../../core/versions/receipt.ts';
import { type HeadWithReceipts, headWithReceipts } from '../../../core/versions/version.ts';

/** How many earlier writes a version remembers beside those of its own round. */
export const RECEIPTS_KEPT = 8;

type ReceiptLog = Pick<HeadWithReceipts, 'receipts' | 'roundSize' | 'receiptChunk'>;

const EMPTY_LOG: ReceiptLog = { receipts: [], roundSize: 1 };

export const receiptLogOf = (version: Pick<Sibling, 'version'> | undefined, receiptsMax?: number): ReceiptLog =>
  version === undefined ? EMPTY_LOG : headWithReceipts(version.version, receiptsMax);

/** Latest first. */
export const receiptsIn = (version: Sibling | undefined): readonly EncodedReceipt[] => receiptLogOf(version).receipts;

/** Whether the version is the result of new writes to `before`, or to a key without a history. */
export function isSuccessorOf(version: Sibling, before: Sibling | undefined): boolean {
  const { receipts, roundSize } = receiptLogOf(version);
  const [own, previous, [latest]] = [receipts[0], receipts[roundSize], receiptsIn(before)];
  if (own === undefined || !sameDot(own.dot, version.dot)) return false;
  return previous === undefined || (latest !== undefined && sameDot(previous.dot, latest.dot));
}

/** What the next version keeps. That includes the whole last round, for an owner that has missed this version. */
export function inheritedReceipts({ receipts, roundSize }: ReceiptLog): readonly EncodedReceipt[] {
  return receipts.slice(0, Math.max(RECEIPTS_KEPT, roundSize));
}

/** The new dots of the version's round, in order. Those of all writes but the last are only in its receipts. */
export function dotsOfRound({ dot, version }: Sibling, causalClock: DotSet): readonly Dot[] {
  const before = (distance: number): Dot => ({ actor: dot.actor, counter: dot.counter - distance });
  if (dot.counter === 1 || hasDot(causalClock, before(1))) return [dot];
  const { receipts } = headWithReceipts(version);
  const end = receipts.findIndex((receipt, distance) => !sameDot(receipt.dot, before(distance)));
  const roundDots = receipts.slice(1, end < 0 ? receipts.length : Math.max(1, end)).map((receipt) => receipt.dot);
  return [...roundDots.filter((one) => !hasDot(causalClock, one)).reverse(), dot];
}
