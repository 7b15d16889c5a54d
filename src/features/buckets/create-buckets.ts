import type { Membership } from '../../replication/membership/membership.ts';
import type { ListingDeps } from '../listings/key-search.ts';
import { Buckets } from './buckets.ts';
import { FIRST_KEY, firstKeyHandler } from './first-keys.ts';
import { COUNT_KEYS } from './owned-counts.ts';
import { QuotaPolls } from './quota-polls.ts';

/** The properties, counts, quotas and deletion of buckets. */
export function createBuckets(deps: ListingDeps, membership: Membership) {
  deps.ownerQueries.serve(COUNT_KEYS);
  deps.calls.serve(FIRST_KEY, firstKeyHandler(deps));
  return { buckets: new Buckets(deps, membership), quotaPolls: new QuotaPolls(deps) };
}
