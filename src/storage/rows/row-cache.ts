import type { Weight } from '../../core/reduction/weight.ts';
import type { Clock } from '../../platform/contracts/ports.ts';
import type { StoreLimits } from '../store-options.ts';
import type { Region, Row, Slab } from './row.ts';
import type { RowKey } from './row-key.ts';
import type { RowTable } from './row-table.ts';

/** The weight in a row that was read from the state table. Only a change of the object needs it. */
export const UNKNOWN_WEIGHT: Weight = -1;
/** A larger object that was read is not kept: it would displace many rows to save one lookup. */
const READ_BYTES_MAX = 2048;
/** More than one, so that the cache shrinks when the load falls. */
const OUTDATED_PER_NEW_SLAB = 2;

/**
 * The clean rows: copies of objects that were lately written to the state table or read from it. They save the lookup
 * there, which each write needs for the object that it replaces.
 *
 * 1. They take only the memory that the memtables leave of `cachedBytes`. The oldest slab goes first.
 * 2. A row is used for at most `cachedMs`. A read of the table checks the record, and a record with a damaged length
 *    must not be replaced (see `TableDamage`). So that check must never be long ago.
 * 3. No row is used after damage was found in the table. A repair would take it for the record, and leave the damage.
 */
export class RowCache {
  private bytes = 0;
  /** The oldest first. */
  private readonly slabs: Slab[] = [];
  /** The slab for objects that are read. */
  private open: Slab | undefined;
  private slabsSeen = 0;

  constructor(
    private readonly table: RowTable,
    private readonly clock: Pick<Clock, 'monotonicMs'>,
    private readonly limits: Pick<StoreLimits, 'cachedBytes' | 'cachedMs'>,
  ) {}

  /** Whether a clean row may stand for its record. */
  isUsable(row: Row): boolean {
    return !row.isLarge && this.isFresh(row.slab);
  }

  /** Takes the slabs of a memtable that the state table has now. Its first record was written after `frozenMs`. */
  adopt(slabs: readonly Slab[], frozenMs: number): void {
    for (const slab of slabs) this.add(slab, frozenMs);
  }

  /** Keeps an object that was read from the state table, if it is small. `before`: the key's unusable row, if any. */
  keep(key: RowKey, before: Row | undefined, region: Region, object: Uint8Array): void {
    if (object.length > READ_BYTES_MAX) return;
    const slab = this.table.slabFor(this.open && this.isFresh(this.open) ? this.open : undefined, key, object.length);
    if (slab !== this.open) this.add(slab, this.clock.monotonicMs());
    this.open = slab;
    this.table.put(slab, key, before, region, UNKNOWN_WEIGHT, object);
  }

  /** Call it when damage is found in the state table. */
  invalidate(): void {
    for (const slab of this.slabs) slab.usableUntilMs = Number.NEGATIVE_INFINITY;
  }

  /** Call it after each new row. Clean rows that were found before must be looked up again. */
  trim(memtableBytes: number): void {
    while (this.bytes > 0 && this.bytes + memtableBytes > this.limits.cachedBytes) this.dropOldest();
    if (this.slabsSeen === this.table.slabsMade) return;
    this.slabsSeen = this.table.slabsMade;
    for (let left = OUTDATED_PER_NEW_SLAB; left > 0 && this.slabs[0] && !this.isFresh(this.slabs[0]); left--)
      this.dropOldest();
  }

  private isFresh(slab: Slab): boolean {
    return this.clock.monotonicMs() < slab.usableUntilMs;
  }

  private add(slab: Slab, checkedMs: number): void {
    slab.memtable = undefined;
    slab.large = undefined;
    slab.usableUntilMs = checkedMs + this.limits.cachedMs;
    this.slabs.push(slab);
    this.bytes += slab.size;
  }

  private dropOldest(): void {
    const slab = this.slabs.shift();
    if (slab === undefined) return;
    if (slab === this.open) this.open = undefined;
    this.table.drop(slab);
    this.bytes -= slab.size;
  }
}
