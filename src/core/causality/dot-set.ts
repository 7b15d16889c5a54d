/**
 * A set of dots: a version vector that can have gaps. Clocks, contexts and the clients' tokens are such sets.
 *
 * Representation: one entry for each actor, ascending, with the {@link Runs} of its counters; no entry is empty. A
 * replica that missed a stretch of writes pays for one run, not for each write that follows.
 *
 * A *floor* stands for every dot of every actor of one member up to an incarnation. It replaces the entries of previous
 * incarnations once all replicas agree on them (rule agreed-retirement). It is the entry of the actor (member, that
 * incarnation) with all counters, and the first entry of its member.
 *
 * Why not a plain version vector (`actor -> highest counter`): it would claim the writes in the gaps (rule
 * exact-dot-sets).
 *
 * Laws, with `∪` = {@link union}, `\` = {@link subtract}, `⊆` = {@link isSubset}:
 * 1. `∪` is associative, commutative, idempotent, with {@link EMPTY_DOTS} as its neutral element.
 * 2. `d ∈ a ∪ b  ⇔  d ∈ a or d ∈ b`; `a ⊆ b  ⇔  a \ b = ∅`; `d ∈ a \ b  ⇔  d ∈ a and d ∉ b`. One exception: a floor of
 *    `a` that is not in `b` stays whole, because what would be left of it cannot be enumerated.
 * 3. Equal sets are structurally equal, and encode to equal bytes.
 * 4. `(a \ b) ∪ b = a ∪ b`, and `(a \ b) \ b = a \ b`.
 *
 * Source: Goncalves et al., "Concise Server-Wide Causality Management for Eventually Consistent Data Stores" (DAIS
 * 2015), 3.
 */
import type { ByteReader, ByteWriter } from '../bytes.ts';
import { DecodeError } from '../bytes.ts';
import type { LogIndex, MemberNumber } from '../ids.ts';
import { invariant } from '../invariant.ts';
import {
  type Actor,
  actorIncarnation,
  actorMember,
  actorOf,
  compareDots,
  type Dot,
  readActor,
  sameMember,
  writeActor,
} from './dot.ts';
import {
  ALL_COUNTERS,
  addCounter,
  hasCounter,
  includesRuns,
  isAll,
  type Runs,
  readRuns,
  runEnd,
  runsLeftMin,
  subtractRuns,
  unionRuns,
  writeRuns,
} from './runs.ts';

export type DotSet = readonly ActorDots[];

export interface ActorDots {
  readonly actor: Actor;
  readonly runs: Runs;
}

export const EMPTY_DOTS: DotSet = [];

export function hasDot(set: DotSet, dot: Dot): boolean {
  const runs = runsOf(set, dot.actor);
  return runs !== undefined && hasCounter(runs, dot.counter);
}

/** The actor's highest counter in the set, 0 if there is none, infinity for an actor below a floor. */
export function lastCounter(set: DotSet, actor: Actor): number {
  return runsOf(set, actor)?.at(-1) ?? 0;
}

/** The last counter of the unbroken run that begins at this dot. 0 if the set lacks the dot. */
export function contiguousUpTo(set: DotSet, { actor, counter }: Dot): number {
  const runs = runsOf(set, actor);
  return runs === undefined ? 0 : runEnd(runs, counter);
}

/** All dots of the member up to this incarnation. */
export function floorOf(member: MemberNumber, incarnation: LogIndex): DotSet {
  return [{ actor: actorOf(member, incarnation), runs: ALL_COUNTERS }];
}

/** 0 if the member has no floor. */
export function floorIncarnation(set: DotSet, member: MemberNumber): number {
  const entry = set.find(({ actor, runs }) => isAll(runs) && actorMember(actor) === member);
  return entry === undefined ? 0 : actorIncarnation(entry.actor);
}

export function withoutFloors(set: DotSet): DotSet {
  return set.filter(({ runs }) => !isAll(runs));
}

export function hasFloor(set: DotSet): boolean {
  return set.some(({ runs }) => isAll(runs));
}

/** The set's dots of the member up to this incarnation. A floor stays whole, even if it is higher. */
export function restrictedTo(set: DotSet, member: MemberNumber, incarnation: LogIndex): DotSet {
  return set.filter(
    ({ actor, runs }) => actorMember(actor) === member && (isAll(runs) || actorIncarnation(actor) <= incarnation),
  );
}

/** Hot path of every write. Returns the set itself if it has the dot. */
export function addDot(set: DotSet, dot: Dot): DotSet {
  invariant(dot.counter >= 1, 'a dot counts from 1');
  const at = seek(set, dot.actor, 0);
  const entry = set[at];
  if (entry === undefined || entry.actor !== dot.actor) {
    if (entry !== undefined && isFloorOf(entry, dot.actor)) return set;
    return set.toSpliced(at, 0, { actor: dot.actor, runs: [dot.counter, dot.counter] });
  }
  const runs = addCounter(entry.runs, dot.counter);
  if (runs === entry.runs) return set;
  const larger = set.slice();
  larger[at] = { actor: dot.actor, runs };
  return larger;
}

/** More dots than this are collected in a set first. Adding 4,000 dots with gaps one by one takes 130 ms. */
const FEW = 8;

/** Returns the set itself if it has all of the dots. */
export function addDots(set: DotSet, dots: readonly Dot[]): DotSet {
  return dots.length <= FEW ? dots.reduce(addDot, set) : union(set, dotSetOf(dots));
}

export function dotSetOf(dots: Iterable<Dot>): DotSet {
  const set: { readonly actor: Actor; readonly runs: number[] }[] = [];
  const sorted = [...dots];
  if (sorted.length > 1) sorted.sort(compareDots);
  for (const { actor, counter } of sorted) {
    invariant(counter >= 1, 'a dot counts from 1');
    const entry = set.at(-1);
    const end = entry?.runs.at(-1);
    if (entry === undefined || end === undefined || entry.actor !== actor)
      set.push({ actor, runs: [counter, counter] });
    else if (counter <= end + 1) entry.runs[entry.runs.length - 1] = counter;
    else entry.runs.push(counter, counter);
  }
  return set;
}

/** Returns `a` or `b` itself if it includes the other, so that most unions on a request's path allocate nothing. */
export function union(a: DotSet, b: DotSet): DotSet {
  if (isSubset(b, a)) return a;
  if (isSubset(a, b)) return b;
  const merged: ActorDots[] = [];
  let at = 0;
  for (const entry of a) {
    const end = seek(b, entry.actor, at);
    for (; at < end; at++) append(merged, b[at]);
    const other = b[at];
    if (other?.actor !== entry.actor) append(merged, entry);
    else {
      append(merged, { actor: entry.actor, runs: unionRuns(entry.runs, other.runs) });
      at++;
    }
  }
  for (; at < b.length; at++) append(merged, b[at]);
  return merged;
}

/** Returns `a` itself if nothing is removed. */
export function subtract(a: DotSet, b: DotSet): DotSet {
  if (a.length === 0) return a;
  if (isSubset(a, b)) return EMPTY_DOTS;
  const rest: ActorDots[] = [];
  let isUnchanged = true;
  let at = 0;
  for (const entry of a) {
    const { actor, runs } = entry;
    at = seek(b, actor, at);
    const other = b[at];
    if (other === undefined || (other.actor !== actor && !isFloorOf(other, actor))) {
      rest.push(entry);
      continue;
    }
    const left = other.actor === actor ? subtractRuns(runs, other.runs) : [];
    if (left.length > 0) rest.push(left === runs ? entry : { actor, runs: left });
    isUnchanged &&= left === runs;
  }
  return isUnchanged ? a : rest;
}

/** `a \ b`, unless that has more than `runsMax` runs. Its cost does not grow with the gaps of `b`. */
export function subtractWithin(a: DotSet, b: DotSet, runsMax: number): DotSet | undefined {
  if (isSubset(a, b)) return EMPTY_DOTS;
  if (a.some(({ actor, runs }) => runsLeftMin(runs, runsOf(b, actor) ?? []) > runsMax)) return undefined;
  const rest = subtract(a, b);
  return runCount(rest) > runsMax ? undefined : rest;
}

/** Removes dots, and any floor that covers one of them: a context that covers too little is always safe. */
export function without(set: DotSet, dots: DotSet): DotSet {
  const isCoveringFloor = ({ actor: of, runs }: ActorDots): boolean =>
    isAll(runs) && dots.some(({ actor }) => actor <= of && sameMember(actor, of));
  return subtract(
    set.filter((entry) => !isCoveringFloor(entry)),
    dots,
  );
}

export function isSubset(a: DotSet, b: DotSet): boolean {
  if (a === b) return true;
  let at = 0;
  for (const { actor, runs } of a) {
    at = seek(b, actor, at);
    const other = b[at];
    if (other === undefined) return false;
    if (other.actor === actor ? !includesRuns(other.runs, runs) : !isFloorOf(other, actor)) return false;
  }
  return true;
}

/**
 * Whether `b` has all of `a` but the dot, which continues a run of `b`. It may be false if they differ in their
 * actors or have gaps. It allocates nothing: this is how the context of most writes relates to the clock of an owner.
 */
export function isSubsetBeside({ actor, counter }: Dot, a: DotSet, b: DotSet): boolean {
  if (a.length !== b.length) return false;
  for (let at = 0; at < a.length; at++) {
    const [inner, outer] = [a[at], b[at]];
    if (inner === undefined || inner.actor !== outer?.actor) return false;
    const { runs } = inner;
    const isNext = inner.actor === actor && runs.length === 2 && runs[1] === counter && outer.runs[1] === counter - 1;
    if (isNext ? runs[0] !== outer.runs[0] : !includesRuns(outer.runs, runs)) return false;
  }
  return true;
}

export function equalDotSets(a: DotSet, b: DotSet): boolean {
  return a.length === b.length && isSubset(a, b) && isSubset(b, a);
}

/** The number of dots, without those below floors. */
export function dotCount(set: DotSet): number {
  let count = 0;
  for (const { runs } of withoutFloors(set)) {
    for (let i = 0; i < runs.length; i += 2) count += (runs[i + 1] ?? 0) - (runs[i] ?? 0) + 1;
  }
  return count;
}

/** In order. The set must have no floors, and should be small: a clock may have millions of dots. */
export function* dotsIn(set: DotSet): Generator<Dot> {
  for (const { actor, runs } of set) {
    invariant(!isAll(runs), 'the dots below a floor cannot be enumerated');
    for (let at = 0; at < runs.length; at += 2) {
      for (let counter = runs[at] ?? 1; counter <= (runs[at + 1] ?? 0); counter++) yield { actor, counter };
    }
  }
}

/** The number of runs. The set's size in memory and on the wire grows with it. */
export function runCount(set: DotSet): number {
  let bounds = 0;
  for (const { runs } of set) bounds += runs.length;
  return bounds / 2;
}

/** Wire and disk form: the number of entries, then the actor and the runs of each. */
export function writeDotSet(out: ByteWriter, set: DotSet): void {
  out.varint(set.length);
  for (const { actor, runs } of set) {
    writeActor(out, actor);
    writeRuns(out, runs);
  }
}

/** Errors: DecodeError, also if the encoding is not canonical. */
export function readDotSet(source: ByteReader): DotSet {
  const length = source.count('actors');
  if (length === 0) return EMPTY_DOTS;
  const set: ActorDots[] = [];
  let last: Actor | undefined;
  for (let i = 0; i < length; i++) {
    const actor = readActor(source);
    if (last !== undefined && actor <= last) throw new DecodeError('actors must ascend');
    const runs = readRuns(source);
    if (last !== undefined && isAll(runs) && sameMember(last, actor)) throw new DecodeError('a floor comes first');
    last = actor;
    set.push({ actor, runs });
  }
  return set;
}

function runsOf(set: DotSet, actor: Actor): Runs | undefined {
  const entry = set[seek(set, actor, 0)];
  if (entry === undefined) return undefined;
  return entry.actor === actor || isFloorOf(entry, actor) ? entry.runs : undefined;
}

/** Whether the entry is the floor of the actor. It must not be an entry below the actor's. */
function isFloorOf(entry: ActorDots, actor: Actor): boolean {
  return isAll(entry.runs) && sameMember(entry.actor, actor);
}

/** Appends an entry. A floor replaces the entries of its member, which are the last ones before it. */
function append(entries: ActorDots[], entry: ActorDots | undefined): void {
  if (entry === undefined) return;
  if (isAll(entry.runs)) {
    for (let last = entries.at(-1); last !== undefined && sameMember(last.actor, entry.actor); last = entries.at(-1))
      entries.pop();
  }
  entries.push(entry);
}

/** Index of the first entry, from `from` on, whose actor is not below `actor`. */
function seek(set: DotSet, actor: Actor, from: number): number {
  let at = from;
  for (let entry = set[at]; entry !== undefined && entry.actor < actor; entry = set[at]) at++;
  return at;
}
