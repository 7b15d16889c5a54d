/**
 * Garbage collection of clocks: the retirement of previous incarnations (rule agreed-retirement), as pure functions.
 *
 * Each incarnation of a node writes as a new actor, so clocks would grow with every restart. Once the owners of each
 * partition agree on the dots of a member's previous incarnations, the *entries*, these are replaced by a floor: "every
 * dot of these actors is in the clock". The floor claims more dots than the entries: writes that were lost before
 * anybody held them durably. For that to be true:
 *
 * 1. All owners of a partition have reported the same entries, from flushed clocks, after every member had begun to
 *    reject other dots of these actors. That includes members that own nothing: a fallback could bring such a write to
 *    an owner that has reported already.
 * 2. No hint anywhere holds another dot of these actors, and no fallback accepts one any more.
 * 3. A replica adopts the floor only once its own clock has the entries.
 * 4. A folder that did not take part, such as an older copy, may have writes that are claimed as lost. It is not enough
 *    to drop them, because the clock has the dots of what they replaced. So the whole partition is dropped before it is
 *    compared or adopts a floor ({@link mayHaveStrays}).
 *
 * A context with floors may be sent to a replica that has not adopted them yet: no other writes of these actors exist,
 * so it means the same there.
 */
import { type ByteReader, ByteWriter, DecodeError } from '../bytes.ts';
import { type LogIndex, logIndex, type MemberNumber, type Partition, partition as partitionOf } from '../ids.ts';
import { actorIncarnation, actorMember, type Dot } from './dot.ts';
import {
  type DotSet,
  EMPTY_DOTS,
  equalDotSets,
  floorIncarnation,
  floorOf,
  hasDot,
  isSubset,
  readDotSet,
  restrictedTo,
  union,
  withoutFloors,
  writeDotSet,
} from './dot-set.ts';

export type PartitionDots = ReadonlyMap<Partition, DotSet>;

export interface Retirement {
  readonly member: MemberNumber;
  /** The highest retired incarnation. */
  readonly floor: LogIndex;
  /** All dots of these actors that any owner has. */
  readonly entries: PartitionDots;
}

/** The floors that the partition's clock may adopt now: it has the entries, but not yet the floor. */
export function adoptableFloors(causalClock: DotSet, partition: Partition, retirements: Iterable<Retirement>): DotSet {
  let floors = EMPTY_DOTS;
  for (const { member, floor, entries } of retirements) {
    if (floorIncarnation(causalClock, member) >= floor) continue;
    if (isSubset(entries.get(partition) ?? EMPTY_DOTS, causalClock)) floors = union(floors, floorOf(member, floor));
  }
  return floors;
}

/** Retired actors that keep their own entries, per member and partition. Strays of older ones are not recognised. */
export const ACTORS_KEPT = 4;

/**
 * Joins a member's next retirement with the earlier one. The entries of the latest `actorsMax` actors are kept, because
 * a message may be later than both retirements. Older ones are replaced by a floor, but by no higher one than the
 * owners have reported: a replica must have all that is kept before it adopts the floor, and no clock has a higher
 * floor until then.
 */
export function mergeRetirements(
  earlier: Retirement | undefined,
  next: Retirement,
  actorsMax = ACTORS_KEPT,
): Retirement {
  const { member, floor } = next;
  if (earlier === undefined) return { member, floor, entries: next.entries };
  const entries = new Map(earlier.entries);
  for (const [partition, reported] of next.entries) {
    const all = union(entries.get(partition) ?? EMPTY_DOTS, withoutFloors(reported));
    const oldest = withoutFloors(all).at(-actorsMax - 1);
    const dropped =
      oldest === undefined ? 0 : Math.min(actorIncarnation(oldest.actor), floorIncarnation(reported, member));
    const kept = dropped === 0 ? all : union(all, floorOf(member, logIndex(dropped)));
    if (kept.length > 0) entries.set(partition, kept);
  }
  return { member, floor, entries };
}

/** Whether the dot is a retired actor's but not among the entries: no owner had this write when they agreed. */
export function isStray({ member, floor, entries }: Retirement, partition: Partition, dot: Dot): boolean {
  if (actorMember(dot.actor) !== member || actorIncarnation(dot.actor) > floor) return false;
  return !hasDot(entries.get(partition) ?? EMPTY_DOTS, dot);
}

/** Whether {@link isStray} holds for any of the dots. */
export function hasStrays(dots: DotSet, partition: Partition, retirements: Iterable<Retirement>): boolean {
  return [...retirements].some(
    ({ member, floor, entries }) => !isSubset(restrictedTo(dots, member, floor), entries.get(partition) ?? EMPTY_DOTS),
  );
}

/**
 * Whether a folder with these dots, which did not take part in the retirements, may have a write that they claim as
 * lost. A floor among the entries does not count: it says nothing about a single dot.
 */
export function mayHaveStrays(dots: DotSet, partition: Partition, retirements: Iterable<Retirement>): boolean {
  for (const { member, floor, entries } of retirements) {
    const retired = withoutFloors(restrictedTo(dots, member, floor));
    if (!isSubset(retired, withoutFloors(entries.get(partition) ?? EMPTY_DOTS))) return true;
  }
  return false;
}

/** Whether the entries belong to the retired actors, and to partitions that exist. */
export function isValidRetirement({ member, floor, entries }: Retirement, partitions: number): boolean {
  for (const [partition, dots] of entries) {
    if (partition >= partitions || dots.length === 0) return false;
    if (!equalDotSets(dots, restrictedTo(dots, member, floor)) || floorIncarnation(dots, member) >= floor) return false;
  }
  return true;
}

/** The dots that one member has of the actors that are to be retired. */
export interface RetiringDots {
  /** In its flushed clocks. */
  readonly inClocks: PartitionDots;
  readonly inHints: PartitionDots;
}

export type Agreement =
  | { readonly kind: 'agreed'; readonly entries: PartitionDots }
  | { readonly kind: 'differs' | 'hinted'; readonly partition: Partition };

/** Compares the dots of all members, each of which must have replied. `ownership` has the owners of each partition. */
export function agreementOf(
  replies: ReadonlyMap<MemberNumber, RetiringDots>,
  ownership: readonly (readonly MemberNumber[])[],
): Agreement {
  const entries = new Map<Partition, DotSet>();
  for (const [index, owners] of ownership.entries()) {
    const partition = partitionOf(index);
    const [first = EMPTY_DOTS, ...others] = owners.map(
      (owner) => replies.get(owner)?.inClocks.get(partition) ?? EMPTY_DOTS,
    );
    if (!others.every((dots) => equalDotSets(dots, first))) return { kind: 'differs', partition };
    if (first.length > 0) entries.set(partition, first);
  }
  for (const { inHints } of replies.values()) {
    for (const [partition, dots] of inHints)
      if (!isSubset(dots, entries.get(partition) ?? EMPTY_DOTS)) return { kind: 'hinted', partition };
  }
  return { kind: 'agreed', entries };
}

export function equalPartitionDots(a: PartitionDots, b: PartitionDots): boolean {
  return a.size === b.size && [...a].every(([partition, dots]) => equalDotSets(dots, b.get(partition) ?? EMPTY_DOTS));
}

export function restrictedEntries(entries: PartitionDots, member: MemberNumber, floor: LogIndex): PartitionDots {
  const restricted = [...entries].map(([partition, dots]) => [partition, restrictedTo(dots, member, floor)] as const);
  return new Map(restricted.filter(([, dots]) => dots.length > 0));
}

/** Retires only the oldest actors whose entries fit in `bytesMax`. Undefined if not even one does. */
export function withinBytes(retirement: Retirement, bytesMax: number): Retirement | undefined {
  const { member, entries } = retirement;
  const out = new ByteWriter();
  writePartitionDots(out, entries);
  if (out.length <= bytesMax) return retirement;
  // Actors below a floor are retired already.
  const actors = [...entries.values()].flatMap((dots) =>
    withoutFloors(dots).map(({ actor }) => actorIncarnation(actor)),
  );
  const incarnations = [...new Set(actors)].sort((a, b) => a - b);
  const floor = incarnations[Math.floor(incarnations.length / 2) - 1];
  if (floor === undefined) return undefined;
  return withinBytes({ member, floor, entries: restrictedEntries(entries, member, floor) }, bytesMax);
}

/** Wire and disk form: the number of partitions, then the number and the dots of each, ascending. */
export function writePartitionDots(out: ByteWriter, dots: PartitionDots): void {
  out.varint(dots.size);
  for (const [partition, set] of [...dots].sort(([a], [b]) => a - b)) writeDotSet(out.varint(partition), set);
}

/** Errors: DecodeError. */
export function readPartitionDots(source: ByteReader): PartitionDots {
  const count = source.count('partitions');
  const dots = new Map<Partition, DotSet>();
  let last = -1;
  for (let i = 0; i < count; i++) {
    const partition = partitionOf(source.varint());
    if (partition <= last) throw new DecodeError('partitions must ascend');
    last = partition;
    const set = readDotSet(source);
    if (set.length === 0) throw new DecodeError('a partition without dots');
    dots.set(partition, set);
  }
  return dots;
}
