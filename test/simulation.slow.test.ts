/**
 * Whole clusters on virtual time: see test/simulator. As one file, they keep one worker busy with a single thread, so
 * that only two tests of real clusters compete for the machine meanwhile. They also share one warm process.
 */

import { describe, expect, it } from 'vitest';
import { latencyOverAllSeeds } from './simulator/checkers/latency.ts';
import { OPERATION_STATES } from './simulator/planning/operation-coverage.ts';
import { readPlan } from './simulator/planning/plan-file.ts';
import { fiftyNodes, twoCentres } from './simulator/scenarios/centre-scenarios.ts';
import { RACE_SCENARIOS } from './simulator/scenarios/race-scenarios.ts';
import { FALSE_ALARMS, PLANS, PRODUCT_FAULTS } from './simulator/scenarios/seeds.ts';
import { poolOfSuite, QUICK_SEEDS, RUN_OPTIONS, seeds, testSeeds } from './simulator/seed-tests.ts';
import { Tally } from './simulator/totals.ts';
import { looksForNewCases, onlyInLongRun, times } from './support/times.ts';

const ORDINARY_SEEDS = times({ all: 25, long: 100 });

const pool = poolOfSuite();

describe('schedules that once failed', () => {
  it.each([...PRODUCT_FAULTS, ...onlyInLongRun(FALSE_ALARMS)])('$name ($file)', RUN_OPTIONS, async ({ file }) => {
    const plan = readPlan(`${PLANS}/${file}`);
    const report = await pool.run({ seed: plan.seed, plan, twice: looksForNewCases() });
    expect(report, `npm run simulate -- --plan ${PLANS}/${file} --trace`).toMatchObject({ violations: [] });
  });
});

describe('seeds that mix all workloads and faults', () => {
  const reports = testSeeds(pool, 'ordinary', seeds(ORDINARY_SEEDS));

  it('ordinary seeds draw every route and cluster command', { timeout: 1_200_000 }, async () => {
    const reached = new Tally();
    for (const { tally } of reports) reached.add(tally);
    const missing = () => OPERATION_STATES.filter((state) => reached.count(state) === 0);
    // The seeds above usually suffice.
    for (const seed of seeds(ORDINARY_SEEDS + 125).slice(ORDINARY_SEEDS))
      if (missing().length > 0) reached.add((await pool.run({ seed, twice: false })).tally);
    expect(missing()).toEqual([]);
  });
});

describe('seeds that concentrate on races, on a bad node, or on large collections', () => {
  testSeeds(pool, 'dense', seeds(times({ all: 150, long: 2000 })).slice(QUICK_SEEDS));
  const badNodeReports = testSeeds(pool, 'badNode', seeds(times({ all: 12, long: 100 })));
  testSeeds(pool, 'collections', seeds(times({ all: 5, long: 100 })));

  it('few requests are late beside a bad node, over all seeds', () => {
    const tally = new Tally();
    for (const report of badNodeReports) tally.add(report.tally);
    expect(latencyOverAllSeeds(tally)).toEqual([]);
  });

  it.each([...RACE_SCENARIOS])('%s', RUN_OPTIONS, async (_, plan) => {
    expect(await pool.run({ seed: plan.seed, plan, twice: false })).toMatchObject({ violations: [] });
  });
});

describe('data centres whose links are cut', () => {
  it.each([
    { name: 'two of them, cut for ten minutes while both are written to', plan: twoCentres() },
    ...onlyInLongRun([{ name: 'three of them with 50 nodes, cut from each other in every way', plan: fiftyNodes() }]),
  ])('lose nothing: $name', RUN_OPTIONS, async ({ plan }) => {
    const report = await pool.run({ seed: plan.seed, plan, twice: false });
    expect(report).toMatchObject({ violations: [] });
  });
});
