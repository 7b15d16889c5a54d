import { bucketOf, compareKeys, type ObjectKey, type Partition } from '../core/ids.ts';
import { PartitionMap } from '../core/partition-map.ts';
import {
  bytesIn,
  type Counts,
  NO_COUNTS,
  NO_WEIGHT,
  reweighed,
  sameCounts,
  type Weight,
  weightOf,
} from '../core/reduction/weight.ts';
import type { BucketCounts, BytesListener, CountedBucket, Recount } from '../platform/contracts/ports.ts';
import type { StateWrite } from './devices.ts';
import { CountTable } from './state/count-table.ts';
import { storedBytes } from './state/lmdb-file.ts';
import type { CheckedTable } from './state/state-format.ts';

/** The counts of one bucket in one partition. */
interface Row {
  /** After all changes of its memtable. */
  current: Counts;
  /** Before them. A checkpoint advances it with each object that it writes. */
  written: Counts;
}

/** The rows that belong to one memtable. */
class ChangedRows {
  readonly rows = new PartitionMap<Map<string, Row>>();
  readonly recounted = new Set<Partition>();
  size = 0;

  add(partition: Partition, bucket: string, counts: Counts): Row {
    const row = { current: counts, written: counts };
    this.rows.set(partition, (this.rows.get(partition) ?? new Map<string, Row>()).set(bucket, row));
    this.size++;
    return row;
  }
}

/** A recount in progress: the counts of the objects up to `lastKey`, including changes since they were read. */
interface Tally {
  readonly counts: Map<string, Counts>;
  lastKey: ObjectKey | undefined;
}

const ROW_MEMORY_BYTES = 200;
const ROW_STORED_BYTES = storedBytes(32);

/**
 * The keys and bytes of each bucket in each partition. The state table has a row for each pair that is not empty.
 * Memory holds only the rows that have changed since the last checkpoint.
 *
 * 1. Every transaction leaves the rows true for the objects in the table (rule atomic-counts). So the log needs no
 *    record of them: its replay changes them like any write.
 * 2. Otherwise the partition is *stale*, and the table says so. That happens if an object has vanished, if an object
 *    is unreadable when it is replaced, if a row is damaged, and if the folder comes from a backup or an earlier release.
 * 3. A recount corrects the rows. The partition stays stale on disk until a checkpoint has written all of them.
 */
export class StoredCounts implements BucketCounts {
  private readonly table: CountTable;
  private readonly stale: Set<Partition>;
  private readonly tallies = new Map<Partition, Tally>();
  private active = new ChangedRows();
  private frozen: ChangedRows | undefined;
  /** Rows that the checkpoint has advanced since its last transaction. */
  private readonly advanced = new Map<Row, readonly [Partition, string]>();
  private listener: BytesListener | undefined;

  /** `used`: all partitions that have ever had an object. */
  constructor(table: CheckedTable, generation: number, used: Iterable<Partition>) {
    this.table = new CountTable(table, generation, used);
    this.stale = new Set(this.table.stale);
  }

  isExact(partition: Partition): boolean {
    return !this.stale.has(partition);
  }

  of(partition: Partition, bucket: string): Counts {
    const row = this.active.rows.get(partition)?.get(bucket) ?? this.frozen?.rows.get(partition)?.get(bucket);
    if (row !== undefined) return row.current;
    const counts = this.table.read(partition, bucket);
    if (counts === undefined) this.invalidate(partition);
    return counts ?? NO_COUNTS;
  }

  after(partition: Partition, after: string | undefined, limit: number): readonly CountedBucket[] {
    const recent = this.recentRows(partition);
    const found: CountedBucket[] = [];
    for (const { bucket, counts } of this.table.range(partition, after)) {
      if (recent.has(bucket)) continue;
      if (counts === undefined) this.invalidate(partition);
      else if (found.push({ bucket, counts }) === limit) break;
    }
    for (const [bucket, { current }] of recent)
      if ((after === undefined || bucket > after) && !sameCounts(current, NO_COUNTS))
        found.push({ bucket, counts: current });
    return found.sort((a, b) => compareKeys(a.bucket, b.bucket)).slice(0, limit);
  }

  listen(listener: BytesListener | undefined): void {
    this.listener = listener;
  }

  /** Counts a change of an object. */
  change(partition: Partition, key: ObjectKey, before: Weight, after: Weight): void {
    if (before === after) return;
    const bucket = bucketOf(key);
    const row = this.activeRow(partition, bucket);
    row.current = reweighed(row.current, before, after);
    this.listener?.(partition, bucket, bytesIn(after) - bytesIn(before));
    const tally = this.tallies.get(partition);
    if (tally?.lastKey !== undefined && compareKeys(key, tally.lastKey) <= 0) addTo(tally, bucket, before, after);
  }

  invalidate(partition: Partition): void {
    this.stale.add(partition);
    this.table.markStale(partition);
  }

  /** As `Store.recount`. `onCorrected` is called if the table needs new rows. */
  recount(partition: Partition, onCorrected: () => void): Recount {
    const tally: Tally = { counts: new Map(), lastKey: undefined };
    this.tallies.set(partition, tally);
    const stop = (): boolean => this.tallies.get(partition) === tally && this.tallies.delete(partition);
    return {
      add(key, object) {
        const weight = weightOf(key, object);
        if (weight !== NO_WEIGHT) addTo(tally, bucketOf(key), NO_WEIGHT, weight);
        tally.lastKey = key;
      },
      end: () => {
        if (!stop()) return 'cancelled';
        const wasExact = this.isExact(partition);
        if (!this.correct(partition, tally.counts)) return 'confirmed';
        onCorrected();
        return wasExact ? 'corrected' : 'rebuilt';
      },
      abort() {
        stop();
        tally.counts.clear();
      },
    };
  }

  /** An object with an unknown weight is about to be replaced. A recount may have included it. */
  loseTrack(partition: Partition): void {
    this.invalidate(partition);
    this.tallies.delete(partition);
  }

  /** Returns false if the counts were known to be exact, and are. */
  private correct(partition: Partition, actual: ReadonlyMap<string, Counts>): boolean {
    // An empty bucket has no row. A damaged row has no counts, and is replaced.
    const kept = new Map(Array.from(this.table.range(partition, undefined), ({ bucket, counts }) => [bucket, counts]));
    for (const [bucket, { current }] of this.recentRows(partition)) kept.set(bucket, current);
    for (const bucket of new Set([...actual.keys(), ...kept.keys()])) {
      const had = kept.has(bucket) ? kept.get(bucket) : NO_COUNTS;
      const counts = actual.get(bucket) ?? NO_COUNTS;
      if (had !== undefined && sameCounts(had, counts)) continue;
      this.invalidate(partition);
      this.activeRow(partition, bucket).current = counts;
    }
    if (!this.stale.delete(partition)) return false;
    this.active.recounted.add(partition);
    return true;
  }

  private recentRows(partition: Partition): ReadonlyMap<string, Row> {
    return new Map([...(this.frozen?.rows.get(partition) ?? []), ...(this.active.rows.get(partition) ?? [])]);
  }

  private activeRow(partition: Partition, bucket: string): Row {
    return (
      this.active.rows.get(partition)?.get(bucket) ?? this.active.add(partition, bucket, this.of(partition, bucket))
    );
  }

  /** Whether a checkpoint is needed even if the log has nothing new. */
  get hasCorrections(): boolean {
    return this.active.recounted.size > 0;
  }

  get activeBytes(): number {
    return this.active.size * ROW_MEMORY_BYTES;
  }

  get bytes(): number {
    return (this.active.size + (this.frozen?.size ?? 0)) * ROW_MEMORY_BYTES;
  }

  get storedBytes(): number {
    return (this.active.size + (this.frozen?.size ?? 0)) * ROW_STORED_BYTES;
  }

  freeze(): void {
    this.frozen = this.active;
    this.active = new ChangedRows();
  }

  release(): void {
    this.frozen = undefined;
  }

  /** Counts an object of the frozen memtable that is about to be written to the table. */
  advance(partition: Partition, key: ObjectKey, before: Weight, after: Weight): void {
    if (before === after) return;
    const bucket = bucketOf(key);
    const row = this.frozen?.rows.get(partition)?.get(bucket);
    if (row === undefined) return;
    row.written = reweighed(row.written, before, after);
    this.advanced.set(row, [partition, bucket]);
  }

  /** The number of rows that {@link StoredCounts.writes} would return. */
  get pending(): number {
    return this.advanced.size;
  }

  /** What each transaction of a checkpoint must include. */
  writes(): readonly StateWrite[] {
    const rows = Array.from(this.advanced, ([row, place]) => this.table.write(...place, row.written));
    this.advanced.clear();
    return [...rows, ...this.table.staleWrites()];
  }

  /** Yields the rows that still differ once all objects are written. Only those of stale partitions can. */
  *corrections(): Generator<readonly StateWrite[], void> {
    for (const partition of this.frozen?.rows.keys() ?? [])
      for (const [bucket, row] of this.frozen?.rows.get(partition) ?? []) {
        if (!this.table.stale.has(partition)) break;
        row.written = row.current;
        this.advanced.delete(row);
        yield [this.table.write(partition, bucket, row.current)];
      }
  }

  /** As {@link StoredCounts.writes}, for the last transaction. */
  lastWrites(): readonly StateWrite[] {
    for (const partition of this.frozen?.recounted ?? [])
      if (this.isExact(partition) && !this.active.recounted.has(partition)) this.table.markExact(partition);
    return this.writes();
  }
}

function addTo({ counts }: Tally, bucket: string, before: Weight, after: Weight): void {
  counts.set(bucket, reweighed(counts.get(bucket) ?? NO_COUNTS, before, after));
}
