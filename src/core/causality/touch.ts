/**
 * A touch changes the expiry of a value in place (rule latest-touch-wins). The value keeps its dot, so every write that
 * covers the value also covers all its touches, seen or not. A touch adds no sibling, so it cannot undo a delete or a
 * put.
 *
 * The expiry is a last-write-wins register within the sibling. Of two copies of a sibling, a merge keeps the later one:
 * 1. A value without a touch is the earliest.
 * 2. Touches are ordered by timestamp, then by dot. An expired value that leaves a tombstone with its touch keeps its
 *    place, so a later touch that the replica has missed restores the value.
 * 3. A tombstone without a touch is final.
 *
 * Why not write the value again under a new dot? A concurrent delete would not cover that dot.
 */
import { ByteReader, type ByteWriter, tryDecode } from '../bytes.ts';
import { compareDots, type Dot, readDot, writeDot } from './dot.ts';
import { NO_TIMESTAMP, type Timestamp } from './timestamp.ts';
import { EXPIRES, FORMAT_WITH_TOUCH, hasAnyFlag, IS_TOMBSTONE } from './version-flags.ts';

export interface Touch {
  /** {@link NO_TIMESTAMP} in the tombstone of a value that has expired without a touch. */
  readonly timestamp: Timestamp;
  /** The dot of the write that has set the expiry. */
  readonly dot: Dot;
}

/** The dot alone does not identify such a version, so no message may omit it. */
export const hasTouch = (version: Uint8Array): boolean => version[0] === FORMAT_WITH_TOUCH;

/** Whether the version can be later than another copy of its sibling. */
export const mayBeLaterCopy = (version: Uint8Array): boolean => hasTouch(version) || hasAnyFlag(version, IS_TOMBSTONE);

/** Compares two versions with the same dot. Positive if `a` is the later one. */
export function compareCopies(a: Uint8Array, b: Uint8Array): number {
  if (isFinal(a) || isFinal(b)) return Number(isFinal(a)) - Number(isFinal(b));
  return compareTouches(touchIn(a), touchIn(b));
}

export const isFinal = (version: Uint8Array): boolean => !hasTouch(version) && hasAnyFlag(version, IS_TOMBSTONE);

export function compareTouches(a: Touch | undefined, b: Touch | undefined): number {
  const later = (a?.timestamp ?? NO_TIMESTAMP) - (b?.timestamp ?? NO_TIMESTAMP);
  return later !== 0 || a === undefined || b === undefined ? later : compareDots(a.dot, b.dot);
}

/** Undefined also for a version that cannot be read. */
export function touchIn(version: Uint8Array): Touch | undefined {
  if (!hasTouch(version)) return undefined;
  return tryDecode(() => {
    const source = new ByteReader(version.subarray(2));
    source.skipVarints(hasAnyFlag(version, EXPIRES) ? 2 : 1);
    return readTouch(source);
  });
}

export const writeTouch = (out: ByteWriter, { timestamp, dot }: Touch): void => writeDot(out.varint(timestamp), dot);

export const readTouch = (source: ByteReader): Touch => ({
  timestamp: source.varint() as Timestamp,
  dot: readDot(source),
});
