/** Legacy: owners of release 0.5.0 keep no counts, so their buckets are found by a scan. */
import { bucketOf, objectKey } from '../../core/ids.ts';
import { ASCENDING } from '../../core/key-order.ts';
import { ALL_KEYS, keyAfterPrefix } from '../../core/key-range.ts';
import type { BucketPage } from '../api.ts';
import { BUCKETS_MAX } from '../bucket-usage.ts';
import { requireView } from '../coordinator-deps.ts';
import { KeySearch, type ListingDeps, partitionsOf } from '../listing.ts';

/** Errors: not-ready, quorum-impossible, deadline-exceeded. */
export async function scanBuckets(deps: ListingDeps, after: string, timeoutMs: number): Promise<BucketPage> {
  const view = requireView(deps);
  const { buckets } = view.state;
  const search = new KeySearch(deps, 'buckets', timeoutMs, 1, partitionsOf(view, undefined), ASCENDING);
  const range = { ...ALL_KEYS, from: keyAfterPrefix(objectKey(after, '')) };
  const { entries, next, isComplete } = await search.find(range, BUCKETS_MAX + buckets.size);
  const names = entries.map(({ key }) => bucketOf(key)).filter((name) => !buckets.has(name));
  const isAll = isComplete && next === undefined && names.length <= BUCKETS_MAX;
  return { others: names.slice(0, BUCKETS_MAX), isComplete: isAll, counted: undefined };
}
