import { type LogIndex, logIndex, type Term, term } from '../ids.ts';
import { invariant } from '../invariant.ts';
import type { Configuration, Entry, EntryId, Snapshot, StoredState } from './types.ts';

/** Added to the length of an entry's data when the bytes of a message are counted. */
const ENTRY_OVERHEAD_BYTES = 16;

/**
 * The log in memory. Other files read its fields, and change them only through its methods.
 *
 *     start <= persisted <= lastIndex      entries up to `start` are compacted
 *     applied <= committed <= lastIndex
 *
 * 1. `committed` never decreases, and entries up to it are never replaced.
 * 2. `persisted` covers only entries that were written to disk and not replaced since.
 * 3. The snapshot covers everything up to `start`, and only committed entries.
 */
export class RaftLog {
  /** The latest snapshot, which is sent to members that need compacted entries. */
  snapshot: Snapshot;
  /** The last entry that is known to be committed: every future leader has it. */
  committed: LogIndex;
  /** The last entry that is on this node's disk. */
  persisted: LogIndex;
  /** The last entry that the state machine has applied. */
  applied: LogIndex;
  /** The entry just before the first of `entries`. */
  private start: EntryId;
  private entries: Entry[];
  /** A received snapshot that no Ready has contained yet. */
  private unsavedSnapshot: Snapshot | undefined;
  /** The next values of `persisted` and `applied`, once the latest Ready is done. */
  private persisting: LogIndex;
  private applying: LogIndex;

  constructor({ snapshot, hardState, entries }: StoredState) {
    this.start = { index: snapshot.index, term: snapshot.term };
    this.snapshot = snapshot;
    this.entries = entries.filter((entry) => entry.index > snapshot.index);
    this.committed = logIndex(Math.max(hardState.commit, snapshot.index));
    this.persisted = this.lastIndex;
    this.persisting = this.lastIndex;
    this.applied = snapshot.index;
    this.applying = snapshot.index;
    invariant(this.committed <= this.lastIndex, 'the stored log reaches the stored commit index');
    invariant(isContiguous(this.start, this.entries), 'the stored log has no gaps');
  }

  get firstIndex(): LogIndex {
    return logIndex(this.start.index + 1);
  }

  get lastIndex(): LogIndex {
    return logIndex(this.start.index + this.entries.length);
  }

  get lastTerm(): Term {
    return this.entries.at(-1)?.term ?? this.start.term;
  }

  /** The size of all uncommitted data, entries of earlier leaders included (rule bounded-replication). */
  get uncommittedBytes(): number {
    return this.between(this.committed, this.lastIndex).reduce((bytes, entry) => bytes + entry.data.length, 0);
  }

  get unapplied(): readonly Entry[] {
    return this.between(this.applied, this.lastIndex);
  }

  /** The term of the entry. Undefined if it is compacted or does not exist yet. */
  termAt(index: LogIndex): Term | undefined {
    if (index === this.start.index) return this.start.term;
    return this.entries[index - this.firstIndex]?.term;
  }

  /** The entries from `from` on, as many as fit into `bytesMax`, but at least one if there is one. */
  entriesFrom(from: LogIndex, bytesMax: number): readonly Entry[] {
    invariant(from >= this.firstIndex, 'only entries that were not compacted are read');
    const first = from - this.firstIndex;
    let end = first;
    for (let bytes = 0; end < this.entries.length; end++) {
      bytes += (this.entries[end]?.data.length ?? 0) + ENTRY_OVERHEAD_BYTES;
      if (bytes > bytesMax && end > first) break;
    }
    return this.entries.slice(first, end);
  }

  /** Whether a log that ends with `last` is at least as up to date as this one (Raft 5.4.1). */
  isUpToDate(last: EntryId): boolean {
    return last.term > this.lastTerm || (last.term === this.lastTerm && last.index >= this.lastIndex);
  }

  appendOwn(entryTerm: Term, data: Uint8Array): LogIndex {
    invariant(entryTerm >= this.lastTerm, 'terms in a log never decrease');
    this.entries.push({ index: logIndex(this.lastIndex + 1), term: entryTerm, data });
    return this.lastIndex;
  }

  /**
   * Adds what follows `previous` in the leader's log, and replaces entries that conflict with it (Raft 5.3).
   * Returns the last index at which both logs are known to match; undefined if this log has no such `previous`.
   * Later entries stay if nothing conflicts: an old message must not remove what a newer one brought.
   */
  appendAfter(previous: EntryId, entries: readonly Entry[]): LogIndex | undefined {
    if (this.termAt(previous.index) !== previous.term) return undefined;
    invariant(isContiguous(previous, entries), 'appended entries have no gaps');
    const isNew = (entry: Entry): boolean => this.termAt(entry.index) !== entry.term;
    const firstNew = entries.findIndex(isNew);
    if (firstNew >= 0) this.replaceFrom(logIndex(previous.index + firstNew), entries.slice(firstNew));
    return logIndex(previous.index + entries.length);
  }

  /**
   * The last entry at or before `index` whose term is at most `atMost`. A log with term `atMost` at `index` can match
   * this one there at the latest (rule fast-log-repair). Term 0 means that the entry is compacted, so its term is
   * unknown.
   */
  findConflictByTerm(index: LogIndex, atMost: Term): EntryId {
    for (let at = index; at > 0; at = logIndex(at - 1)) {
      const found = this.termAt(at);
      if (found === undefined) return { index: at, term: term(0) };
      if (found <= atMost) return { index: at, term: found };
    }
    return { index: logIndex(0), term: term(0) };
  }

  /** Does nothing if `index` is committed already, since messages may be old. */
  commitTo(index: LogIndex): void {
    invariant(index <= this.lastIndex, 'only what is in the log is committed');
    this.committed = logIndex(Math.max(this.committed, index));
  }

  /**
   * Replaces the whole log with a received snapshot. It counts as persisted before it is, which is safe: `persisted`
   * matters only to a leader, and this node cannot be elected before the snapshot is applied.
   */
  restore(snapshot: Snapshot): void {
    invariant(snapshot.index > this.committed, 'a snapshot replaces the log only if it is ahead of it');
    this.start = { index: snapshot.index, term: snapshot.term };
    this.entries = [];
    this.snapshot = snapshot;
    this.unsavedSnapshot = snapshot;
    this.committed = snapshot.index;
    this.persisted = snapshot.index;
    this.persisting = snapshot.index;
  }

  /**
   * Makes the state machine's `data` at `index` the snapshot, and drops the entries up to there. The last `keepEntries`
   * stay, so that a follower that is only a little behind does not need the snapshot. Returns undefined, and changes
   * nothing, if the current snapshot is as new.
   */
  compact(index: LogIndex, configuration: Configuration, data: Uint8Array, keepEntries: number): Snapshot | undefined {
    invariant(index <= this.applied, 'only what was applied is compacted');
    const snapshotTerm = this.termAt(index);
    if (index <= this.snapshot.index || snapshotTerm === undefined) return undefined;
    this.snapshot = { index, term: snapshotTerm, configuration, data };
    const dropped = this.entries.splice(0, Math.max(0, index - keepEntries - this.start.index));
    const last = dropped.at(-1) ?? this.start;
    this.start = { index: last.index, term: last.term };
    return this.snapshot;
  }

  get hasWork(): boolean {
    return this.unsavedSnapshot !== undefined || this.persisted < this.lastIndex || this.applying < this.committed;
  }

  /** The next entries to write and to apply, each once. Call {@link advance} before the next time. */
  takeReady(): { snapshot: Snapshot | undefined; entries: readonly Entry[]; committed: readonly Entry[] } {
    const snapshot = this.unsavedSnapshot;
    const entries = this.between(this.persisted, this.lastIndex);
    const committed = this.between(this.applying, this.committed);
    this.unsavedSnapshot = undefined;
    this.persisting = this.lastIndex;
    this.applying = this.committed;
    return { snapshot, entries, committed };
  }

  advance(): void {
    this.persisted = this.persisting;
    this.applied = this.applying;
  }

  private replaceFrom(keptLast: LogIndex, entries: readonly Entry[]): void {
    invariant(keptLast >= this.committed, 'a committed entry is never replaced');
    this.entries.splice(keptLast - this.start.index);
    for (const entry of entries) this.entries.push(entry);
    // Replaced entries that are being written will reach the disk, but the log no longer holds them.
    this.persisting = logIndex(Math.min(this.persisting, keptLast));
    this.persisted = logIndex(Math.min(this.persisted, keptLast));
  }

  /** The entries in (after, upTo] that are not compacted. */
  private between(after: LogIndex, upTo: LogIndex): readonly Entry[] {
    return this.entries.slice(Math.max(0, after - this.start.index), Math.max(0, upTo - this.start.index));
  }
}

/** Whether the entries follow `previous` without a gap, and their terms never decrease. */
export function isContiguous(previous: EntryId, entries: readonly Entry[]): boolean {
  return entries.every((entry, i) => {
    const { index, term: before } = entries[i - 1] ?? previous;
    return entry.index === index + 1 && entry.term >= before;
  });
}
