/**
 * What the store has to know of LMDB's file: how much disk space a transaction takes. `./pages/` reads the file.
 *
 * The file is a B+tree of pages. LMDB is copy-on-write: it copies the leaf of each changed entry, with the branches
 * above it, to free pages or to new ones at the end. The old pages are free once no reader uses them any more. A large
 * value is outside the tree, in contiguous overflow pages.
 */
import { rm, stat } from 'node:fs/promises';
import type { StateWrite } from '../devices.ts';

export interface PageCounts {
  readonly pageBytes: number;
  /** Up to the last page that was ever used. */
  readonly total: number;
  /** Pages of the tree, without those of large values. */
  readonly leaves: number;
  readonly branches: number;
  /** Pages that can be reused, at the latest by the next but one transaction. */
  readonly free: number;
}

/** Reads the counts from lmdb-js's untyped statistics. They are empty for a new file. */
export function countPages(figures: object): PageCounts {
  const stats = { ...EMPTY_FILE, ...figures };
  const total = stats.lastPageNumber + 1;
  return {
    total,
    pageBytes: stats.pageSize,
    leaves: stats.treeLeafPageCount,
    branches: stats.treeBranchPageCount,
    free: total - META_PAGES - pagesOf(stats) - pagesOf(stats.free),
  };
}

export function countEntries(figures: object): number {
  return { ...EMPTY_FILE, ...figures }.entryCount;
}

function pagesOf({ treeBranchPageCount, treeLeafPageCount, overflowPages }: typeof EMPTY_TREE): number {
  return treeBranchPageCount + treeLeafPageCount + overflowPages;
}

/**
 * The maximum number of pages by which a transaction can extend the file:
 *
 * - pages for its large values: free pages may not be contiguous, so none of them counts;
 * - pages of the tree that it copies or splits, unless free pages suffice. Half of those may not be free yet;
 * - pages for the free list.
 */
export function addedPagesMax(pages: PageCounts, batch: readonly StateWrite[]): number {
  let large = 0;
  let smallBytes = 0;
  for (const { key, value } of batch) {
    const bytes = NODE_BYTES + key.length + (value?.length ?? 0);
    if (bytes > SMALL_BYTES_MAX) large += Math.ceil((PAGE_HEADER_BYTES + bytes) / pages.pageBytes);
    // The tree has the key of a large value, and its location.
    smallBytes += bytes > SMALL_BYTES_MAX ? 2 * NODE_BYTES + key.length : bytes;
  }
  const tree = copiedPagesMax(pages, batch.length) + (2 * smallBytes) / pages.pageBytes;
  const freeList = (Math.min(pages.free, LISTED_MAX) * NODE_BYTES) / pages.pageBytes;
  return Math.ceil(large + Math.max(0, tree - pages.free / 2) + freeList) + MARGIN;
}

export function addedByRemovalsMax(pages: PageCounts, entries: number): number {
  return Math.ceil(Math.max(0, copiedPagesMax(pages, entries) - pages.free / 2)) + MARGIN;
}

/** The maximum number of pages that a transaction can write, including free ones. */
export function writtenPagesMax(pages: PageCounts, batch: readonly StateWrite[]): number {
  return addedPagesMax({ ...pages, free: 0 }, batch) + Math.ceil((pages.free * NODE_BYTES) / pages.pageBytes);
}

function copiedPagesMax({ leaves, branches }: PageCounts, entries: number): number {
  return Math.min(entries, leaves) + Math.min(entries * DEPTH_MAX, branches);
}

/** The estimated size of an entry in the file, in bytes: pages of the tree are two thirds full. */
export function storedBytes(entryBytes: number): number {
  if (entryBytes <= SMALL_BYTES_MAX) return 1.5 * (NODE_BYTES + entryBytes);
  return Math.ceil((PAGE_HEADER_BYTES + entryBytes) / PAGE_BYTES) * PAGE_BYTES;
}

export const TABLE_KEY_BYTES_MAX = 1978;
const PAGE_BYTES = 4096;
export const PAGE_HEADER_BYTES = 24;
const META_PAGES = 2;
const EMPTY_TREE = { treeBranchPageCount: 0, treeLeafPageCount: 0, overflowPages: 0 };
const EMPTY_FILE = { ...EMPTY_TREE, free: EMPTY_TREE, pageSize: PAGE_BYTES, lastPageNumber: 1, entryCount: 0 };
const NODE_BYTES = 8;
/** Two entries must fit into a page, or the value gets overflow pages. */
const SMALL_BYTES_MAX = (PAGE_BYTES - PAGE_HEADER_BYTES) / 2;
const DEPTH_MAX = 5;
/** How many free pages LMDB lists in one record. */
const LISTED_MAX = 75_000;
const MARGIN = 16;

/** LMDB writes both meta pages first, so a shorter file is empty. */
export async function removeHalfCreated(path: string): Promise<void> {
  const { size } = await stat(path).catch(() => ({ size: 0 }));
  if (size < META_PAGES * PAGE_BYTES) await rm(path, { force: true });
}
