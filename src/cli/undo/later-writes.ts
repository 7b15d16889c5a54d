import { setTimeout } from 'node:timers/promises';
import { dotsIn } from '../../core/causality/dot-set.ts';
import type { ObjectKey, Partition } from '../../core/ids.ts';
import { isInRange, type KeyRange } from '../../core/key-range.ts';
import { isTombstoneRecord } from '../../core/versions/tombstone.ts';
import type { BackedUpKeys } from '../../features/backups/backed-up-keys.ts';
import type { Change, TimedChange } from '../../features/backups/changes/change-format.ts';
import { KeyWriters, type RecordedWrite } from '../../features/backups/changes/key-writers.ts';
import type { Entry } from '../../features/backups/folders/chain-files.ts';
import { type FolderReader, isOfItsNode } from '../../features/backups/folders/follower-folder.ts';
import { FRESH_MS, Moments, NEXT_POLL_MS } from '../../features/backups/folders/moments.ts';
import { DELTAS, decodeHint, HINTS, parseDeltaKey, parseHintKey } from '../../replication/replica/hints/hint-format.ts';
import { FolderTail } from './folder-tail.ts';
import { type Gaps, gapsIn, partitionsWithGaps } from './gaps.ts';

/** Clients count as still writing to a key for this long. */
export const QUIET_MS = 10_000;
const REREAD_MS = 100;

export interface Until {
  readonly atMs: number;
  readonly keys: BackedUpKeys;
}

/**
 * Who has written the keys of some ranges since `--until`, as far as the folder shows it. A key that is missing does not
 * show that it was deleted again, but the nodes' changes do. Errors of all methods: FatalError, if a file is damaged.
 */
export class LaterWrites {
  readonly writers: KeyWriters;
  readonly startMs = Date.now();
  /** The keys that were written within {@link QUIET_MS} before the start, before the moment too. */
  readonly recent = new Set<ObjectKey>();
  /** All nodes that the follower reaches are read up to this time, and a majority of each partition's owners. */
  coveredMs = 0;
  private readonly tail: FolderTail;
  private gaps: Gaps = new Map();
  private moments: Moments | undefined;
  private reading: Promise<void> | undefined;
  private incomplete: ReadonlySet<Partition> = new Set();

  /** `undo`: the id of this undo. */
  constructor(
    private readonly reader: FolderReader,
    private readonly until: Until,
    private readonly ranges: readonly KeyRange[],
    undo: string,
  ) {
    this.writers = new KeyWriters((partition, dot) => until.keys.hasSeen(partition, dot), undo);
    this.tail = new FolderTail(Math.min(until.atMs, this.recentMs), reader.checksum32);
    for (const range of ranges)
      for (const { partition, writes } of until.keys.hintsOf(range))
        this.writers.exempt(partition, dotsIn(writes.dots));
  }

  /** False if a write that a majority has acknowledged since the moment may be missing. */
  isCompleteFor(partition: Partition): boolean {
    return !this.incomplete.has(partition);
  }

  get isRecentComplete(): boolean {
    return this.incompleteSince(Math.max(this.until.atMs, this.recentMs)).size === 0;
  }

  /** Reads the folder's new end. */
  read(): Promise<void> {
    this.reading ??= this.readOn().finally(() => {
      this.reading = undefined;
    });
    return this.reading;
  }

  private async readOn(): Promise<void> {
    const { reader, writers } = this;
    const isFirst = this.moments === undefined;
    const moments = await Moments.read(reader);
    const freshMs = moments.readMs - FRESH_MS;
    if (isFirst) writers.settle(freshMs);
    // A dot's mark may be in the changes of another node.
    await this.tail.read(moments.chains, [
      (entry, changes) => this.takeMarks(entry, changes),
      (entry, changes) => this.takeChanges(entry, changes, isFirst),
    ]);
    writers.settle(freshMs);
    this.gaps = await gapsIn(moments.chains, freshMs, reader.checksum32);
    this.moments = moments;
    this.incomplete = this.incompleteSince(this.until.atMs);
    this.coveredMs = coveredMsOf(moments);
  }

  /** The time now, or that of the folder's end, if the follower's clock is so far ahead of this one. */
  async nowMs(): Promise<number> {
    const nowMs = Date.now();
    await this.read();
    return Math.max(nowMs, this.coveredMs);
  }

  /** Reads until the condition holds. False if the follower does not get that far. */
  async readUntil(condition: () => boolean): Promise<boolean> {
    for (let [reachedMs, endMs] = [-1, 0]; !condition(); await this.read()) {
      if (this.coveredMs > reachedMs) [reachedMs, endMs] = [this.coveredMs, performance.now() + FRESH_MS];
      if (performance.now() > endMs) return false;
      await setTimeout(REREAD_MS);
    }
    return true;
  }

  private get recentMs(): number {
    return this.startMs - QUIET_MS;
  }

  private incompleteSince(sinceMs: number): ReadonlySet<Partition> {
    return partitionsWithGaps(this.gaps, this.moments?.after(this.until.atMs - 1) ?? [], sinceMs);
  }

  private takeMarks({ startMs }: Entry, changes: readonly TimedChange[]): void {
    for (const { ms, timestamp, change } of changes)
      if (change.kind === 'mark' && this.isWanted(change.key))
        this.writers.takeMark(change, { timestamp, ms: startMs + ms });
  }

  private takeChanges({ startMs }: Entry, changes: readonly TimedChange[], notesRecent: boolean): void {
    const { writers, until, recentMs } = this;
    for (const { ms, timestamp, change } of changes) {
      const at = { timestamp, ms: startMs + ms };
      if (change.kind === 'delete-request' && at.ms > until.atMs && this.isWanted(change.key))
        writers.takeDeclared(change.key, at);
      for (const write of this.writesIn(change)) {
        writers.takeChange(write, at);
        if (notesRecent && at.ms >= recentMs && write.dots.length > 0) this.recent.add(write.key);
      }
    }
  }

  /** With those that a fallback has acknowledged, and that no owner may have yet. */
  private *writesIn(change: Change): Generator<RecordedWrite, void> {
    if (change.kind === 'splice' && this.isWanted(change.key)) yield change;
    if (change.kind === 'object' && this.isWanted(change.key))
      yield { ...change, leavesTombstones: change.object === undefined || isTombstoneRecord(change.object) };
    for (const { key: name, value } of change.kind === 'meta' ? change.changes : []) {
      const hint = name.startsWith(DELTAS) ? parseDeltaKey(name).hint : name;
      if (value === undefined || !hint.startsWith(HINTS) || !this.isWanted(parseHintKey(hint).key)) continue;
      const { kind, partition, writes } = decodeHint(value);
      if (kind === 'required') yield { partition, key: parseHintKey(hint).key, dots: [...dotsIn(writes.dots)] };
    }
  }

  private isWanted(key: ObjectKey): boolean {
    return this.ranges.some((range) => isInRange(range, key));
  }
}

function coveredMsOf({ chains, latestMs = 0 }: Moments): number {
  const ends = new Map(chains.filter(isOfItsNode).map(({ node, summary }) => [node, summary.last?.toMs ?? 0]));
  return Math.min(latestMs, ...[...ends.values()].filter((endMs) => endMs > latestMs - NEXT_POLL_MS));
}
