import { type ObjectKey, type Partition, partition } from '../ids.ts';
import { invariant } from '../invariant.ts';
import { partitionKeyOf } from './partition-key.ts';
import { isRecordKey, partitionOfRecord } from './record-keys.ts';

export const PARTITIONS_MAX = 65_536;

/** A power of two from 1 to {@link PARTITIONS_MAX}. */
export function isPartitionCount(count: number): boolean {
  return Number.isInteger(count) && count >= 1 && count <= PARTITIONS_MAX && (count & (count - 1)) === 0;
}

/**
 * Consistent hashing: maps a key to its partition, the top log2(`partitions`) bits of the hash of its partition key's
 * UTF-8 bytes. So the partitions are equal, contiguous slices of the ring (Dynamo 6.2, strategy 3). The record of a
 * transaction names its place itself.
 *
 * `hash64` returns 0..2^64-1. It must never change, or stored data is looked for in the wrong place.
 */
export function partitioner(partitions: number, hash64: (text: string) => bigint): (key: ObjectKey) => Partition {
  invariant(isPartitionCount(partitions), `${partitions} partitions: not a power of two from 1 to ${PARTITIONS_MAX}`);
  const shift = BigInt(64 - Math.log2(partitions));
  return (key) =>
    isRecordKey(key) ? partitionOfRecord(key, partitions) : partition(Number(hash64(partitionKeyOf(key)) >> shift));
}
