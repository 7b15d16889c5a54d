import { keyName } from '../load/operations.ts';
import type { Operation } from '../stores/store.ts';

export const LISTED = 50;

/**
 * Returns, for a key's number, the scan of a range that has exactly {@link LISTED} of the `keys`. A limit alone would
 * cost etcd more, because it counts all keys up to the end of the range.
 */
export function listingsOf(keys: number): (number: number) => Operation {
  const sorted = Array.from({ length: keys }, (_, i) => keyName(i)).sort();
  return (number) => {
    const first = number % (keys - LISTED);
    return { kind: 'scan', key: sorted[first] ?? '', end: sorted[first + LISTED], limit: LISTED };
  };
}
