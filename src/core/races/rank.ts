/**
 * The one order that decides between racing writes, and between copies of one write (rule ranked-races).
 *
 * Versions are ordered by rank, then by name, then by dot. The rank is the timestamp, except for two writes whose
 * retries must not overtake what came after their first attempt: a keyed write with a context ranks just above that
 * context, and a keyed put that could not read a majority ranks lowest, or by its arrival if it is a first attempt.
 *
 * A value *loses* to a higher version if
 * 1. that version has the value's receipt: it is another copy of the write, or has replaced one; or
 * 2. both are blind writes that have read a majority of the same zones, and the value lacks that version's receipt. That
 *    version may be a delete, or may have been replaced by now ({@link ./winners.ts}).
 *
 * The receipts in pages of marks count for every version.
 *
 * So concurrent writes with a context stay siblings, and the highest write never loses.
 *
 * Readers hide losers, and owners delete them with a write of their own. Why not just drop them? Another owner
 * may get the loser only after the receipt that hides it has gone. It would keep it, and both would have the same clock.
 */

import { compareDots, type Dot } from '../causality/dot.ts';
import type { Siblings } from '../causality/sibling-list.ts';
import { NO_SIBLINGS } from '../causality/sibling-list.ts';
import { type Timestamp, timestampMs } from '../causality/timestamp.ts';
import { markNamed } from '../idempotency/mark-pages.ts';
import { RECEIPTS_MS } from '../idempotency/receipt-quotas.ts';
import { receiptTombstone } from '../idempotency/receipt-tombstone.ts';
import { hasReceipt, receiptsStillDue, withoutReceiptsOf } from '../idempotency/receipts.ts';
import { isLinearizable } from '../versions/encoded-version.ts';
import type { EncodedReceipt } from '../versions/receipt.ts';
import { NO_RECEIPTS } from '../versions/receipt.ts';
import { valuesIn } from '../versions/sibling-stats.ts';
import { ownReceipt, type SiblingWithHead, withHead } from '../versions/version.ts';
import { winnerOf } from './winners.ts';

export const LOWEST_RANK = 1 as Timestamp;

type Ranked = SiblingWithHead;

/** The write with which an owner deletes losers. */
export interface LosersDelete {
  readonly covered: readonly Dot[];
  /** Versions that keep the losers' receipts. Otherwise a retry would pass for a new write. */
  readonly tombstones: readonly Uint8Array[];
}

/** The siblings to which this order applies. */
export function rankedValuesIn(siblings: Siblings): Siblings {
  const values = valuesIn(siblings);
  return values.some(({ version }) => isLinearizable(version)) ? [] : values;
}

export const hasLosers = (siblings: Siblings): boolean =>
  siblings.length > 1 && losersAmong(rankedValuesIn(siblings)).length > 0;

/** `values` are plain values and tombstones of one key. */
export function losersAmong(values: Siblings): Siblings {
  if (values.length < 2) return NO_SIBLINGS;
  const all = inRankOrder(values);
  return all.filter((one) => winnerOver(one, all) !== undefined).map(({ sibling }) => sibling);
}

/**
 * Undefined if no value loses. The delete also covers tombstones that only keep receipts which are no longer due, so
 * that a key with many racing writers does not grow. Those up to `lwwUntil`, with a touch, marks or a winner have
 * another job, and stay.
 */
export function deleteOfLosers(values: Siblings, lwwUntil: Timestamp, nowMs: number): LosersDelete | undefined {
  if (values.length < 2) return undefined;
  const all = inRankOrder(values);
  const losses = all.flatMap((loser) => {
    const winner = winnerOver(loser, all);
    return winner === undefined ? [] : { loser, winner };
  });
  if (losses.length === 0) return undefined;
  const due = receiptsStillDue(all);
  const isSpent = (one: Ranked): boolean =>
    one.isTombstone &&
    one.touch === undefined &&
    one.marks === undefined &&
    winnerOf(one.sibling, one) === undefined &&
    one.timestamp > lwwUntil &&
    !one.receipts.some((receipt) => due.has(receipt));
  const tombstones = losses.flatMap(({ loser, winner }) => {
    const keepers = all.filter((one) => one === winner || (one.isTombstone && compareRanks(one, loser) > 0));
    const orphans = withoutReceiptsOf(keepers, loser.receipts).filter((receipt) => due.has(receipt));
    return orphans.length === 0 ? [] : tombstoneBetween(loser, winner, orphans, nowMs);
  });
  const gone = [...losses.map(({ loser }) => loser), ...all.filter(isSpent)];
  return { covered: gone.map(({ sibling }) => sibling.dot), tombstones };
}

/** It outranks every copy of the loser, but no copy of the winner. */
function tombstoneBetween(
  loser: Ranked,
  winner: Ranked,
  receipts: readonly EncodedReceipt[],
  nowMs: number,
): Uint8Array {
  return receiptTombstone({
    replaced: loser,
    survivors: [winner],
    rank: Math.max(loser.rank, winner.rank - 1) as Timestamp,
    expiresMs: Math.max(Math.floor(nowMs), timestampMs(loser.timestamp)) + RECEIPTS_MS,
    receipts,
  });
}

/** The highest version to which a value loses. */
function winnerOver(one: Ranked, ascending: readonly Ranked[]): Ranked | undefined {
  if (one.isTombstone) return undefined;
  const place = ascending.indexOf(one);
  return ascending.findLast((other, at) => {
    if (at > place && (remembers(other, one, ascending) || losesRace(one, other, ascending))) return true;
    const winner = one.majorityZone === undefined ? undefined : replacedWinnerOf(other);
    return winner !== undefined && compareRanks(one, winner) < 0 && losesRace(one, winner, ascending);
  });
}

const losesRace = (one: Ranked, higher: Ranked, all: readonly Ranked[]): boolean =>
  one.majorityZone !== undefined && one.majorityZone === higher.majorityZone && !remembers(one, higher, all);

/** As far as its heir knows it. Without a receipt it has no name, which can only lower it among its equals. */
function replacedWinnerOf(heir: Ranked): Ranked | undefined {
  if (heir.replacedWinner === undefined) return undefined;
  const { rank, majorityZone, dot } = heir.replacedWinner;
  const receipt = ownReceipt(heir, dot);
  const receipts = receipt === undefined ? NO_RECEIPTS : [receipt];
  return { ...heir, sibling: { ...heir.sibling, dot }, rank, majorityZone, receipts };
}

function remembers(one: Ranked, other: Ranked, all: readonly Ranked[]): boolean {
  const receipt = ownReceipt(other, other.sibling.dot);
  if (receipt === undefined) return false;
  return hasReceipt(one, receipt) || all.some((page) => page.marks && markNamed(page, receipt.idempotencyKey));
}

function inRankOrder(values: Siblings): readonly Ranked[] {
  return values.map(withHead).sort(compareRanks);
}

/** Names come before dots, so that all copies of a write stand together. */
function compareRanks(a: Ranked, b: Ranked): number {
  if (a.rank !== b.rank) return a.rank - b.rank;
  const [one = '', other = ''] = [a.receipts[0]?.idempotencyKey, b.receipts[0]?.idempotencyKey];
  if (one !== other) return one < other ? -1 : 1;
  return Number(isLosersTombstone(a)) - Number(isLosersTombstone(b)) || compareDots(a.sibling.dot, b.sibling.dot);
}

/**
 * Whether {@link tombstoneBetween} made it. Such a tombstone outranks its equals. A value that has become a tombstone
 * by expiry or under LWW is still checked, or has its own receipt, and keeps its place in the order.
 */
const isLosersTombstone = (one: Ranked): boolean =>
  one.isTombstone && one.majorityZone === undefined && ownReceipt(one, one.sibling.dot) === undefined;
