import { decodedObjectKey, type ObjectKey } from '../../../core/ids.ts';
import type { JournaledWrite } from './dot-journal.ts';

/** A slot is three numbers: where its key starts in the texts, the key's length, and whether it is a deletion. */
const SLOT = 3;
const LENGTH = 1;
const IS_DELETION = 2;
const SLOTS_MIN = 4;
const TEXT_BYTES_MIN = 64;

/**
 * The keys of one actor's writes to a partition, from the counter `first` on. Dots that were never seen have empty
 * slots.
 *
 * The keys are kept as UTF-8 outside the heap. As strings, the garbage collector would copy each of them twice.
 */
export class ActorKeys {
  /** The number of slots, including empty ones. */
  length = 0;
  /** All zero from `length` on. An empty slot has the length 0, which no key has. */
  private slots = new Uint32Array(SLOT * SLOTS_MIN);
  private texts = Buffer.alloc(TEXT_BYTES_MIN);
  private textBytes = 0;

  constructor(public first: number) {}

  /** The counter must not be below `first`. A dot that was a deletion stays one. */
  set({ counter, isDeletion, bytes, start, length }: Omit<JournaledWrite, 'actor'>): void {
    const at = SLOT * (counter - this.first);
    if (at >= this.slots.length) this.resizeSlots(at + (at >> 1));
    if (isDeletion) this.slots[at + IS_DELETION] = 1;
    if (at >= SLOT * this.length) this.length = counter - this.first + 1;
    else if (this.hasKey(counter, bytes, start, length)) return;
    this.slots[at + LENGTH] = length;
    // An operation on a set has a dot for each of its members, and they share one text.
    if (this.hasKey(counter - 1, bytes, start, length)) {
      this.slots[at] = this.slots[at - SLOT] ?? 0;
      return;
    }
    if (this.textBytes + length > this.texts.length) this.resizeTexts(Math.ceil(1.5 * (this.textBytes + length)));
    const { texts, textBytes } = this;
    for (let i = 0; i < length; i++) texts[textBytes + i] = bytes[start + i] ?? 0;
    this.slots[at] = this.textBytes;
    this.textBytes += length;
  }

  keyOf(counter: number): ObjectKey | undefined {
    const length = this.bytesOf(counter);
    if (length === 0) return undefined;
    const start = this.slots[SLOT * (counter - this.first)] ?? 0;
    return decodedObjectKey(this.texts.toString('utf8', start, start + length));
  }

  /** The size of the key as UTF-8. 0 if it is not known. */
  bytesOf(counter: number): number {
    const index = counter - this.first;
    return index < 0 || index >= this.length ? 0 : (this.slots[SLOT * index + LENGTH] ?? 0);
  }

  /** Whether the dot is known to be a write to another key than this one, which is given as UTF-8. */
  hasOtherKey(counter: number, key: Uint8Array): boolean {
    return this.bytesOf(counter) > 0 && !this.hasKey(counter, key, 0, key.length);
  }

  private hasKey(counter: number, bytes: Uint8Array, from: number, length: number): boolean {
    if (this.bytesOf(counter) !== length) return false;
    const start = this.slots[SLOT * (counter - this.first)] ?? 0;
    // Keys tend to differ at their ends.
    for (let i = length - 1; i >= 0; i--) if (this.texts[start + i] !== bytes[from + i]) return false;
    return true;
  }

  /** The keys of the deletions among the oldest `count` slots. */
  *deletedKeys(count: number): Generator<ObjectKey, void> {
    for (let index = 0; index < count; index++) {
      const key = this.slots[SLOT * index + IS_DELETION] === 1 ? this.keyOf(this.first + index) : undefined;
      if (key !== undefined) yield key;
    }
  }

  /** Drops the oldest `count` slots, and frees memory if most of it is unused then. */
  forget(count: number): void {
    const { slots } = this;
    const end = SLOT * (this.length - count);
    slots.copyWithin(0, SLOT * count, SLOT * this.length).fill(0, end, SLOT * this.length);
    this.first += count;
    this.length -= count;
    // Writes arrive nearly in order, so few forgotten texts follow the first that is kept.
    let from = this.textBytes;
    for (let at = 0; at < end; at += SLOT) if (slots[at + LENGTH] !== 0) from = Math.min(from, slots[at] ?? 0);
    for (let at = 0; at < end; at += SLOT) if (slots[at + LENGTH] !== 0) slots[at] = (slots[at] ?? 0) - from;
    this.texts.copyWithin(0, from, this.textBytes);
    this.textBytes -= from;
    if (4 * (end + SLOT * SLOTS_MIN) < slots.length) this.resizeSlots(2 * end);
    if (4 * (this.textBytes + TEXT_BYTES_MIN) < this.texts.length) this.resizeTexts(2 * this.textBytes);
  }

  private resizeSlots(numbers: number): void {
    const slots = new Uint32Array(SLOT * (Math.ceil(numbers / SLOT) + SLOTS_MIN));
    slots.set(this.slots.subarray(0, SLOT * this.length));
    this.slots = slots;
  }

  private resizeTexts(bytes: number): void {
    const texts = Buffer.allocUnsafeSlow(bytes + TEXT_BYTES_MIN);
    this.texts.copy(texts, 0, 0, this.textBytes);
    this.texts = texts;
  }
}
