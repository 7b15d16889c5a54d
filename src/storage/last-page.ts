import type { Partition } from '../core/ids.ts';
import type { Store, StoredObject } from '../platform/contracts/ports.ts';

/**
 * Whether a scan for `limit` keys has just reached the end of the partition. A short page may also have used up its
 * bytes. And a job that waited for an empty page would never end while ascending keys are written.
 */
export function isLastPage(
  store: Pick<Store, 'scan'>,
  partition: Partition,
  page: readonly Pick<StoredObject, 'key'>[],
  limit: number,
): boolean {
  const last = page.at(-1);
  return last === undefined || (page.length < limit && store.scan(partition, last.key, 1).length === 0);
}
