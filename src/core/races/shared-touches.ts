/**
 * A retry or a hedge can store one put under two dots, and a touch changes only the copy that it has read. If the other
 * copy arrives later and wins (rule ranked-races), the value would expire in spite of the touch. So copies share their
 * latest touch as soon as they meet (rule latest-touch-wins).
 *
 * Why not let the touched copy win? An owner that has missed the touch would delete that one, and none would be left.
 */

import { sameDot } from '../causality/dot.ts';
import type { Sibling, Siblings } from '../causality/sibling-list.ts';
import { compareCopies, hasTouch } from '../causality/touch.ts';
import { isTombstone } from '../versions/encoded-version.ts';
import { decodeVersion, encodeVersion, headOf } from '../versions/version.ts';
import { isCopyOf } from './put-copies.ts';
import { rankedValuesIn } from './rank.ts';

/** `merged` is the result of a merge, and `sides` are the values that went into it. Returns `merged` if nothing changes. */
export function withSharedTouches(merged: Siblings, sides: Siblings, isLww: () => boolean): Siblings {
  let result = merged;
  for (const touched of sides) {
    if (!hasTouch(touched.version) || isTombstone(touched.version)) continue;
    const values = rankedValuesIn(result);
    const copies = values.filter((one) => !sameDot(one.dot, touched.dot) && isCopyOf(one, touched, isLww()));
    const outdated = copies.filter(({ version }) => compareCopies(touched.version, version) > 0);
    if (outdated.length > 0 && !mayBeReplaced(touched, values, copies))
      result = result.map((one) => (outdated.includes(one) ? touchedLike(one, touched) : one));
  }
  return result;
}

/** Whether a later write may have removed the touched value, which a copy must then not bring back. */
function mayBeReplaced(touched: Sibling, values: Siblings, copies: Siblings): boolean {
  if (values.some(({ dot }) => sameDot(dot, touched.dot))) return false;
  const { timestamp } = headOf(touched.version);
  return values.some((one) => !copies.includes(one) && headOf(one.version).timestamp > timestamp);
}

/** The copy keeps its rank. If it has expired meanwhile, it gets its content back. */
function touchedLike({ dot, version }: Sibling, touched: Sibling): Sibling {
  const { value, contentType, meta, touch, expiresMs } = decodeVersion(touched.version);
  const content = { value, contentType, meta, isTombstone: false };
  return { dot, version: encodeVersion({ ...decodeVersion(version), ...content, touch, expiresMs }) };
}
