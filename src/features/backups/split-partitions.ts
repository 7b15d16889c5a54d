import type { ClusterState } from '../../core/cluster/cluster-state.ts';
import { type ObjectKey, type Partition, partition as partitionAt } from '../../core/ids.ts';
import { withPageKeys } from '../../core/pages/page-keys.ts';
import { isPartitionCount, PARTITIONS_MAX, partitioner } from '../../core/ring/partitioner.ts';
import { FatalError } from '../../platform/contracts/errors.ts';
import { decodeHint, encodeHint, HINTS, parseHintKey } from '../../replication/replica/hints/hint-format.ts';
import type { StateEntry } from '../../storage/devices.ts';
import { clockKey, objectStateKey, parseStateKey } from '../../storage/state/state-format.ts';

/**
 * Splits the partitions of a restored cluster, so that it has more than before. Each key goes to the part that the next
 * bits of its hash select (`partitioner`). The parts have the owners of the original partition.
 *
 * Each part gets a copy of the original clock. So every stored dot, context, receipt and `ETag` keeps its meaning:
 *
 * 1. For a key, the clock says that a write whose dot it contains, and which is not a sibling, was overwritten. It has
 *    always contained dots of other keys as well, which say nothing about this one. So it does not matter that some of
 *    those keys are in another partition now (rule clock-matches-data).
 * 2. A dot names one write of its partition. The parts only have fewer writes, and no new dot can equal an old one: the
 *    incarnations of a restored cluster are above all those of the backups (rule unique-dots).
 *
 * Partitions cannot be merged: each has counters of its own, so two of them have different writes with the same dot. An
 * owner that fetched both would take the second write for a duplicate of the first, and drop it.
 */
export class SplitPartitions {
  private readonly partitionOf: (key: ObjectKey) => Partition;

  constructor(
    partitions: number,
    private readonly splitFactor: number,
    hash64: (text: string) => bigint,
  ) {
    this.partitionOf = withPageKeys(partitioner(partitions, hash64));
  }

  entriesFor({ key, value }: StateEntry): readonly StateEntry[] {
    if (this.splitFactor === 1) return [{ key, value }];
    const parsed = parseStateKey(key);
    if (parsed.kind === 'own') return [{ key, value }];
    if (parsed.kind === 'clock')
      return childrenOf(parsed.partition, this.splitFactor).map((child) => ({ key: clockKey(child), value }));
    if (parsed.kind === 'object') return [{ key: objectStateKey(this.partitionOf(parsed.key), parsed.key), value }];
    return [{ key, value: parsed.key.startsWith(HINTS) ? this.hint(parsed.key, value) : value }];
  }

  /** A hint contains the partition of its key. */
  private hint(name: string, value: Uint8Array): Uint8Array {
    const { key } = parseHintKey(name);
    return Uint8Array.from(encodeHint({ ...decodeHint(value), partition: this.partitionOf(key) }));
  }
}

const childrenOf = (partition: Partition, splitFactor: number): readonly Partition[] =>
  Array.from({ length: splitFactor }, (_, child) => partitionAt(partition * splitFactor + child));

/** The number of parts of each partition, to get from `before` partitions to `wanted`. Errors: FatalError (2). */
export function splitFactorOf(before: number, wanted = before): number {
  if (isPartitionCount(wanted) && wanted >= before) return wanted / before;
  const fewer = 'For fewer, create an empty cluster, and fill it with `quorate dump` and `quorate load`';
  throw new FatalError(
    `the cluster had ${before} partitions: expected a power of two from ${before} to ${PARTITIONS_MAX}. ${fewer}`,
    2,
  );
}

/** Gives each part the current owners of its partition, and those to which that is moving. */
export function splitOwnership(
  { ownership, target }: ClusterState,
  splitFactor: number,
): Pick<ClusterState, 'ownership' | 'target'> {
  const split = <Owners>(table: readonly Owners[]): readonly Owners[] =>
    table.flatMap((owners) => Array.from({ length: splitFactor }, () => owners));
  return { ownership: split(ownership), target: target && { ...target, ownership: split(target.ownership) } };
}
