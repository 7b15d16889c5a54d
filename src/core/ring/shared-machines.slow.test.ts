import fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { memberNumber } from '../ids.ts';
import { type OwnershipTable, type PlanMember, planOwnership } from './planner.ts';

/** `nodes` on each machine, machine by machine. */
const cluster = (machines: readonly string[], nodes: number, zoneOf = (_: string) => 'default'): PlanMember[] =>
  machines.flatMap((machine, index) =>
    Array.from({ length: nodes }, (_, node) => {
      return { number: memberNumber(index * nodes + node + 1), zone: zoneOf(machine), machine, weight: 1 };
    }),
  );

/** One more node on each machine, numbered from `after`. */
const added = (machines: readonly string[], after: number, zoneOf?: (machine: string) => string): PlanMember[] =>
  cluster(machines, 1, zoneOf).map((member) => ({ ...member, number: memberNumber(after + member.number) }));

/** The data centre of `a1`, `b2`, ... */
const zoneOf = (machine: string): string => machine.slice(0, 1);

/** The partitions with two copies on one machine. */
function sharing(members: readonly PlanMember[], table: OwnershipTable): number {
  const machines = new Map(members.map(({ number, machine }) => [number, machine]));
  return table.filter((owners) => new Set(owners.map((owner) => machines.get(owner))).size < owners.length).length;
}

describe('owners that share machines', () => {
  it('never have a copy of the same partition where there are as many machines as copies', () => {
    const four = cluster(['a', 'b', 'c'], 4);
    expect(sharing(four, planOwnership({ members: four, partitions: 256, n: 3 }))).toBe(0);
    const centres = cluster(['a1', 'a2', 'a3', 'b1', 'b2', 'b3'], 2, zoneOf);
    expect(sharing(centres, planOwnership({ members: centres, partitions: 256, n: 6 }))).toBe(0);
  });

  it('have one each if there are fewer machines than copies', () => {
    const members = cluster(['a', 'b'], 3);
    const table = planOwnership({ members, partitions: 64, n: 3 });
    for (const owners of table) expect(new Set(owners.map((owner) => owner > 3)).size).toBe(2);
  });

  it('get apart when a plan finds them together, with one move for each copy too many on a machine', () => {
    const members = cluster(['a', 'b', 'c'], 4);
    // As releases before 0.5.0 planned: each node was a machine to them.
    const before = planOwnership({
      members: members.map((m) => ({ ...m, machine: `${m.number}` })),
      partitions: 256,
      n: 3,
    });
    const after = planOwnership({ members, partitions: 256, n: 3, before });
    const machines = new Map(members.map(({ number, machine }) => [number, machine]));
    const tooMany = before.map((owners) => owners.length - new Set(owners.map((owner) => machines.get(owner))).size);
    const moves = after.map(
      (owners, partition) => owners.filter((owner) => !before[partition]?.includes(owner)).length,
    );
    expect(sharing(members, before)).toBe(193);
    expect(sharing(members, after)).toBe(0);
    expect(moves.reduce((a, b) => a + b)).toBe(tooMany.reduce((a, b) => a + b));
  });

  it('stay apart while nodes join, leave and are lost or replaced, alone or with their machine', () => {
    const kind = fc.constantFrom('join', 'leave', 'lose', 'loseMachine', 'replace');
    const steps = fc.array(fc.record({ kind, which: fc.nat() }), { minLength: 1, maxLength: 5 });
    const place = fc.record({ machine: fc.nat(5), zone: fc.nat(1), weight: fc.integer({ min: 1, max: 3 }) });
    const drawn = fc.record({
      // The later half joins.
      all: fc.array(place, { minLength: 4, maxLength: 12 }).map((places) =>
        places.map(({ machine, zone, weight }, i): PlanMember => {
          return { number: memberNumber(i + 1), zone: `z${zone}`, machine: `z${zone}m${machine}`, weight };
        }),
      ),
      n: fc.integer({ min: 2, max: 4 }),
    });
    const machines = ['a1', 'a2', 'a3', 'b1', 'b2', 'b3'];
    const begun = fc.oneof(
      drawn.map(({ all, n }) => ({ all, n, founders: Math.ceil(all.length / 2) })),
      fc.constant({
        all: [...cluster(machines.slice(0, 3), 4), ...added(machines.slice(0, 3), 12)],
        n: 3,
        founders: 12,
      }),
      fc.constant({ all: [...cluster(machines, 2, zoneOf), ...added(machines, 12, zoneOf)], n: 6, founders: 12 }),
    );
    fc.assert(
      fc.property(begun, steps, ({ all, n, founders }, changes) => {
        let members: readonly PlanMember[] = all.slice(0, founders);
        let before = planOwnership({ members, partitions: 32, n });
        for (const { kind, which } of changes) {
          const one = members[which % members.length];
          const goes = (m: PlanMember): boolean => (kind === 'loseMachine' ? m.machine === one?.machine : m === one);
          const newcomers = all.filter((m) => !members.includes(m)).slice(0, 1);
          const left = kind === 'join' ? members : members.filter((m) => !goes(m));
          const next = kind === 'join' || kind === 'replace' ? [...left, ...newcomers] : left;
          if (new Set(next.map(({ machine }) => machine)).size < n) continue;
          const isLoss = kind !== 'join' && kind !== 'leave';
          const away = new Set(isLoss ? members.filter(goes).map(({ number }) => number) : []);
          members = next;
          before = planOwnership({ members, partitions: 32, n, before, unreachable: away });
          expect(sharing(members, before)).toBe(0);
        }
      }),
      { numRuns: 100 },
    );
  });
});
