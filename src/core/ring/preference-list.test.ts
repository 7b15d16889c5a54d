import fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { type MemberNumber, memberNumber, partition } from '../ids.ts';
import { type Location, machineIn } from './location.ts';
import { planOwnership } from './planner.ts';
import { type PreferenceList, preferenceList, type Ring, uncoveredFirst } from './preference-list.ts';

describe('preferenceList', () => {
  it('names the owners, then the others as met clockwise', () => {
    const ring = ringOf({
      table: [
        [1, 2],
        [3, 1],
        [5, 4],
        [4, 2],
      ],
      zones: 'aaaaa',
    });
    expect(preferenceList(ring, partition(0))).toEqual({ owners: [1, 2], otherSide: [], fallbacks: [3, 5, 4] });
  });

  it('walks on from the last partition to the first', () => {
    const ring = ringOf({ table: [[4], [3], [2], [1]], zones: 'aaaa' });
    expect(preferenceList(ring, partition(2)).fallbacks).toEqual([1, 4, 3]);
  });

  it('puts zones that are not covered first, each once, then the rest in the order of the walk', () => {
    const ring = ringOf({ table: [[1], [2], [3], [4], [5]], zones: 'aaccb' });
    expect(preferenceList(ring, partition(0)).fallbacks).toEqual([3, 5, 2, 4]);
  });

  it('names members that own nothing last, by number', () => {
    const ring = ringOf({ table: [[2], [4]], zones: 'aaaa' });
    expect(preferenceList(ring, partition(0)).fallbacks).toEqual([4, 1, 3]);
  });

  it('never makes a fallback of an owner on the other side of a change', () => {
    const ring = ringOf({
      table: [
        [1, 2],
        [3, 4],
      ],
      zones: 'aaaa',
    });
    const list = preferenceList(ring, partition(0), numbers([2, 3]));
    expect(list).toEqual({ owners: [1, 2], otherSide: [3], fallbacks: [4] });
  });

  it('is as short as the cluster is', () => {
    const ring = ringOf({ table: [[1, 2]], zones: 'ab' });
    expect(preferenceList(ring, partition(0))).toEqual({ owners: [1, 2], otherSide: [], fallbacks: [] });
  });

  it('puts machines that are not covered before others in the same zones', () => {
    const ring = ringOf({ table: [[1], [2], [3], [4], [5]], zones: 'aaaab', machines: 'xxyyz' });
    expect(preferenceList(ring, partition(0)).fallbacks).toEqual([5, 3, 2, 4]);
  });

  it('names every member exactly once, owners first, and covers zones and then machines as early as it can', () => {
    forAllRings((ring, list) => {
      const whole = [...list.owners, ...list.fallbacks];
      expect([...whole].sort((a, b) => a - b)).toEqual([...ring.locations.keys()].sort((a, b) => a - b));
      const all = [...ring.locations.values()];
      const groupsOf = [({ zone }: Location) => zone, machineIn];
      const covered = groupsOf.map((groupOf) => new Set(list.owners.map((one) => groupOf(locationIn(ring, one)))));
      for (const fallback of list.fallbacks) {
        const lacking = groupsOf.findIndex((groupOf, i) => (covered[i]?.size ?? 0) < new Set(all.map(groupOf)).size);
        const groups = groupsOf.map((groupOf) => groupOf(locationIn(ring, fallback)));
        if (lacking >= 0) expect(covered[lacking]?.has(groups[lacking] ?? '')).toBe(false);
        for (const [i, group] of groups.entries()) covered[i]?.add(group);
      }
    });
  });
});

describe('othersFirst', () => {
  it('gives an owner that is down a fallback from the zone that it leaves uncovered', () => {
    const ring = ringOf({
      table: [
        [1, 2, 3],
        [4, 5, 6],
        [7, 1, 2],
      ],
      zones: 'abcbacb',
    });
    const { fallbacks } = preferenceList(ring, partition(0));
    expect(fallbacks).toEqual([4, 5, 6, 7]);
    expect(uncoveredFirst(fallbacks, numbers([2, 3]), ring)).toEqual([5, 4, 6, 7]);
    expect(uncoveredFirst(fallbacks, numbers([2]), ring)).toEqual([5, 6, 4, 7]);
    expect(uncoveredFirst(fallbacks, numbers([1, 2, 3]), ring)).toEqual(fallbacks);
  });
});

/** A table in plain numbers; member i is in the zone of the i-th letter, and alone on its machine if none are named. */
function ringOf(drawn: { table: readonly (readonly number[])[]; zones: string; machines?: string }): Ring {
  const { table, zones, machines = '' } = drawn;
  const locations = [...zones].map(
    (zone, i) => [memberNumber(i + 1), { zone, machine: machines[i] ?? `${i}` }] as const,
  );
  return { table: table.map(numbers), locations: new Map(locations) };
}

function locationIn({ locations }: Ring, member: MemberNumber): Location {
  const location = locations.get(member);
  if (location === undefined) throw new Error(`where ${member} is`);
  return location;
}

function numbers(plain: readonly number[]): MemberNumber[] {
  return plain.map(memberNumber);
}

function forAllRings(check: (ring: Ring, list: PreferenceList) => void): void {
  const drawn = fc.record({
    zones: fc.array(fc.constantFrom('a', 'b', 'c', 'd', 'e'), { minLength: 1, maxLength: 12 }),
    machines: fc.integer({ min: 1, max: 12 }),
    n: fc.integer({ min: 1, max: 5 }),
    power: fc.nat(6),
    at: fc.nat(),
  });
  const property = fc.property(drawn, ({ zones, machines, n, power, at }) => {
    const members = zones.map((zone, index) => {
      return { number: memberNumber(index + 1), zone, machine: `${index % machines}`, weight: 1 + (index % 3) };
    });
    const table = planOwnership({ members, partitions: 2 ** power, n });
    const ring = { table, locations: new Map(members.map((member) => [member.number, member])) };
    check(ring, preferenceList(ring, partition(at % 2 ** power)));
  });
  fc.assert(property, { numRuns: 200 });
}
