/**
 * The dotted causal container of one key, and how a replica changes it.
 *
 * A container has siblings, the values that no later write has replaced, and a context, the dots of all writes whose
 * effect it shows. A *filled* container's context includes the clock of its replica. A *stripped* one omits the dots of
 * that clock, which is stored once for the whole partition; so at rest the stored context is empty.
 *
 * Absence is information. A filled container that has a dot in its context but no such sibling says that the value was
 * overwritten or deleted. So a read error must never become an empty container, and a context must never be merged into
 * a clock: the context also has dots of other keys, whose values this replica may not have seen (rule
 * clock-matches-data).
 *
 * Laws, with `⊔` = {@link merge}, on filled containers of one key:
 * 1. `⊔` is associative, commutative and idempotent. Every message that brings another replica's container is merged by
 *    it (rule one-merge).
 * 2. A sibling of `a ⊔ b` is a sibling of both, or of one whose dot the other's context lacks. If both have it, its
 *    expiry is that of the later touch ({@link ./touch.ts}).
 * 3. The context has the dots of all siblings; `strip(fill(stored, clock), clock) = stored` for a stripped `stored`.
 * 4. A client's write adds one sibling, or none if it deletes. It removes exactly the siblings that its context has
 *    (rule replace-only-seen); a blind write, one without a context, removes all. The new context has the dots of the
 *    old one, those of the client's, the new dot, and no others.
 *
 * A page of marks is the exception to laws 2 and 4: no context covers it, and a replica takes it
 * unless its clock has the dot.
 *
 * Sources: Goncalves et al., "DottedDB: Anti-Entropy without Merkle Trees, Deletes without Tombstones" (SRDS 2017), 4;
 * "Concise Server-Wide Causality Management for Eventually Consistent Data Stores" (DAIS 2015), 4.
 */

import { ByteReader, ByteWriter, DecodeError } from '../bytes.ts';
import { invariant } from '../invariant.ts';
import { filtered } from '../lists.ts';
import { compareDots, type Dot, readDot, sameDot, writeDot } from './dot.ts';
import {
  addDots,
  type DotSet,
  EMPTY_DOTS,
  equalDotSets,
  hasDot,
  readDotSet,
  runCount,
  subtract,
  subtractWithin,
  union,
  writeDotSet,
} from './dot-set.ts';
import { dotsOfSiblings, lowerBound, replaced, type Sibling, type Siblings, siblingsIn } from './sibling-list.ts';
import { compareCopies, mayBeLaterCopy } from './touch.ts';
import { isMarkPage } from './version-flags.ts';

export interface Container {
  /** Ascending by dot. */
  readonly siblings: Siblings;
  readonly context: DotSet;
}

export const EMPTY_CONTAINER: Container = { siblings: [], context: EMPTY_DOTS };

export function fill({ siblings, context }: Container, causalClock: DotSet): Container {
  return { siblings, context: union(context, causalClock) };
}

/**
 * Removes from the context the dots of the clock, and those that it is about to gain. The context stays as it is if
 * the clock has so many gaps that this would enlarge it.
 */
export function strip({ siblings, context }: Container, causalClock: DotSet, gained = EMPTY_DOTS): Container {
  const unknown = gained.length === 0 ? context : subtract(context, gained);
  return { siblings, context: subtractWithin(unknown, causalClock, runCount(context) + EXTRA_RUNS_MAX) ?? context };
}

const EXTRA_RUNS_MAX = 16;

export const merge = (a: Container, b: Container): Container => mergeStripped(a, EMPTY_DOTS, b);

/** Merges as if `a` were filled with the clock, which it only looks dots up in: a clock may have many gaps. */
function mergeStripped(a: Container, causalClock: DotSet, b: Container): Container {
  const removed = filtered(coveredIn(a.siblings, b.context), ({ dot }) => !hasSibling(b, dot));
  const isKnown = (one: Sibling): boolean =>
    isMarkPage(one) ? hasDot(causalClock, one.dot) : hasSeen(a, causalClock, one.dot);
  const added = filtered(b.siblings, (one) => !isKnown(one) && !hasSibling(a, one.dot));
  const siblings = withLaterCopies(replaced(a.siblings, removed, added), b.siblings);
  return { siblings, context: union(a.context, b.context) };
}

const coveredIn = (siblings: Siblings, context: DotSet): Siblings => withoutMarkPages(siblingsIn(siblings, context));

export const withoutMarkPages = (siblings: Siblings): Siblings =>
  siblings.some(isMarkPage) ? siblings.filter((one) => !isMarkPage(one)) : siblings;

/** Whether a stripped container shows the effect of a write. */
export const hasSeen = ({ context }: Container, causalClock: DotSet, dot: Dot): boolean =>
  hasDot(causalClock, dot) || hasDot(context, dot);

function withLaterCopies(siblings: Siblings, others: Siblings): Siblings {
  let list = siblings;
  for (const other of others) {
    const own = mayBeLaterCopy(other.version) ? list[lowerBound(list, other.dot)] : undefined;
    if (own !== undefined && sameDot(own.dot, other.dot) && compareCopies(other.version, own.version) > 0)
      list = replaced(list, [own], [other]);
  }
  return list;
}

export interface CoordinatedWrite {
  readonly stored: Container;
  /**
   * The dots that the write replaces: the client's context or, for a blind write, those of the siblings here. Together
   * with the write's own dot they are the client's new context.
   */
  readonly covered: DotSet;
}

/** Applies a client's write at its coordinator. Without a `version` it deletes; without a `context` it is blind. */
export function coordinateWrite(
  stored: Container,
  causalClock: DotSet,
  dot: Dot,
  version: Uint8Array | undefined,
  context: DotSet | undefined,
): CoordinatedWrite {
  invariant(!hasDot(causalClock, dot) && !hasDot(stored.context, dot), 'a dot is minted once');
  const covered = context ?? dotsOf(stored);
  return {
    stored: replaceCovered(stored, causalClock, covered, version === undefined ? [] : [{ dot, version }]),
    covered,
  };
}

/** Replaces the siblings that `covered` has by new ones, which ascend. */
export function replaceCovered(stored: Container, causalClock: DotSet, covered: DotSet, added: Siblings): Container {
  const siblings = replaced(stored.siblings, coveredIn(stored.siblings, covered), added);
  return strip({ siblings, context: union(stored.context, covered) }, causalClock);
}

export interface MergedWrite {
  readonly stored: Container;
  /** The dots that the clock gains, each once. */
  readonly added: readonly Dot[];
}

/** Merges another replica's filled container, which shows the writes `dots`. Undefined if it brings nothing new. */
export function mergeRemote(
  stored: Container,
  causalClock: DotSet,
  remote: Container,
  dots: readonly Dot[],
): MergedWrite | undefined {
  const named = filtered(dots, (dot) => !hasDot(causalClock, dot));
  const namedSet = addDots(EMPTY_DOTS, named);
  const others = filtered(
    dotsOfSiblings(remote.siblings),
    (dot) => !hasDot(causalClock, dot) && !hasDot(namedSet, dot),
  );
  const added = others.length === 0 ? named : [...named, ...others];
  const merged = strip(mergeStripped(stored, causalClock, remote), causalClock, addDots(namedSet, others));
  const isSame = added.length === 0 && sameSiblings(stored, merged) && equalDotSets(stored.context, merged.context);
  return isSame ? undefined : { stored: merged, added };
}

export function versionBytes(siblings: Siblings): number {
  let bytes = 0;
  for (const { version } of siblings) bytes += version.length;
  return bytes;
}

export function dotsOf({ siblings }: Pick<Container, 'siblings'>): DotSet {
  return addDots(EMPTY_DOTS, dotsOfSiblings(siblings));
}

/** Whether a stripped container adds nothing to the clock. Then no record is stored. */
export function isEmptyContainer(stripped: Container): boolean {
  return stripped.siblings.length === 0 && stripped.context.length === 0;
}

export function sameSiblings(a: Container, b: Container): boolean {
  if (a.siblings === b.siblings) return true;
  if (a.siblings.length !== b.siblings.length) return false;
  return a.siblings.every((one, i) => {
    const other = b.siblings[i] ?? one;
    return sameDot(one.dot, other.dot) && compareCopies(one.version, other.version) === 0;
  });
}

export function hasSibling(container: Pick<Container, 'siblings'>, dot: Dot): boolean {
  return versionOf(container, dot) !== undefined;
}

export function versionOf({ siblings }: Pick<Container, 'siblings'>, dot: Dot): Uint8Array | undefined {
  const sibling = siblings[lowerBound(siblings, dot)];
  return sibling !== undefined && sameDot(sibling.dot, dot) ? sibling.version : undefined;
}

/** Wire and disk form: the context and the number of siblings, then the dot and the version of each. */
export function writeContainer(out: ByteWriter, container: Container): void {
  writeDotSet(out, container.context);
  writeSiblings(out, container.siblings);
}

export function writeSiblings(out: ByteWriter, siblings: Siblings): void {
  out.varint(siblings.length);
  for (const sibling of siblings) writeSibling(out, sibling);
}

export function writeHead(out: ByteWriter, { siblings, context }: Container): void {
  writeDotSet(out, context);
  out.varint(siblings.length);
}

export function writeSibling(out: ByteWriter, { dot, version }: Sibling): void {
  writeDot(out, dot);
  out.bytes(version);
}

/** Versions are views into the source. Errors: DecodeError. */
export function readContainer(source: ByteReader): Container {
  const context = readDotSet(source);
  return { siblings: readSiblings(source), context };
}

export function readSiblings(source: ByteReader): Siblings {
  const count = source.count('siblings');
  // Nearly all containers have one sibling. An array literal allocates one slot; `push` would reserve 17.
  const siblings = count === 0 ? [] : [readSibling(source)];
  for (let i = 1; i < count; i++) siblings.push(readSibling(source, siblings[i - 1]));
  return siblings;
}

function readSibling(source: ByteReader, previous?: Sibling): Sibling {
  const dot = readDot(source);
  if (previous !== undefined && compareDots(previous.dot, dot) >= 0) throw new DecodeError('siblings must ascend');
  return { dot, version: source.bytes() };
}

const scratch = new ByteWriter();

/** Equal containers have equal bytes. Valid until the next call: copy what is kept. */
export function encodeContainer(container: Container): Uint8Array {
  writeContainer(scratch.reset(), container);
  return scratch.view();
}

/** Errors: DecodeError. */
export function decodeContainer(bytes: Uint8Array): Container {
  const source = new ByteReader(bytes);
  const container = readContainer(source);
  source.end();
  return container;
}
