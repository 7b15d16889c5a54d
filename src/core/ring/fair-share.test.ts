import fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { runs } from '../../../test/support/times.ts';
import { type FairShares, fairShares, type Holder, type Share } from './fair-share.ts';
import { spreadGroups } from './spread.ts';

/** Weights by zone. Those in brackets share a machine. */
type Zones = readonly (readonly (number | readonly number[])[])[];

describe('fairShares', () => {
  it('shares by weight when neither zones nor machines are in the way', () => {
    expect(shares([[1], [2], [3], [6]], 64, 2)).toEqual([64 / 6, 64 / 3, 32, 64].map(close));
    expect(shares([[[1, 2], 3, 6]], 64, 2)).toEqual([64 / 6, 64 / 3, 32, 64].map(close));
  });

  it('gives a zone of one small member every partition when there are only as many zones as copies', () => {
    expect(shares([[1], [4, 4], [2, 2, 4]], 64, 3)).toEqual([64, 32, 32, 16, 16, 32]);
  });

  it('fills a heavy zone only up to one copy of everything, and shares the rest among the others', () => {
    expect(shares([[9, 9], [1], [1], [2]], 64, 2)).toEqual([32, 32, 16, 16, 32]);
  });

  it('fills a machine only up to one copy of everything, too', () => {
    expect(shares([[[9, 9], 1, 1, 2]], 64, 2)).toEqual([32, 32, 16, 16, 32]);
  });

  it('lifts a light zone to one copy of everything when there are fewer zones than copies', () => {
    expect(shares([[1], [4, 4, 4]], 60, 3)).toEqual([60, 40, 40, 40]);
  });

  it('lifts a light machine when there are fewer machines than copies', () => {
    expect(shares([[1, [4, 4, 4]]], 60, 3)).toEqual([60, 40, 40, 40]);
  });

  it('lets no machine have more copies of a partition than it must', () => {
    expect(
      shares(
        [
          [
            [9, 9, 9],
            [1, 1],
            [1, 1, 1],
          ],
        ],
        60,
        5,
      ),
    ).toEqual([40, 40, 40, 36, 36, 36, 36, 36]);
  });

  it('gives no member a partition twice, however heavy it is', () => {
    expect(shares([[100, 1, 1]], 64, 2)).toEqual([64, 32, 32]);
  });

  it('gives everything to everyone when there are as many copies as members', () => {
    expect(shares([[[1, 4]], [2]], 8, 3)).toEqual([8, 8, 8]);
  });

  it('adds up to Q x copies, no member above Q (law 1)', () => {
    forAll(({ members, partitions, replicas }, { members: all, zones }) => {
      const exact = all.map((share) => share.exact);
      expect(total(exact)).toBeCloseTo(partitions * replicas, 6);
      for (const share of all) expect(share.exact).toBeLessThanOrEqual(partitions);
      for (const [zone, share] of zones)
        expect(total(exact.filter((_, i) => members[i]?.zone === zone))).toBeCloseTo(share.exact, 6);
    });
  });

  it('keeps the limits of groups and parts (law 2)', () => {
    forAll((drawn, { members: all }) => {
      for (const { subgroups, least, most } of spreadGroups(drawn.members, drawn.replicas)) {
        const held = subgroups.map((subgroup) => heldBy(subgroup, drawn, all));
        for (const share of held) expect(share).toBeLessThan(drawn.partitions + 1e-6);
        expect(total(held)).toBeGreaterThan(drawn.partitions * least - 1e-6);
        expect(total(held)).toBeLessThan(drawn.partitions * most + 1e-6);
      }
    });
  });

  it('is max-min fair by weight: nobody can be given more at the cost of one who has more per weight (law 3)', () => {
    forAll((drawn, { members: all }) => {
      const { members, partitions, replicas } = drawn;
      const groups = spreadGroups(members, replicas);
      const perWeight = all.map(({ exact }, i) => exact / (members[i]?.weight ?? 0));
      const holds = (those: readonly Holder[], limit: number) =>
        Math.abs(heldBy(those, drawn, all) - partitions * limit) < 1e-6;
      /** Whether a limit keeps the first from having more at the cost of the second. */
      const isPrevented = (a: Holder, b: Holder): boolean => {
        const [ofA, ofB] = [a, b].map((one) => groups.find(({ subgroups }) => subgroups.flat().includes(one)));
        const partOfA = ofA?.subgroups.find((subgroup) => subgroup.includes(a)) ?? [];
        if (!partOfA.includes(b) && holds(partOfA, 1)) return true;
        const [inA, inB] = [ofA?.subgroups.flat() ?? [], ofB?.subgroups.flat() ?? []];
        return ofA !== ofB && (holds(inA, ofA?.most ?? 0) || holds(inB, ofB?.least ?? 0));
      };
      for (const [i, a] of members.entries())
        for (const [j, b] of members.entries())
          if ((perWeight[i] ?? 0) < (perWeight[j] ?? 0) - 1e-9) expect(isPrevented(a, b)).toBe(true);
    });
  });

  it('rounds an exact whole share to itself', () => {
    fc.assert(
      fc.property(fc.integer({ min: 1, max: 12 }), fc.integer({ min: 0, max: 16 }), (count, power) => {
        const { members } = fairShares(holders([new Array<number>(count).fill(7)]), 2 ** power, count);
        for (const share of members) expect([share.floor, share.ceil]).toEqual([2 ** power, 2 ** power]);
      }),
    );
  });
});

interface Case {
  readonly members: readonly Holder[];
  readonly partitions: number;
  readonly replicas: number;
}

const weight = fc.integer({ min: 1, max: 9 });
const cases: fc.Arbitrary<Case> = fc
  .record({
    zones: fc.array(fc.array(fc.array(weight, { minLength: 1, maxLength: 3 }), { minLength: 1, maxLength: 4 }), {
      minLength: 1,
      maxLength: 5,
    }),
    partitions: fc.integer({ min: 0, max: 8 }).map((power) => 2 ** power),
    replicas: fc.integer({ min: 1, max: 8 }),
  })
  .map(({ zones, partitions, replicas }) => {
    const members = holders(zones);
    return { members, partitions, replicas: Math.min(replicas, members.length) };
  });

function forAll(check: (drawn: Case, shares: FairShares) => void): void {
  const property = fc.property(cases, (drawn) =>
    check(drawn, fairShares(drawn.members, drawn.partitions, drawn.replicas)),
  );
  fc.assert(property, { numRuns: runs(500) });
}

function holders(zones: Zones): Holder[] {
  return zones.flatMap((machines, zone) =>
    machines.flatMap((weights, machine) =>
      [weights].flat().map((weight) => ({ zone: `z${zone}`, machine: `m${machine}`, weight })),
    ),
  );
}

function shares(zones: Zones, partitions: number, replicas: number): number[] {
  return fairShares(holders(zones), partitions, replicas).members.map(({ exact }) => exact);
}

function heldBy(those: readonly Holder[], { members }: Case, all: readonly Share[]): number {
  return total(those.map((member) => all[members.indexOf(member)]?.exact ?? Number.NaN));
}

function total(shares: readonly number[]): number {
  return shares.reduce((sum, share) => sum + share, 0);
}

function close(number: number): unknown {
  return expect.closeTo(number, 9);
}
