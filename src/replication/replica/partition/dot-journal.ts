import { utf8Length, writeUtf8 } from '../../../core/bytes.ts';
import type { Actor, Dot } from '../../../core/causality/dot.ts';
import type { ObjectKey } from '../../../core/ids.ts';

/** The offset of an entry. */
export type JournalEntry = number;

export const NO_ENTRY: JournalEntry = -1;

/** A write as the journal has it. Its key is the UTF-8 in `bytes` from `start` on. */
export interface JournaledWrite extends Dot {
  readonly isDeletion: boolean;
  readonly bytes: Uint8Array;
  readonly start: number;
  readonly length: number;
}

const ACTOR_AT = 0;
const COUNTER_AT = 8;
const PREVIOUS_AT = 16;
const LENGTH_AT = 20;
const IS_DELETION_AT = 24;
const KEY_AT = 25;

/**
 * The latest writes to all partitions, in one buffer. Each entry links to the previous one of its partition.
 *
 * Consecutive writes go to different partitions, so filing each under its partition and actor at once would cost
 * several cache misses. Filed together, the writes of a partition share them.
 */
export class DotJournal {
  private bytes: Buffer;
  private view: DataView;
  private used = 0;

  constructor(size: number) {
    this.bytes = Buffer.allocUnsafeSlow(size);
    this.view = new DataView(this.bytes.buffer);
  }

  get isEmpty(): boolean {
    return this.used === 0;
  }

  hasSpaceFor(key: ObjectKey): boolean {
    return this.used + bytesMax(key) <= this.bytes.length;
  }

  /** It must have space for the key, or be empty. */
  add(previous: JournalEntry, { actor, counter }: Dot, key: ObjectKey, isDeletion: boolean): JournalEntry {
    if (this.isEmpty && !this.hasSpaceFor(key)) {
      this.bytes = Buffer.allocUnsafeSlow(bytesMax(key));
      this.view = new DataView(this.bytes.buffer);
    }
    const { view, used: at } = this;
    const length = utf8Length(key);
    view.setFloat64(at + ACTOR_AT, actor, true);
    view.setFloat64(at + COUNTER_AT, counter, true);
    view.setInt32(at + PREVIOUS_AT, previous, true);
    view.setInt32(at + LENGTH_AT, length, true);
    view.setUint8(at + IS_DELETION_AT, Number(isDeletion));
    writeUtf8(this.bytes, at + KEY_AT, key, length);
    this.used = at + KEY_AT + length;
    return at;
  }

  /** Visits the entry `last` and those that it links to, the oldest first. */
  visit(last: JournalEntry, visit: (write: JournaledWrite) => void): void {
    const { view, bytes } = this;
    const entries: JournalEntry[] = [];
    for (let at = last; at !== NO_ENTRY; at = view.getInt32(at + PREVIOUS_AT, true)) entries.push(at);
    for (const at of entries.reverse())
      visit({
        actor: view.getFloat64(at + ACTOR_AT, true) as Actor,
        counter: view.getFloat64(at + COUNTER_AT, true),
        isDeletion: view.getUint8(at + IS_DELETION_AT) === 1,
        bytes,
        start: at + KEY_AT,
        length: view.getInt32(at + LENGTH_AT, true),
      });
  }

  clear(): void {
    this.used = 0;
  }
}

const bytesMax = (key: ObjectKey): number => KEY_AT + 3 * key.length;
