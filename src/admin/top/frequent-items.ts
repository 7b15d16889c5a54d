export interface Counts {
  reads: number;
  writes: number;
  bytes: number;
  errors: number;
}

export const noCounts = (): Counts => ({ reads: 0, writes: 0, bytes: 0, errors: 0 });
export const requestsIn = ({ reads, writes }: Counts): number => reads + writes;

export function addCounts(to: Counts, { reads, writes, bytes, errors }: Counts): void {
  to.reads += reads;
  to.writes += writes;
  to.bytes += bytes;
  to.errors += errors;
}

/** Adds up the counts of equal names. The most requests come first. */
export function totalsOf(rows: Iterable<readonly [string, Counts]>): (readonly [string, Counts])[] {
  const totals = new Map<string, Counts>();
  for (const [name, counts] of rows) {
    const total = totals.get(name) ?? noCounts();
    addCounts(total, counts);
    totals.set(name, total);
  }
  return [...totals].sort(([, a], [, b]) => requestsIn(b) - requestsIn(a));
}

type Item = Counts & { weight: number };

export const ITEMS_MAX = 2048;

/**
 * A weighted Misra-Gries summary, purged by the median as in Anderson et al., "A High-Performance Algorithm for
 * Identifying Frequent Items in Data Streams". A count is never too high, and too low by at most 2 / {@link ITEMS_MAX} of
 * all requests.
 */
export class FrequentItems {
  items = new Map<string, Item>();

  add(name: string, counts: Counts): void {
    let item = this.items.get(name);
    if (item === undefined) {
      if (this.items.size >= ITEMS_MAX) this.purge();
      item = { reads: 0, writes: 0, bytes: 0, errors: 0, weight: 0 };
      // A name may be a slice of a long request target, all of which V8 would keep.
      this.items.set(structuredClone(name), item);
    }
    addCounts(item, counts);
    item.weight += requestsIn(counts);
  }

  private purge(): void {
    const weights = new Float64Array(ITEMS_MAX);
    let index = 0;
    for (const { weight } of this.items.values()) weights[index++] = weight;
    const median = weights.sort()[ITEMS_MAX / 2] ?? 0;
    // Under uniform load nearly all go, so a new map is cheaper than deletes.
    const kept = new Map<string, Item>();
    this.items.forEach((item, name) => {
      item.weight -= median;
      if (item.weight > 0) kept.set(name, item);
    });
    this.items = kept;
  }
}
