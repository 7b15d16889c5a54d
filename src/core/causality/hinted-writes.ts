/**
 * Hinted handoff: the writes to one key that an unreachable owner has missed, merged into one container.
 *
 * A fallback has no clock of the partition: it knows what its hints hold, and nothing else (rule hints-list-dots). A
 * write that it coordinates is `coordinateWrite` on what the hints hold and an empty clock. Even its own earlier dots
 * are not in that write's context: an owner may have them, and this fallback may have forgotten their keys.
 *
 * Laws, with `⊕` = {@link mergeHinted}:
 * 1. `⊕` is associative, commutative and idempotent, and merges containers as replicas do.
 * 2. `dots` has the dot of every write merged in, and the context has all of them. So the owner may add them all to its
 *    clock. With the siblings' dots alone, each write that a later one has replaced here would leave a gap in that
 *    clock.
 */
import type { ByteReader, ByteWriter } from '../bytes.ts';
import { type Container, dotsOf, merge, readContainer, sameSiblings, writeContainer } from './container.ts';
import { type DotSet, equalDotSets, readDotSet, union, writeDotSet } from './dot-set.ts';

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

export function sameHinted(a: HintedWrites, b: HintedWrites): boolean {
  const isSameContext = equalDotSets(a.container.context, b.container.context);
  return isSameContext && equalDotSets(a.dots, b.dots) && sameSiblings(a.container, b.container);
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
