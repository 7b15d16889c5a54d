/** The whole cluster on virtual time: see test/simulator. The files `simulation-*.slow.test.ts` run many more seeds. */

import { describe, expect, it } from 'vitest';
import { RACE_SCENARIOS } from './simulator/scenarios/race-scenarios.ts';
import { poolOfSuite, QUICK_SEEDS, RUN_OPTIONS, seeds, testSeeds } from './simulator/seed-tests.ts';

describe('simulated', () => {
  const pool = poolOfSuite();

  testSeeds(pool, 'dense', seeds(QUICK_SEEDS.dense));
  testSeeds(pool, 'ordinary', seeds(QUICK_SEEDS.ordinary));

  it.each([...RACE_SCENARIOS])('%s', RUN_OPTIONS, async (_, plan) => {
    expect(await pool.run({ seed: plan.seed, plan, twice: false })).toMatchObject({ violations: [] });
  });
});
