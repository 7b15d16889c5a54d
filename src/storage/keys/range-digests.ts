import { type Bounds, isBefore, objectMark } from '../state/state-format.ts';
import { KeyDigest } from './key-set.ts';

/** Reading this many keys takes a fifth of the time that a page of a full comparison takes. */
const KEYS_PER_RANGE = 128;

/** It ends where the next one starts. */
interface Range {
  readonly start: Buffer;
  readonly digest: KeyDigest;
}

/** Where the table may differ from the written keys without any loss, since a change of them is on its way. */
export interface PendingKeys {
  readonly added: readonly Uint8Array[];
  readonly removed: readonly Uint8Array[];
}

/** The table's keys within the bounds. */
export interface RangeReader {
  stored(bounds: Bounds): Iterable<Uint8Array>;
  pending(bounds: Bounds): PendingKeys;
}

/**
 * The digest of a partition's written keys, divided into ranges. So a part of the partition can be verified without
 * reading all its keys.
 *
 * At first there is one range. A verification reads the ranges that it touches, and splits those that are long.
 */
export class RangeDigests {
  private ranges: readonly Range[];
  private readonly end: Buffer;

  constructor([start, end]: Bounds, { sum, check }: KeyDigest) {
    this.ranges = [{ start, digest: new KeyDigest(sum, check) }];
    this.end = end;
  }

  add(key: Uint8Array): void {
    digestAt(this.ranges, key)?.add(objectMark(key));
  }

  delete(key: Uint8Array): void {
    digestAt(this.ranges, key)?.delete(objectMark(key));
  }

  /** Whether the table has exactly the written keys, in order, in all ranges from that of `from` to that of `to`. */
  verify(from: Buffer, to: Buffer, reader: RangeReader): boolean {
    const { ranges } = this;
    const [first, next] = [indexAt(ranges, from), indexAt(ranges, to) + 1];
    const bounds: Bounds = [ranges[first]?.start ?? from, ranges[next]?.start ?? this.end];
    const written = totalOf(ranges.slice(first, next));
    const found = split(bounds[0], reader.stored(bounds));
    if (found === undefined) return false;
    if (!totalOf(found).equals(written)) {
      const { added, removed } = reader.pending(bounds);
      for (const key of added) digestAt(found, key)?.add(objectMark(key));
      for (const key of removed) digestAt(found, key)?.delete(objectMark(key));
      if (!totalOf(found).equals(written)) return false;
    }
    if (found.length > next - first) this.ranges = ranges.slice(0, first).concat(found, ranges.slice(next));
    return true;
  }
}

/** Undefined if the keys are out of order. */
function split(start: Buffer, keys: Iterable<Uint8Array>): readonly Range[] | undefined {
  const ranges: Range[] = [{ start, digest: new KeyDigest() }];
  let last: Uint8Array | undefined;
  let count = 0;
  for (const key of keys) {
    if (last === undefined ? isBefore(key, start) : !isBefore(last, key)) return undefined;
    if (count++ === ranges.length * KEYS_PER_RANGE) ranges.push({ start: Buffer.from(key), digest: new KeyDigest() });
    ranges.at(-1)?.digest.add(objectMark(key));
    last = key;
  }
  return ranges;
}

function totalOf(ranges: readonly Range[]): KeyDigest {
  const total = new KeyDigest();
  for (const { digest } of ranges) total.addAll(digest);
  return total;
}

const digestAt = (ranges: readonly Range[], key: Uint8Array): KeyDigest | undefined =>
  ranges[indexAt(ranges, key)]?.digest;

/** Binary search for the last range that does not start after the key. */
function indexAt(ranges: readonly Range[], key: Uint8Array): number {
  let [low, high] = [0, ranges.length - 1];
  while (low < high) {
    const middle = (low + high + 1) >>> 1;
    if (isBefore(key, ranges[middle]?.start ?? key)) high = middle - 1;
    else low = middle;
  }
  return low;
}
