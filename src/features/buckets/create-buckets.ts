import type { Membership } from '../../membership/membership.ts';
import type { ListingDeps } from '../listings/listing.ts';
import { Buckets } from './buckets.ts';
import { emptyBucketHandler, FIRST_KEY } from './empty-bucket.ts';
import { COUNT_KEYS, countsHandler } from './owned-counts.ts';
import { QuotaPolls } from './quota-polls.ts';

/** The properties, counts, quotas and deletion of buckets. */
export function createBuckets(deps: ListingDeps, membership: Membership) {
  deps.calls.serve(COUNT_KEYS, countsHandler(deps));
  deps.calls.serve(FIRST_KEY, emptyBucketHandler(deps));
  return { buckets: new Buckets(deps, membership, deps.valueBytes), quotaPolls: new QuotaPolls(deps) };
}
