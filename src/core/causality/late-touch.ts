/**
 * A touch is *late* if an owner has dropped the expired value, or made it a final tombstone, before it gets the touch
 * (rule latest-touch-wins). There the value counts as deleted, but no write says so. Other owners would keep it,
 * although their clocks are equal to that one.
 */
import { type Container, hasSibling, type MergedWrite, versionOf } from './container.ts';
import { type DotSet, hasDot } from './dot-set.ts';
import type { Sibling } from './sibling-list.ts';
import { hasTouch, isFinal, touchIn } from './touch.ts';
import { hasAnyFlag, IS_TOMBSTONE } from './version-flags.ts';

/**
 * Whether a merge may reveal a late touch, so that the replica must add a delete of its own. Either a new touch arrives
 * for a value that is gone here, or a touched value goes here without a new write. The second happens by read repair,
 * which also gives the other owner the touch's dot, but not the value.
 */
export function revealsLateTouch(
  mine: Container,
  theirs: Container,
  { stored, added }: MergedWrite,
  causalClock: DotSet,
): boolean {
  const isGone = ({ dot, version }: Sibling): boolean => {
    if (!hasTouch(version)) return false;
    const left = versionOf(stored, dot);
    return left === undefined || isFinal(left);
  };
  if (theirs.siblings.some((one) => isGone(one) && !hasDot(causalClock, touchIn(one.version)?.dot ?? one.dot)))
    return true;
  // The clock may gain the dot of a sibling that was here before (rule deferred-dots).
  if (added.some((dot) => !hasSibling(mine, dot))) return false;
  return mine.siblings.some((one) => isGone(one) && !hasAnyFlag(one.version, IS_TOMBSTONE));
}
