import { decodedObjectKey, type ObjectKey, type Partition } from '../core/ids.ts';
import { ASCENDING } from '../core/key-order.ts';
import { PartitionMap } from '../core/partition-map.ts';
import { NO_WEIGHT, type Weight } from '../core/reduction/weight.ts';
import type { Sequence } from '../platform/contracts/ports.ts';
import { type KeyedEntry, NO_ENTRIES } from './merge-sorted.ts';
import { type Footprint, LargeValue, type Region, type Row, rowBytesMax, type Slab } from './rows/row.ts';
import type { RowKey } from './rows/row-key.ts';
import { RowList } from './rows/row-list.ts';
import { RowTable } from './rows/row-table.ts';
import { storedBytes } from './state/lmdb-file.ts';

/** The new state of a key. */
export interface RowChange {
  readonly sequence: Sequence;
  /** Undefined: removed. */
  readonly value: Uint8Array | undefined;
  readonly region: Region;
  readonly weight: Weight;
  /** How many of the value's bytes are new. */
  readonly added: number;
}

export const NO_FOOTPRINT: Footprint = { region: 'nowhere', weight: NO_WEIGHT, isUnreadable: false };

/** What a key counts beyond its text and value: the rest of its row, its slots in index and list, and its sorting. */
const ENTRY_BYTES = 120;

/** The latest change of each key that is in the log and not yet in the state table. */
export class Memtable {
  readonly objects = new PartitionMap<RowList>();
  /** The slabs with the rows of objects. They outlast the memtable, as a cache. */
  readonly slabs: Slab[] = [];
  readonly meta: RowList;
  /** The latest change of each clock that came without an object. */
  readonly clocks = new Map<Partition, Sequence>();
  /** Outlines that the state table lacks, of objects that it has and that have not changed. */
  readonly outlines = new Map<Partition, Map<ObjectKey, Uint8Array>>();
  /** Memory held, including overwritten values. A large value counts with its size in the log, to bound that too. */
  bytes = 0;
  storedBytes = 0;
  entries = 0;
  /** Values of the state table that were removed. Until the next checkpoint, listings still scan them there. */
  goneValues = 0;
  /** Meta records have a table of their own, which is freed with the memtable. */
  private readonly metaRows: RowTable;
  private objectSlab: Slab | undefined;
  private metaSlab: Slab | undefined;

  /** `objectRows` is shared with the other memtable and the cache, so one lookup finds an object in any of them. */
  constructor(private readonly objectRows: RowTable) {
    this.metaRows = new RowTable(objectRows.slabBytes);
    this.meta = new RowList(this.metaRows);
  }

  owns(row: Row): boolean {
    return row.slab.memtable === this;
  }

  /** `before`: the key's latest row, even a clean one. `replaced`: the footprint of the object without this change. */
  putObject(partition: Partition, key: RowKey, before: Row | undefined, replaced: Footprint, change: RowChange): void {
    let list = this.objects.get(partition);
    if (list === undefined) {
      list = new RowList(this.objectRows);
      this.objects.set(partition, list);
    }
    const slab = this.objectRows.slabFor(this.objectSlab, key, change.value?.length ?? 0);
    if (slab !== this.objectSlab) {
      slab.memtable = this;
      this.slabs.push(slab);
      this.objectSlab = slab;
    }
    const own = before !== undefined && this.owns(before) ? before : undefined;
    const stored = own === undefined ? replaced : own.stored;
    if (stored.region === 'values')
      this.goneValues += Number(replaced.region === 'values') - Number(change.region === 'values');
    const row = this.objectRows.put(slab, key, before, change.region, change.weight, change.value);
    this.add(list, key, row, own, stored, change);
  }

  putMeta(key: RowKey, value: Uint8Array | undefined, sequence: Sequence): void {
    const added = value?.length ?? 0;
    const region = value === undefined ? 'nowhere' : 'values';
    const before = this.metaRows.find(key);
    this.metaSlab = this.metaRows.slabFor(this.metaSlab, key, added);
    const row = this.metaRows.put(this.metaSlab, key, before, region, NO_WEIGHT, value);
    this.add(this.meta, key, row, before, NO_FOOTPRINT, { sequence, value, region, weight: NO_WEIGHT, added });
  }

  findMeta(key: RowKey): Row | undefined {
    return this.metaRows.find(key);
  }

  putOutline(partition: Partition, key: ObjectKey, outline: Uint8Array): void {
    this.outlines.set(partition, (this.outlines.get(partition) ?? new Map<ObjectKey, Uint8Array>()).set(key, outline));
    this.entries++;
    this.bytes += key.length + outline.length + ENTRY_BYTES;
    this.storedBytes += storedBytes(key.length + outline.length);
  }

  /** Call it when the object changes. */
  dropOutline(partition: Partition, key: ObjectKey): void {
    if (this.outlines.size > 0) this.outlines.get(partition)?.delete(key);
  }

  /** The partition's objects after the key `after`, or all, in that order, including removals. */
  objectsAfter(partition: Partition, after: ObjectKey | undefined, order = ASCENDING): Iterable<KeyedEntry<ObjectKey>> {
    const list = this.objects.get(partition);
    return list === undefined ? NO_ENTRIES : keyed(list.after(after, order), decodedObjectKey);
  }

  metaAfter(after: string): Iterable<KeyedEntry<string>> {
    return keyed(this.meta.after(after), String);
  }

  /** Completes a new row. `own`: the key's previous row in this memtable. */
  private add(list: RowList, key: RowKey, row: Row, own: Row | undefined, stored: Footprint, change: RowChange): void {
    const { sequence, value, added } = change;
    const position = own === undefined ? list.length : own.position;
    row.setChange(sequence, position, stored);
    list.set(position, row);
    const overwritten = own?.takeLarge();
    if (value !== undefined && row.isLarge) row.setLarge(new LargeValue(value, overwritten));
    if (own === undefined) this.entries++;
    this.bytes += own === undefined ? key.length + ENTRY_BYTES : rowBytesMax(key, 0);
    this.bytes += row.isLarge ? added : (value?.length ?? 0);
    this.storedBytes += storedBytes(key.length + added);
  }
}

function* keyed<Key>(rows: Iterable<Row>, keyOf: (text: string) => Key): Generator<KeyedEntry<Key>, void> {
  for (const row of rows) yield { key: keyOf(row.text), entry: row };
}
