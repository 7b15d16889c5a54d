import { DecodeError } from '../../../core/bytes.ts';
import { applyCommand } from '../../../core/cluster/apply-command.ts';
import type { ClusterState } from '../../../core/cluster/cluster-state.ts';
import type { Command } from '../../../core/cluster/command.ts';
import { type LogIndex, logIndex, type MemberNumber, type Term } from '../../../core/ids.ts';
import { invariant } from '../../../core/invariant.ts';
import type { Ready } from '../../../core/raft/raft-node.ts';
import type { Entry, HardState, RaftId, Snapshot, StoredState } from '../../../core/raft/types.ts';
import type { Sequence, Store } from '../../../platform/contracts/ports.ts';
import type { MetaChange } from '../../../platform/contracts/store-change.ts';
import { pack, unpack } from '../../../platform/encoding/message-pack.ts';
import { cannotRead, decodeCommand, decodeState, recordIn } from './command-codec.ts';

const HARD_STATE = 'raft/hard';
const SNAPSHOT = 'raft/snapshot';
const ENTRIES = 'raft/entry/';
/** See `TermHistory`. It goes with the log that it describes. */
export const TERMS = 'raft/terms';
/** Padded, so that keys sort by index. */
const INDEX_DIGITS = 12;

/** Raft's term, vote, log and snapshot, as meta records of the store. Each method is atomic (rule atomic-snapshot). */
export class RaftStorage {
  /** The indexes of the stored entries, both ends included; none when `last < first`. */
  private first: LogIndex = logIndex(1);
  private last: LogIndex = logIndex(0);

  constructor(private readonly store: Store) {}

  /** Undefined if the store never took part in a group. */
  load(): StoredState | undefined {
    const hardState = recordIn<HardState>(this.store, HARD_STATE);
    const snapshot = recordIn<Snapshot>(this.store, SNAPSHOT);
    if (hardState === undefined || snapshot === undefined) return undefined;
    const entries = this.store.metaWithPrefix(ENTRIES).map(({ value }): Entry => unpack(value));
    const gap = entries.find(({ index }, i) => index !== (entries[0]?.index ?? 0) + i);
    invariant(gap === undefined, `stored entry ${gap?.index} follows a gap`);
    this.first = entries[0]?.index ?? logIndex(snapshot.index + 1);
    this.last = entries.at(-1)?.index ?? snapshot.index;
    return { hardState, snapshot, entries };
  }

  /** Replaces everything stored by an initial state, atomically with the `others` changes. */
  create(state: StoredState, others: readonly MetaChange[] = []): Sequence {
    const removed = [{ key: TERMS, value: undefined }, ...this.removeEntries(this.first, this.last)];
    this.first = logIndex(state.snapshot.index + 1);
    this.last = state.snapshot.index;
    return this.store.applyMeta([...removed, ...startingRecords(state), ...others]);
  }

  removal(): readonly MetaChange[] {
    const removed = [SNAPSHOT, HARD_STATE, TERMS].map((key): MetaChange => ({ key, value: undefined }));
    return [...removed, ...this.removeEntries(this.first, this.last)];
  }

  /** Writes the stored part of a `Ready`. Returns 0 if there is none. */
  save({ snapshot, entries, hardState }: Pick<Ready, 'snapshot' | 'entries' | 'hardState'>): Sequence {
    const changes: MetaChange[] = [];
    if (snapshot !== undefined) {
      changes.push(...this.removeEntries(this.first, this.last), put(SNAPSHOT, snapshot));
      this.first = logIndex(snapshot.index + 1);
      this.last = snapshot.index;
    }
    const from = entries[0]?.index;
    if (from !== undefined) {
      invariant(from <= this.last + 1, 'the log has no gaps');
      const to = logIndex(from + entries.length - 1);
      for (const entry of entries) changes.push(put(entryKey(entry.index), entry));
      changes.push(...this.removeEntries(logIndex(to + 1), this.last));
      this.last = to;
    }
    if (hardState !== undefined) changes.push(put(HARD_STATE, storable(hardState)));
    return changes.length === 0 ? 0 : this.store.applyMeta(changes);
  }

  /** Stores a snapshot that was created here, and removes the entries before `firstKept`. */
  compact(snapshot: Snapshot, firstKept: LogIndex): Sequence {
    const removed = this.removeEntries(this.first, logIndex(firstKept - 1));
    this.first = logIndex(Math.max(this.first, firstKept));
    return this.store.applyMeta([put(SNAPSHOT, snapshot), ...removed]);
  }

  private removeEntries(from: LogIndex, to: LogIndex): MetaChange[] {
    const changes: MetaChange[] = [];
    for (let index: number = from; index <= to; index++) {
      changes.push({ key: entryKey(logIndex(index)), value: undefined });
    }
    return changes;
  }
}

/** The records of a node that starts from this state, with an empty log. */
export function startingRecords({ snapshot, hardState }: StoredState): readonly MetaChange[] {
  return [put(SNAPSHOT, snapshot), put(HARD_STATE, storable(hardState))];
}

function put(key: string, value: unknown): MetaChange {
  return { key, value: pack(value) };
}

function entryKey(index: LogIndex): string {
  return `${ENTRIES}${String(index).padStart(INDEX_DIGITS, '0')}`;
}

function storable({ term, vote, commit }: HardState): { term: Term; vote?: HardState['vote']; commit: LogIndex } {
  return vote === undefined ? { term, commit } : { term, vote, commit };
}

/** The latest cluster state that a store knows to be committed. Errors: as {@link commandIn}. */
export function committedStateIn(store: Store): ClusterState | undefined {
  const stored = new RaftStorage(store).load();
  return stored && clusterStateIn(stored, stored.hardState.commit);
}

/** The cluster state after the entry `upTo`; undefined if there was no cluster yet. Errors: as {@link commandIn}. */
export function clusterStateIn({ snapshot, entries }: StoredState, upTo: LogIndex): ClusterState | undefined {
  const wanted = entries.filter(({ index }) => index > snapshot.index && index <= upTo);
  return stateAfter(snapshotState(snapshot), wanted);
}

export function stateAfter(before: ClusterState | undefined, entries: readonly Entry[]): ClusterState | undefined {
  let state = before;
  for (const entry of entries) {
    const command = commandIn(entry);
    if (command !== undefined) state = applyCommand(state, command, entry.index).state;
  }
  return state;
}

export function snapshotState({ data }: StoredState['snapshot']): ClusterState | undefined {
  return data.length === 0 ? undefined : decodeState(data);
}

/**
 * The entry's command; undefined for the empty entry that begins a term. Errors: FatalError (2) for an unknown command,
 * because a node that skipped it would have another state than the others.
 */
export function commandIn({ index, data }: Entry): Command | undefined {
  if (data.length === 0) return undefined;
  try {
    return decodeCommand(data);
  } catch (cause) {
    if (!(cause instanceof DecodeError)) throw cause;
    throw cannotRead(`entry ${index} of the metadata log`, { cause });
  }
}

/** A member's latest start, as a node knows it. */
export interface KnownStart {
  readonly number: MemberNumber;
  /** Empty if the member has had no incarnation under its current Raft id. */
  readonly start: string;
  /** The incarnation of that start. */
  readonly grant: LogIndex;
  /** If it is greater than a folder's own, another folder has replaced that one. */
  readonly raft: RaftId;
}

export interface MetadataLogLimits {
  /** Applied entries since the last snapshot. */
  readonly compactAfter: number;
  /** Entries kept before the snapshot, for followers that lag behind a little. */
  readonly entriesBehind: number;
}

export const METADATA_LOG: MetadataLogLimits = { compactAfter: 1000, entriesBehind: 100 };
