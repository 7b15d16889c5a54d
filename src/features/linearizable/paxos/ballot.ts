import type { ByteReader, ByteWriter } from '../../../core/bytes.ts';
import { type Actor, readActor, writeActor } from '../../../core/causality/dot.ts';
import type { Sibling } from '../../../core/causality/sibling-list.ts';
import { NO_TIMESTAMP, type Timestamp } from '../../../core/causality/timestamp.ts';
import { ballotTimestampOf } from '../../../core/versions/encoded-version.ts';

/**
 * A Paxos ballot, ordered by timestamp, then by the proposer's actor.
 *
 * Each version carries its ballot: its timestamp, and the actor of its dot. So ballot order is LWW order, and repairs
 * can copy versions without knowing of ballots.
 */
export interface Ballot {
  readonly timestamp: Timestamp;
  readonly actor: Actor;
}

export const NO_BALLOT: Ballot = { timestamp: NO_TIMESTAMP, actor: 0 as Actor };

export const compareBallots = (a: Ballot, b: Ballot): number => a.timestamp - b.timestamp || a.actor - b.actor;

export const maxBallot = (a: Ballot, b: Ballot): Ballot => (compareBallots(a, b) < 0 ? b : a);

/** A nack is the higher ballot that made the acceptor reject the request. */
export const isNack = (reply: object): reply is Ballot => 'timestamp' in reply;

export function ballotOf(version: Sibling | undefined): Ballot {
  return version === undefined
    ? NO_BALLOT
    : { timestamp: ballotTimestampOf(version.version), actor: version.dot.actor };
}

/** The ballot that an acceptor implicitly promises by accepting the version, as in Multi-Paxos. */
export function nextBallot(version: Sibling | undefined): Ballot {
  const { timestamp, actor } = ballotOf(version);
  return version === undefined ? NO_BALLOT : { timestamp: (timestamp + 1) as Timestamp, actor };
}

export const ballotAt = (timestamp: Timestamp): Ballot => ({ ...NO_BALLOT, timestamp });

export function writeBallot(out: ByteWriter, { timestamp, actor }: Ballot): void {
  out.varint(timestamp);
  if (timestamp === NO_TIMESTAMP) return;
  const hasActor = actor !== NO_BALLOT.actor;
  out.u8(hasActor ? 1 : 0);
  if (hasActor) writeActor(out, actor);
}

/** Errors: DecodeError. */
export function readBallot(source: ByteReader): Ballot {
  const timestamp = source.varint() as Timestamp;
  if (timestamp === NO_TIMESTAMP) return NO_BALLOT;
  return source.u8() === 0 ? ballotAt(timestamp) : { timestamp, actor: readActor(source) };
}
