export interface CacheEntry {
  /** In the unit of `sizeMax`. */
  size: number;
  /** Set by the cache's user, who decides what counts as a use. The entry then survives the next eviction. */
  wasUsed: boolean;
}

export interface CacheOptions<Entry> {
  readonly sizeMax: number;
  /** How much one eviction frees. Freeing much at a time keeps evictions rare. */
  readonly evictedSize: number;
  /** May reduce the size of an unused entry and return true, to keep the rest of it. */
  readonly shrink?: (entry: Entry) => boolean;
}

/**
 * A cache with second-chance eviction: the oldest entries go first, but one that was used since its last turn moves to
 * the end instead. That approximates LRU, and a hit only sets a flag, where LRU would reorder the map.
 */
export class SecondChanceCache<Key, Entry extends CacheEntry> {
  private readonly entries = new Map<Key, Entry>();
  private size = 0;

  constructor(private readonly options: CacheOptions<Entry>) {}

  get(key: Key): Entry | undefined {
    // Even an empty map would compute the hash of a string.
    return this.entries.size === 0 ? undefined : this.entries.get(key);
  }

  /** The key must not be in the cache. */
  add(key: Key, entry: Entry): void {
    this.entries.set(key, entry);
    this.grow(entry.size);
  }

  resize(entry: Entry, size: number): void {
    const growth = size - entry.size;
    entry.size = size;
    this.grow(growth);
  }

  delete(key: Key): void {
    this.size -= this.entries.get(key)?.size ?? 0;
    this.entries.delete(key);
  }

  deleteIf(matches: (key: Key) => boolean): void {
    for (const key of this.entries.keys()) if (matches(key)) this.delete(key);
  }

  private grow(growth: number): void {
    const { sizeMax, evictedSize, shrink } = this.options;
    this.size += growth;
    if (this.size <= sizeMax) return;
    for (const [key, entry] of this.entries) {
      if (this.size <= sizeMax - evictedSize) return;
      this.delete(key);
      if (!entry.wasUsed && !shrink?.(entry)) continue;
      entry.wasUsed = false;
      this.entries.set(key, entry);
      this.size += entry.size;
    }
  }
}
