import fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { type MemberNumber, memberNumber } from '../ids.ts';
import { fairShares, type Share } from './fair-share.ts';
import { holdings, type OwnershipTable, type PlanMember, type PlanRequest, planOwnership } from './planner.ts';
import { spreadGroups } from './spread.ts';

describe('planOwnership', () => {
  it('makes every node of three an owner of everything, first for a third', () => {
    const table = planOwnership({ members: members('a', 'b', 'c'), partitions: 64, n: 3 });
    expect(counts(holdings(table))).toEqual([64, 64, 64]);
    expect(counts(holdings(table.map((owners) => owners.slice(0, 1))))).toEqual([21, 21, 22]);
  });

  it('makes explicit short lists when there are fewer members than N', () => {
    const table = planOwnership({ members: members('a', 'a'), partitions: 4, n: 3 });
    expect(table.map((owners) => owners.length)).toEqual([2, 2, 2, 2]);
    expect(planOwnership({ members: [], partitions: 2, n: 3 })).toEqual([[], []]);
  });

  it('puts the zone rule above balance: the only member of the third zone owns everything', () => {
    const table = planOwnership({ members: members('a', 'a', 'a', 'b', 'b', 'b', 'c'), partitions: 64, n: 3 });
    expect(holdings(table).get(memberNumber(7))).toBe(64);
    expect(counts(holdings(table))).toEqual([21, 21, 21, 21, 22, 22, 64]);
  });

  it('gives a joining member its share and moves nothing else', () => {
    const before = planOwnership({ members: members('a', 'a', 'a', 'a'), partitions: 64, n: 3 });
    const after = planOwnership({ members: members('a', 'a', 'a', 'a', 'a'), partitions: 64, n: 3, before });
    const share = holdings(after).get(memberNumber(5)) ?? 0;
    expect([38, 39]).toContain(share);
    expect(replicasMoved(before, after)).toBe(share);
  });

  it('moves only what a leaving member held', () => {
    const before = planOwnership({ members: members('a', 'a', 'a', 'a', 'a'), partitions: 64, n: 3 });
    const stay = members('a', 'a', 'a', 'a', 'a').filter((member) => member.number !== 2);
    const after = planOwnership({ members: stay, partitions: 64, n: 3, before });
    expect(replicasMoved(before, after)).toBe(holdings(before).get(memberNumber(2)));
  });

  it('spreads the partners of a member over all others', () => {
    const table = planOwnership({ members: members(...'abcdeabcde'), partitions: 256, n: 3 });
    const shared = table.filter((owners) => owners.includes(memberNumber(1)));
    const partners = holdings(shared);
    expect(partners.size).toBe(9);
  });

  it('changes one owner of a partition at most when a tenth more members join', () => {
    const all = members(...'abcde'.repeat(11));
    const before = planOwnership({ members: all.slice(0, 50), partitions: 1024, n: 3 });
    const after = planOwnership({ members: all, partitions: 1024, n: 3, before });
    const changed = after.filter((owners, partition) => replicasMoved([before[partition] ?? []], [owners]) > 0);
    expect(changed.length).toBe(replicasMoved(before, after));
  });

  it('plans 1024 partitions of 50 weighted members in 5 zones, and a join', () => {
    const fifty = Array.from({ length: 50 }, (_, index) => member(index + 1, `z${index % 5}`, 1 + (index % 4)));
    const before = planOwnership({ members: fifty, partitions: 1024, n: 3 });
    const joined = [...fifty, member(51, 'z0', 2)];
    const after = planOwnership({ members: joined, partitions: 1024, n: 3, before });
    expectRules({ members: joined, partitions: 1024, n: 3 }, after);
    expect(replicasMoved(before, after)).toBe(holdings(after).get(memberNumber(51)));
  });

  it('plans 4,096 partitions of 256 members in 5 zones, and again after 10 have left and 10 have joined', () => {
    const all = Array.from({ length: 266 }, (_, index) => member(index + 1, `z${index % 5}`, 1 + (index % 4)));
    const first = { members: all.slice(0, 256), partitions: 4096, n: 3 };
    const before = planOwnership(first);
    expectRules(first, before);
    const second = { ...first, members: all.slice(10) };
    const after = planOwnership({ ...second, before });
    expectRules(second, after);
    expect(replicasMoved(before, after)).toBe(leastGrowth(second.members, second.partitions, second.n, before));
  });

  it('gives each partition min(N, members) distinct owners in as many distinct zones, and on as many machines, as possible (law 1, owner-spread)', () => {
    forAllRequests((request, table) => {
      const numbers = request.members.map(({ number }) => number);
      const replicas = Math.min(request.n, numbers.length);
      const most = spreadOf(request.members, numbers);
      expect(table.length).toBe(request.partitions);
      for (const owners of table) {
        expect(owners.every((owner) => numbers.includes(owner))).toBe(true);
        expect(new Set(owners).size).toBe(replicas);
        expect(owners.length).toBe(replicas);
        expect(spreadOf(request.members, owners)).toEqual(most.map((groups) => Math.min(replicas, groups)));
        expect(isWellSpread(request, owners)).toBe(true);
      }
    });
  });

  it('keeps every member and every zone within one partition of its fair share (law 2)', () => {
    forAllRequests(expectBalance);
  });

  it('makes as few copies as any table that keeps the first two laws (law 3)', () => {
    const tiny = requests({ members: 5, zones: 3, partitionPower: 2, n: 3 });
    fc.assert(
      fc.property(tiny, (request) => {
        const { before = [] } = request;
        expect(replicasMoved(before, planOwnership(request))).toBe(fewestReplicas(request, before));
      }),
      { numRuns: 150 },
    );
  });

  it('on a join or a leave in one zone copies no more than shares grow: the theoretical minimum (law 3)', () => {
    for (const { copied, least } of joinsAndLeaves({ zones: 1 })) expect(copied).toBe(least);
  });

  it('on a join or a leave among several zones or machines copies at most 1 % more than shares grow, over all (law 3)', () => {
    // The minimum is not always possible: a member may lack the partitions that law 1 would let it have. Measured: 0.1
    // %.
    const all = [{ zones: 2 }, { zones: 5 }, { zones: 2, machines: 3 }].flatMap(joinsAndLeaves);
    const sum = (numbers: readonly number[]): number => numbers.reduce((total, number) => total + number, 0);
    expect(sum(all.map(({ copied }) => copied))).toBeLessThanOrEqual(1.01 * sum(all.map(({ least }) => least)));
    for (const { copied, least } of all) expect(copied).toBeGreaterThanOrEqual(least);
  });

  it('changes nothing when it is asked again', () => {
    forAllRequests((request, table) => {
      expect(planOwnership({ ...request, before: table })).toEqual(table);
    });
  });

  it('gives each member its even part of every place in the order (law 4)', () => {
    forAllRequests(expectEvenOrder);
  });

  it('does not depend on the order in which members are named', () => {
    forAllRequests((request, table) => {
      expect(planOwnership({ ...request, members: [...request.members].reverse() })).toEqual(table);
    });
  });

  it('refuses what cannot be meant', () => {
    const request = { members: members('a'), partitions: 4, n: 1 };
    expect(() => planOwnership({ ...request, partitions: 3 })).toThrow('partitions');
    expect(() => planOwnership({ ...request, n: 0 })).toThrow('n is 0');
    expect(() => planOwnership({ ...request, members: [...members('a'), ...members('a')] })).toThrow('once');
    expect(() => planOwnership({ ...request, members: [member(1, 'a', 0)] })).toThrow('weight');
    expect(() => planOwnership({ ...request, before: [[]] })).toThrow('before');
  });
});

function member(number: number, zone: string, weight = 1, machine = `m${number}`): PlanMember {
  return { number: memberNumber(number), zone, machine, weight };
}

/** One member of weight 1 for each zone named. */
function members(...zones: string[]): PlanMember[] {
  return zones.map((zone, index) => member(index + 1, zone));
}

function counts(held: ReadonlyMap<MemberNumber, number>): number[] {
  return [...held.values()].sort((a, b) => a - b);
}

/** The number of new copies: owners that a partition has after and not before. */
function replicasMoved(before: OwnershipTable, after: OwnershipTable): number {
  return after.flatMap((owners, partition) => owners.filter((owner) => !before[partition]?.includes(owner))).length;
}

interface Bounds {
  readonly members: number;
  readonly zones: number;
  readonly partitionPower: number;
  readonly n: number;
}

/** Random clusters. Two in three have a table to start from, made for another cluster, or arbitrary. */
function requests(most: Bounds): fc.Arbitrary<PlanRequest> {
  const zones = Array.from({ length: most.zones }, (_, index) => `z${index}`);
  const rank = fc.record({
    zone: fc.constantFrom(...zones),
    machine: fc.constantFrom('m0', 'm1', 'm2'),
    weight: fc.integer({ min: 1, max: 4 }),
  });
  const kind = fc.constantFrom('stays', 'stays', 'moves', 'joins', 'leaves');
  const change = fc.record({ kind, old: rank, next: rank });
  const n = fc.integer({ min: 1, max: most.n });
  return fc
    .record({
      changes: fc
        .array(change, { minLength: 1, maxLength: most.members })
        .filter((changes) => changes.some(({ kind }) => kind !== 'leaves')),
      power: fc.nat(most.partitionPower),
      n,
      nBefore: n,
      start: fc.constantFrom('none', 'planned', 'arbitrary'),
      seed: fc.nat(),
    })
    .map(({ changes, power, n, nBefore, start, seed }) => {
      const partitions = 2 ** power;
      const old = changes.flatMap((drawn, index) =>
        drawn.kind === 'joins' ? [] : [{ number: memberNumber(index + 1), ...drawn.old }],
      );
      const members = changes.flatMap((drawn, index) =>
        drawn.kind === 'leaves'
          ? []
          : [{ number: memberNumber(index + 1), ...(drawn.kind === 'moves' ? drawn.next : drawn.old) }],
      );
      const request = { members, partitions, n };
      if (start === 'none') return request;
      const planned = planOwnership({ members: old, partitions, n: nBefore });
      if (start === 'planned') return { ...request, before: planned };
      const kept = (partition: number, owner: number): boolean =>
        Math.imul(seed + partition * 31 + owner, 0x9e37_79b1) < 0;
      return {
        ...request,
        before: planned.map((owners, partition) => owners.filter((owner) => kept(partition, owner))),
      };
    });
}

function forAllRequests(check: (request: PlanRequest, table: OwnershipTable) => void): void {
  const property = fc.property(requests({ members: 12, zones: 5, partitionPower: 8, n: 5 }), (request) =>
    check(request, planOwnership(request)),
  );
  fc.assert(property, { seed: 1, numRuns: 150 });
}

function sharesOf({ members, partitions, n }: PlanRequest): {
  members: Map<MemberNumber, Share>;
  zones: ReadonlyMap<string, Share>;
} {
  const shares = fairShares(members, partitions, Math.min(n, members.length));
  return {
    zones: shares.zones,
    members: new Map(members.map(({ number }, index) => [number, shares.members[index] as Share])),
  };
}

function isWellSpread({ members, n }: PlanRequest, owners: readonly MemberNumber[]): boolean {
  const inside = (those: readonly PlanMember[]) => those.filter(({ number }) => owners.includes(number)).length;
  return spreadGroups(members, Math.min(n, members.length)).every(({ subgroups: parts, least, most }) => {
    const held = inside(parts.flat());
    return held >= least && held <= most && parts.every((part) => inside(part) <= 1);
  });
}

/** In how many zones these members are, and on how many machines. */
function spreadOf(members: readonly PlanMember[], owners: readonly MemberNumber[]): number[] {
  const placed = members.filter(({ number }) => owners.includes(number));
  return [
    new Set(placed.map(({ zone }) => zone)).size,
    new Set(placed.map(({ zone, machine }) => `${zone} ${machine}`)).size,
  ];
}

function expectBalance(request: PlanRequest, table: OwnershipTable): void {
  const held = holdings(table);
  const { members: own, zones } = sharesOf(request);
  for (const [number, share] of own) expect(Math.abs((held.get(number) ?? 0) - share.exact)).toBeLessThan(1);
  for (const [zone, share] of zones) {
    const inZone = request.members.filter((member) => member.zone === zone);
    const sum = inZone.reduce((total, { number }) => total + (held.get(number) ?? 0), 0);
    expect(Math.abs(sum - share.exact)).toBeLessThan(1);
  }
}

function expectEvenOrder(request: PlanRequest, table: OwnershipTable): void {
  const replicas = table[0]?.length ?? 0;
  for (let rank = 0; rank < replicas; rank++) {
    const left = holdings(table.map((owners) => owners.slice(rank)));
    const here = holdings(table.map((owners) => owners.slice(rank, rank + 1)));
    for (const { number } of request.members) {
      const even = (left.get(number) ?? 0) / (replicas - rank);
      expect(Math.abs((here.get(number) ?? 0) - even)).toBeLessThan(1);
    }
  }
}

function expectRules(request: PlanRequest, table: OwnershipTable): void {
  const zones = new Map(request.members.map(({ number, zone }) => [number, zone]));
  const spread = table.map((owners) => new Set(owners.map((owner) => zones.get(owner))).size);
  expect(new Set(spread)).toEqual(new Set([request.n]));
  expect(new Set(table.map((owners) => owners.length))).toEqual(new Set([request.n]));
  expectBalance(request, table);
  expectEvenOrder(request, table);
}

/**
 * Clusters of up to 12 members, the same in every run: one member joins, then leaves again. Each has a machine of its
 * own unless some share them.
 */
function joinsAndLeaves({ zones, machines = 0 }: { readonly zones: number; readonly machines?: number }) {
  const drawnMember = fc.record({ zone: fc.nat(zones - 1), weight: fc.integer({ min: 1, max: 4 }) });
  const shape = fc.record({
    drawn: fc.array(drawnMember, { minLength: 2, maxLength: 12 }),
    uniform: fc.boolean(),
    power: fc.nat(8),
    n: fc.integer({ min: 1, max: 5 }),
  });
  return fc.sample(shape, { seed: 1, numRuns: 150 }).flatMap(({ drawn, uniform, power, n }) => {
    const all = drawn.map(({ zone, weight }, index) => {
      const machine = machines === 0 ? undefined : `m${index % machines}`;
      return member(index + 1, `z${zone}`, uniform ? 1 : weight, machine);
    });
    const fewer = all.slice(0, -1);
    const partitions = 2 ** power;
    const small = planOwnership({ members: fewer, partitions, n });
    const joined = planOwnership({ members: all, partitions, n, before: small });
    const left = planOwnership({ members: fewer, partitions, n, before: joined });
    return [
      { copied: replicasMoved(small, joined), least: leastGrowth(all, partitions, n, small) },
      { copied: replicasMoved(joined, left), least: leastGrowth(fewer, partitions, n, joined) },
    ];
  });
}

/**
 * What members lack of their shares, rounded as favourably as their sum allows: copies that any fair table must make.
 */
function leastGrowth(all: readonly PlanMember[], partitions: number, n: number, before: OwnershipTable): number {
  const held = holdings(before);
  const { members: own } = sharesOf({ members: all, partitions, n });
  const floors = [...own.values()].reduce((sum, share) => sum + share.floor, 0);
  let roundedUp = partitions * Math.min(n, all.length) - floors;
  let growth = 0;
  for (const [number, share] of own) {
    const has = held.get(number) ?? 0;
    growth += Math.max(0, share.floor - has);
    if (share.ceil > share.floor && has >= share.ceil) roundedUp--;
  }
  return growth + Math.max(0, roundedUp);
}

/** Brute force: tries every table that keeps laws 1 and 2. */
function fewestReplicas(request: PlanRequest, before: OwnershipTable): number {
  const zones = new Map(request.members.map(({ number, zone }) => [number, zone]));
  const replicas = Math.min(request.n, request.members.length);
  const numbers = request.members.map(({ number }) => number);
  const choices = subsets(numbers, replicas).filter((owners) => isWellSpread(request, owners));
  const { members: own, zones: zoneShares } = sharesOf(request);
  const isBalanced = (held: ReadonlyMap<MemberNumber, number>): boolean =>
    [...own].every(([number, share]) => within(held.get(number) ?? 0, share)) &&
    [...zoneShares].every(([zone, share]) => {
      const inZone = [...held].filter(([number]) => zones.get(number) === zone);
      return within(
        inZone.reduce((sum, [, count]) => sum + count, 0),
        share,
      );
    });
  let least = Number.POSITIVE_INFINITY;
  const extend = (table: readonly (readonly MemberNumber[])[], cost: number): void => {
    if (cost >= least) return;
    if (table.length === request.partitions) {
      if (isBalanced(holdings(table))) least = cost;
      return;
    }
    const held = before[table.length] ?? [];
    for (const owners of choices)
      extend([...table, owners], cost + owners.filter((owner) => !held.includes(owner)).length);
  };
  extend([], 0);
  return least;
}

function within(count: number, share: Share): boolean {
  return count >= share.floor && count <= share.ceil;
}

function subsets<T>(items: readonly T[], size: number): T[][] {
  if (size === 0) return [[]];
  return items.flatMap((item, index) => subsets(items.slice(index + 1), size - 1).map((rest) => [item, ...rest]));
}
