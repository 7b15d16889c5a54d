/**
 * Hinted handoff: the writes to one key that an unreachable owner has missed, merged into one container.
 *
 * A fallback has no clock of the partition: it knows what its hints hold, and nothing else (rule hints-list-dots). A
 * write that it coordinates is `coordinateWrite` on what the hints hold and an empty clock.
 *
 * Laws, with `⊕` = {@link mergeHinted}:
 * 1. `⊕` is associative, commutative and idempotent, and merges containers as replicas do.
 * 2. `dots` has the dot of every write merged in, and the context has all of them. So the owner may add them all to its
 *    clock. With the siblings' dots alone, each write that a later one has replaced here would leave a gap in that
 *    clock.
 * 3. `a ⊕ deltaOf(a, b) = a ⊕ b`.
 * 4. {@link pruned} changes no container. It omits only dots that all given clocks have, so anti-entropy can close
 *    their gaps, and it keeps the dots of the siblings and the latest of each actor.
 */
import type { ByteReader, ByteWriter } from '../bytes.ts';
import { type Container, dotsOf, merge, readContainer, versionBytes, writeContainer } from './container.ts';
import {
  addDots,
  type DotSet,
  dotSetOf,
  lastCounter,
  readDotSet,
  runCount,
  subtract,
  union,
  writeDotSet,
} from './dot-set.ts';
import { difference, dotsOfSiblings, siblingsIn } from './sibling-list.ts';

export interface HintedWrites {
  readonly dots: DotSet;
  /** Filled by the writes' coordinators. */
  readonly container: Container;
}

/** Adds the dots of the container's siblings to `dots`. */
export function hintedWrites(container: Container, dots: DotSet): HintedWrites {
  return { container, dots: union(dots, dotsOf(container)) };
}

export function mergeHinted(a: HintedWrites, b: HintedWrites): HintedWrites {
  return { dots: union(a.dots, b.dots), container: merge(a.container, b.container) };
}

/** Merges one or more in pairs. One after the other, each would copy all that came before it. */
export function mergeAllHinted(all: readonly HintedWrites[]): HintedWrites {
  if (all.length <= 2) return all.reduce(mergeHinted);
  const half = all.length >> 1;
  return mergeHinted(mergeAllHinted(all.slice(0, half)), mergeAllHinted(all.slice(half)));
}

/** What some writes add to a hint. */
export interface HintDelta {
  readonly writes: HintedWrites;
  /** The size of the hint's versions that it replaces. */
  readonly replacedBytes: number;
}

/** `merged` is `before ⊕ writes`. Undefined if that equals `before`. */
export function deltaOf(before: HintedWrites, writes: HintedWrites, merged: HintedWrites): HintDelta | undefined {
  const { removed, added } = difference(before.container.siblings, merged.container.siblings);
  const dots = subtract(writes.dots, before.dots);
  const unseen = subtract(writes.container.context, before.container.context);
  const context = addDots(unseen, dotsOfSiblings([...removed, ...added]));
  if (dots.length + context.length === 0) return undefined;
  // Not only the added ones: a new floor stays whole, and so covers siblings that the hint keeps.
  const siblings = siblingsIn(merged.container.siblings, context);
  return { writes: { dots, container: { siblings, context } }, replacedBytes: versionBytes(removed) };
}

/** The runs that a hint's dots, or its context, may have beside one for each sibling. */
const SPARE_RUNS = 16;

/** Whether a set of the container's dots has grown out of proportion to its siblings. */
export const isScattered = (dots: DotSet, { siblings }: Container): boolean =>
  runCount(dots) > siblings.length + SPARE_RUNS;

/** Omits the dots that all of the clocks have, of which there must be at least one. */
export function pruned({ dots, container }: HintedWrites, clocks: readonly DotSet[]): HintedWrites {
  const latest = dotSetOf(dots.map(({ actor }) => ({ actor, counter: lastCounter(dots, actor) })));
  return hintedWrites(container, clocks.map((causalClock) => subtract(dots, causalClock)).reduce(union, latest));
}

export function writeHinted(out: ByteWriter, { dots, container }: HintedWrites): void {
  writeDotSet(out, dots);
  writeContainer(out, container);
}

/** Errors: DecodeError. */
export function readHinted(source: ByteReader): HintedWrites {
  const dots = readDotSet(source);
  return hintedWrites(readContainer(source), dots);
}
