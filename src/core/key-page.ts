import { compareKeys, type ObjectKey } from './ids.ts';
import { keyAfter } from './key-range.ts';

/** One page of a range of keys. `next` is where the next page begins; undefined on the last one. */
export interface KeyPage<Entry extends Keyed> {
  /** Ascending. */
  readonly entries: readonly Entry[];
  readonly next: ObjectKey | undefined;
}

export interface Keyed {
  readonly key: ObjectKey;
}

/**
 * Merges pages of one range that have different keys into a page of at most `limit` entries. It ends before the lowest
 * `next`: beyond that, a source may have entries that it has not returned yet. Of entries with the same key, the first
 * is kept.
 */
export function mergePages<Entry extends Keyed>(pages: readonly KeyPage<Entry>[], limit: number): KeyPage<Entry> {
  const entries = inKeyOrder(pages.map(({ entries }) => entries));
  return cutPage(entries, pages, limit);
}

/** Merges ascending lists. TimSort detects the ascending runs, so a list that has nearly all entries costs little. */
export function inKeyOrder<Entry extends Keyed>(lists: readonly (readonly Entry[])[]): readonly Entry[] {
  const [only = [], ...others] = lists.filter(({ length }) => length > 0);
  if (others.length === 0) return only;
  const all = lists.flat().sort((a, b) => compareKeys(a.key, b.key));
  return all.filter(({ key }, index) => all[index - 1]?.key !== key);
}

type Source = Pick<KeyPage<Keyed>, 'next'>;

/** The sources to read further before the first `limit` entries are certain. `found`: all entries so far, in order. */
export function laggingSources<One extends Source>(
  sources: readonly One[],
  found: readonly Keyed[],
  limit: number,
): readonly One[] {
  const last = found[limit - 1]?.key;
  return sources.filter(({ next }) => next !== undefined && (last === undefined || compareKeys(next, last) <= 0));
}

/** The entries that are certain, at most `limit`: none beyond the `next` of a source. */
export function cutPage<Entry extends Keyed>(
  found: readonly Entry[],
  sources: readonly Source[],
  limit: number,
): KeyPage<Entry> {
  const next = firstNext(sources);
  const known = next === undefined ? found : found.filter(({ key }) => compareKeys(key, next) < 0);
  const entries = known.slice(0, limit);
  const last = entries.at(-1);
  return { entries, next: last !== undefined && known.length > limit ? keyAfter(last.key) : next };
}

function firstNext(sources: readonly Source[]): ObjectKey | undefined {
  let first: ObjectKey | undefined;
  for (const { next } of sources)
    if (next !== undefined && (first === undefined || compareKeys(next, first) < 0)) first = next;
  return first;
}
