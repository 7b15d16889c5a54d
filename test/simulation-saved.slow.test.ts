/** The schedules that once failed: see test/simulator/scenarios/seeds.ts. */

import { describe, expect, it } from 'vitest';
import { readPlan } from './simulator/planning/plan-file.ts';
import { NAMED_RUNS, PLANS } from './simulator/scenarios/seeds.ts';
import { poolOfSuite, RUN_OPTIONS } from './simulator/seed-tests.ts';
import { looksForNewCases } from './support/times.ts';

describe('simulated', () => {
  const pool = poolOfSuite();

  it.each(NAMED_RUNS)('$name ($file)', RUN_OPTIONS, async ({ file }) => {
    const plan = readPlan(`${PLANS}/${file}`);
    const report = await pool.run({ seed: plan.seed, plan, twice: looksForNewCases() });
    expect(report, `npm run simulate -- --plan ${PLANS}/${file} --trace`).toMatchObject({ violations: [] });
  });
});
