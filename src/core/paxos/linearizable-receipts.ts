/**
 * The receipts of a version that was agreed on. A retry gets the answer of the first time from them, even after later writes. The stamp of a receipt
 * is the fencing token of its write.
 */
import { ByteWriter } from '../bytes.ts';
import { type Dot, sameDot } from '../causality/dot.ts';
import { type DotSet, hasDot } from '../causality/dot-set.ts';
import type { Sibling } from '../causality/sibling-list.ts';
import { afterReceipts, firstReceiptIn, receiptCountIn, roundIn, roundPlace } from '../kinds/encoded-version.ts';
import { type Receipt, type ReceiptBytes, writeReceipt } from '../kinds/receipt.ts';
import { type RememberingHead, rememberingHeadOf } from '../kinds/version.ts';

/** How many earlier writes a version remembers beside those of its own round. */
export const RECEIPTS_KEPT = 8;

/** What a version knows of the writes that have led to it. */
type Remembered = Pick<RememberingHead, 'receipts' | 'round'>;

const NOTHING_REMEMBERED: Remembered = { receipts: [], round: 1 };

export const rememberedBy = (version: Pick<Sibling, 'version'> | undefined): Remembered =>
  version === undefined ? NOTHING_REMEMBERED : rememberingHeadOf(version.version);

/** The receipts of the version, the latest first. */
export const receiptsIn = (version: Sibling | undefined): readonly Receipt[] => rememberedBy(version).receipts;

/** Whether the version is the result of new writes to `before`, or to a key without a history. */
export function isMadeFrom(version: Sibling, before: Sibling | undefined): boolean {
  const { receipts, round } = rememberedBy(version);
  const [own, previous, [held]] = [receipts[0], receipts[round], receiptsIn(before)];
  if (own === undefined || !sameDot(own.dot, version.dot)) return false;
  return previous === undefined || (held !== undefined && sameDot(previous.dot, held.dot));
}

/** The receipts that the next version inherits. An owner that has missed one version, however many writes have led to it, still knows all of them. */
export function passedOn({ receipts, round }: Remembered): readonly Receipt[] {
  return receipts.slice(0, keptAfter(round));
}

const keptAfter = (round: number): number => Math.max(RECEIPTS_KEPT, round);

/**
 * The receipts of a version that follows `present` and was made by one write: the write's own, and the latest before it. These are copied in encoded
 * form: decoding and encoding them takes as long as storing the version.
 */
export function followingReceipts(own: Receipt, present: Sibling | undefined): readonly Receipt[] | ReceiptBytes {
  const version = present?.version;
  if (version === undefined || roundPlace(version) === 0) return [own, ...passedOn(rememberedBy(present))];
  const kept = Math.min(receiptCountIn(version), keptAfter(roundIn(version)));
  const first = firstReceiptIn(version);
  writeReceipt(out.reset(), own).raw(version.subarray(first, afterReceipts(version, first, kept)));
  return { length: 1 + kept, bytes: out.view() };
}

const out = new ByteWriter();

/**
 * The dots that a clock adds with the version, in order. Of the writes in a round, only the last has left a version: the others' dots are known by
 * the receipts.
 */
export function dotsWith({ dot, version }: Sibling, causalClock: DotSet): readonly Dot[] {
  const before = (distance: number): Dot => ({ actor: dot.actor, counter: dot.counter - distance });
  if (dot.counter === 1 || hasDot(causalClock, before(1))) return [dot];
  const { receipts } = rememberingHeadOf(version);
  const end = receipts.findIndex((receipt, distance) => !sameDot(receipt.dot, before(distance)));
  const round = receipts.slice(1, end < 0 ? receipts.length : Math.max(1, end)).map((receipt) => receipt.dot);
  return [...round.filter((one) => !hasDot(causalClock, one)).reverse(), dot];
}
