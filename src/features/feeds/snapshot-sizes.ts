/**
 * Estimates how many snapshots fit into one page. A step of a feed costs a query and a cursor for all partitions, so
 * small snapshots share one. A reader gets one snapshot at a time, so a shared page is of use only if it has all keys.
 */

import { sum } from '../../core/lists.ts';
import type { Listed, ListedKey } from '../listings/list-request.ts';
import { listedBytes, PAGE_BYTES } from '../listings/page-values.ts';

/** What a reader's snapshots have taken so far. */
export interface SnapshotSizes {
  readonly completed: number;
  /** In full pages. */
  readonly pages: number;
}

export const NO_SNAPSHOTS: SnapshotSizes = { completed: 0, pages: 0 };
export const PAGE_KEYS = 500;
/** Partitions vary in size, so the estimate fills only this share of a page. */
const FILLED_SHARE = 0.5;
const SNAPSHOTS_MAX = 1024;

/** The most, until some keys have shown. */
export function snapshotsPerPage({ completed, pages }: SnapshotSizes): number {
  return pages === 0
    ? SNAPSHOTS_MAX
    : Math.min(SNAPSHOTS_MAX, Math.max(1, Math.floor((FILLED_SHARE * completed) / pages)));
}

export function afterPage(
  sizes: SnapshotSizes,
  entries: readonly ListedKey[],
  listed: Listed,
  completed: number,
): SnapshotSizes {
  const bytes = sum(entries.map(({ container }) => (container ? listedBytes(container, listed === 'values') : 0)));
  const filled = Math.max(entries.length / PAGE_KEYS, bytes / PAGE_BYTES);
  return { completed: sizes.completed + completed, pages: sizes.pages + filled };
}

/** At least halves the estimate, so a reader wastes only a few pages, however unevenly the keys are spread. */
export function afterWastedPage({ completed, pages }: SnapshotSizes): SnapshotSizes {
  return { completed, pages: Math.max(1, 2 * pages) };
}
