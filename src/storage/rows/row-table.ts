import { invariant } from '../../core/invariant.ts';
import type { Weight } from '../../core/reduction/weight.ts';
import { OFFSET_BITS, type Region, Row, rowBytesMax, Slab } from './row.ts';
import { NO_ADDRESS, type RowAddress, RowIndex } from './row-index.ts';
import type { RowKey } from './row-key.ts';

const OFFSET_MASK = (1 << OFFSET_BITS) - 1;
const SLABS_MAX = 2 ** (32 - OFFSET_BITS);

/**
 * Slabs of rows, and an index of each key's latest row, as in the hybrid log of FASTER (Chandramouli et al., 2018). A
 * lookup reads one slot and one row. Nothing in the heap belongs to a single key, so no key is copied by a scavenge.
 */
export class RowTable {
  /** How many slabs were ever made. */
  slabsMade = 0;
  private readonly index = new RowIndex();
  /** By number. There is no slab 0, so no row has {@link NO_ADDRESS}. */
  private readonly slabs: (Slab | undefined)[] = [undefined];
  private readonly freeNumbers: number[] = [];

  constructor(readonly slabBytes: number) {}

  find(key: RowKey): Row | undefined {
    for (let skipped = 0; ; skipped++) {
      const address = this.index.find(key.hash, skipped);
      if (address === NO_ADDRESS) return undefined;
      const row = this.at(address);
      if (row.hasText(key)) return row;
    }
  }

  /** A lookup misses the processor's cache for its slot, and then for its row. Here, the misses of all keys overlap. */
  preload(hashes: readonly number[]): void {
    const { index } = this;
    for (const hash of hashes) index.preload(hash);
    for (const hash of hashes) {
      const address = index.find(hash, 0);
      if (address !== NO_ADDRESS) this.at(address).preload();
    }
  }

  at(address: RowAddress): Row {
    const slab = this.slabs[address >>> OFFSET_BITS];
    invariant(slab !== undefined, 'the slab of an address has not been dropped');
    return new Row(slab, (address & OFFSET_MASK) << 3);
  }

  /** `open`, if the row fits into it. Otherwise a new slab. */
  slabFor(open: Slab | undefined, key: RowKey, valueBytes: number): Slab {
    const bytes = rowBytesMax(key, valueBytes);
    if (open !== undefined && open.used + bytes <= open.size) return open;
    const slab = new Slab(this.freeNumbers.pop() ?? this.slabs.length, Math.max(this.slabBytes, bytes));
    invariant(slab.number < SLABS_MAX, 'an address can name each slab');
    this.slabs[slab.number] = slab;
    this.slabsMade++;
    return slab;
  }

  /** Appends the key's latest row. `before` must be what {@link RowTable.find} returns for it. */
  put(
    slab: Slab,
    key: RowKey,
    before: Row | undefined,
    region: Region,
    weight: Weight,
    value: Uint8Array | undefined,
  ): Row {
    const row = slab.append(key, region, weight, value);
    if (before === undefined) this.index.add(key.hash, row.address);
    else {
      this.index.replace(key.hash, before.address, row.address);
      before.markReplaced();
    }
    return row;
  }

  /** Forgets the keys whose latest rows are in the slab. */
  drop(slab: Slab): void {
    for (let at = 0; at < slab.used; ) {
      const row = new Row(slab, at);
      if (!row.isReplaced) this.index.delete(row.hash, row.address);
      at = row.end;
    }
    this.slabs[slab.number] = undefined;
    this.freeNumbers.push(slab.number);
  }
}
