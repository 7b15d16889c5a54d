import { invariant } from '../../core/invariant.ts';

/** Where a row is: see `RowTable`. An unsigned 32-bit integer, never {@link NO_ADDRESS}. */
export type RowAddress = number;

export const NO_ADDRESS: RowAddress = 0;
const SLOTS_MIN = 16;
/** Takes what is read only to be fetched. The compiler would omit a read whose result goes nowhere. */
export const PRELOADED = new Int32Array(1);

/**
 * The addresses of rows by the hashes of their keys. Several keys can have one hash.
 *
 * A hash table with linear probing, at most five eighths full. A slot is a pair of hash and address, so a search
 * usually reads one cache line, and the garbage collector has nothing to visit.
 */
export class RowIndex {
  size = 0;
  private slots = new Int32Array(2 * SLOTS_MIN);
  /** Reduces a number to the offset of a slot. */
  private mask = 2 * SLOTS_MIN - 2;

  /** The address with this hash that follows `skipped` others. */
  find(hash: number, skipped: number): RowAddress {
    const { slots, mask } = this;
    let left = skipped;
    for (let at = hash & mask; slots[at + 1] !== NO_ADDRESS; at = (at + 2) & mask)
      if (slots[at] === hash && left-- === 0) return (slots[at + 1] ?? NO_ADDRESS) >>> 0;
    return NO_ADDRESS;
  }

  /** Reads the first slot of a search, so that the processor fetches it. */
  preload(hash: number): void {
    PRELOADED[0] = this.slots[hash & this.mask] ?? 0;
  }

  add(hash: number, address: RowAddress): void {
    if (16 * ++this.size > 5 * this.slots.length) this.grow();
    this.insert(hash, address);
  }

  /** `before` must be in the index. */
  replace(hash: number, before: RowAddress, after: RowAddress): void {
    this.slots[this.slotOf(hash, before) + 1] = after;
  }

  /** The address must be in the index. */
  delete(hash: number, address: RowAddress): void {
    const { slots, mask } = this;
    let gap = this.slotOf(hash, address);
    // A search would end at the gap. So each later entry whose search passes it moves there (Knuth 6.4, algorithm R).
    for (let at = (gap + 2) & mask; slots[at + 1] !== NO_ADDRESS; at = (at + 2) & mask) {
      const moved = slots[at] ?? 0;
      if (((at - (moved & mask)) & mask) < ((at - gap) & mask)) continue;
      slots[gap] = moved;
      slots[gap + 1] = slots[at + 1] ?? NO_ADDRESS;
      gap = at;
    }
    slots[gap + 1] = NO_ADDRESS;
    this.size--;
  }

  private insert(hash: number, address: RowAddress): void {
    const at = this.slotOf(hash, NO_ADDRESS);
    this.slots[at] = hash;
    this.slots[at + 1] = address;
  }

  private slotOf(hash: number, address: RowAddress): number {
    const { slots, mask } = this;
    let at = hash & mask;
    for (; slots[at + 1] !== (address | 0); at = (at + 2) & mask)
      invariant(slots[at + 1] !== NO_ADDRESS, 'a row that was not replaced is in the index');
    return at;
  }

  private grow(): void {
    const old = this.slots;
    this.slots = new Int32Array(2 * old.length);
    this.mask = this.slots.length - 2;
    for (let at = 0; at < old.length; at += 2)
      if (old[at + 1] !== NO_ADDRESS) this.insert(old[at] ?? 0, old[at + 1] ?? NO_ADDRESS);
  }
}
