/** A partition that a bucket with partition keys has made far larger than the others. Advice, not an outage. */

import { hasPartitionKeys } from '../../core/bucket-name.ts';
import type { NodeId, Partition } from '../../core/ids.ts';
import { sum } from '../../core/lists.ts';
import { tryStore } from '../../platform/contracts/errors.ts';
import type { CoordinatorDeps } from '../../replication/coordinator/coordinator-deps.ts';

export interface LargePartition {
  readonly partition: Partition;
  readonly owners: readonly NodeId[];
  /** The keys and values of one replica. */
  readonly bytes: number;
  /** The median of the node's other partitions. */
  readonly typicalBytes: number;
  /** The largest bucket with partition keys in the partition. */
  readonly bucket: string;
}

/** One bucket must have this much in the partition, and `TYPICAL_TIMES` the size of a typical partition. */
const BYTES_MIN = 64 * 1024 ** 2;
const TYPICAL_TIMES = 10;
/** The counts that one report reads, one for each bucket in each partition. Each takes about 3 us. */
const ROWS_MAX = 8192;
const PARTITION_ROWS_MAX = 1024;
/** Limits a report to 512 partitions: 1,500 blocked the event loop for about 15 ms. */
const PARTITION_ROWS_MIN = 16;

/** Finds the largest such partition among `complete`, the replicas of this node that lack no data. */
export function largePartition(node: CoordinatorDeps, complete: readonly Partition[]): LargePartition | undefined {
  const sizes = tryStore(() => measure(node, complete)) ?? [];
  const [largest] = sizes
    .flatMap(({ rows, ...size }) => rows.filter(({ bucket }) => hasPartitionKeys(bucket)).map((row) => ({ size, row })))
    .sort((a, b) => b.row.counts.bytes - a.row.counts.bytes);
  if (largest === undefined) return undefined;
  const { size, row } = largest;
  const others = sizes.filter(({ partition }) => partition !== size.partition).sort((a, b) => a.bytes - b.bytes);
  const typicalBytes = others[others.length >> 1]?.bytes;
  if (typicalBytes === undefined || row.counts.bytes < Math.max(BYTES_MIN, TYPICAL_TIMES * typicalBytes))
    return undefined;
  const owners = node.currentView()?.servingOwnersOf(size.partition) ?? [];
  return { ...size, owners: owners.map(({ id }) => id), typicalBytes, bucket: row.bucket };
}

/**
 * Begins with the partitions that have the most objects, in case there are too many counts to read. Why not use
 * `partitionBytes` alone? It takes all objects for equally large, so many short messages would pass for gigabytes.
 */
function measure({ store }: CoordinatorDeps, partitions: readonly Partition[]) {
  const estimates = store.partitionBytes();
  const sizes = [];
  let rowsLeft = ROWS_MAX;
  for (const partition of partitions.toSorted((a, b) => (estimates.get(b) ?? 0) - (estimates.get(a) ?? 0))) {
    if (rowsLeft <= 0) break;
    const rows = store.counts.after(partition, undefined, PARTITION_ROWS_MAX);
    if (store.counts.isExact(partition)) sizes.push({ partition, rows, bytes: sum(rows.map((r) => r.counts.bytes)) });
    rowsLeft -= Math.max(PARTITION_ROWS_MIN, rows.length);
  }
  return sizes;
}
