import { LIST_CHANGES } from './changed-keys.ts';
import { type IndexLimits, KeyIndexes, type KeyIndexesDeps } from './index/key-indexes.ts';
import type { ListingDeps } from './key-search.ts';
import { listMethod } from './owned-keys.ts';

type Deps = KeyIndexesDeps & Pick<ListingDeps, 'ownerQueries' | 'valueBytes'>;

/** Serves the listings of other nodes. Those of this node's clients begin at `listKeys`. */
export function createListings(deps: Deps, limits: IndexLimits | undefined): ListingDeps {
  const indexes = new KeyIndexes(deps, limits);
  const method = listMethod(indexes);
  deps.ownerQueries.serve(method);
  deps.ownerQueries.serve(LIST_CHANGES);
  return { ...deps, indexes, listMethod: method };
}
