import { type DotSet, EMPTY_DOTS, runCount, union } from '../../../core/causality/dot-set.ts';
import { UNCONFIRMED_RUNS_MAX } from '../../../core/contexts/write-context.ts';
import type { ObjectKey } from '../../../core/ids.ts';
import { type CacheEntry, SecondChanceCache } from '../../../core/second-chance-cache.ts';

const BYTES_MAX = 8 * 2 ** 20;
const ENTRY_BYTES = 200;
const RUN_BYTES = 16;

/**
 * For each key, dots whose replacement a majority of the owners has acknowledged after the write's response, as with
 * `w=1`. The client's next write leaves them out of its context (rule short-contexts). Only writes with long contexts
 * add any, and forgetting them only keeps a context longer.
 */
export class ConfirmedDots {
  private readonly byKey = new SecondChanceCache<ObjectKey, CacheEntry & { readonly dots: DotSet }>({
    sizeMax: BYTES_MAX,
    evictedSize: BYTES_MAX / 8,
  });

  of(key: ObjectKey): DotSet {
    return this.byKey.get(key)?.dots ?? EMPTY_DOTS;
  }

  add(key: ObjectKey, added: DotSet): void {
    // The earlier dots may be those of another client, who has yet to write again.
    const all = union(this.of(key), added);
    const dots = runCount(all) > 4 * UNCONFIRMED_RUNS_MAX ? added : all;
    this.byKey.delete(key);
    this.byKey.add(key, { dots, size: ENTRY_BYTES + key.length + RUN_BYTES * runCount(dots), wasUsed: false });
  }
}
