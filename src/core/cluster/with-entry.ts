/**
 * Copy-on-write: returns `map` with one entry set or, if `value` is undefined, removed. `map` itself stays unchanged.
 * The result equals a changed copy, also in its order.
 *
 * Every command makes a new state, and a copy of 10,000 entries takes a millisecond. So a large map shares its entries
 * with the one before, and copies only the latest changes, until there are {@link COPIED_MAX} of them.
 */
export function withEntry<K, V>(map: ReadonlyMap<K, V>, key: K, value: V | undefined): ReadonlyMap<K, V> {
  const { base, changes } = map instanceof ChangedMap ? map : { base: map, changes: new Map<K, V | undefined>() };
  const isBack = value !== undefined && changes.has(key) && changes.get(key) === undefined;
  if (base.size > COPIED_MAX && changes.size < COPIED_MAX && !isBack)
    return new ChangedMap<K, V>(base, new Map(changes).set(key, value));
  const copy = new Map(map);
  if (value === undefined) copy.delete(key);
  else copy.set(key, value);
  return copy;
}

const COPIED_MAX = 100;

class ChangedMap<K, V> implements ReadonlyMap<K, V> {
  readonly size: number;

  constructor(
    readonly base: ReadonlyMap<K, V>,
    /** Undefined: removed. */
    readonly changes: ReadonlyMap<K, V | undefined>,
  ) {
    let { size } = base;
    for (const [key, value] of changes) size += Number(value !== undefined) - Number(base.has(key));
    this.size = size;
  }

  get(key: K): V | undefined {
    return this.changes.has(key) ? this.changes.get(key) : this.base.get(key);
  }

  has(key: K): boolean {
    return this.get(key) !== undefined;
  }

  *entries(): MapIterator<[K, V]> {
    for (const key of this.base.keys()) {
      const value = this.get(key);
      if (value !== undefined) yield [key, value];
    }
    for (const [key, value] of this.changes) if (value !== undefined && !this.base.has(key)) yield [key, value];
  }

  *keys(): MapIterator<K> {
    for (const [key] of this.entries()) yield key;
  }

  *values(): MapIterator<V> {
    for (const [, value] of this.entries()) yield value;
  }

  [Symbol.iterator](): MapIterator<[K, V]> {
    return this.entries();
  }

  forEach(visit: (value: V, key: K, map: ReadonlyMap<K, V>) => void): void {
    for (const [key, value] of this.entries()) visit(value, key, this);
  }
}
