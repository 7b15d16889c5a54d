import sortedBtree from 'sorted-btree';
import type { Dot } from '../../../core/causality/dot.ts';
import { compareKeys, decodedObjectKey, type ObjectKey, type Partition } from '../../../core/ids.ts';
import type { KeyOrder } from '../../../core/key-order.ts';
import type { KeyRange } from '../../../core/key-range.ts';
import { hasContainers, type Listed } from '../list-request.ts';
import { PAGE_BYTES } from '../page-values.ts';
import { CheckedPartitions } from './checked-partitions.ts';
import { IndexSlots, type Slot } from './index-slots.ts';

const BTree = sortedBtree.default;

/** The memory of an entry without its key's text: the string's header, the places in a leaf of the tree, and a slot. */
export const ENTRY_BYTES = 80;
/** How much of the size of large values a page of small ones leaves. A bucket may have both, under other prefixes. */
const KEPT_SHARE = 0.99;

export type Candidate = readonly [key: ObjectKey, slot: Slot];

/** What was true of a partition when its keys were collected. If any of it changes, they are collected again. */
export interface PartitionStamp {
  /** The epoch in which its owners last changed. */
  readonly since: number;
  readonly failedReads: number;
}

/**
 * This node's keys of one bucket, in order across partitions (rule index-has-all-keys). It only names candidates: it may
 * have keys whose values have expired, but of a complete partition it lacks none with a value. It also has the dots
 * that a witness sends.
 */
export class BucketIndex {
  /** The estimated memory. */
  bytes: number;
  /** Whether partitions are being added, or wait for that. */
  isBuilding = false;
  /** It no longer follows the commits, so no further listing gets it. */
  isDropped = false;
  /** The size of an entry in the recent page with the largest values. */
  listedBytes = 0;
  readonly checked = new CheckedPartitions();
  readonly slots = new IndexSlots();
  private readonly keys = new BTree<ObjectKey, Slot>(undefined, compareKeys);
  private readonly stamps: (PartitionStamp | undefined)[];

  constructor(
    readonly bucket: string,
    partitions: number,
  ) {
    this.stamps = Array.from({ length: partitions }, () => undefined);
    this.bytes = partitions * ENTRY_BYTES;
  }

  get size(): number {
    return this.keys.size;
  }

  /** The mean memory of a key. */
  get keyBytes(): number {
    return this.size === 0 ? ENTRY_BYTES : (this.bytes - this.stamps.length * ENTRY_BYTES) / this.size;
  }

  /** `dot`: see `witnessDot`. Returns by how much the memory has grown. */
  set(key: ObjectKey, partition: Partition, isCandidate: boolean, dot?: Dot): number {
    const { keys, slots } = this;
    const isChanged = isCandidate ? keys.set(compactCopy(key), slots.slotOf(partition, dot)) : keys.delete(key);
    if (!isChanged) return 0;
    const added = (isCandidate ? 1 : -1) * (ENTRY_BYTES + textBytes(key));
    this.bytes += added;
    return added;
  }

  isComplete(partition: Partition, since: number, failedReads: number): boolean {
    const stamp = this.stamps[partition];
    return stamp?.since === since && stamp.failedReads === failedReads;
  }

  /** Undefined makes the partition incomplete. */
  stamp(partition: Partition, stamp: PartitionStamp | undefined): void {
    this.stamps[partition] = stamp;
  }

  /** The keys beyond the boundary. The iterator is valid only until the index changes. */
  from(boundary: ObjectKey, { isReverse }: KeyOrder): Iterable<Candidate> {
    return isReverse ? this.keys.entriesReversed(boundary, undefined, true) : this.keys.entries(boundary);
  }

  /** Whether one page with this limit can probably hold all keys of the range. */
  fitsIntoPage({ from, to }: KeyRange, limit: number, listed: Listed): boolean {
    let left = hasContainers(listed) ? Math.min(limit, PAGE_BYTES / this.listedBytes) : limit;
    if (this.size <= left) return true;
    for (const key of this.keys.keys(from)) {
      if (compareKeys(key, to) >= 0) break;
      if (--left < 0) return false;
    }
    return true;
  }

  notePage(bytes: number, entries: number): void {
    if (entries > 0) this.listedBytes = Math.max(bytes / entries, KEPT_SHARE * this.listedBytes);
  }
}

/**
 * A key that was cut from a longer text, such as a request, would keep all of that in memory. It would also have two
 * bytes for each character if that text does.
 */
const compactCopy = (key: ObjectKey): ObjectKey => decodedObjectKey(Buffer.from(key).toString());

const BEYOND_LATIN_1 = /[\u0100-\uffff]/;

/** V8 stores a string with one byte for each character, or with two for each if any of them needs that. */
const textBytes = (key: ObjectKey): number => (BEYOND_LATIN_1.test(key) ? 2 : 1) * key.length;
