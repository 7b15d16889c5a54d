import { type LogIndex, logIndex, type Term, term } from '../ids.ts';

declare const brand: unique symbol;

/**
 * A server of the group, from 1. It names one log, not one machine: a node whose log was lost or rolled back comes back
 * under a new id (rule new-id-after-loss), because it cannot keep the votes and acknowledgements that it gave under the
 * old one.
 */
export type RaftId = number & { readonly [brand]: 'RaftId' };

export const raftId = (number: number): RaftId => number as RaftId;

/** Two logs that hold an entry with the same id agree on everything before it (log matching, Raft 5.3). */
export interface EntryId {
  readonly index: LogIndex;
  readonly term: Term;
}

/** `data` is opaque to Raft, and empty in the entry with which a leader begins its term. */
export interface Entry extends EntryId {
  readonly data: Uint8Array;
}

/**
 * Voters count towards quorums; learners only receive the log. During a joint configuration, `outgoing` holds the
 * previous voters, and every decision needs a majority of both sets. The metadata group leaves it empty, because it
 * changes one voter at a time (rule one-voter-at-a-time).
 */
export interface Configuration {
  readonly voters: readonly RaftId[];
  readonly outgoing: readonly RaftId[];
  readonly learners: readonly RaftId[];
}

/** Replaces the log up to and including `index` (rule atomic-snapshot). `data` is the state machine's. */
export interface Snapshot extends EntryId {
  readonly configuration: Configuration;
  readonly data: Uint8Array;
}

/** `vote` is the candidate that this node voted for in `term`. */
export interface HardState {
  readonly term: Term;
  readonly vote: RaftId | undefined;
  readonly commit: LogIndex;
}

/** All that a node keeps on disk. `entries` have no gaps; those up to the snapshot's index are ignored. */
export interface StoredState {
  readonly hardState: HardState;
  readonly snapshot: Snapshot;
  readonly entries: readonly Entry[];
}

const FIRST: EntryId = { index: logIndex(1), term: term(1) };

/**
 * The state from which every founder of a group starts. All need the same configuration and data. The snapshot is at
 * index 1 or later, so that a node that joins with an empty log is sent it, and the configuration with it.
 */
export function foundingState(configuration: Configuration, data: Uint8Array, at: EntryId = FIRST): StoredState {
  const hardState = { term: at.term, vote: undefined, commit: at.index };
  return { hardState, snapshot: { ...at, configuration, data }, entries: [] };
}

/** The state from which a node starts that joins an existing group: an empty log. The leader sends it the rest. */
export function joiningState(): StoredState {
  const nobody = { voters: [], outgoing: [], learners: [] };
  return foundingState(nobody, new Uint8Array(0), { index: logIndex(0), term: term(0) });
}
