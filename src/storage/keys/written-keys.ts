import type { Partition } from '../../core/ids.ts';
import { sum } from '../../core/lists.ts';
import { memoized } from '../../core/memoized.ts';
import type { PartitionMap } from '../../core/partition-map.ts';
import type { StateWrite } from '../devices.ts';
import {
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
} from '../state/state-format.ts';
import { KeyDigest, type KeyMark, KeySet } from './key-set.ts';
import { RangeDigests } from './range-digests.ts';

/** What a start has found in the state table. */
export interface FoundKeys {
  readonly sets: PartitionMap<KeySet>;
  /** Undefined for a damaged record. The map is undefined if the table has no valid digests: see `OwnRecord`. */
  readonly digests: ReadonlyMap<Partition, KeyDigest | undefined> | undefined;
}

/**
 * The keys of the objects that were written to the state table, as marks in memory. They tell an object that was never
 * stored, or was removed, from one that the disk has lost: that leaves no bad checksum under its key, would look
 * deleted, and the other owners would delete it too (rule loss-is-noticed).
 *
 * The table holds the number and the digest of each partition's keys, and every commit keeps them true. A start reads
 * all keys, and compares. If just one is missing, the digest yields its mark. Otherwise the partition has `vanished`.
 */
export class WrittenKeys {
  /** Partitions whose keys on disk differ in an unknown way from those written there. */
  readonly vanished = new Set<Partition>();
  /** The partitions that lacked one key at the start. Its mark is in their set. */
  readonly missingAtStart = new Map<Partition, KeyMark>();
  /** The keys whose marks were added or removed for a transaction that has not ended yet. */
  uncommitted: Uint8Array[] = [];
  private readonly sets: PartitionMap<KeySet>;
  private readonly ranges = new Map<Partition, Map<string, RangeDigests>>();
  private changed = new Set<Partition>();

  /** `partitions` are those with a clock. Legacy: early folders have no counts; goes when those need not open. */
  constructor(
    private readonly table: CheckedTable,
    { sets, digests }: FoundKeys,
    partitions: Iterable<Partition>,
  ) {
    this.sets = sets;
    const counts = partitionRecords(table, ALL_COUNTS, readCount);
    for (const partition of new Set([...partitions, ...counts.keys(), ...sets.keys()])) {
      const keys = this.of(partition);
      const written = digests === undefined ? keys.digest : writtenDigest(digests, partition);
      const missing = written?.onlyMissingIn(keys.digest);
      if (missing !== undefined) {
        keys.add(missing);
        this.missingAtStart.set(partition, missing);
      }
      const isCountWrong = counts.has(partition) && counts.get(partition) !== keys.size;
      const hasVanished = isCountWrong || written?.equals(keys.digest) !== true;
      if (hasVanished) this.vanished.add(partition);
      if (hasVanished || digests === undefined || !counts.has(partition)) this.changed.add(partition);
    }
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

  get hasTombstones(): boolean {
    return [...this.sets.values()].some(({ tombstones }) => tombstones > 0);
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
    const keys = this.of(partition);
    const byJob = this.ranges.get(partition);
    if (before !== undefined && keys.delete(objectMark(before)))
      for (const ranges of byJob?.values() ?? []) ranges.delete(before);
    if (after !== undefined) {
      keys.add(objectMark(after));
      for (const ranges of byJob?.values() ?? []) ranges.add(after);
      this.uncommitted.push(after);
    }
    if (before !== undefined && before !== after) this.uncommitted.push(before);
    this.changed.add(partition);
  }

  /** Call it when the table has all that {@link WrittenKeys.replace} has noted. */
  onCommitted(): void {
    this.uncommitted = [];
  }

  /** Removes the mark of an object whose key is not known. */
  forget(partition: Partition, mark: KeyMark): void {
    this.of(partition).delete(mark);
    this.ranges.delete(partition);
    this.changed.add(partition);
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

  /** The numbers and digests that have changed since the last call, and the numbers of `partitions`. */
  writes(partitions: Iterable<Partition>, vanished: ReadonlySet<Partition>): readonly StateWrite[] {
    const { table, changed } = this;
    this.changed = new Set();
    const counts = Array.from(new Set([...changed, ...partitions]), (partition) =>
      table.entry(countKey(partition), countValue(vanished.has(partition) ? undefined : this.countIn(partition))),
    );
    const digests = Array.from(changed, (one) => table.entry(digestKey(one), digestValue(this.of(one).digest)));
    return [...counts, ...digests];
  }
}

export function storedDigests(table: CheckedTable): ReadonlyMap<Partition, KeyDigest | undefined> {
  return partitionRecords(table, ALL_DIGESTS, (value) => new KeyDigest(...readDigest(value)));
}

/** A partition without a digest has never had a key. Undefined if its digest is damaged. */
export function writtenDigest(digests: NonNullable<FoundKeys['digests']>, partition: Partition): KeyDigest | undefined {
  return digests.has(partition) ? digests.get(partition) : new KeyDigest();
}

function partitionRecords<T>(table: CheckedTable, bounds: Bounds, read: (value: Uint8Array) => T) {
  const records = new Map<Partition, T | undefined>();
  for (const { key, value } of table.range(bounds, 'the counts and digests of keys'))
    if (isPartitionKey(key)) records.set(keyPartition(key), value && read(value));
  return records;
}
