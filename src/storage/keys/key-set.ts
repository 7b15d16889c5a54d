import { type Fingerprint, mix32 } from '../../core/key-fingerprint.ts';

/** Stands for a key of the state table: twice the fingerprint of the object's key, plus 1 among the tombstones. */
export type KeyMark = number;

export const markOf = (fingerprint: Fingerprint, isTombstone: boolean): KeyMark =>
  2 * fingerprint + Number(isTombstone);
export const fingerprintIn = (mark: KeyMark): Fingerprint => Math.floor(mark / 2);
const isTombstone = (mark: KeyMark): boolean => mark % 2 === 1;

const MARK_END = 2 ** 49;
const checkOf = (mark: KeyMark): number => mix32(mark ^ mix32(Math.floor(mark / 2 ** 32)));

/**
 * A checksum of a set of keys that does not depend on their order. It is one cell of an invertible Bloom lookup table
 * (Goodrich and Mitzenmacher, 2011): if a set lacks exactly one key, the difference of the digests is that key's mark.
 */
export class KeyDigest {
  constructor(
    /** The sum of the marks, modulo 2^49. */
    public sum = 0,
    /** The sum of their hashes, modulo 2^32. */
    public check = 0,
  ) {}

  addAll(other: KeyDigest): void {
    this.sum = (this.sum + other.sum) % MARK_END;
    this.check = (this.check + other.check) >>> 0;
  }

  without(other: KeyDigest): KeyDigest {
    return new KeyDigest((this.sum - other.sum + MARK_END) % MARK_END, (this.check - other.check) >>> 0);
  }

  add(mark: KeyMark): void {
    this.sum += mark;
    if (this.sum >= MARK_END) this.sum -= MARK_END;
    this.check = (this.check + checkOf(mark)) >>> 0;
  }

  delete(mark: KeyMark): void {
    this.sum -= mark;
    if (this.sum < 0) this.sum += MARK_END;
    this.check = (this.check - checkOf(mark)) >>> 0;
  }

  equals(other: KeyDigest): boolean {
    return this.sum === other.sum && this.check === other.check;
  }

  /** The key that `found` lacks. Undefined unless that is the only difference. */
  onlyMissingIn(found: KeyDigest): KeyMark | undefined {
    const { sum: mark, check } = this.without(found);
    return fingerprintIn(mark) > 0 && checkOf(mark) === check ? mark : undefined;
  }
}

const FREE = 0;
const SLOTS_MIN = 8;

/**
 * The marks of one partition's keys. A multiset, since two keys can have one fingerprint.
 *
 * A hash table with linear probing, a half to three quarters full while it grows: 11 to 16 bytes for each key, outside
 * the garbage collector's heap.
 */
export class KeySet {
  readonly digest = new KeyDigest();
  size = 0;
  tombstones = 0;
  private slots: Float64Array;

  /** It takes `capacity` marks without growing. */
  constructor(capacity = 0) {
    this.slots = new Float64Array(Math.max(SLOTS_MIN, Math.ceil(1.5 * capacity)));
  }

  has(mark: KeyMark): boolean {
    return this.slots[this.find(mark, mark)] === mark;
  }

  add(mark: KeyMark): void {
    if (4 * (this.size + 1) > 3 * this.slots.length) this.resize();
    this.slots[this.find(mark, FREE)] = mark;
    this.size++;
    if (isTombstone(mark)) this.tombstones++;
    this.digest.add(mark);
  }

  /** False if the mark is not there. */
  delete(mark: KeyMark): boolean {
    const { slots } = this;
    let at = this.find(mark, mark);
    if (slots[at] === FREE) return false;
    slots[at] = FREE;
    // A search would end at the gap, so the marks that follow it are inserted again.
    for (at = this.next(at); slots[at] !== FREE; at = this.next(at)) {
      const moved = slots[at] ?? FREE;
      slots[at] = FREE;
      slots[this.find(moved, FREE)] = moved;
    }
    this.size--;
    if (isTombstone(mark)) this.tombstones--;
    this.digest.delete(mark);
    if (slots.length > SLOTS_MIN && 4 * this.size < slots.length) this.resize();
    return true;
  }

  /** In the order of their slots. Added to a smaller set in that order, they would all collide. */
  values(): Float64Array {
    const { slots } = this;
    const marks = new Float64Array(this.size);
    for (let at = 0, count = 0; at < slots.length; at++) if (slots[at] !== FREE) marks[count++] = slots[at] ?? FREE;
    return marks;
  }

  /** The first slot from the mark's own on that is free, or holds `wanted`. */
  private find(mark: KeyMark, wanted: KeyMark): number {
    const { slots } = this;
    // Scaling keeps the order of the marks, unlike a remainder. So a resize writes its slots one after the other.
    let at = ((mark >>> 1) * 2 ** -31 * slots.length) | 0;
    while (slots[at] !== FREE && slots[at] !== wanted) at = this.next(at);
    return at;
  }

  private next(at: number): number {
    return at + 1 === this.slots.length ? 0 : at + 1;
  }

  private resize(): void {
    const old = this.slots;
    this.slots = new Float64Array(Math.max(SLOTS_MIN, 2 * (this.size + 1)));
    for (let at = 0; at < old.length; at++) {
      const mark = old[at] ?? FREE;
      if (mark !== FREE) this.slots[this.find(mark, FREE)] = mark;
    }
  }
}
