/**
 * Anti-entropy between two owners, as pure functions: what one of them merges of a key that the other holds.
 *
 * Owners swap clocks. Then one requests the writes that it lacks ({@link fillForKey}) or, if the other has forgotten
 * their keys, compares all keys of the partition ({@link withoutReplaced}). If the clocks are equal and the siblings
 * are not, a replica is damaged, and {@link repairSiblings} repairs it.
 *
 * Source: Goncalves et al., "DottedDB: Anti-Entropy without Merkle Trees, Deletes without Tombstones" (SRDS 2017), 4.3.
 */

import { type Container, hasSibling, versionOf } from './container.ts';
import type { Dot } from './dot.ts';
import { addDots, type DotSet, hasDot } from './dot-set.ts';
import { dotsOfSiblings, inOrder, type Sibling } from './sibling-list.ts';
import { compareCopies } from './touch.ts';

/**
 * The other owner's container of a key, filled with only those dots of its clock that concern the key: `dots`, which it
 * says are the key's, and the siblings of both sides. The whole clock would have to be stored with each key until our
 * own clock has caught up with it.
 *
 * Law: merge every key that has a dot which their clock has and ours lacks. What is stored here then is what a merge of
 * the whole filled containers, and then of the clocks, would leave.
 */
export function fillForKey(theirs: Container, theirClock: DotSet, mine: Container, dots: readonly Dot[]): Container {
  const shared = dotsOfSiblings(mine.siblings).filter((dot) => hasDot(theirClock, dot));
  return {
    siblings: theirs.siblings,
    context: addDots(theirs.context, [...dots, ...dotsOfSiblings(theirs.siblings), ...shared]),
  };
}

/**
 * Drops late writes from a container that arrives during a full comparison, for a key that the comparison has passed
 * (rule adopt-clock-last). Our clock adopts `startClock` when the comparison ends. So a write that `startClock` has,
 * and that is not here, was overwritten or deleted.
 */
export function withoutReplaced(arriving: Container, mine: Container, startClock: DotSet): Container {
  const isLate = ({ dot }: Sibling): boolean => hasDot(startClock, dot) && !hasSibling(mine, dot);
  return arriving.siblings.some(isLate)
    ? { ...arriving, siblings: arriving.siblings.filter((sibling) => !isLate(sibling)) }
    : arriving;
}

/**
 * Repairs damage: adds the siblings that our replica of a key has lost (rule compare-content). `shared` is the clock
 * that both owners had when the comparison began; later writes are left to normal syncs.
 *
 * If two owners have equal clocks and different siblings, one of the replicas is damaged, and nobody can say which. A
 * merge would take the missing sibling for overwritten and delete the healthy copy as well. So each owner adds what it
 * lacks. At worst an overwritten or deleted value comes back, and the next write with its context removes it.
 *
 * Laws, with `a ⊕ b` the siblings of `repairSiblings(a, b, shared)`:
 * 1. If `shared` has all dots, `⊕` is associative, commutative and idempotent.
 * 2. `a ⊕ b` has every dot of `a`, those of `b` that `shared` has, and no others.
 * 3. If a dot has two versions, both sides keep the one with the later touch, or else with the greater bytes.
 * 4. `repairSiblings(a, b, shared)` is `a` itself if it changes nothing. It never changes the context.
 */
export function repairSiblings(mine: Container, theirs: Container, shared: DotSet): Container {
  const kept = mine.siblings.map((sibling) => greaterVersion(sibling, versionOf(theirs, sibling.dot)));
  const missing = theirs.siblings.filter(({ dot }) => hasDot(shared, dot) && !hasSibling(mine, dot));
  if (missing.length === 0 && kept.every((sibling, i) => sibling === mine.siblings[i])) return mine;
  return { siblings: inOrder([...kept, ...missing]), context: mine.context };
}

function greaterVersion(sibling: Sibling, other: Uint8Array | undefined): Sibling {
  if (other === undefined) return sibling;
  const order = compareCopies(other, sibling.version) || Buffer.compare(other, sibling.version);
  return order > 0 ? { ...sibling, version: other } : sibling;
}
