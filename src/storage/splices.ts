/** Delta encoding of large objects, for the log. */

import { bufferOf } from '../core/bytes.ts';
import type { Splice } from '../platform/contracts/store-change.ts';

/** The limit for one change. It is small, because a replay copies the whole object for each splice. */
const SPLICES_MAX = 8;
/** A changed range below this size is not divided. */
const RANGE_BYTES_MIN = 1024;
const ANCHOR_BYTES = 64;
/** Where to look for an anchor, as shares of a range. Its middle may have changed too. */
const ANCHOR_SHARES = [0.5, 0.38, 0.69];
/** An anchor that saves this share of a change ends the search for a better one. */
const CERTAIN_SHARE = 0.25;

/** A range of an object, and what replaces it. `from` is its position once all earlier ranges are replaced. */
interface Change {
  readonly from: number;
  readonly old: Buffer;
  readonly next: Buffer;
}

/** The positions of equal bytes in both sides of a change. */
interface Anchor {
  readonly inOld: number;
  readonly inNext: number;
}

/**
 * The splices that turn `before` into `after`, if they are applied in order. There is at least one.
 *
 * One is rarely enough: a new member of a set changes the count at the start, and adds bytes near the end. So the
 * largest change is divided at an anchor, again and again. Any division gives a correct result, and a good one a short
 * one.
 */
export function splicesBetween(before: Uint8Array, after: Uint8Array): readonly Splice[] {
  const done: Change[] = [];
  const open = [trimmed({ from: 0, old: bufferOf(before), next: bufferOf(after) })];
  for (let change = open.pop(); change !== undefined; change = open.pop()) {
    const hasRoom = done.length + open.length + 2 <= SPLICES_MAX;
    const isLarge = Math.min(change.old.length, change.next.length) >= RANGE_BYTES_MIN;
    const anchor = hasRoom && isLarge ? anchorOf(change) : undefined;
    if (anchor === undefined) done.push(change);
    else open.push(...divided(change, anchor).map(trimmed));
    open.sort((a, b) => a.next.length - b.next.length);
  }
  // An anchor lies between any two changes, so no two begin at the same position.
  done.sort((a, b) => a.from - b.from);
  return done.map(({ from, old, next }) => ({ from, removed: old.length, inserted: next }));
}

export function spliced(before: Uint8Array, { from, removed, inserted }: Splice): Uint8Array {
  return Buffer.concat([before.subarray(0, from), inserted, before.subarray(from + removed)]);
}

/**
 * The first match will not do, because bytes repeat and move: several pages of marks have the same receipts, and each
 * put moves its own to another place. So this takes the match with the most equal bytes around it.
 */
function anchorOf({ old, next }: Change): Anchor | undefined {
  let [best, bestBytes]: [Anchor | undefined, number] = [undefined, 0];
  for (const share of ANCHOR_SHARES) {
    const inOld = Math.floor(share * old.length);
    for (const inNext of matchesAround(
      next,
      Math.floor(share * next.length),
      old.subarray(inOld, inOld + ANCHOR_BYTES),
    )) {
      const bytes =
        commonSuffix(old.subarray(0, inOld), next.subarray(0, inNext)) +
        commonPrefix(old.subarray(inOld), next.subarray(inNext));
      if (bytes > bestBytes) [best, bestBytes] = [{ inOld, inNext }, bytes];
      if (bestBytes >= CERTAIN_SHARE * next.length) return best;
    }
  }
  return best;
}

/** The nearest match on each side of a position. */
const matchesAround = (bytes: Buffer, at: number, sought: Buffer): readonly number[] =>
  [bytes.indexOf(sought, at + 1), bytes.lastIndexOf(sought, at)].filter((found) => found !== -1);

/** Both parts omit the anchor. */
const divided = ({ from, old, next }: Change, { inOld, inNext }: Anchor): readonly Change[] => [
  { from, old: old.subarray(0, inOld), next: next.subarray(0, inNext) },
  {
    from: from + inNext + ANCHOR_BYTES,
    old: old.subarray(inOld + ANCHOR_BYTES),
    next: next.subarray(inNext + ANCHOR_BYTES),
  },
];

/** The change without the prefix and the suffix that both of its sides have. */
function trimmed({ from, old, next }: Change): Change {
  const prefix = commonPrefix(old, next);
  const suffix = commonSuffix(old.subarray(prefix), next.subarray(prefix));
  const middleOf = (side: Buffer): Buffer => side.subarray(prefix, side.length - suffix);
  return { from: from + prefix, old: middleOf(old), next: middleOf(next) };
}

const commonPrefix = (a: Buffer, b: Buffer): number =>
  longest(Math.min(a.length, b.length), (start, end) => a.compare(b, start, end, start, end) === 0);

const commonSuffix = (a: Buffer, b: Buffer): number =>
  longest(Math.min(a.length, b.length), (start, end) => {
    return a.compare(b, b.length - end, b.length - start, a.length - end, a.length - start) === 0;
  });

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
