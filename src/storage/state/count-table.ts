import { ByteReader, ByteWriter } from '../../core/bytes.ts';
import { type Partition, partition as partitionOf } from '../../core/ids.ts';
import { type Counts, NO_COUNTS, sameCounts } from '../../core/reduction/weight.ts';
import { tryStore } from '../../platform/contracts/errors.ts';
import type { StateWrite } from '../devices.ts';
import { bucketRowBounds, bucketRowKey, bucketRowName, type CheckedTable, STALE_COUNTS_KEY } from './state-format.ts';

/**
 * Releases count differently, and must not trust each other's rows. So each way of counting adds an offset to the
 * generation that no real generation reaches: none in 0.6.0, and 2 ** 48 in 0.7.0, which counts receipts too.
 */
const GENERATION_OFFSET = 2 ** 49;

/**
 * The records of `StoredCounts` in the state table: the rows, and the list of stale partitions.
 *
 * The list names the table's generation (see `TableRecord`). Without such a list, all partitions are stale.
 */
export class CountTable {
  private readonly listed: Set<Partition>;
  private isListWritten: boolean;
  private readonly out = new ByteWriter();

  constructor(
    private readonly table: CheckedTable,
    private readonly generation: number,
    used: Iterable<Partition>,
  ) {
    const listed = this.readList();
    this.listed = new Set(listed ?? used);
    this.isListWritten = listed !== undefined;
  }

  /** The partitions that are stale on disk, as of the next transaction. */
  get stale(): ReadonlySet<Partition> {
    return this.listed;
  }

  markStale(partition: Partition): void {
    if (!this.listed.has(partition)) this.isListWritten = false;
    this.listed.add(partition);
  }

  markExact(partition: Partition): void {
    if (this.listed.delete(partition)) this.isListWritten = false;
  }

  /** The list, if it has changed since the last call. */
  staleWrites(): readonly StateWrite[] {
    if (this.isListWritten) return [];
    this.isListWritten = true;
    this.out.reset().varint(GENERATION_OFFSET + this.generation);
    for (const partition of this.listed) this.out.varint(partition);
    return [this.table.entry(STALE_COUNTS_KEY, this.out.view())];
  }

  /** Undefined if the row is unreadable. */
  read(partition: Partition, bucket: string): Counts | undefined {
    return tryStore(() => {
      const value = this.table.get(bucketRowKey(partition, bucket), 'the counts of a bucket');
      return value === undefined ? NO_COUNTS : decodeRow(value);
    });
  }

  /** A damaged row has no counts. Errors: storage-failed. */
  *range(
    partition: Partition,
    after: string | undefined,
  ): Generator<{ readonly bucket: string; readonly counts: Counts | undefined }, void> {
    for (const { key, value } of this.table.range(bucketRowBounds(partition, after), 'the counts of buckets'))
      yield { bucket: bucketRowName(key), counts: value && decodeRow(value) };
  }

  write(partition: Partition, bucket: string, counts: Counts): StateWrite {
    const value = this.out.reset().varint(counts.keys).varint(counts.expiring).varint(counts.bytes).view();
    return this.table.entry(bucketRowKey(partition, bucket), sameCounts(counts, NO_COUNTS) ? undefined : value);
  }

  private readList(): readonly Partition[] | undefined {
    const value = tryStore(() => this.table.get(STALE_COUNTS_KEY, 'the list of stale counts'));
    const source = value && new ByteReader(value);
    if (source?.varint() !== GENERATION_OFFSET + this.generation) return undefined;
    const partitions: Partition[] = [];
    while (source.remaining > 0) partitions.push(partitionOf(source.varint()));
    return partitions;
  }
}

function decodeRow(value: Uint8Array): Counts {
  const source = new ByteReader(value);
  return { keys: source.varint(), expiring: source.varint(), bytes: source.varint() };
}
