import type { Partition } from '../../core/ids.ts';
import { sum } from '../../core/lists.ts';
import { memoized } from '../../core/memoized.ts';
import { PartitionMap } from '../../core/partition-map.ts';
import type { StateWrite } from '../devices.ts';
import {
  ALL_CLOCKS,
  ALL_COUNTS,
  ALL_DIGESTS,
  type Bounds,
  type CheckedTable,
  countKey,
  countValue,
  digestKey,
  digestValue,
  isPartitionKey,
  keyPartition,
  objectBounds,
  objectMark,
  readCount,
  readDigest,
  tableRecordOf,
} from '../state/state-format.ts';
import { KeyDigest, type KeyMark, KeySet } from './key-set.ts';
import { RangeDigests } from './range-digests.ts';
import { CHANGE_BYTES, type MarkChange, StoredMarks } from './stored-marks.ts';

/**
 * The keys of the objects that were written to the state table, as marks in memory. They tell an object that was never
 * stored, or was removed, from one that the disk has lost: that leaves no bad checksum under its key, would look
 * deleted, and the other owners would delete it too (rule loss-is-noticed).
 *
 * The table holds the marks, the number and the digest of each partition's keys, and every commit keeps them true. If
 * the marks do not match at a start, the keys are read. If just one is missing, the digest yields its mark, so that one
 * flipped bit does no more harm during an upgrade than at other times. Otherwise the partition has `vanished`.
 */
export class WrittenKeys {
  /** Partitions whose keys on disk differ in an unknown way from those written there. */
  readonly vanished = new Set<Partition>();
  /** The keys whose marks were added or removed for a transaction that has not ended yet. */
  uncommitted: Uint8Array[] = [];
  private readonly sets = new PartitionMap<KeySet>();
  private readonly stored = new Map<Partition, StoredMarks>();
  private readonly ranges = new Map<Partition, Map<string, RangeDigests>>();
  private changed = new Map<Partition, MarkChange[]>();
  /** As the start has found them. Undefined for a damaged record. */
  private readonly counts: ReadonlyMap<Partition, number | undefined>;
  /** Likewise. The map is undefined if the table has no valid digests: see `TableRecord`. */
  private readonly digests: ReadonlyMap<Partition, KeyDigest | undefined> | undefined;

  /** Loads the stored marks. Unless `isComplete`, {@link WrittenKeys.adopt} must follow. */
  constructor(private readonly table: CheckedTable) {
    this.counts = partitionRecords(table, ALL_COUNTS, readCount);
    const digests = partitionRecords(table, ALL_DIGESTS, (value) => new KeyDigest(...readDigest(value)));
    this.digests = tableRecordOf(table)?.hasDigests ? digests : undefined;
    const clocks = partitionRecords(table, ALL_CLOCKS, () => true);
    for (const partition of new Set([...clocks.keys(), ...this.counts.keys(), ...digests.keys()])) {
      const marks = this.storedOf(partition);
      const keys = marks.load();
      marks.isStale = !this.isDescribed(partition) || this.differs(partition, keys);
      if (!marks.isStale) this.sets.set(partition, keys);
    }
  }

  get isComplete(): boolean {
    return this.digests !== undefined && [...this.stored.values()].every(({ isStale }) => !isStale);
  }

  /** Takes the keys that were found in the table, for the partitions whose marks could not be loaded. */
  adopt(found: PartitionMap<KeySet>): void {
    for (const partition of new Set([...this.stored.keys(), ...found.keys()])) {
      if (this.sets.get(partition) !== undefined) continue;
      const keys = found.get(partition) ?? new KeySet();
      const missing = this.digests?.get(partition)?.onlyMissingIn(keys.digest);
      if (missing !== undefined) keys.add(missing);
      this.sets.set(partition, keys);
      this.storedOf(partition).isStale = true;
      const hasVanished = this.differs(partition, keys);
      if (hasVanished) this.vanished.add(partition);
      if (hasVanished || !this.isDescribed(partition)) this.changed.set(partition, []);
    }
  }

  /** Whether the keys contradict the digest that the start has found. A partition without one has never had a key. */
  hasOtherDigest(partition: Partition, { digest }: KeySet): boolean {
    const { digests } = this;
    if (digests === undefined) return false;
    return (digests.has(partition) ? digests.get(partition) : new KeyDigest())?.equals(digest) !== true;
  }

  private differs(partition: Partition, keys: KeySet): boolean {
    const isCountWrong = this.counts.has(partition) && this.counts.get(partition) !== keys.size;
    return isCountWrong || this.hasOtherDigest(partition, keys);
  }

  /** Restored backups and early folders have no counts or no digests. */
  private isDescribed(partition: Partition): boolean {
    return this.digests !== undefined && this.counts.has(partition);
  }

  storedOf(partition: Partition): StoredMarks {
    return memoized(this.stored, partition, () => new StoredMarks(this.table, partition));
  }

  of(partition: Partition): KeySet {
    let keys = this.sets.get(partition);
    if (keys === undefined) {
      keys = new KeySet();
      this.sets.set(partition, keys);
    }
    return keys;
  }

  has(partition: Partition, mark: KeyMark): boolean {
    return this.sets.get(partition)?.has(mark) === true;
  }

  countIn(partition: Partition): number {
    return this.sets.get(partition)?.size ?? 0;
  }

  get partitions(): Iterable<Partition> {
    return this.sets.keys();
  }

  get total(): number {
    return sum(Array.from(this.sets.values(), ({ size }) => size));
  }

  hasTombstonesIn(partition: Partition): boolean {
    return (this.sets.get(partition)?.tombstones ?? 0) > 0;
  }

  /** Divides the bytes among the partitions by their numbers of objects. */
  portions(bytes: number): ReadonlyMap<Partition, number> {
    const { total } = this;
    const portionOf = (partition: Partition): number => Math.round((bytes * this.countIn(partition)) / (total || 1));
    return new Map(Array.from(this.partitions, (partition) => [partition, portionOf(partition)]));
  }

  /** Notes an object that is about to be written to the table, moved within it, or removed from it, by its keys there. */
  replace(partition: Partition, before: Uint8Array | undefined, after: Uint8Array | undefined): void {
    // What a write replaces may be a record that damage has given this key, and that has no mark.
    if (before === after && (after === undefined || this.has(partition, objectMark(after)))) return;
    const byJob = this.ranges.get(partition);
    if (before !== undefined && this.change(partition, -objectMark(before)))
      for (const ranges of byJob?.values() ?? []) ranges.delete(before);
    if (after !== undefined) {
      this.change(partition, objectMark(after));
      for (const ranges of byJob?.values() ?? []) ranges.add(after);
      this.uncommitted.push(after);
    }
    if (before !== undefined && before !== after) this.uncommitted.push(before);
  }

  /** False if a mark to remove is not there. */
  private change(partition: Partition, change: MarkChange): boolean {
    if (change > 0) this.of(partition).add(change);
    else if (!this.of(partition).delete(-change)) return false;
    memoized(this.changed, partition, (): MarkChange[] => []).push(change);
    return true;
  }

  /** Call it when the table has all that {@link WrittenKeys.replace} has noted. */
  onCommitted(): void {
    this.uncommitted = [];
  }

  /** Removes the mark of an object whose key is not known. */
  forget(partition: Partition, mark: KeyMark): void {
    this.change(partition, -mark);
    this.ranges.delete(partition);
  }

  /** Whether marks have changed since the last call of {@link WrittenKeys.writes}. */
  get hasChanges(): boolean {
    return this.changed.size > 0;
  }

  /** They are kept up to date until they are dropped. Each job has its own, so that none undoes another's steps. */
  rangesOf(partition: Partition, job: string): RangeDigests {
    const byJob = memoized(this.ranges, partition, () => new Map<string, RangeDigests>());
    return memoized(byJob, job, () => new RangeDigests(objectBounds(partition), this.of(partition).digest));
  }

  dropRanges(partition: Partition, job: string): void {
    const byJob = this.ranges.get(partition);
    if (byJob?.delete(job) && byJob.size === 0) this.ranges.delete(partition);
  }

  /** The marks, numbers and digests that have changed since the last call, and the numbers of `partitions`. */
  writes(partitions: Iterable<Partition>, vanished: ReadonlySet<Partition>): readonly StateWrite[] {
    const { table, changed } = this;
    this.changed = new Map();
    const counts = Array.from(new Set([...changed.keys(), ...partitions]), (partition) =>
      table.entry(countKey(partition), countValue(vanished.has(partition) ? undefined : this.countIn(partition))),
    );
    const digests = Array.from(changed.keys(), (one) => table.entry(digestKey(one), digestValue(this.of(one).digest)));
    return [...counts, ...digests, ...[...changed].flatMap(([one, changes]) => this.storedOf(one).append(changes))];
  }

  /** The next partitions whose stored marks need a rewrite, up to the one that brings them to `bytesMax`. */
  dueRewrites(bytesMax: number): { readonly partitions: readonly Partition[]; readonly bytes: number } {
    const partitions: Partition[] = [];
    let bytes = 0;
    for (const [partition, marks] of this.stored) {
      if (bytes >= bytesMax || !marks.needsRewrite(this.of(partition))) continue;
      partitions.push(partition);
      bytes += CHANGE_BYTES * this.countIn(partition);
    }
    return { partitions, bytes };
  }

  /** Call it between checkpoints. It skips partitions that are ahead of the table. False if nothing was rewritten. */
  async rewrite(
    partitions: readonly Partition[],
    pause: () => Promise<void>,
    commit: (batch: StateWrite[]) => Promise<boolean>,
  ): Promise<boolean> {
    const rewrites: { partition: Partition; marks: StoredMarks; writes: StateWrite[] }[] = [];
    for (const partition of partitions)
      if (!this.changed.has(partition))
        rewrites.push({ partition, ...(await this.storedOf(partition).rewritten(this.of(partition), pause)) });
    if (rewrites.length === 0 || !(await commit(rewrites.flatMap(({ writes }) => writes)))) return false;
    for (const { partition, marks } of rewrites) this.stored.set(partition, marks);
    return true;
  }
}

function partitionRecords<T>(table: CheckedTable, bounds: Bounds, read: (value: Uint8Array) => T) {
  const records = new Map<Partition, T | undefined>();
  for (const { key, value } of table.range(bounds, 'the counts and digests of keys'))
    if (isPartitionKey(key)) records.set(keyPartition(key), value && read(value));
  return records;
}
