import { objectKey } from '../../../src/core/ids.ts';
import { withPageKeys } from '../../../src/core/pages/page-keys.ts';
import { partitioner } from '../../../src/core/ring/partitioner.ts';
import { loadHashes } from '../../../src/platform/system/hash.ts';

/** One key of the bucket in each partition. */
export async function keyOfEachPartition(bucket: string, partitions = 256): Promise<readonly string[]> {
  const { hash64 } = await loadHashes();
  const partitionOf = withPageKeys(partitioner(partitions, hash64));
  const keys = new Map<number, string>();
  for (let i = 0; keys.size < partitions; i++) {
    const key = `one of each ${i}`;
    keys.set(partitionOf(objectKey(bucket, key)), key);
  }
  return [...keys.values()];
}
