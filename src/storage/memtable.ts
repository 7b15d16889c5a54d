import { copyInto, viewOf } from '../core/bytes.ts';
import { compareKeys, type ObjectKey, type Partition } from '../core/ids.ts';
import { ASCENDING, type KeyOrder } from '../core/key-order.ts';
import { bisect } from '../core/lists.ts';
import { memoized } from '../core/memoized.ts';
import { PartitionMap } from '../core/partition-map.ts';
import { NO_WEIGHT, type Weight } from '../core/reduction/weight.ts';
import type { Sequence } from '../platform/contracts/ports.ts';
import { storedBytes } from './state/lmdb-file.ts';

/**
 * Where the state table has an object. Tombstones follow all values of their partition, so that listings need not skip
 * them. Those of a migrated folder may still be among the values.
 */
export type Region = 'nowhere' | 'values' | 'tombstones';

/** Where the state table has an object, and what it adds to the counts of its bucket. */
export interface Footprint {
  readonly region: Region;
  readonly weight: Weight;
}

const NO_FOOTPRINT: Footprint = { region: 'nowhere', weight: NO_WEIGHT };

/** The latest change of each key that is in the log and not yet in the state table. */
export class Memtable {
  readonly objects = new PartitionMap<Map<ObjectKey, MemtableEntry>>();
  readonly meta = new Map<string, MemtableEntry>();
  /** The latest change of each clock that came without an object. */
  readonly clocks = new Map<Partition, Sequence>();
  /** Outlines that the state table lacks, of objects that it has. A change of the object overrides one. */
  readonly outlines = new Map<Partition, Map<ObjectKey, Uint8Array>>();
  /** Memory held, including overwritten values. A large value counts with its size in the log, to bound that too. */
  bytes = 0;
  storedBytes = 0;
  entries = 0;
  /** Values of the state table that were removed. Until the next checkpoint, listings still scan them there. */
  goneValues = 0;
  private readonly order = new Map<Partition, SortedKeys<ObjectKey>>();
  private readonly metaOrder = new SortedKeys(this.meta);
  private slab: Buffer = NO_SLAB;
  private slabMemory = this.slab.buffer;
  private slabUsed = 0;

  /** `before`: what the table has without this change. `added`: how many of the object's bytes are new. */
  putObject(
    partition: Partition,
    key: ObjectKey,
    object: Uint8Array | undefined,
    sequence: Sequence,
    before: Footprint,
    { region, weight }: Footprint,
    added: number,
  ): void {
    let entries = this.objects.get(partition);
    if (entries === undefined) {
      entries = new Map();
      this.objects.set(partition, entries);
    }
    const entry = this.put(entries, key, object, sequence, before, added);
    if (entry.oldRegion === 'values')
      this.goneValues += Number(entry.region === 'values') - Number(region === 'values');
    entry.region = region;
    entry.weight = weight;
    if (entries.size % UNSORTED_MAX === 0) this.orderOf(partition, entries).upToDate();
  }

  putOutline(partition: Partition, key: ObjectKey, outline: Uint8Array): void {
    this.outlines.set(partition, (this.outlines.get(partition) ?? new Map<ObjectKey, Uint8Array>()).set(key, outline));
    this.entries++;
    this.bytes += key.length + outline.length + ENTRY_BYTES;
    this.storedBytes += storedBytes(key.length + outline.length);
  }

  putMeta(key: string, value: Uint8Array | undefined, sequence: Sequence): void {
    this.put(this.meta, key, value, sequence, NO_FOOTPRINT, value?.length ?? 0);
  }

  /** The partition's objects after the key `after`, or all, in that order, including removals. */
  objectsAfter(
    partition: Partition,
    after: ObjectKey | undefined,
    order = ASCENDING,
  ): Iterable<KeyedEntry<ObjectKey, MemtableEntry>> {
    const entries = this.objects.get(partition);
    return entries === undefined ? NO_ENTRIES : foundAfter(entries, this.orderOf(partition, entries), after, order);
  }

  private orderOf(partition: Partition, entries: ReadonlyMap<ObjectKey, unknown>): SortedKeys<ObjectKey> {
    return memoized(this.order, partition, () => new SortedKeys(entries));
  }

  metaAfter(after: string): Iterable<KeyedEntry<string, MemtableEntry>> {
    return foundAfter(this.meta, this.metaOrder, after, ASCENDING);
  }

  private put<K extends string>(
    entries: Map<K, MemtableEntry>,
    key: K,
    value: Uint8Array | undefined,
    sequence: Sequence,
    before: Footprint,
    added: number,
  ): MemtableEntry {
    let entry = entries.get(key);
    if (entry === undefined) {
      entry = new MemtableEntry(before.region, before.weight);
      entries.set(key, entry);
      this.entries++;
      this.bytes += key.length + ENTRY_BYTES;
    }
    this.storedBytes += storedBytes(key.length + added);
    if (value === undefined) entry.set(sequence, undefined, 0, 0);
    else this.copy(value, entry, sequence, added);
    return entry;
  }

  /** Copies small values to slabs that are freed with the memtable. A large one gets its own memory. */
  private copy(value: Uint8Array, entry: MemtableEntry, sequence: Sequence, added: number): void {
    const { length } = value;
    if (length > SLAB_BYTES / 4) {
      this.bytes += added;
      entry.setLarge(sequence, value);
      return;
    }
    this.bytes += length;
    if (this.slabUsed + length > this.slab.length) {
      this.slab = Buffer.allocUnsafeSlow(SLAB_BYTES);
      this.slabMemory = this.slab.buffer;
      this.slabUsed = 0;
    }
    this.slab.set(value, this.slabUsed);
    entry.set(sequence, this.slabMemory, this.slabUsed, length);
    this.slabUsed += length;
  }
}

/** The latest change of one key. It keeps offsets into a slab, because a view takes more memory than most values. */
export class MemtableEntry {
  sequence: Sequence = 0;
  private memory: ArrayBufferLike | undefined = undefined;
  private start = 0;
  private length = 0;
  /** Whether the memory is this entry's alone, and no reader has got a view into it. */
  private isPrivate = false;

  /** Where the state table has the object once this memtable is written to it. */
  region: Region;
  weight: Weight;

  constructor(
    /** Where the state table has it before that. */
    readonly oldRegion: Region,
    readonly oldWeight: Weight,
  ) {
    this.weight = oldWeight;
    this.region = oldRegion;
  }

  get isRemoved(): boolean {
    return this.memory === undefined;
  }

  /** Undefined: removed. */
  get value(): Uint8Array | undefined {
    this.isPrivate = false;
    return this.peek();
  }

  /** The value, for a caller that does not keep it: the next change may overwrite it. */
  peek(): Uint8Array | undefined {
    return this.memory && viewOf(this.memory, this.start, this.length);
  }

  set(sequence: Sequence, memory: ArrayBufferLike | undefined, start: number, length: number): void {
    this.sequence = sequence;
    this.memory = memory;
    this.start = start;
    this.length = length;
    this.isPrivate = false;
  }

  /** Copies the value, if possible over the last one: allocating and collecting large buffers costs more than a copy. */
  setLarge(sequence: Sequence, value: Uint8Array): void {
    const reusable = this.isPrivate ? this.memory && Buffer.from(this.memory) : undefined;
    this.set(sequence, copyInto(reusable, value).buffer, 0, value.length);
    this.isPrivate = true;
  }
}

const NO_SLAB = Buffer.alloc(0);
const SLAB_BYTES = 1 << 16;
const ENTRY_BYTES = 120;
/** If one partition fills the memtable, a checkpoint would take 150 ms to sort all its keys at once. */
const UNSORTED_MAX = 4096;

interface ScannedEntry extends Pick<MemtableEntry, 'isRemoved' | 'value' | 'region'> {
  /** Whether `value` is only the object's outline. */
  readonly isOutline?: boolean;
}

export interface KeyedEntry<Key, Entry = ScannedEntry> {
  readonly key: Key;
  readonly entry: Entry;
}

function* foundAfter<Key extends string>(
  entries: ReadonlyMap<Key, MemtableEntry>,
  keys: SortedKeys<Key>,
  after: Key | undefined,
  order: KeyOrder,
): Generator<KeyedEntry<Key, MemtableEntry>, void> {
  for (const key of keys.keysAfter(after, order)) {
    const entry = entries.get(key);
    if (entry !== undefined) yield { key, entry };
  }
}

/** An empty sequence that costs nothing to merge. */
export const NO_ENTRIES: Iterable<never> = [];

/** Merges two sorted sequences, and prefers the newer item for equal keys. Reads at most one item ahead in each. */
export function mergeSorted<Key extends string>(
  newer: Iterable<KeyedEntry<Key>>,
  older: Iterable<KeyedEntry<Key>>,
  order = ASCENDING,
): Iterable<KeyedEntry<Key>> {
  return newer === NO_ENTRIES ? older : interleave(newer, older, order);
}

function* interleave<Key extends string>(
  newer: Iterable<KeyedEntry<Key>>,
  older: Iterable<KeyedEntry<Key>>,
  { compare }: KeyOrder,
): Generator<KeyedEntry<Key>, void> {
  const first = newer[Symbol.iterator]();
  try {
    let next = first.next();
    for (const one of older) {
      for (; next.done !== true && compare(next.value.key, one.key) < 0; next = first.next()) yield next.value;
      // The next iteration yields the newer one.
      if (next.done !== true && next.value.key === one.key) continue;
      yield one;
    }
    for (; next.done !== true; next = first.next()) yield next.value;
  } finally {
    // An open cursor of the state table would keep its read transaction, of which LMDB allows only a few.
    first.return?.();
  }
}

/**
 * The keys of a map in byte order, sorted on demand. The map must never lose a key: so the keys that are new since the
 * last scan are its last ones, and only these are sorted. A map that is never scanned costs nothing.
 *
 * The keys are in sorted runs, each more than twice as long as the next one (logarithmic method). So a key moves about
 * log2(n) times in all, however many scans come between n insertions. In a single run every scan would move all keys.
 */
export class SortedKeys<Key extends string> {
  /** Points at the first unsorted key. It must not run to the end: it would miss keys that are added later. */
  private readonly fresh: Iterator<Key>;
  private runs: readonly Run<Key>[] = [];
  private sorted = 0;

  constructor(private readonly map: ReadonlyMap<Key, unknown>) {
    this.fresh = map.keys();
  }

  /** The keys after `after`, or all, as of now: without those that are added during the iteration. */
  *keysAfter(after: Key | undefined, order = ASCENDING): Generator<Key, void> {
    const step = order.isReverse ? -1 : 1;
    const cursors = this.upToDate().map((run) => ({ run, at: firstAfter(run, after, order) }));
    for (;;) {
      let first: Key | undefined;
      let from: Cursor<Key> | undefined;
      for (const cursor of cursors) {
        const key = cursor.run[cursor.at];
        if (key === undefined || (first !== undefined && order.compare(key, first) > 0)) continue;
        first = key;
        from = cursor;
      }
      if (first === undefined || from === undefined) return;
      from.at += step;
      yield first;
    }
  }

  upToDate(): readonly Run<Key>[] {
    const added: Key[] = [];
    while (this.sorted + added.length < this.map.size) {
      const { value, done } = this.fresh.next();
      if (done === true) break;
      added.push(value);
    }
    if (added.length > 0) this.runs = joined(this.runs, added.sort(compareKeys));
    this.sorted += added.length;
    return this.runs;
  }
}

type Run<Key> = readonly Key[];

interface Cursor<Key> {
  readonly run: Run<Key>;
  at: number;
}

function joined<Key extends string>(runs: readonly Run<Key>[], added: Run<Key>): readonly Run<Key>[] {
  const kept = [...runs];
  let last = added;
  for (let run = kept.at(-1); run !== undefined && run.length <= 2 * last.length; run = kept.at(-1)) {
    kept.pop();
    // TimSort detects the two runs and merges them: two comparisons for each key.
    last = [...run, ...last].sort(compareKeys);
  }
  return [...kept, last];
}

/** The index at which a scan continues after the key. It is outside the run if no key is left. */
function firstAfter<Key extends string>(keys: Run<Key>, after: Key | undefined, { isReverse }: KeyOrder): number {
  if (after === undefined) return isReverse ? keys.length - 1 : 0;
  const above = bisect(keys.length, (at) => compareKeys(keys[at] ?? after, after) <= 0);
  if (!isReverse) return above;
  return keys[above - 1] === after ? above - 2 : above - 1;
}
