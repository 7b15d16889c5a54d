/**
 * The context that a write returns (rule short-contexts).
 *
 * Its client has *seen* the dots that the write has covered, and the write's own. If that were returned, a client that
 * passes it on would collect a gap with each write, since other keys take the dots in between. So it is shortened.
 *
 * Laws, for the result `c`:
 * 1. `c` has the write's own dots, and every seen dot that was a sibling at the coordinator, or unknown to it.
 * 2. If the write leaves a value that its client has not seen, `c` has only seen dots.
 * 3. Any other dot of `c` is in the coordinator's context, and is no sibling there. The write's replication removes such
 *    values anyway, so covering them loses nothing.
 * 4. `c` lacks a seen dot only if it is *confirmed*: a majority of the owners has acknowledged a write that replaced it.
 *    Otherwise the replacing writes may be lost with their coordinator, and the client's delete would miss the value
 *    that the other owners still hold. The one exception is the limit {@link UNCONFIRMED_RUNS_MAX}.
 *
 * Why law 2, and not the coordinator's context less the unseen siblings? That may include a deleted copy of such a
 * sibling, and a write that covers one copy replaces all (rule ranked-races). It also includes the values that the
 * sibling has replaced, which the next write would remove from owners that have yet to get the sibling.
 */

import { type Container, fill } from '../causality/container.ts';
import { type Dot, sameMember } from '../causality/dot.ts';
import {
  type ActorDots,
  addDots,
  contiguousUpTo,
  type DotSet,
  dotSetOf,
  EMPTY_DOTS,
  runCount,
  subtract,
  union,
  without,
} from '../causality/dot-set.ts';
import { lowerBound } from '../causality/sibling-list.ts';
import { isMarkPage } from '../causality/version-flags.ts';
import { outlivesValue } from '../crdt/entries.ts';
import { RECEIPTS_KEPT } from '../idempotency/receipt-quotas.ts';
import { bisect } from '../lists.ts';
import { GAPS_MAX } from './context-token.ts';

/** A write at its coordinator. */
export interface WriteEffect {
  readonly covered: DotSet;
  /** The write's dots that its client may cover. */
  readonly dots: readonly Dot[];
  /** The stored container and the clock before the write. */
  readonly before: Container;
  readonly causalClock: DotSet;
  /** The container after it. */
  readonly filled: Container;
  /** The dots of the key that the coordinator knows to be confirmed. */
  readonly confirmed: DotSet;
}

export interface WriteContext {
  /** The context for the client. */
  readonly context: DotSet;
  /** The old dots that can leave the context once a majority of the owners has this write. Usually empty. */
  readonly unconfirmed: DotSet;
}

export function contextOfWrite({ covered, dots, before, causalClock, filled, confirmed }: WriteEffect): WriteContext {
  const seen = addDots(covered, dots);
  const actors = filled.context.length;
  if (runCount(seen) <= actors) return { context: seen, unconfirmed: EMPTY_DOTS };
  const context = coverableAfter(seen, filled).reduce(addIfShorter, seen);
  if (runCount(context) <= actors + GAPS_MAX) return { context, unconfirmed: EMPTY_DOTS };
  const needed = addDots(withoutOldRuns(context, fill(before, causalClock)), dots);
  const unconfirmed = oldestRuns(subtract(subtract(context, needed), confirmed));
  return { context: union(needed, unconfirmed), unconfirmed };
}

/** What a read at the coordinator would cover; nothing if it would show an unseen value. Skips seen siblings by runs. */
function coverableAfter(seen: DotSet, { siblings, context }: Container): DotSet {
  const spared: Dot[] = [];
  for (let sibling = siblings[0]; sibling !== undefined; ) {
    const { actor, counter } = sibling.dot;
    const seenUpTo = contiguousUpTo(seen, sibling.dot);
    const isUnseen = seenUpTo === 0 && !isMarkPage(sibling);
    if (isUnseen && !outlivesValue(sibling)) return [];
    if (isUnseen) spared.push(sibling.dot);
    sibling = siblings[lowerBound(siblings, { actor, counter: Math.max(counter, seenUpTo) + 1 })];
  }
  return spared.length === 0 ? context : without(context, dotSetOf(spared));
}

/** Decides for each actor, because a coordinator that has missed writes has gaps of its own. */
function addIfShorter(context: DotSet, entry: ActorDots): DotSet {
  const runs = runCount(context);
  const larger = entry.runs.length / 2 < runs ? union(context, [entry]) : context;
  return runCount(larger) < runs ? larger : context;
}

/**
 * A write inherits the receipts of the last writes before it, but only if its context covers them. Older marked receipts
 * need no runs: they pass on with the replaced sibling, or an owner keeps them as orphans if the coordinator lacks that.
 */
const LATEST_RUNS = RECEIPTS_KEPT + 1;

/**
 * Drops the runs that an earlier write has already replaced, except each member's latest, and the first of an actor that
 * is not retired.
 */
function withoutOldRuns(context: DotSet, before: Container): DotSet {
  return context.flatMap(({ actor, runs }, index) => {
    const laterRuns = runCount(context.slice(index).filter((entry) => sameMember(entry.actor, actor)));
    const kept: number[] = [];
    for (let at = 0; at < runs.length; at += 2) {
      const [first = 0, last = 0] = [runs[at], runs[at + 1]];
      const start = { actor, counter: first };
      const knownUpTo = contiguousUpTo(before.context, start);
      const sibling = before.siblings[lowerBound(before.siblings, start)]?.dot;
      const mayHaveValue = knownUpTo < last || (sibling?.actor === actor && sibling.counter <= last);
      const isBase = first === 0 || (first === 1 && Number.isFinite(knownUpTo));
      if (mayHaveValue || isBase || laterRuns - at / 2 <= LATEST_RUNS) kept.push(first, last);
    }
    return kept.length === 0 ? [] : { actor, runs: kept };
  });
}

/** About 700 to 1,400 characters, which leaves room for the rest of a token. */
export const UNCONFIRMED_RUNS_MAX = 256;

/**
 * Keeps the oldest runs, since owners that are cut off hold the last value that has reached them. Dots of different
 * actors have no order, so each actor keeps equally many, and at least one.
 */
function oldestRuns(dots: DotSet): DotSet {
  if (runCount(dots) <= UNCONFIRMED_RUNS_MAX) return dots;
  const first = (count: number): DotSet => dots.map(({ actor, runs }) => ({ actor, runs: runs.slice(0, 2 * count) }));
  return first(1 + bisect(UNCONFIRMED_RUNS_MAX, (index) => runCount(first(index + 2)) <= UNCONFIRMED_RUNS_MAX));
}
