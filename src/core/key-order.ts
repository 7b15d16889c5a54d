import { compareKeys, type ObjectKey } from './ids.ts';
import { earlierKey, type KeyRange, keyAfter, keyAfterPrefix, laterKey } from './key-range.ts';

/**
 * The direction of a scan, by the UTF-8 bytes of keys.
 *
 * A scan stands at a *boundary* between two keys. As in a {@link KeyRange}, a boundary is named by the lowest key above
 * it, in both directions: a key has an immediate successor, but no immediate predecessor.
 */
export interface KeyOrder {
  readonly isReverse: boolean;
  /** Negative if a scan reaches the key or boundary `a` before `b`. */
  compare(a: string, b: string): number;
  /** The boundary at which a scan of the range begins. */
  startOf(range: KeyRange): ObjectKey;
  endOf(range: KeyRange): ObjectKey;
  /** The boundary that a scan has reached just before it reads the key. */
  before(key: ObjectKey): ObjectKey;
  after(key: ObjectKey): ObjectKey;
  /** The boundary after all keys with the prefix. */
  afterPrefix(prefix: ObjectKey): ObjectKey;
  /** Whether a scan reads the key before it reaches the boundary. */
  isBefore(key: ObjectKey, boundary: ObjectKey): boolean;
  /** The part of the range that is left at the boundary. */
  rest(range: KeyRange, boundary: ObjectKey): KeyRange;
}

export const ASCENDING: KeyOrder = {
  isReverse: false,
  compare: compareKeys,
  startOf: ({ from }) => from,
  endOf: ({ to }) => to,
  before: (key) => key,
  after: keyAfter,
  afterPrefix: keyAfterPrefix,
  isBefore: (key, boundary) => compareKeys(key, boundary) < 0,
  rest: ({ from, to }, boundary) => ({ from: laterKey(from, boundary), to }),
};

export const DESCENDING: KeyOrder = {
  isReverse: true,
  compare: (a, b) => compareKeys(b, a),
  startOf: ({ to }) => to,
  endOf: ({ from }) => from,
  before: keyAfter,
  after: (key) => key,
  afterPrefix: (prefix) => prefix,
  isBefore: (key, boundary) => compareKeys(key, boundary) >= 0,
  rest: ({ from, to }, boundary) => ({ from, to: earlierKey(to, boundary) }),
};

export const keyOrder = (isReverse: boolean | undefined): KeyOrder => (isReverse ? DESCENDING : ASCENDING);
