import { sameDot } from '../../../core/causality/dot.ts';
import type { Sibling } from '../../../core/causality/sibling-list.ts';
import { NO_TIMESTAMP, type Timestamp, timestampAt, timestampMs } from '../../../core/causality/timestamp.ts';
import { isAbsent } from '../../../core/reduction/linearizable.ts';
import { isLinearizable, writtenTimestampOf } from '../../../core/versions/encoded-version.ts';
import { type Ballot, ballotAt, ballotOf, compareBallots, maxBallot, nextBallot } from './ballot.ts';
import { Origins } from './origins.ts';

/** An acceptor's reply in phase 1. */
export interface PromiseReply {
  /** The highest ballot that it has promised, or may have promised before it lost its data. */
  readonly promised: Ballot;
  /** A tombstone is a version too. */
  readonly accepted: Sibling | undefined;
}

/** The state of a Paxos acceptor for one key. Each owner of the key is an acceptor. */
export interface AcceptorState extends PromiseReply {
  /** Ballots up to this timestamp are rejected. It stands for all promises and versions that were forgotten. */
  readonly floor: Timestamp;
}

/** Phase 1: returns the ballot that forbids the promise, if any. */
export function prepareNack(acceptor: AcceptorState, ballot: Ballot): Ballot | undefined {
  const highest = highestBallot(acceptor);
  return compareBallots(ballot, highest) > 0 && ballot.timestamp > acceptor.floor ? undefined : highest;
}

/** Phase 2: returns the ballot that forbids accepting a version, if any. Accepting is idempotent. */
export function acceptNack(acceptor: AcceptorState, ballot: Ballot): Ballot | undefined {
  const { promised, accepted, floor } = acceptor;
  const isAccepted = accepted !== undefined && compareBallots(ballot, ballotOf(accepted)) === 0;
  const isAllowed =
    compareBallots(ballot, promised) >= 0 && (isAccepted || compareBallots(ballot, nextBallot(accepted)) >= 0);
  return isAllowed && ballot.timestamp > floor ? undefined : highestBallot(acceptor);
}

/**
 * As {@link acceptNack}, for a version that this node has yet to build. A ballot must never get a second version. Only
 * one round runs for a key at a time, but with this check safety does not depend on that.
 */
export function proposalNack(acceptor: AcceptorState, ballot: Ballot): Ballot | undefined {
  const isUsed = compareBallots(ballot, ballotOf(acceptor.accepted)) === 0;
  return isUsed ? highestBallot(acceptor) : acceptNack(acceptor, ballot);
}

/** The floor after the version was purged, so that no later write has a lower timestamp, fencing token or horizon. */
export function floorAfterDrop({ dot, version }: Sibling): Timestamp {
  if (!isLinearizable(version)) return NO_TIMESTAMP;
  const { timestamp } = nextBallot({ dot, version });
  const horizon = Origins.storedIn({ version })?.horizonAfterPurge ?? NO_TIMESTAMP;
  return Math.max(timestamp, writtenTimestampOf(version), horizon) as Timestamp;
}

/**
 * The floor of an owner that has lost its data. All that it may have promised is below the other owners' hybrid logical
 * clocks, which are within the maximum skew of its own.
 */
export const floorAfterLoss = (last: Timestamp, nowMs: number): Timestamp =>
  timestampAt(Math.max(timestampMs(last), nowMs) + CLOCK_SKEW_MS_MAX);

export const CLOCK_SKEW_MS_MAX = 2000;

/** Whether `accepted` may still replace `chosen`. Not if both are absent: owners purge tombstones independently. */
export function mayBeChosenLater(accepted: Sibling | undefined, chosen: Sibling | undefined): boolean {
  return compareBallots(ballotOf(accepted), ballotOf(chosen)) > 0 && !(isAbsent(accepted) && isAbsent(chosen));
}

export function sameVersion(a: Sibling | undefined, b: Sibling | undefined): boolean {
  return a === undefined || b === undefined ? a === b : sameDot(a.dot, b.dot);
}

function highestBallot({ promised, accepted, floor }: AcceptorState): Ballot {
  return maxBallot(ballotAt(floor), maxBallot(promised, nextBallot(accepted)));
}

/** How an owner's version compares with the baseline. `earlier` includes having none. */
export type VersionOrder = 'earlier' | 'same' | 'later';

/**
 * The baseline is the proposer's own version. It is named in requests, so that acceptors omit theirs unless it is
 * later. Undefined: all send theirs. The proposer interprets their replies ("earlier", "the same") relative to that
 * version only.
 *
 * The baseline must be durable. Otherwise "earlier than yours" would pass for "nothing" during the local flush, and a
 * key that is only ever overwritten would seem missing (rule flushed-votes-only).
 */
export function baselineVersion(accepted: Sibling | undefined, isDurable: boolean): Sibling | undefined {
  return isDurable ? accepted : undefined;
}

export function compareToBaseline(baseline: Ballot, accepted: Sibling | undefined): VersionOrder {
  const order = compareBallots(ballotOf(accepted), baseline);
  if (accepted === undefined || order < 0) return 'earlier';
  return order === 0 ? 'same' : 'later';
}

/** Completes a reply that omits its version, with the baseline of the same request. */
export function expandReply(
  baseline: Sibling | undefined,
  comparison: 'earlier' | 'same',
  promised: Ballot,
): PromiseReply {
  return { promised, accepted: comparison === 'same' ? baseline : undefined };
}
