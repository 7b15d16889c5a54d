/**
 * The simulator's checkers catch broken products: here, one of each rule that has a scenario, and those that wait for a
 * bad node. `npm run mutations` has all of them.
 */
import { afterAll, describe, expect, it } from 'vitest';
import { BAD_NODE_MUTATIONS } from '../mutations/bad-node-mutations.ts';
import { Mutants } from '../mutations/mutant.ts';
import { isSimulated } from '../mutations/mutation.ts';
import { MUTATIONS } from '../mutations/mutations.ts';
import { paxosSchedule } from '../mutations/paxos-schedules.ts';
import { raftSchedule } from '../mutations/raft-schedules.ts';
import { scenarioNamed } from '../scenarios/scenarios.ts';

/** Longer scenarios take half a minute each. `npm run mutations` has them, and the rules have tests beside the code. */
const REQUESTS_MAX = 2000;

/** For each rule the mutation whose scenario has the fewest requests. */
const quick = MUTATIONS.filter(isSimulated)
  .flatMap((one) => (one.scenario === undefined ? [] : [{ ...one, scenario: one.scenario }]))
  .filter(({ scenario }) => requests(scenario) <= REQUESTS_MAX)
  .toSorted((a, b) => requests(a.scenario) - requests(b.scenario))
  .filter(({ rule }, index, all) => all.findIndex((one) => one.rule === rule) === index);

function requests(scenario: string): number {
  return scenarioNamed(scenario).operations.length;
}

describe('the unbroken product', () => {
  const seeds = Array.from({ length: 50 }, (_, i) => i + 1);

  it('passes schedules of Raft machines alone', () => {
    expect(seeds.flatMap((seed) => raftSchedule(seed))).toEqual([]);
  });

  it('passes schedules of the owners of one key', () => {
    expect(seeds.flatMap((seed) => paxosSchedule(seed))).toEqual([]);
  });
});

describe('the simulator notices that', () => {
  const mutants = new Mutants(1);
  afterAll(() => mutants.close());

  it.each([...quick, ...BAD_NODE_MUTATIONS])('$name', { timeout: 600_000 }, async (one) => {
    expect(await mutants.judge(one)).toMatchObject({ kind: 'caught' });
  });
});
