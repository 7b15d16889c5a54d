/**
 * Immutable lists of siblings, ascending by dot.
 *
 * A set or map has a sibling for each member, maybe tens of thousands, and most of its writes change one. So a long
 * list is copied from the one before it ({@link replaced}), without visiting the siblings that stay. What is known of
 * the old list can be updated by the same change ({@link derivationOf}).
 */
import { filtered } from '../lists.ts';
import { compareDots, type Dot, firstActor } from './dot.ts';
import { type DotSet, hasDot } from './dot-set.ts';

export interface Sibling {
  readonly dot: Dot;
  /** An encoded `Version`, which is never empty. */
  readonly version: Uint8Array;
}

export type Siblings = readonly Sibling[];

export const NO_SIBLINGS: Siblings = [];
/** Lists from this length on are kept in memory, together with their indexes. */
export const LONG_LIST = 64;
/** Up to this many changes are spliced in one by one. */
const FEW = 16;

/** The list without `removed`, which are siblings of it, and with `added`. */
export function replaced(siblings: Siblings, removed: Siblings, added: Siblings): Siblings {
  if (removed.length + added.length === 0) return siblings;
  if (removed.length === siblings.length) return added.length >= LONG_LIST ? added.map(detached) : added;
  const isLong = siblings.length - removed.length + added.length >= LONG_LIST;
  const own = isLong ? added.map(detached) : added;
  const list = spliced(siblings, removed, own);
  if (!isLong) return list;
  recent = [{ before: siblings, after: list, removed, added: own }, ...recent.slice(0, DERIVATIONS_MAX - 1)];
  return list;
}

interface Derivation extends Difference {
  readonly before: Siblings;
  readonly after: Siblings;
}

/** One write or merge derives several lists in a row. All of them should still be remembered when it is stored. */
const DERIVATIONS_MAX = 8;
/**
 * The latest first. A write needs its changes several times, and this saves it comparing the lists.
 *
 * It is global state, as an exception: otherwise each step of a merge would have to pass its difference on. Lists are
 * immutable and found by identity, so it changes no result, even if several nodes share a process. A `WeakMap` would not
 * do: each list would keep all its predecessors alive.
 */
let recent: readonly Derivation[] = [];

/** How {@link replaced} has made a long list, if that was just now. */
export const derivationOf = (list: Siblings): Derivation | undefined => recent.find(({ after }) => after === list);

/** Copies the version. It may be a view into a whole message, which a long-lived list would keep in memory. */
const detached = ({ dot, version }: Sibling): Sibling => ({ dot, version: new Uint8Array(version) });

/** `removed` and `added` must be in the list's order. */
export function spliced(siblings: Siblings, removed: Siblings, added: Siblings): Siblings {
  if (removed.length + added.length === 0) return siblings;
  if (removed.length + added.length > FEW) {
    const left = new Set(removed);
    return inOrder(siblings.filter((one) => !left.has(one)).concat(added));
  }
  const list = siblings.slice();
  for (const { dot } of removed) list.splice(lowerBound(list, dot), 1);
  for (const one of added) list.splice(lowerBound(list, one.dot), 0, one);
  return list;
}

export function siblingsIn(siblings: Siblings, dots: DotSet): Siblings {
  if (siblings.length < LONG_LIST) return filtered(siblings, ({ dot }) => hasDot(dots, dot));
  const found: Sibling[] = [];
  for (const { actor, runs } of dots) {
    for (let i = 0; i < runs.length; i += 2) {
      const [first = 0, end = 0] = [runs[i], runs[i + 1]];
      const last = { actor, counter: end };
      // A floor starts at counter 0, and covers earlier actors too.
      let at = lowerBound(siblings, { actor: first === 0 ? firstActor(actor) : actor, counter: first });
      for (let one = siblings[at]; one !== undefined && compareDots(one.dot, last) <= 0; one = siblings[++at])
        found.push(one);
    }
  }
  return found;
}

/** Binary search for the first sibling whose dot is not below this one. */
export function lowerBound(siblings: Siblings, dot: Dot): number {
  let low = 0;
  let high = siblings.length;
  while (low < high) {
    const middle = (low + high) >> 1;
    const sibling = siblings[middle];
    if (sibling !== undefined && compareDots(sibling.dot, dot) < 0) low = middle + 1;
    else high = middle;
  }
  return low;
}

/** The siblings that only one of two lists has, compared as objects. */
export interface Difference {
  readonly removed: Siblings;
  readonly added: Siblings;
}

export function difference(before: Siblings, after: Siblings): Difference {
  if (before === after) return NO_DIFFERENCE;
  if (before.length + after.length <= 2 && before[0] !== after[0]) return { removed: before, added: after };
  const derivation = derivationOf(after);
  if (derivation?.before === before) return { removed: derivation.removed, added: derivation.added };
  const shorter = Math.min(before.length, after.length);
  let start = 0;
  while (start < shorter && before[start] === after[start]) start++;
  let end = 0;
  while (end < shorter - start && before[before.length - 1 - end] === after[after.length - 1 - end]) end++;
  if (start + end === 0) return { removed: siblingsExcept(before, after), added: siblingsExcept(after, before) };
  const [earlier, later] = [before.slice(start, before.length - end), after.slice(start, after.length - end)];
  return { removed: siblingsExcept(earlier, later), added: siblingsExcept(later, earlier) };
}

const NO_DIFFERENCE: Difference = { removed: NO_SIBLINGS, added: NO_SIBLINGS };

function siblingsExcept(siblings: Siblings, others: Siblings): Siblings {
  if (siblings.length === 0 || others.length === 0) return siblings;
  if (siblings.length === 1 && others.length === 1) return siblings[0] === others[0] ? NO_SIBLINGS : siblings;
  let at = 0;
  return siblings.filter((one) => {
    let other = others[at];
    while (other !== undefined && other !== one && compareDots(other.dot, one.dot) < 0) other = others[++at];
    return other !== one;
  });
}

export const dotsOfSiblings = (siblings: readonly Pick<Sibling, 'dot'>[]): Dot[] => siblings.map(({ dot }) => dot);

/** Whether both lists have the same objects. */
export const areSame = (some: Siblings, others: Siblings): boolean =>
  some === others || (some.length === others.length && some.every((one, i) => one === others[i]));

/** Sorts the given array in the order of a container, and returns it. */
export function inOrder(siblings: Sibling[]): Siblings {
  return siblings.length < 2 ? siblings : siblings.sort((a, b) => compareDots(a.dot, b.dot));
}
