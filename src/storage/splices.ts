/** Delta encoding of large objects, for the log. */

import { bufferOf } from '../core/bytes.ts';
import type { Splice } from '../platform/contracts/store-change.ts';

/** The limit for one change. It is small, because a replay copies the whole object for each splice. */
const SPLICES_MAX = 8;
/** A changed range below this size is not divided. */
const RANGE_BYTES_MIN = 1024;
const ANCHOR_BYTES = 64;

/**
 * The splices that turn `before` into `after`, if they are applied in order. There is at least one.
 *
 * One is rarely enough: a new member of a set changes the count at the start, and adds bytes near the end. So a large
 * changed range is divided at an anchor: some bytes near its middle, which both objects have. Any division gives a
 * correct result, and a good one a short one.
 */
export function splicesBetween(before: Uint8Array, after: Uint8Array): readonly Splice[] {
  const splices: Splice[] = [];
  let divisionsLeft = SPLICES_MAX - 1;
  const compare = (old: Buffer, next: Buffer, offset: number): void => {
    const { from, removed, inserted } = trimmed(old, next);
    const isLarge = divisionsLeft > 0 && Math.min(removed, inserted.length) >= RANGE_BYTES_MIN;
    const anchor = isLarge ? anchorOf(old.subarray(from, from + removed), inserted) : undefined;
    if (anchor === undefined) {
      splices.push({ from: offset + from, removed, inserted });
      return;
    }
    divisionsLeft--;
    const [middle, at] = [from + anchor.inOld, anchor.inNext];
    compare(old.subarray(from, middle), inserted.subarray(0, at), offset + from);
    compare(old.subarray(middle, from + removed), inserted.subarray(at), offset + from + at);
  };
  compare(bufferOf(before), bufferOf(after), 0);
  return splices;
}

export function spliced(before: Uint8Array, { from, removed, inserted }: Splice): Uint8Array {
  return Buffer.concat([before.subarray(0, from), inserted, before.subarray(from + removed)]);
}

/** The middle itself may have changed: equally busy coordinators change a set at equal distances. */
function anchorOf(old: Buffer, next: Buffer): { readonly inOld: number; readonly inNext: number } | undefined {
  for (const share of [0.5, 0.38]) {
    const inOld = Math.floor(share * old.length);
    const inNext = next.indexOf(old.subarray(inOld, inOld + ANCHOR_BYTES));
    if (inNext !== -1) return { inOld, inNext };
  }
  return undefined;
}

/** The one splice that is left without the common prefix and suffix. */
function trimmed(a: Buffer, b: Buffer): Omit<Splice, 'inserted'> & { readonly inserted: Buffer } {
  const shorter = Math.min(a.length, b.length);
  const from = longest(shorter, (start, end) => a.compare(b, start, end, start, end) === 0);
  const behind = longest(shorter - from, (start, end) => {
    return a.compare(b, b.length - end, b.length - start, a.length - end, a.length - start) === 0;
  });
  return { from, removed: a.length - from - behind, inserted: b.subarray(from, b.length - behind) };
}

/** Binary search for the greatest length up to which all is equal. It compares each byte about twice. */
function longest(max: number, isEqual: (start: number, end: number) => boolean): number {
  let [equal, end] = [0, max];
  while (equal < end) {
    const middle = Math.ceil((equal + end) / 2);
    if (isEqual(equal, middle)) equal = middle;
    else end = middle - 1;
  }
  return equal;
}
