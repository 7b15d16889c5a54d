import fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { runs } from '../../../test/support/times.ts';
import { FallbackPlacement, type Substitution } from './fallback-placement.ts';

/** A node is named after its machine: `a1` and `a2` share one. */
const machineOf = (node: string): string => node.charAt(0);
const nodes = (text: string): string[] => text.split(' ');

function assigned(sides: string, missing: string, candidates: string): string {
  return new FallbackPlacement(sides.split(' | ').map(nodes), machineOf)
    .assign(nodes(missing), nodes(candidates))
    .map(({ owner, fallback }) => `${fallback} for ${owner}`)
    .join(', ');
}

describe('the placement of fallbacks', () => {
  it.each([
    ['uses no machine of another owner', 'a1 b1 c1', 'c1', 'a2 b2', ''],
    ['uses the machine of the missing owner', 'a1 b1 c1', 'c1', 'a2 b2 c2', 'c2 for c1'],
    ['uses a machine without an owner for one owner only', 'a1 b1 c1', 'b1 c1', 'd1 d2', 'd1 for b1'],
    ['serves the owner with fewer choices first', 'a1 b1 c1', 'c1 b1', 'd1 d2 c2', 'd1 for b1, c2 for c1'],
    ['takes candidates in their order on one machine', 'a1 a2 a3', 'a2 a3', 'a5 a4', 'a5 for a2, a4 for a3'],
    ['lets either of two machines hold a majority, but not all copies', 'a1 a2 b1', 'a1 a2', 'b2 b3', 'b2 for a1'],
    ['spreads the copies of both sides of a change', 'a1 b1 c1 | a1 d1 c1', 'c1', 'd2 b2 e1', 'e1 for c1'],
  ])('%s', (_, sides, missing, candidates, expected) => {
    expect(assigned(sides, missing, candidates)).toBe(expected);
  });

  const clusters = fc
    .record({ machines: fc.array(fc.constantFrom(...'abcd'), { minLength: 2, maxLength: 10 }), n: fc.nat(4) })
    .chain(({ machines, n }) => {
      const all = machines.map((machine, index) => `${machine}${index}`);
      const [owners, candidates] = [all.slice(0, n + 1), all.slice(n + 1)];
      const missing = fc.shuffledSubarray(owners);
      return fc.record({ owners: fc.constant(owners), candidates: fc.constant(candidates), missing, again: missing });
    });

  it('keeps any w copies on as many machines as any w owners, wherever each copy is (law 1)', () => {
    const property = fc.property(clusters, ({ owners, candidates, missing, again }) => {
      const placement = new FallbackPlacement([owners], machineOf);
      const first = placement.assign(missing, candidates);
      const all = [...first, ...placement.assign(again, candidates, first)];
      expect(new Set(all.map(({ fallback }) => fallback)).size).toBe(all.length);
      for (const holders of possibleHolders(owners, all))
        for (let w = 1; w <= owners.length; w++)
          expect(fewestMachines(holders, w)).toBeGreaterThanOrEqual(fewestMachines(owners, w));
    });
    fc.assert(property, { numRuns: runs(300) });
  });

  it('leaves no owner without a fallback while its own machine has an unused one (law 2)', () => {
    const property = fc.property(clusters, ({ owners, candidates, missing }) => {
      const all = new FallbackPlacement([owners], machineOf).assign(missing, candidates);
      const unserved = missing.filter((owner) => !all.some((one) => one.owner === owner)).map(machineOf);
      const unused = candidates.filter((candidate) => !all.some(({ fallback }) => fallback === candidate));
      expect(unused.filter((candidate) => unserved.includes(machineOf(candidate)))).toEqual([]);
    });
    fc.assert(property, { numRuns: runs(300) });
  });
});

/** Every way to choose, for each owner, the owner itself or one of its fallbacks. */
function possibleHolders([owner, ...rest]: readonly string[], all: readonly Substitution<string>[]): string[][] {
  if (owner === undefined) return [[]];
  const holders = [owner, ...all.filter((one) => one.owner === owner).map(({ fallback }) => fallback)];
  return possibleHolders(rest, all).flatMap((others) => holders.map((holder) => [holder, ...others]));
}

function fewestMachines(holders: readonly string[], w: number): number {
  const subsets = Array.from({ length: 2 ** holders.length }, (_, bits) => holders.filter((_, i) => bits & (1 << i)));
  return Math.min(...subsets.filter(({ length }) => length === w).map((some) => new Set(some.map(machineOf)).size));
}
