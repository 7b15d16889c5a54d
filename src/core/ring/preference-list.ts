import type { MemberNumber, Partition } from '../ids.ts';
import { type Location, type Locations, machineIn } from './location.ts';
import type { OwnershipTable } from './planner.ts';

export interface Ring {
  readonly table: OwnershipTable;
  /** Where each member runs that may act as a fallback. */
  readonly locations: Locations;
}

/** The members that serve a partition's keys, each listed once. */
export interface PreferenceList {
  /** The owners that serve reads, in order of preference. */
  readonly owners: readonly MemberNumber[];
  /** The owners on the other side of an ownership change that are not among `owners`. Never fallbacks. */
  readonly otherSide: readonly MemberNumber[];
  /** All other members, the best first. */
  readonly fallbacks: readonly MemberNumber[];
}

/**
 * A partition's preference list (Dynamo 4.6): its owners, and the fallbacks that accept writes for unreachable ones.
 * Every node computes the same list, so a read finds the fallbacks that a write has used.
 *
 * Fallbacks come in the order in which a clockwise walk of the ring meets them as owners, then those that own nothing,
 * by number. The first one from each zone without an owner goes before all others, then the first one from each machine
 * without an owner: these are least likely to fail together with an owner.
 */
export function preferenceList(ring: Ring, partition: Partition, others: readonly MemberNumber[] = []): PreferenceList {
  const owners = ring.table[partition] ?? [];
  const otherSide = others.filter((member) => !owners.includes(member));
  const all = [...owners, ...otherSide];
  return { owners, otherSide, fallbacks: uncoveredFirst(walk(ring, partition, all), all, ring) };
}

function walk(
  { table, locations }: Ring,
  partition: Partition,
  owners: readonly MemberNumber[],
): readonly MemberNumber[] {
  const wanted = new Set([...locations.keys()].filter((member) => !owners.includes(member)).sort((a, b) => a - b));
  const found = new Set<MemberNumber>();
  for (let step = 1; step < table.length && found.size < wanted.size; step++) {
    for (const member of table[(partition + step) % table.length] ?? []) if (wanted.has(member)) found.add(member);
  }
  return [...new Set([...found, ...wanted])];
}

/** Moves to the front one member from each zone that `covering` lacks, then one from each machine that it lacks. */
export function uncoveredFirst(
  members: readonly MemberNumber[],
  covering: readonly MemberNumber[],
  { locations }: Pick<Ring, 'locations'>,
): readonly MemberNumber[] {
  const chosen = new Set<MemberNumber>();
  for (const groupOf of [({ zone }: Location) => zone, machineIn]) {
    const groupOfMember = (member: MemberNumber): string | undefined => {
      const location = locations.get(member);
      return location && groupOf(location);
    };
    const covered = new Set([...covering, ...chosen].map(groupOfMember));
    for (const member of members) {
      const group = groupOfMember(member);
      if (covered.has(group)) continue;
      covered.add(group);
      chosen.add(member);
    }
  }
  return [...new Set([...chosen, ...members])];
}
