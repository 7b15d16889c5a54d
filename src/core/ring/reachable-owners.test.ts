import fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { type MemberNumber, memberNumber } from '../ids.ts';
import { type OwnershipTable, type PlanMember, planOwnership } from './planner.ts';

const member = (number: number, zone: string, machine = `m${number}`): PlanMember => {
  return { number: memberNumber(number), zone, machine, weight: 1 };
};
const three = [member(1, 'a'), member(2, 'b'), member(3, 'c')];
const numbers = (...all: readonly number[]): ReadonlySet<MemberNumber> => new Set(all.map(memberNumber));

describe('a plan while owners are away', () => {
  it('gives up their copies first where there are to be fewer', () => {
    const before = planOwnership({ members: three, partitions: 64, n: 3 });
    const after = planOwnership({ members: three, partitions: 64, n: 2, before, unreachable: numbers(3) });
    expect(after.map((owners) => owners.toSorted())).toEqual(after.map(() => [1, 2]));
  });

  it('gives up none that serves for one that has yet to fetch its copy, where there are to be fewer', () => {
    const before = planOwnership({ members: three, partitions: 64, n: 3 });
    const after = planOwnership({
      members: [...three, member(4, 'd')],
      partitions: 64,
      n: 2,
      before,
      unreachable: numbers(2),
    });
    expect(after.map((owners) => owners.toSorted())).toEqual(after.map(() => [1, 3]));
  });

  it('keeps the balance where nothing speaks against it, so that a member that is back has its share', () => {
    const before = planOwnership({ members: three, partitions: 64, n: 3 });
    const request = { members: [...three, member(4, 'd')], partitions: 64, n: 3, before };
    expect(planOwnership({ ...request, unreachable: numbers(3) })).toEqual(planOwnership(request));
  });

  it('prefers owners in different zones', () => {
    const members = [member(1, 'a'), member(2, 'a'), member(3, 'b'), member(4, 'c')];
    const before: OwnershipTable = [members.map(({ number }) => number)];
    const [owners] = planOwnership({ members, partitions: 1, n: 2, before, unreachable: numbers(4) });
    expect(owners).toContain(3);
  });

  it('never leaves a partition fewer reachable owners than it had, as far as N allows, and changes nothing else', () => {
    const drawnMember = fc.record({ zone: fc.constantFrom('a', 'b', 'c'), isAway: fc.boolean(), stays: fc.boolean() });
    const cases = fc.record({
      drawn: fc.array(drawnMember, { minLength: 2, maxLength: 7 }),
      from: fc.integer({ min: 1, max: 5 }),
      to: fc.integer({ min: 1, max: 5 }),
    });
    fc.assert(
      fc.property(cases, ({ drawn, from, to }) => {
        const all = drawn.map(({ zone }, i) => member(i + 1, zone));
        const staying = all.filter((_, i) => drawn[i]?.stays);
        const away = numbers(...drawn.flatMap(({ isAway }, i) => (isAway ? [i + 1] : [])));
        const before = planOwnership({ members: all, partitions: 16, n: from });
        const request = { members: staying, partitions: 16, n: to, before };
        const [plan, even] = [planOwnership({ ...request, unreachable: away }), planOwnership(request)];
        for (const [partition, owners] of plan.entries()) {
          const current = before[partition] ?? [];
          // A newcomer, which has yet to fetch its copy, counts only if the partition needs more owners, or has lost
          // none.
          const hasEnough = owners.length < current.length && current.some((one) => away.has(one));
          const serves = (one: MemberNumber) => !away.has(one) && (!hasEnough || current.includes(one));
          const kept = current.filter((one) => serves(one) && staying.some((m) => m.number === one));
          expect(owners.filter(serves).length).toBeGreaterThanOrEqual(Math.min(kept.length, owners.length));
          expect(new Set(owners).size).toBe(Math.min(to, staying.length));
          const stillEven = even[partition]?.filter(serves) ?? [];
          expect(stillEven.filter((owner) => !owners.includes(owner))).toEqual([]);
        }
      }),
    );
  });
});
