import type { Container } from '../../../core/causality/container.ts';
import { difference, type Sibling, type Siblings } from '../../../core/causality/sibling-list.ts';
import { timestampMs } from '../../../core/causality/timestamp.ts';
import { orphanedExpiries } from '../../../core/crdt/expiry-entry.ts';
import { compareKeys, type ObjectKey, type Partition } from '../../../core/ids.ts';
import { arePermanent, dueMsOf, lastTimestamp } from '../../../core/reduction/reduction.ts';
import { statsOf } from '../../../core/versions/sibling-stats.ts';
import type { MetaPage, Store } from '../../../platform/contracts/ports.ts';
import type { MetaChange } from '../../../platform/contracts/store-change.ts';
import { DUE, type DueKey, KEPT, parseRecord, recordOf, timeOf } from './expiry-records.ts';

const READ_ENTRIES = 256;

/** Everything up to `lastRecord` has been returned. */
interface IndexCursor {
  readonly prefix: string;
  lastRecord: string;
  /** No entry up to `lastRecord` has a later time. */
  lastMs: number;
  /** There is nothing after `lastRecord` before this time. */
  nextMs: number;
  /** Whether due entries are left after the last page. */
  hasBacklog: boolean;
  /** The time of the earliest entry that was added behind the cursor during a backlog. */
  missedMs: number | undefined;
}

const newCursor = (prefix: string): IndexCursor => ({
  prefix,
  lastRecord: prefix,
  lastMs: Number.NEGATIVE_INFINITY,
  nextMs: 0,
  hasBacklog: false,
  missedMs: undefined,
});

/** A cursor finishes its backlog first. Otherwise late entries could keep it among those that it has just removed. */
function rewind(cursor: IndexCursor, dueMs: number): void {
  cursor.nextMs = Math.min(cursor.nextMs, dueMs);
  if (dueMs > cursor.lastMs) return;
  const before = cursor.prefix + timeOf(dueMs);
  if (compareKeys(before, cursor.lastRecord) >= 0) return;
  if (cursor.hasBacklog) cursor.missedMs = Math.min(dueMs, cursor.missedMs ?? dueMs);
  else cursor.lastRecord = before;
}

/**
 * The expiry index: keys that have something to be dropped at a known time, ordered by that time. Stale entries are
 * harmless.
 *
 * A cursor continues after the last returned entry: thousands may have been removed since the last checkpoint, and must
 * not be scanned again.
 */
export class ExpiryIndex {
  readonly dueCursor = newCursor(DUE);
  /** For keys that could not be dropped when they were due. */
  readonly retryCursor = newCursor(DUE);
  /** A queue of its own: while a node is unreachable, tombstones pile up, and expired values must not wait for them. */
  readonly tombstoneCursor = newCursor(KEPT);

  /** The entries that {@link ExpiryIndex.remove} may delete: returned by the last `next`, and unchanged since. */
  private returned = new Set<string>();

  /** For each partition, the time by which all postponed entries of expired values are due again. */
  private readonly postponedUntilMs = new Map<Partition, number>();

  constructor(private readonly store: Pick<Store, 'meta' | 'applyMeta' | 'metaAfter'>) {}

  /**
   * Updates the index with each change of a key. {@link ExpiryIndex.onScanned} adds entries that were lost in a crash.
   * Entries of replaced values are removed: a session that lives for a month may be prolonged with every request.
   */
  changed(
    partition: Partition,
    key: ObjectKey,
    before: Container,
    after: Container,
    changed = difference(before.siblings, after.siblings),
  ): void {
    if (arePermanent(changed.removed) && arePermanent(changed.added)) return;
    for (const dueMs of orphanTimesOf(after.siblings)) this.add(partition, key, dueMs);
    this.replace(partition, key, obsoleteTimesOf(changed.removed, after.siblings), dueTimesOf(changed.added));
  }

  /** Removes and adds entries of a key, in one change. No sibling that stays may be due at an `obsolete` time. */
  replace(partition: Partition, key: ObjectKey, obsolete: readonly number[], added: readonly number[]): void {
    const changes: MetaChange[] = [];
    for (const dueMs of obsolete) changes.push({ key: recordOf(partition, key, dueMs), value: undefined });
    for (const dueMs of added) {
      this.rewindTo(dueMs);
      changes.push({ key: recordOf(partition, key, dueMs), value: NO_VALUE });
    }
    if (changes.length === 0) return;
    // An added entry stays even if it was just returned: an expired value may leave a tombstone that is due already.
    if (this.returned.size > 0) for (const change of changes) this.returned.delete(change.key);
    this.store.applyMeta(changes);
  }

  /** Adds missing entries of a stored key, when all are scanned after a start. */
  onScanned(partition: Partition, key: ObjectKey, { siblings }: Container): void {
    for (const dueMs of [...dueTimesOf(siblings), ...orphanTimesOf(siblings)]) {
      if (this.store.meta(recordOf(partition, key, dueMs)) === undefined) this.add(partition, key, dueMs);
    }
  }

  add(partition: Partition, key: ObjectKey, dueMs: number, prefix = DUE): void {
    this.rewindTo(dueMs, prefix);
    this.store.applyMeta([{ key: recordOf(partition, key, dueMs, prefix), value: NO_VALUE }]);
  }

  /** Adds a later entry for a key that was due, so its returned one may go. `hasValue`: it has more than tombstones. */
  postpone({ record, partition, key }: DueKey, untilMs: number, hasValue: boolean): void {
    this.add(partition, key, untilMs, hasValue ? DUE : KEPT);
    this.returned.add(record);
    if (hasValue) this.postponedUntilMs.set(partition, Math.max(untilMs, this.postponedUntilMs.get(partition) ?? 0));
  }

  /** Whether the partition may have expired values that {@link ExpiryIndex.dueBy} does not show. */
  hasPostponedValues(partition: Partition, nowMs: number): boolean {
    return nowMs < (this.postponedUntilMs.get(partition) ?? 0);
  }

  /** All entries that are due and may have a value, without moving a cursor. Errors: storage-failed. */
  *dueBy(nowMs: number): Generator<DueKey, void> {
    for (let after: string | undefined = DUE; after !== undefined; ) {
      const page: MetaPage = this.store.metaAfter(DUE, after, READ_ENTRIES);
      for (const entry of page.keys.map(parseRecord)) {
        if (entry.dueMs > nowMs) return;
        yield entry;
      }
      after = page.resumeAfter;
    }
  }

  /**
   * The next keys that were due by `untilMs`: at most `limit`, the earliest first. However few they are, more may follow
   * until the cursor's `nextMs` is past that time. Errors: storage-failed.
   */
  next(cursor: IndexCursor, untilMs: number, limit: number): readonly DueKey[] {
    if (untilMs < cursor.nextMs) return [];
    const { keys, resumeAfter } = this.store.metaAfter(cursor.prefix, cursor.lastRecord, limit);
    const following = keys.map(parseRecord);
    const due = following.filter(({ dueMs }) => dueMs <= untilMs);
    const later = following[due.length];
    if (later === undefined && resumeAfter !== undefined) {
      cursor.lastRecord = resumeAfter;
      cursor.nextMs = parseRecord(resumeAfter).dueMs;
      cursor.lastMs = cursor.nextMs;
    } else {
      cursor.lastRecord = due.at(-1)?.record ?? cursor.lastRecord;
      cursor.lastMs = due.at(-1)?.dueMs ?? cursor.lastMs;
      cursor.nextMs = later?.dueMs ?? Number.POSITIVE_INFINITY;
    }
    cursor.hasBacklog = Number.isFinite(cursor.nextMs) && cursor.nextMs <= untilMs;
    if (!cursor.hasBacklog && cursor.missedMs !== undefined) {
      rewind(cursor, cursor.missedMs);
      cursor.missedMs = undefined;
    }
    this.returned = new Set(due.map(({ record }) => record));
    return due;
  }

  /** Removes some of the keys that were returned last. Entries that a change has removed or added since are skipped. */
  remove(keys: readonly DueKey[]): void {
    const left = keys.filter(({ record }) => this.returned.has(record));
    if (left.length > 0) this.store.applyMeta(left.map(({ record }) => ({ key: record, value: undefined })));
  }

  /** Moves the cursors back for a new entry that they have passed: a value may have expired before it arrives. */
  private rewindTo(dueMs: number, prefix = DUE): void {
    if (prefix === KEPT) return rewind(this.tombstoneCursor, dueMs);
    rewind(this.dueCursor, dueMs);
    rewind(this.retryCursor, dueMs);
  }
}

function dueTimesOf(siblings: readonly Sibling[]): readonly number[] {
  if (arePermanent(siblings)) return NO_TIMES;
  const times: number[] = [];
  for (const one of collectableOf(siblings)) {
    const dueMs = dueMsOf(one);
    if (dueMs !== undefined) times.push(dueMs);
  }
  return times.length < 2 ? times : [...new Set(times)];
}

/** The times of the removed siblings at which none of those that are `left` is due. */
function obsoleteTimesOf(removed: Siblings, left: Siblings): readonly number[] {
  const times = dueTimesOf(removed);
  if (times.length === 0) return times;
  if (times.length === 1) return collectableOf(left).some((one) => dueMsOf(one) === times[0]) ? NO_TIMES : times;
  const obsolete = new Set(times);
  for (const one of collectableOf(left)) if (obsolete.delete(dueMsOf(one) ?? 0) && obsolete.size === 0) break;
  return [...obsolete];
}

const collectableOf = (siblings: Siblings): Siblings => statsOf(siblings).collectable;

/** What removals have left of a set or map is due at once. */
function orphanTimesOf(siblings: Siblings): readonly number[] {
  const orphans = orphanedExpiries(siblings);
  return orphans.length === 0 ? NO_TIMES : [timestampMs(lastTimestamp(orphans))];
}

const NO_TIMES: readonly number[] = [];

const NO_VALUE = new Uint8Array(0);
