export const sum = (numbers: readonly number[]): number => numbers.reduce((total, number) => total + number, 0);

const NO_ITEMS: readonly never[] = [];

/** `filter` for hot paths, where most lists have one item. Those need no new array, for which V8 reserves 17 slots. */
export function filtered<Item extends object>(
  items: readonly Item[],
  isKept: (item: Item) => boolean,
): readonly Item[] {
  if (items.length > 1) return items.filter(isKept);
  return items[0] === undefined || isKept(items[0]) ? items : NO_ITEMS;
}

/**
 * Binary search for the first index below `length` that fails the test, or else `length`. All indexes that pass must
 * come first. The searches that every request makes have their own loops, which need no closure.
 */
export function bisect(length: number, passes: (index: number) => boolean): number {
  let [low, high] = [0, length];
  while (low < high) {
    const middle = (low + high) >>> 1;
    if (passes(middle)) low = middle + 1;
    else high = middle;
  }
  return low;
}

/** `Map.groupBy`, which Node.js 20 lacks. The groups are in the order of their first items. */
export function groupedBy<Item, Key>(items: readonly Item[], keyOf: (item: Item) => Key): ReadonlyMap<Key, Item[]> {
  const groups = new Map<Key, Item[]>();
  for (const item of items) {
    const key = keyOf(item);
    const group = groups.get(key);
    if (group === undefined) groups.set(key, [item]);
    else group.push(item);
  }
  return groups;
}

/** The groups of {@link groupedBy}, without their keys. */
export function groupsBy<Item>(items: readonly Item[], keyOf: (item: Item) => unknown): readonly (readonly Item[])[] {
  return [...groupedBy(items, keyOf).values()];
}

/** How often each item occurs. */
export function occurrences<Item>(items: readonly Item[]): Map<Item, number> {
  const counts = new Map<Item, number>();
  for (const item of items) counts.set(item, (counts.get(item) ?? 0) + 1);
  return counts;
}

/** `a, b and c`. */
export const formatList = (names: readonly string[]): string =>
  names.length < 2 ? names.join('') : `${names.slice(0, -1).join(', ')} and ${names.at(-1)}`;
