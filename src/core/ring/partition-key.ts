/**
 * The *partition key* is the part of a key that chooses its partition. In most buckets, that is the whole key. In a
 * bucket with partition keys, it is the part before the first `/`.
 *
 * Why is the mark in the bucket's name, and not a property? Nodes, clients and backups may learn of properties late,
 * and would look for a key in the wrong place until then.
 */

import { hasPartitionKeys } from '../bucket-name.ts';
import { bucketOf, compareKeys, decodedObjectKey, type ObjectKey } from '../ids.ts';
import { type KeyRange, keyAfterPrefix } from '../key-range.ts';

/** The partition key, with its bucket. It must never change, or stored data is looked for in the wrong place. */
export function partitionKeyOf(key: ObjectKey): ObjectKey {
  const slash = key.indexOf('/');
  return slash >= 0 && hasPartitionKeys(bucketOf(key)) ? decodedObjectKey(key.slice(0, slash)) : key;
}

/** The partition key of all keys in a range of one bucket. Undefined if the range can have several. */
export function sharedPartitionKey({ from, to }: KeyRange): ObjectKey | undefined {
  const partitionKey = partitionKeyOf(from);
  if (partitionKey === from) return undefined;
  return compareKeys(to, keyAfterPrefix(decodedObjectKey(`${partitionKey}/`))) <= 0 ? partitionKey : undefined;
}
