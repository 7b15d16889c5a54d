import { LIST_CHANGES } from './changed-keys.ts';
import type { ListingDeps } from './key-search.ts';
import { LIST_KEYS } from './owned-keys.ts';

/** Serves the listings of other nodes. Those of this node's clients begin at `listKeys`. */
export function createListings(deps: ListingDeps): void {
  deps.ownerQueries.serve(LIST_KEYS);
  deps.ownerQueries.serve(LIST_CHANGES);
}
