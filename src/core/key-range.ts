import { bucketOf, compareKeys, decodedObjectKey, type ObjectKey, objectKey } from './ids.ts';

/** A half-open range of keys in byte order: `from` is inclusive, `to` exclusive. Neither must exist as a key. */
export interface KeyRange {
  readonly from: ObjectKey;
  readonly to: ObjectKey;
}

/** The bounds of a listing, all optional: `start` is inclusive, `end` exclusive. */
export interface KeyBounds {
  readonly prefix?: string | undefined;
  readonly start?: string | undefined;
  readonly end?: string | undefined;
}

/** All keys of all buckets, whose names are of ASCII letters, digits and `.`, `_`, `-`, `~`. */
export const ALL_KEYS: KeyRange = { from: decodedObjectKey(''), to: decodedObjectKey('\x7f') };

export function keyRange(bucket: string, { prefix = '', start = '', end }: KeyBounds): KeyRange {
  const first = objectKey(bucket, prefix);
  const last = keyAfterPrefix(first);
  return {
    from: laterKey(first, objectKey(bucket, start)),
    to: end === undefined ? last : earlierKey(last, objectKey(bucket, end)),
  };
}

/** The keys that have any of the prefixes, as ranges in order that do not overlap. */
export function prefixRanges(bucket: string, prefixes: readonly string[]): readonly KeyRange[] {
  return [...new Set(prefixes)]
    .filter((prefix) => !prefixes.some((other) => other !== prefix && prefix.startsWith(other)))
    .map((prefix) => keyRange(bucket, { prefix }))
    .sort((a, b) => compareKeys(a.from, b.from));
}

/** Undefined if the range may have keys of several buckets. */
export function bucketOfRange({ from, to }: KeyRange): string | undefined {
  const bucket = from.includes('\0') ? bucketOf(from) : undefined;
  return bucket !== undefined && compareKeys(to, `${bucket}\x01`) <= 0 ? bucket : undefined;
}

export const isInRange = ({ from, to }: KeyRange, key: ObjectKey): boolean =>
  compareKeys(from, key) <= 0 && compareKeys(key, to) < 0;

export const laterKey = (a: ObjectKey, b: ObjectKey): ObjectKey => (compareKeys(a, b) < 0 ? b : a);
export const earlierKey = (a: ObjectKey, b: ObjectKey): ObjectKey => (compareKeys(a, b) < 0 ? a : b);

/** The immediate successor in byte order. */
export const keyAfter = (key: ObjectKey): ObjectKey => decodedObjectKey(`${key}\0`);

const LAST_POINT = 0x10_ffff;
const LAST_BEFORE_SURROGATES = 0xd7ff;
const FIRST_AFTER_SURROGATES = 0xe000;

/** The first key after all with this prefix, which must contain a bucket's NUL. UTF-8 sorts by code points. */
export function keyAfterPrefix(prefix: ObjectKey): ObjectKey {
  const points = Array.from(prefix, (character) => character.codePointAt(0) ?? 0);
  while (points.at(-1) === LAST_POINT) points.pop();
  const last = points.pop() ?? 0;
  const next = last === LAST_BEFORE_SURROGATES ? FIRST_AFTER_SURROGATES : last + 1;
  return decodedObjectKey(String.fromCodePoint(...points, next));
}
