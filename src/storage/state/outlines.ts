import type { ObjectKey, Partition } from '../../core/ids.ts';
import type { KeyOrder } from '../../core/key-order.ts';
import { outlineOf } from '../../core/reduction/outline.ts';
import { StoreError } from '../../platform/contracts/errors.ts';
import type { StateWrite } from '../devices.ts';
import type { KeyedEntry } from '../merge-sorted.ts';
import {
  type Bounds,
  boundsAfter,
  type CheckedTable,
  keyAfter,
  objectStateKey,
  outdatedOutlineBounds,
  outlineBounds,
  outlineKeyText,
  outlineStateKey,
  searchedKey,
  splitAt,
  valueBounds,
} from './state-format.ts';

/** A checkpoint removes up to this many outlines of earlier generations. */
const OUTDATED_MAX = 1000;

/**
 * A covering index for listings: beside each large object, the state table has its outline
 * (`src/core/reduction/outline.ts`).
 *
 * 1. An outline is written or removed in the same transaction as its object, so it is never stale.
 * 2. It is optional. If it is missing or damaged, the object is read instead. So logs and backups have no outlines.
 * 3. Only those of the table's `generation` are read (see `TableRecord`).
 */
export class Outlines {
  /** Whether a partition may have any. Saves most stores a lookup for each object that they write. */
  private readonly isUsed = new Map<Partition, boolean>();

  constructor(
    private readonly table: CheckedTable,
    readonly generation: number,
    private readonly objectBytesMin: number,
    private readonly isWritten: (stateKey: Buffer) => boolean,
  ) {}

  isLarge(object: Uint8Array | undefined): object is Uint8Array {
    return object !== undefined && object.length >= this.objectBytesMin;
  }

  /** Computes the outline. Undefined if the object needs none. */
  of(object: Uint8Array | undefined): Uint8Array | undefined {
    return this.isLarge(object) ? outlineOf(object) : undefined;
  }

  /** The outline in the table, if it is intact and its object is there. */
  read(partition: Partition, key: ObjectKey): Uint8Array | undefined {
    const outline = this.lookUp(partition, key);
    return outline instanceof Uint8Array && this.has(objectStateKey(partition, key)) ? outline : undefined;
  }

  /**
   * The table's objects after the key `after`, without tombstones. Those with an outline are skipped for it.
   * `confirmSearch` is called with each key from which the scan reads on.
   */
  *scan(
    partition: Partition,
    after: ObjectKey | undefined,
    order: KeyOrder,
    confirmSearch: (key: Uint8Array) => void,
    valuesIn: (bounds: Bounds) => Iterable<KeyedEntry<ObjectKey>>,
  ): Generator<KeyedEntry<ObjectKey>, void> {
    const rest = boundsAfter(outlineBounds(this.generation, partition), after, order);
    confirmSearch(searchedKey(rest, order));
    let left = boundsAfter(valueBounds(partition), after, order);
    for (const { key: outlineKey, value } of this.table.range(rest, `partition ${partition}`, order)) {
      if (value === undefined) continue;
      const key = outlineKeyText(outlineKey);
      const stateKey = objectStateKey(partition, key);
      const parts = splitAt(left, stateKey, order);
      yield* valuesIn(parts.before);
      confirmSearch(stateKey);
      if (this.has(stateKey)) yield { key, entry: { isRemoved: false, value, region: 'values', isOutline: true } };
      left = parts.after;
    }
    yield* valuesIn(left);
  }

  /** False if an object of this size neither needs an outline, nor can have had one. */
  mayConcern(partition: Partition, objectBytes: number): boolean {
    return objectBytes >= this.objectBytesMin || this.isUsed.get(partition) !== false;
  }

  /** The writes that give the key this outline, or none. Call it at most once for each key in a checkpoint. */
  writes(partition: Partition, key: ObjectKey, outline: Uint8Array | undefined): readonly StateWrite[] {
    if (outline !== undefined) this.isUsed.set(partition, true);
    else if (this.lookUp(partition, key) === undefined) return NO_WRITES;
    return [this.table.entry(outlineStateKey(this.generation, partition, key), outline)];
  }

  /** Removals of some outlines of earlier generations. */
  outdated(): readonly StateWrite[] {
    const removals: StateWrite[] = [];
    for (const { key } of this.table.range(outdatedOutlineBounds(this.generation), 'outlines'))
      if (removals.push({ key, value: undefined }) === OUTDATED_MAX) break;
    return removals;
  }

  private lookUp(partition: Partition, key: ObjectKey): Uint8Array | 'damaged' | undefined {
    try {
      if (!this.hasAny(partition)) return undefined;
      return this.table.get(outlineStateKey(this.generation, partition, key), 'an outline');
    } catch (error) {
      if (error instanceof StoreError) return 'damaged';
      throw error;
    }
  }

  /** False only if the partition has no outlines. */
  hasAny(partition: Partition): boolean {
    let isUsed = this.isUsed.get(partition);
    if (isUsed === undefined) {
      const [first] = this.table.range(outlineBounds(this.generation, partition), `partition ${partition}`);
      isUsed = first !== undefined;
      this.isUsed.set(partition, isUsed);
    }
    return isUsed;
  }

  /** An object may have vanished from the disk, and left its outline behind. Or both may have come back. */
  private has(stateKey: Buffer): boolean {
    return this.isWritten(stateKey) && this.table.count([stateKey, keyAfter(stateKey)], 'an object') > 0;
  }
}

const NO_WRITES: readonly StateWrite[] = [];
