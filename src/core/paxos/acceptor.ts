import { sameDot } from '../causality/dot.ts';
import type { Sibling } from '../causality/sibling-list.ts';
import { NO_TIMESTAMP, type Timestamp, timestampAt, timestampMs } from '../causality/timestamp.ts';
import { isLinearizable, writtenTimestampOf } from '../kinds/encoded-version.ts';
import { isAbsent } from '../kinds/linearizable.ts';
import { type Ballot, ballotAt, ballotOf, compareBallots, maxBallot, NO_BALLOT, nextBallot } from './ballot.ts';

/** An owner's answer to the coordinator of a key. */
export interface PromiseReply {
  /** The latest ballot that the owner has promised, or may have promised before it lost its data. */
  readonly promised: Ballot;
  /** The version that it has. A delete is a version too. */
  readonly accepted: Sibling | undefined;
}

/** The state of a Paxos acceptor: it decides whether an owner promises a ballot, and accepts a version. */
export interface AcceptorState extends PromiseReply {
  /** Ballots up to this stamp are refused. It stands for all that the owner has forgotten. */
  readonly floor: Timestamp;
}

/** Phase 1: the ballot that forbids a promise, undefined if there is none. After the promise, the owner accepts no version of an earlier ballot. */
export function prepareNack(acceptor: AcceptorState, ballot: Ballot): Ballot | undefined {
  const highest = highestBallot(acceptor);
  return compareBallots(ballot, highest) > 0 && ballot.timestamp > acceptor.floor ? undefined : highest;
}

/**
 * Phase 2: the ballot that forbids accepting a version which was proposed under `ballot`, undefined if there is none. An owner that has the version
 * already accepts it again.
 */
export function acceptNack(acceptor: AcceptorState, ballot: Ballot): Ballot | undefined {
  const { promised, accepted, floor } = acceptor;
  const isAccepted = accepted !== undefined && compareBallots(ballot, ballotOf(accepted)) === 0;
  const isAllowed =
    compareBallots(ballot, promised) >= 0 && (isAccepted || compareBallots(ballot, nextBallot(accepted)) >= 0);
  return isAllowed && ballot.timestamp > floor ? undefined : highestBallot(acceptor);
}

/**
 * The owner's floor after it has dropped this version without a successor. No later write has a lower stamp or fencing token. {@link NO_TIMESTAMP} if the
 * version was not agreed on.
 */
export function floorAfterDrop({ dot, version }: Sibling): Timestamp {
  if (!isLinearizable(version)) return NO_TIMESTAMP;
  const { timestamp } = nextBallot({ dot, version });
  return Math.max(timestamp, writtenTimestampOf(version)) as Timestamp;
}

/** The promise that must be remembered beside the accepted version. */
export function remainingPromise(promised: Ballot, accepted: Sibling): Ballot {
  return compareBallots(promised, ballotOf(accepted)) > 0 ? promised : NO_BALLOT;
}

/**
 * The floor of an owner that has lost its data and fetched it again. All that it may have promised is earlier than the hybrid logical clocks of the
 * other owners, and these differ by less than this margin from its own.
 */
export const floorAfterLoss = (last: Timestamp, nowMs: number): Timestamp =>
  timestampAt(Math.max(timestampMs(last), nowMs) + CLOCK_SKEW_MS_MAX);

/** The maximum clock skew between two nodes. */
export const CLOCK_SKEW_MS_MAX = 2000;

/**
 * Whether an owner's version may still replace the agreed one, and show readers something else. Not if both are deletes or missing: owners forget a
 * delete one after another.
 */
export function mayBeChosenLater(accepted: Sibling | undefined, chosen: Sibling | undefined): boolean {
  return compareBallots(ballotOf(accepted), ballotOf(chosen)) > 0 && !(isAbsent(accepted) && isAbsent(chosen));
}

export function sameVersion(a: Sibling | undefined, b: Sibling | undefined): boolean {
  return a === undefined || b === undefined ? a === b : sameDot(a.dot, b.dot);
}

function highestBallot({ promised, accepted, floor }: AcceptorState): Ballot {
  return maxBallot(ballotAt(floor), maxBallot(promised, nextBallot(accepted)));
}

/** How an owner's version compares with the named one. `earlier`: it may also have none. */
export type VersionOrder = 'earlier' | 'same' | 'later';

/**
 * A coordinator names the version of its own copy in its questions. So the other owners omit theirs if it is the same or an earlier one.
 *
 * Such an answer has a meaning only together with the named version. So that must be durable itself. Otherwise "earlier than yours" would pass for
 * "nothing" while this node's copy is being flushed, and a key that is only overwritten would be missing (rule L10).
 *
 * Returns what a coordinator may name that has `held`. Undefined: all others send what they have.
 */
export function baselineVersion(accepted: Sibling | undefined, isDurable: boolean): Sibling | undefined {
  return isDurable ? accepted : undefined;
}

export function compareToBaseline(baseline: Ballot, accepted: Sibling | undefined): VersionOrder {
  const order = compareBallots(ballotOf(accepted), baseline);
  if (accepted === undefined || order < 0) return 'earlier';
  return order === 0 ? 'same' : 'later';
}

/** Completes the answer of an owner that has omitted its version. `named` is the one of this very question. */
export function expandReply(
  baseline: Sibling | undefined,
  comparison: 'earlier' | 'same',
  promised: Ballot,
): PromiseReply {
  return { promised, accepted: comparison === 'same' ? baseline : undefined };
}
