/**
 * One owner sends the values of a page. The others are *witnesses*: for most keys they send only the dot, which the
 * index has in memory. Equal dots mean equal values (rules unique-dots and witnesses-match).
 */

import { sameSiblings, versionBytes } from '../../core/causality/container.ts';
import { type Dot, sameDot } from '../../core/causality/dot.ts';
import type { Siblings } from '../../core/causality/sibling-list.ts';
import { hasTouch } from '../../core/causality/touch.ts';
import { isPermanent } from '../../core/versions/encoded-version.ts';
import type { ListedKey } from './list-request.ts';

/** A key with only dots takes a read. So a page of dots must not stand for a thousand large values. */
const WITNESSED_BYTES_MAX = 4096;

/** Set if a dot says all about the key: it has one small value, which is always visible, and equal in all copies. */
export function witnessDot(siblings: Siblings): Dot | undefined {
  const only = siblings[0];
  if (only === undefined || siblings.length > 1 || !isPermanent(only.version) || hasTouch(only.version))
    return undefined;
  return versionBytes(siblings) <= WITNESSED_BYTES_MAX ? only.dot : undefined;
}

/** Whether two owners agree on a key that both have listed. Without values, they always do. */
export function areSameCopies(one: ListedKey, other: ListedKey): boolean {
  if (one.dot === undefined && other.dot === undefined)
    return one.container === undefined || other.container === undefined || sameSiblings(one.container, other.container);
  const [a, b] = [dotOf(one), dotOf(other)];
  return a !== undefined && b !== undefined && sameDot(a, b);
}

const dotOf = ({ dot, container }: ListedKey): Dot | undefined => dot ?? (container && witnessDot(container.siblings));
