import { type DotSet, union } from '../core/causality/dot-set.ts';
import { decodedObjectKey, type ObjectKey, type Partition } from '../core/ids.ts';
import { invariant } from '../core/invariant.ts';
import { ASCENDING, type KeyOrder } from '../core/key-order.ts';
import { NO_WEIGHT, type Weight, weightOf } from '../core/reduction/weight.ts';
import { isTombstoneRecord } from '../core/versions/tombstone.ts';
import type { OutlineScan, Sequence, StoredKey, StoredObject } from '../platform/contracts/ports.ts';
import type { ObjectRecord, StoreChange } from '../platform/contracts/store-change.ts';
import { StoredCounts } from './bucket-counts.ts';
import { CausalClocks } from './causal-clocks.ts';
import { LostKeyFinder } from './keys/lost-keys.ts';
import { verifiedRange } from './keys/verified-range.ts';
import type { WrittenKeys } from './keys/written-keys.ts';
import { Memtable } from './memtable.ts';
import { type KeyedEntry, mergeSorted, NO_ENTRIES } from './merge-sorted.ts';
import { MetaRecords } from './meta-records.ts';
import { ObjectLookup } from './object-lookup.ts';
import type { Prefetcher } from './prefetcher.ts';
import { type Footprint, type Region, type Row, SLAB_BYTES_MAX } from './rows/row.ts';
import { RowCache, UNKNOWN_WEIGHT } from './rows/row-cache.ts';
import { RowKey } from './rows/row-key.ts';
import { RowTable } from './rows/row-table.ts';
import { spliced, splicesBetween } from './splices.ts';
import { TABLE_KEY_BYTES_MAX } from './state/lmdb-file.ts';
import { Outlines } from './state/outlines.ts';
import {
  ALL_CLOCKS,
  type Bounds,
  boundsAfter,
  type CheckedTable,
  damaged,
  keyPartition,
  objectFingerprint,
  objectKeyText,
  objectMark,
  objectStateKey,
  readClock,
  tombstoneBounds,
  tombstoneStateKey,
  valueBounds,
} from './state/state-format.ts';
import type { StoreSettings } from './store-options.ts';

/** A small cache has smaller slabs, so that it too is dropped in many steps. */
const CACHED_SLABS_MIN = 16;

export interface ScanMode {
  readonly form: 'objects' | 'outlines';
  /** Whether there is space for outlines that are found to be missing. */
  readonly addsOutlines: boolean;
}

/**
 * All data of the store, as in an LSM tree: the memtables over the state table. The clocks are all in memory.
 *
 * Changes go to the active memtable. A checkpoint freezes it, moves it to the state table, and releases it. Its rows
 * then stay for a while, as a cache. A read takes the key's latest row, or else the record in the state table. Scans
 * ignore the cache, so they see the table's damage.
 */
export class Contents {
  readonly lost: LostKeyFinder;
  readonly buckets: StoredCounts;
  readonly outlines: Outlines;
  readonly meta: MetaRecords;
  objects: number;
  active: Memtable;
  frozen: Memtable | undefined;
  private frozenMs = 0;
  private readonly clock: StoreSettings['clock'];
  private readonly splicedBytes: number;
  private readonly clocks = new CausalClocks();
  private readonly rows: RowTable;
  private readonly rowKey: RowKey;
  private readonly cache: RowCache;
  private readonly stored: ObjectLookup;

  constructor(
    private readonly table: CheckedTable,
    { limits, clock, random }: Pick<StoreSettings, 'limits' | 'clock' | 'random'>,
    generation: number,
    readonly written: WrittenKeys,
    readonly prefetcher: Prefetcher,
  ) {
    const { splicedBytes, outlinedBytes, cachedBytes } = limits;
    this.rows = new RowTable(Math.min(SLAB_BYTES_MAX, Math.floor(cachedBytes / CACHED_SLABS_MIN)));
    this.rowKey = new RowKey(((random?.next() ?? 0) * 2 ** 32) | 0);
    this.cache = new RowCache(this.rows, clock, limits);
    this.active = new Memtable(this.rows);
    this.meta = new MetaRecords(table, this, this.rowKey);
    this.outlines = new Outlines(table, generation, outlinedBytes, (key) => this.isWritten(keyPartition(key), key));
    this.clock = clock;
    this.splicedBytes = splicedBytes;
    for (const { key, value } of table.range(ALL_CLOCKS, 'clocks')) {
      const partition = keyPartition(key);
      if (value === undefined) throw damaged(`the clock of partition ${partition}`);
      this.clocks.set(partition, readClock(value));
    }
    this.buckets = new StoredCounts(table, generation, this.written.partitions);
    for (const partition of this.written.vanished) this.buckets.invalidate(partition);
    this.lost = new LostKeyFinder({
      table,
      written: this.written,
      prefetcher,
      recentKeys: (partition) =>
        [this.active, this.frozen].flatMap((one) =>
          Array.from(one?.objects.get(partition)?.all() ?? [], ({ text }) => decodedObjectKey(text)),
        ),
      onDamaged: () => this.cache.invalidate(),
      onForgotten: (partition) => {
        this.objects--;
        this.buckets.loseTrack(partition);
      },
    });
    this.stored = new ObjectLookup(table, written, this.lost, prefetcher, this.rowKey);
    this.objects = this.written.total;
  }

  /** Applies a change that is logged as `logged`. Throws and changes nothing if the state table is unreadable. */
  apply(record: StoreChange, sequence: Sequence, logged: readonly StoreChange[] = [record], weight?: Weight): void {
    switch (record.kind) {
      case 'object': {
        const added = logged[0]?.kind === 'splice' ? insertedBytes(logged) : (record.object?.length ?? 0);
        return this.putObject(record, sequence, weight ?? weightOf(record.key, record.object), added);
      }
      case 'splice': {
        const { partition, key, dots } = record;
        const before = this.read(partition, key);
        if (before === undefined) throw damaged(`the change of an object of partition ${partition}`);
        return this.apply({ kind: 'object', partition, key, dots, object: spliced(before, record) }, sequence, logged);
      }
      case 'meta':
        for (const { key, value } of record.changes)
          this.active.putMeta(this.rowKey.of(undefined, key), value, sequence);
        return this.trimCache();
      case 'clock':
        this.active.clocks.set(record.partition, sequence);
        this.clocks.set(record.partition, union(this.causalClock(record.partition), record.dots));
        return;
      case 'new-clock':
        this.active.clocks.set(record.partition, sequence);
        this.clocks.set(record.partition, record.causalClock);
        this.written.vanished.delete(record.partition);
        return;
    }
  }

  private putObject(
    { partition, key, object, dots }: ObjectRecord,
    sequence: Sequence,
    weight: Weight,
    added: number,
  ): void {
    const row = this.rowOf(partition, key);
    const before =
      row !== undefined && this.isUsable(row) ? footprintIn(row, key) : this.stored.footprintOf(partition, key);
    if (before.isUnreadable) this.buckets.loseTrack(partition);
    const region = regionOf(object, weight);
    this.objects += Number(region !== 'nowhere') - Number(before.region !== 'nowhere');
    this.buckets.change(partition, key, before.weight, weight);
    this.stored.forgetLast();
    this.active.putObject(partition, this.rowKey.of(partition, key), row, before, {
      sequence,
      value: object,
      region,
      weight,
      added,
    });
    this.active.dropOutline(partition, key);
    this.trimCache();
    this.lost.onChanged(partition, key);
    if (dots.length > 0) this.clocks.add(partition, dots);
  }

  /**
   * Shortens the record for the log (delta encoding): only the parts of a large object that have changed, if the log has
   * the rest since the last checkpoint. Call it before the change is made.
   */
  deltaOf(record: ObjectRecord): readonly StoreChange[] {
    const { partition, key, dots, object } = record;
    if (object === undefined || object.length < this.splicedBytes) return [record];
    const row = this.rowOf(partition, key);
    const before = row !== undefined && this.active.owns(row) ? row.peek() : undefined;
    if (before === undefined) return [record];
    const splices = splicesBetween(before, object).map(
      (splice, i): StoreChange => ({ kind: 'splice', partition, key, dots: i === 0 ? dots : [], ...splice }),
    );
    return insertedBytes(splices) > object.length / 2 ? [record] : splices;
  }

  causalClock(partition: Partition): DotSet {
    return this.clocks.get(partition);
  }

  read(partition: Partition, key: ObjectKey): Uint8Array | undefined {
    const row = this.rowOf(partition, key);
    if (row !== undefined && this.isUsable(row)) return row.value;
    const found = this.stored.read(partition, key);
    if (found === undefined) return undefined;
    this.cache.keep(this.rowKey.of(partition, key), row, found.region, found.value);
    this.trimCache();
    return found.value;
  }

  /**
   * A record without a mark counts as absent: it was removed and the disk has brought it back, or damage has given it
   * this key (rule loss-is-noticed). The marks are complete before the first read, and differ from the table only for
   * keys in the frozen memtable.
   */
  private isWritten(partition: Partition, stateKey: Uint8Array): boolean {
    return this.written.has(partition, objectMark(stateKey));
  }

  preload(keys: readonly StoredKey[]): void {
    this.rows.preload(keys.map(({ partition, key }) => this.rowKey.of(partition, key).hash));
  }

  prefetch(partition: Partition, key: ObjectKey, bodyBytes?: number): Promise<void> | undefined {
    return this.prefetcher.prefetch(this, partition, key, bodyBytes);
  }

  /** Includes a new key, although no read searches for it: its checkpoint would wait for one page after the other. */
  lookupsOf(partition: Partition, key: ObjectKey): readonly Uint8Array[] {
    if (this.recent(partition, key) !== undefined) return [];
    const value = objectStateKey(partition, key);
    if (value.length > TABLE_KEY_BYTES_MAX) return [];
    const mayBeTombstone = this.written.hasTombstonesIn(partition) && !this.isWritten(partition, value);
    return mayBeTombstone ? [value, tombstoneStateKey(partition, key)] : [value];
  }

  revision(partition: Partition, key: ObjectKey): Sequence | undefined {
    return this.recent(partition, key)?.sequence;
  }

  /** The latest change in memory of the key, or of its clock without an object. 0 if none. */
  sequenceOf(partition: Partition, key: ObjectKey): Sequence {
    const clock = this.active.clocks.get(partition) ?? this.frozen?.clocks.get(partition) ?? 0;
    return Math.max(this.recent(partition, key)?.sequence ?? 0, clock);
  }

  readOutline(partition: Partition, key: ObjectKey): StoredObject | undefined {
    const isRecent = this.recent(partition, key) !== undefined;
    // A listing asks every partition for its first key. A lost record keeps its mark, so it is still looked up.
    if (!isRecent && !this.lost.hasMark(partition, objectFingerprint(objectStateKey(partition, key)))) return undefined;
    const outline = isRecent ? undefined : this.outlines.read(partition, key);
    if (outline !== undefined) return { key, object: outline, isOutline: true };
    const object = this.read(partition, key);
    return object && this.outlined(key, object);
  }

  /** As `Store.scan`, or as `Store.scanOutlines`. It reads nothing beyond the objects that it returns. */
  scan(
    partition: Partition,
    after: ObjectKey | undefined,
    { limit, bytesMax = Infinity, withTombstones = false, order = ASCENDING }: OutlineScan,
    { form, addsOutlines }: ScanMode,
  ): readonly StoredObject[] {
    const asOutlines = form === 'outlines';
    const found: StoredObject[] = [];
    let bytes = 0;
    const shouldYield = bytesMax < Infinity ? this.prefetcher.beginStep() : undefined;
    const recent = this.active.objectsAfter(partition, after, order);
    const older = this.frozen?.objectsAfter(partition, after, order) ?? NO_ENTRIES;
    const confirmSearch = (key: Uint8Array): void => this.lost.confirmSearch(partition, key);
    const objectsIn = (bounds: Bounds, region: Region) => this.storedObjects(partition, bounds, order, region);
    const storedIn = (all: Bounds, region: Region) => objectsIn(boundsAfter(all, after, order), region);
    const values =
      asOutlines && this.outlines.hasAny(partition)
        ? this.outlines.scan(partition, after, order, confirmSearch, (bounds) => objectsIn(bounds, 'values'))
        : storedIn(valueBounds(partition), 'values');
    const stored =
      withTombstones && this.written.hasTombstonesIn(partition)
        ? mergeSorted(values, storedIn(tombstoneBounds(partition), 'tombstones'), order)
        : values;
    for (const { key, entry } of mergeSorted(recent, mergeSorted(older, stored, order), order)) {
      if (entry.isRemoved || (entry.region === 'tombstones' && !withTombstones)) continue;
      const { value: object, isOutline = false } = entry;
      if (object === undefined) {
        this.cache.invalidate();
        this.lost.confirmKey(partition, key);
      }
      // A large object counts in full even if its outline is returned: it took the time to read it.
      bytes += key.length + (object?.length ?? 0);
      if (found.length > 0 && bytes > bytesMax) break;
      if (addsOutlines && !isOutline && entry.region === 'values') this.addMissingOutline(partition, key, object);
      if (isOutline) found.push({ key, object, isOutline });
      else found.push(asOutlines ? this.outlined(key, object) : { key, object });
      if (found.length >= limit || shouldYield?.()) break;
    }
    return found;
  }

  /** Gives a range of the table's objects the form of a memtable's entries, so that a scan can merge both. */
  private *storedObjects(
    partition: Partition,
    bounds: Bounds,
    order: KeyOrder,
    region: Region,
  ): Generator<KeyedEntry<ObjectKey>, void> {
    for (const { key, value } of verifiedRange(this.table, this.lost, partition, bounds, order))
      if (value === undefined || this.isWritten(partition, key))
        yield { key: objectKeyText(key), entry: { isRemoved: false, value, region } };
  }

  private outlined(key: ObjectKey, object: Uint8Array | undefined): StoredObject {
    const outline = this.outlines.of(object);
    if (object === undefined || outline === undefined) return { key, object };
    return { key, object: outline, isOutline: true, wholeBytes: object.length };
  }

  /** Objects from a backup or an earlier release get their outlines when they are scanned, as all are after a start. */
  private addMissingOutline(partition: Partition, key: ObjectKey, object: Uint8Array | undefined): void {
    const { outlines, active } = this;
    if (!outlines.isLarge(object) || this.recent(partition, key) !== undefined) return;
    if (active.outlines.get(partition)?.has(key) || outlines.read(partition, key) !== undefined) return;
    const outline = outlines.of(object);
    if (outline !== undefined) active.putOutline(partition, key, outline);
  }

  /** Whether outlines, corrected counts or forgotten objects wait for a checkpoint. The log has none of them. */
  get hasUnlogged(): boolean {
    return this.active.outlines.size > 0 || this.buckets.hasCorrections || this.written.hasChanges;
  }

  get bytes(): number {
    return this.active.bytes + (this.frozen?.bytes ?? 0) + this.buckets.bytes;
  }

  get storedBytes(): number {
    return this.active.storedBytes + (this.frozen?.storedBytes ?? 0) + this.buckets.storedBytes;
  }

  get entries(): number {
    return this.active.entries + (this.frozen?.entries ?? 0);
  }

  get activeBytes(): number {
    return this.active.bytes + this.buckets.activeBytes;
  }

  get goneValues(): number {
    return this.active.goneValues;
  }

  get isFrozen(): boolean {
    return this.frozen !== undefined;
  }

  freeze(): Memtable {
    invariant(this.frozen === undefined, 'one checkpoint at a time');
    this.frozen = this.active;
    this.frozenMs = this.clock.monotonicMs();
    this.active = new Memtable(this.rows);
    this.buckets.freeze();
    return this.frozen;
  }

  release(): void {
    this.cache.adopt(this.frozen?.slabs ?? [], this.frozenMs);
    this.frozen = undefined;
    this.trimCache();
    this.buckets.release();
  }

  private trimCache(): void {
    this.cache.trim(this.active.bytes + (this.frozen?.bytes ?? 0));
  }

  private rowOf(partition: Partition, key: ObjectKey): Row | undefined {
    return this.rows.find(this.rowKey.of(partition, key));
  }

  private isUsable(row: Row): boolean {
    return row.slab.memtable !== undefined || this.cache.isUsable(row);
  }

  /** The key's latest change in the memtables. */
  private recent(partition: Partition, key: ObjectKey): Row | undefined {
    const row = this.rowOf(partition, key);
    return row?.slab.memtable === undefined ? undefined : row;
  }
}

function regionOf(object: Uint8Array | undefined, weight: Weight): Region {
  if (object === undefined) return 'nowhere';
  // An object with a weight has a value, and need not be decoded again.
  return weight === NO_WEIGHT && isTombstoneRecord(object) ? 'tombstones' : 'values';
}

function footprintIn(row: Row, key: ObjectKey): Footprint {
  const { region, weight } = row;
  return { region, weight: weight === UNKNOWN_WEIGHT ? weightOf(key, row.peek()) : weight, isUnreadable: false };
}

const insertedBytes = (records: readonly StoreChange[]): number =>
  records.reduce((bytes, record) => bytes + (record.kind === 'splice' ? record.inserted.length : 0), 0);
