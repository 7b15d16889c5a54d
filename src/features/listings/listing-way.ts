/** Chooses how a listing asks the owners for a page. Each way finds all keys: they differ in cost. */

import { hasContainers, type Listed, SMALL_PAGE_KEYS } from './list-request.ts';

export interface ListingFacts {
  readonly isEventual: boolean;
  readonly partitionCount: number;
  readonly listed: Listed;
  readonly limit: number;
  /** This node's index of the bucket, if it is built, with its number of keys, and the size of an entry in recent pages. */
  readonly index: { readonly size: number; readonly listedBytes: number } | undefined;
  /** Whether the owners' pages have differed in an earlier round of the request. */
  readonly hasDiffered: boolean;
}

export interface ListingWay {
  /** Whether this node first fetches the other owners' causal clocks, and lists alone where it has all their writes. */
  readonly isClocksFirst: boolean;
  /** If owners differ on more keys, a second round seeks the page again, with their clocks. */
  readonly divergentMax: number;
}

/** An indexed page of up to this size costs an owner less than the clocks of all its partitions. */
const CHEAP_PAGE_BYTES = 256 * 1024;
/** If owners differ on more keys of such a page, one of them has missed many writes or deletes. */
const DIVERGENT_MAX = 16;

export const PAGES_ONLY: ListingWay = { isClocksFirst: false, divergentMax: Number.POSITIVE_INFINITY };
export const PAGES_FIRST: ListingWay = { isClocksFirst: false, divergentMax: DIVERGENT_MAX };
export const CLOCKS_FIRST: ListingWay = { isClocksFirst: true, divergentMax: Number.POSITIVE_INFINITY };

export function chooseWay({ isEventual, partitionCount, listed, limit, index, hasDiffered }: ListingFacts): ListingWay {
  // In a linearizable bucket, a local tombstone may never be chosen, so no node lists alone.
  if (!isEventual) return PAGES_ONLY;
  // The clocks show which owner is behind, where each divergent key would take a quorum read.
  if (hasDiffered) return CLOCKS_FIRST;
  // Without an index, a page takes a scan at each owner. A single partition is always scanned.
  if (index === undefined || partitionCount === 1) return CLOCKS_FIRST;
  const keys = Math.min(limit, index.size);
  const isCheap = keys <= SMALL_PAGE_KEYS && (!hasContainers(listed) || keys * index.listedBytes <= CHEAP_PAGE_BYTES);
  return isCheap ? PAGES_FIRST : CLOCKS_FIRST;
}
