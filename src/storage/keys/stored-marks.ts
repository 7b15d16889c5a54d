import type { Partition } from '../../core/ids.ts';
import type { StateWrite } from '../devices.ts';
import { type CheckedTable, marksBounds, marksIndex, marksKey } from '../state/state-format.ts';
import { KeySet } from './key-set.ts';

/** A mark that was added, or the negative of one that was removed. */
export type MarkChange = number;

export const CHANGE_BYTES = 8;
/** Half a page. A larger record would need overflow pages, for which free pages do not count. */
const CHANGES_PER_RECORD = 250;
/** Encoding this many takes a few milliseconds. */
const MARKS_PER_STEP = 25_000;

/**
 * One partition's marks in the state table, so that a start need not read its keys, as with Bitcask's hint files.
 *
 * They are a journal in numbered records, all full but the last. Why not the pages of a hash table? Each new key would
 * change another one, and double what a checkpoint writes.
 *
 * The records prove nothing until their marks match the partition's count and digest. So they may be damaged, missing,
 * or left behind by a release that ignores them.
 */
export class StoredMarks {
  /** Whether the records lack changes. None are appended then, until a rewrite. */
  isStale = false;
  private lastIndex = 0;
  private last: MarkChange[] = [];

  constructor(
    private readonly table: CheckedTable,
    private readonly partition: Partition,
  ) {}

  /** Replays the intact records. */
  load(): KeySet {
    const records: MarkChange[][] = [];
    for (const { key, value } of this.table.range(marksBounds(this.partition), 'the fingerprints of keys')) {
      if (value === undefined) continue;
      this.lastIndex = marksIndex(key);
      this.last = decodeChanges(value);
      records.push(this.last);
    }
    const keys = new KeySet(peakSize(records));
    for (const changes of records)
      for (const change of changes)
        if (change > 0) keys.add(change);
        else keys.delete(-change);
    return keys;
  }

  /** The writes that append the changes. They belong in the transaction of their objects. */
  append(changes: Iterable<MarkChange>): StateWrite[] {
    if (this.isStale) return [];
    const writes: StateWrite[] = [];
    for (const change of changes) {
      const addedAt = change < 0 ? this.last.indexOf(-change) : -1;
      if (addedAt >= 0) this.last.splice(addedAt, 1);
      else if (this.last.length < CHANGES_PER_RECORD) this.last.push(change);
      else {
        writes.push(this.record(this.lastIndex++, this.last));
        this.last = [change];
      }
    }
    return [...writes, this.record(this.lastIndex, this.last)];
  }

  /** Whether the records are stale, or mostly about keys that are gone. */
  needsRewrite({ size }: KeySet): boolean {
    return this.isStale || this.lastIndex * CHANGES_PER_RECORD > 2 * size;
  }

  /** A journal of just the present keys, which replaces this one once its writes are committed. */
  async rewritten(keys: KeySet, pause: () => Promise<void>) {
    const marks = new StoredMarks(this.table, this.partition);
    const all = keys.values();
    const writes = marks.append(all.subarray(0, MARKS_PER_STEP));
    for (let at = MARKS_PER_STEP; at < all.length; at += MARKS_PER_STEP) {
      await pause();
      writes.push(...marks.append(all.subarray(at, at + MARKS_PER_STEP)));
    }
    for (let index = marks.lastIndex + 1; index <= this.lastIndex; index++) writes.push(this.record(index, []));
    return { marks, writes };
  }

  private record(index: number, changes: readonly MarkChange[]): StateWrite {
    return this.table.entry(marksKey(this.partition, index), changes.length === 0 ? undefined : encodeChanges(changes));
  }
}

function peakSize(records: readonly (readonly MarkChange[])[]): number {
  let [size, peak] = [0, 0];
  for (const changes of records)
    for (const change of changes) {
      size += Math.sign(change);
      peak = Math.max(peak, size);
    }
  return peak;
}

const scratch = new DataView(new ArrayBuffer(CHANGES_PER_RECORD * CHANGE_BYTES));

/** Returns a view that the next call overwrites. */
function encodeChanges(changes: readonly MarkChange[]): Uint8Array {
  for (let i = 0; i < changes.length; i++) scratch.setFloat64(i * CHANGE_BYTES, changes[i] ?? 0);
  return new Uint8Array(scratch.buffer, 0, changes.length * CHANGE_BYTES);
}

function decodeChanges({ buffer, byteOffset, length }: Uint8Array): MarkChange[] {
  const view = new DataView(buffer, byteOffset, length);
  const changes: MarkChange[] = [];
  for (let at = 0; at < length; at += CHANGE_BYTES) changes.push(view.getFloat64(at));
  return changes;
}
