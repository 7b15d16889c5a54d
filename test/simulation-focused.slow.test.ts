/** Seeds that concentrate on races, on a bad node, or on large collections: see test/simulator. */

import { describe, expect, it } from 'vitest';
import { RACE_SCENARIOS } from './simulator/scenarios/race-scenarios.ts';
import { poolOfSuite, QUICK_SEEDS, RUN_OPTIONS, seeds, testSeeds } from './simulator/seed-tests.ts';
import { times } from './support/times.ts';

describe('simulated', () => {
  const pool = poolOfSuite();

  testSeeds(pool, 'dense', seeds(times({ all: 150, long: 2000 })).slice(QUICK_SEEDS));
  testSeeds(pool, 'badNode', seeds(times({ all: 12, long: 100 })));
  testSeeds(pool, 'collections', seeds(times({ all: 5, long: 100 })));

  it.each([...RACE_SCENARIOS])('%s', RUN_OPTIONS, async (_, plan) => {
    expect(await pool.run({ seed: plan.seed, plan, twice: false })).toMatchObject({ violations: [] });
  });
});
