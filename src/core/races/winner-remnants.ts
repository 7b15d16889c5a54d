/** Keeps the place of a winner that was replaced by a write which lacks it: its coordinator had missed it, or its quorum is small ({@link ./winners.ts}). */

import { NO_SIBLINGS, type Sibling, type Siblings } from '../causality/sibling-list.ts';
import { NO_TIMESTAMP, type Timestamp } from '../causality/timestamp.ts';
import { receiptTombstone } from '../idempotency/receipt-tombstone.ts';
import { NO_RECEIPTS } from '../versions/receipt.ts';
import { valuesIn } from '../versions/sibling-stats.ts';
import { headOf, isExpired, ownReceipt, type Winner, withHead } from '../versions/version.ts';
import { losersAmong, rankedValuesIn } from './rank.ts';
import { highestWinnerIn, winnerEndMs, winnerIn } from './winners.ts';

/** `kept` without the values that lose to a winner among `gone`. Returns `kept` itself if there are none. */
export function withoutLosersTo(gone: Siblings, kept: Siblings): Siblings {
  const winners = gone.flatMap((one) => tombstoneOfWinner(one, kept, 0).map((version) => ({ dot: one.dot, version })));
  const losers = winners.length === 0 ? NO_SIBLINGS : losersAmong([...rankedValuesIn(kept), ...winners]);
  return losers.length === 0 ? kept : kept.filter((one) => !losers.includes(one));
}

/**
 * The tombstone that keeps the place of the highest winner among `gone`, unless `kept` does. One that has expired may
 * have gone because another owner had proof. It is kept only for a loser that is here, or owners would renew it for ever.
 */
export function tombstonesOfWinners(gone: Siblings, kept: Siblings, nowMs: number): readonly Uint8Array[] {
  const { winner: highest, holder } = highestWithHolder(gone) ?? {};
  if (highest === undefined || holder === undefined) return NO_VERSIONS;
  const tombstones = tombstoneOfWinner(holder, kept, nowMs);
  if (tombstones.length === 0 || !isExpired(headOf(holder.version), nowMs) || winnerEndMs(highest.rank) > nowMs)
    return tombstones;
  return withoutLosersTo([holder], kept) === kept ? NO_VERSIONS : tombstones;
}

/** Stands for the highest winner among the siblings, in a message that omits their versions. */
export function winnerWithoutValue(siblings: Siblings): Sibling | undefined {
  const { holder } = highestWithHolder(siblings) ?? {};
  const [version] = holder === undefined ? NO_VERSIONS : tombstoneOfWinner(holder, NO_SIBLINGS, 0);
  return holder && version && { dot: holder.dot, version };
}

function highestWithHolder(siblings: Siblings): { readonly winner: Winner; readonly holder: Sibling } | undefined {
  const winner = highestWinnerIn(siblings);
  const holder = winner && siblings.find((one) => winnerIn(one)?.rank === winner.rank);
  return winner && holder && { winner, holder };
}

/** Empty if the sibling has no winner, or `kept` has one that is as high. */
function tombstoneOfWinner(gone: Sibling, kept: Siblings, nowMs: number): readonly Uint8Array[] {
  const winner = winnerIn(gone);
  if (winner === undefined || (highestWinnerIn(kept)?.rank ?? NO_TIMESTAMP) >= winner.rank) return NO_VERSIONS;
  const replaced = withHead(gone);
  const receipt = ownReceipt(replaced, winner.dot);
  const tombstone = receiptTombstone({
    replaced,
    survivors: valuesIn(kept).map(withHead),
    rank: (winner.rank - 1) as Timestamp,
    expiresMs: Math.max(Math.floor(nowMs), winnerEndMs(winner.rank)),
    receipts: receipt === undefined ? NO_RECEIPTS : [receipt],
    replacedWinner: winner,
  });
  return [tombstone];
}

const NO_VERSIONS: readonly Uint8Array[] = [];
