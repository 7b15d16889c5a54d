/**
 * A *winner* is a checked put or delete: it hides the checked puts that rank below it ({@link ./rank.ts}). Such a put
 * may arrive after its winner has gone. Shown then, it would vanish as soon as an owner that is behind gets the winner.
 * So a winner's place in the order outlasts it (rule deletes-are-ranked):
 *
 * | the winner goes by             | its place is kept by                                                  |
 * |--------------------------------|-----------------------------------------------------------------------|
 * | a checked put or delete        | that write, which ranks higher. A delete leaves a tombstone for this |
 * | another write for a majority   | that write's version or tombstone, as its `replacedWinner`            |
 * | a write that has not kept it   | a tombstone, which each other owner that had it writes with its merge |
 * | expiry                         | the tombstone of the value                                            |
 *
 * A tombstone goes once no put that ranks below it can be stored any more, and all that were stored are here.
 */

import type { Sibling, Siblings } from '../causality/sibling-list.ts';
import { type Timestamp, timestampAt, timestampMs } from '../causality/timestamp.ts';
import { HAS_RANK, HAS_READ_MAJORITY, hasAnyFlag } from '../causality/version-flags.ts';
import { TIMEOUT_MS_MAX } from '../timeout.ts';
import { isLinearizable } from '../versions/encoded-version.ts';
import type { IsStable } from '../versions/kind.ts';
import { ALL_ZONES, headOf, timestampOf, type VersionHead, type Winner } from '../versions/version.ts';

/** The version itself if it is checked, or else the winner that it has replaced. */
export function winnerOf(
  { dot }: Pick<Sibling, 'dot'>,
  { rank, majorityZone, replacedWinner }: Pick<VersionHead, 'rank' | 'majorityZone' | 'replacedWinner'>,
): Winner | undefined {
  return majorityZone === undefined ? replacedWinner : { rank, majorityZone, dot };
}

/** Only an unusual rank follows the receipts, so most versions need no walk over these. */
export function winnerIn(sibling: Sibling): Winner | undefined {
  const { dot, version } = sibling;
  if (!hasAnyFlag(version, HAS_READ_MAJORITY | HAS_RANK) || isLinearizable(version)) return undefined;
  if (hasAnyFlag(version, HAS_RANK)) return winnerOf(sibling, headOf(version));
  return { rank: timestampOf(version), majorityZone: ALL_ZONES, dot };
}

/** Of several zones too: only majorities of all owners are promised one order. */
export function highestWinnerIn(siblings: Siblings): Winner | undefined {
  let highest: Winner | undefined;
  for (const sibling of siblings) {
    const winner = winnerIn(sibling);
    if (winner !== undefined && (highest === undefined || winner.rank > highest.rank)) highest = winner;
  }
  return highest;
}

/** A put has begun by the time of its rank, and is stored within its timeout. */
const lastLoserMs = (rank: Timestamp): number => timestampMs(rank) + TIMEOUT_MS_MAX;

/** By then the owners have usually synced, so that the first attempt to drop a tombstone succeeds. */
const SYNC_MS = 5000;

/** When a tombstone that keeps the place of a winner with this rank expires. */
export const winnerEndMs = (rank: Timestamp): number => lastLoserMs(rank) + SYNC_MS;

/** Whether this owner has every put that may lose to a winner with this rank (rule drop-on-proof). */
export const hasAllLosers = (rank: Timestamp, isStable: IsStable): boolean =>
  isStable(timestampAt(lastLoserMs(rank)), undefined, TIMEOUT_MS_MAX);
