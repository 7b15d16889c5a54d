import { LIST_KEYS, listHandler } from './key-listing.ts';
import type { ListingDeps } from './listing.ts';

/** Serves the listings of other nodes. Those of this node's clients begin at `listKeys`. */
export function createListings(deps: ListingDeps): void {
  deps.calls.serve(LIST_KEYS, listHandler(deps));
}
