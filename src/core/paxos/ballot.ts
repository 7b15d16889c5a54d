import type { ByteReader, ByteWriter } from '../bytes.ts';
import { type Actor, readActor, writeActor } from '../causality/dot.ts';
import type { Sibling } from '../causality/sibling-list.ts';
import { NO_STAMP, type Stamp } from '../causality/stamp.ts';
import { ballotTimestampOf } from '../kinds/encoded-version.ts';

/**
 * A Paxos ballot: the number of one attempt to agree on the next version of a key. Ballots are ordered by stamp, then by the actor that coordinates
 * the attempt.
 *
 * Each version carries the ballot under which it was proposed: its stamp, and the actor of its dot. So the order of ballots is the one in which the
 * last write wins, and repairs copy versions without knowing of ballots.
 */
export interface Ballot {
  readonly stamp: Stamp;
  readonly actor: Actor;
}

/** Earlier than all others. */
export const NO_BALLOT: Ballot = { stamp: NO_STAMP, actor: 0 as Actor };

export const compareBallots = (a: Ballot, b: Ballot): number => a.stamp - b.stamp || a.actor - b.actor;

export const maxBallot = (a: Ballot, b: Ballot): Ballot => (compareBallots(a, b) < 0 ? b : a);

/** Whether an owner has refused, with the ballot that is in the way, and not answered with what it has or has stored. */
export const isNack = (answer: object): answer is Ballot => 'stamp' in answer;

/** The ballot under which the version was proposed. */
export function ballotOf(version: Sibling | undefined): Ballot {
  return version === undefined ? NO_BALLOT : { stamp: ballotTimestampOf(version.version), actor: version.dot.actor };
}

/**
 * The ballot that an owner promises by accepting the version, as in Multi-Paxos. So once a quorum has accepted it, its proposer can propose the next
 * one immediately.
 */
export function nextBallot(version: Sibling | undefined): Ballot {
  const { stamp, actor } = ballotOf(version);
  return version === undefined ? NO_BALLOT : { stamp: (stamp + 1) as Stamp, actor };
}

/** The ballot that stands for all up to a stamp. */
export const ballotAt = (stamp: Stamp): Ballot => ({ ...NO_BALLOT, stamp });

export function writeBallot(out: ByteWriter, { stamp, actor }: Ballot): void {
  out.varint(stamp);
  if (stamp === NO_STAMP) return;
  const hasActor = actor !== NO_BALLOT.actor;
  out.u8(hasActor ? 1 : 0);
  if (hasActor) writeActor(out, actor);
}

/** Errors: DecodeError. */
export function readBallot(source: ByteReader): Ballot {
  const stamp = source.varint() as Stamp;
  if (stamp === NO_STAMP) return NO_BALLOT;
  return source.u8() === 0 ? ballotAt(stamp) : { stamp, actor: readActor(source) };
}
