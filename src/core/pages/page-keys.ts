/** The keys under which pages are stored. A page's *owner* is the key whose value it is a part of. */
import { bucketOf, decodedObjectKey, type ObjectKey, objectKey, type Partition } from '../ids.ts';

/** Holds the pages of all keys. No client can name it. */
export const PAGES_BUCKET = '#pages';

/** With an empty name: a key before all pages of `owner`, and their common prefix. */
export const pageKeyOf = (owner: ObjectKey, name: string): ObjectKey => objectKey(PAGES_BUCKET, `${owner}\0${name}`);

export const isPageKey = (key: ObjectKey): boolean => key.startsWith('#') && bucketOf(key) === PAGES_BUCKET;

export const pageNameIn = (pageKey: ObjectKey): string => pageKey.slice(pageKey.lastIndexOf('\0') + 1);

/** The owner of a page. Any other key is returned unchanged. */
export const ownerKeyOf = (key: ObjectKey): ObjectKey =>
  isPageKey(key) ? decodedObjectKey(key.slice(PAGES_BUCKET.length + 1, key.lastIndexOf('\0'))) : key;

/**
 * Extends a partitioner from the keys of clients to all stored keys. A page lies in the partition of its owner, so that
 * the nodes which have a value's head also have its pages.
 */
export function withPageKeys(partitionOf: (key: ObjectKey) => Partition): (key: ObjectKey) => Partition {
  return (key) => partitionOf(ownerKeyOf(key));
}
