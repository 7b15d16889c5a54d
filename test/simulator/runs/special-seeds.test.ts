import { describe, expect, it } from 'vitest';
import { times } from '../../support/times.ts';
import { latencyOverAllSeeds } from '../checkers/latency.ts';
import { LISTING_SCENARIOS } from '../scenarios/listing-scenarios.ts';
import { RACE_SCENARIOS } from '../scenarios/race-scenarios.ts';
import { RETRY_SCENARIOS } from '../scenarios/retry-scenarios.ts';
import { poolOfSuite, QUICK_SEEDS, RUN_OPTIONS, seeds, testSeeds } from '../seed-tests.ts';
import { Tally } from '../totals.ts';

const pool = poolOfSuite();

describe('seeds that concentrate on races, on a bad node, on rollbacks, on transactions, or on large collections', () => {
  testSeeds(pool, 'dense', seeds(times({ all: 150, long: 2000 })).slice(QUICK_SEEDS));
  const badNodeReports = testSeeds(pool, 'badNode', seeds(times({ all: 12, long: 100 })));
  testSeeds(pool, 'rollbacks', seeds(times({ all: 20, long: 500 })));
  testSeeds(pool, 'transactions', seeds(times({ all: 20, long: 1000 })));
  testSeeds(pool, 'collections', seeds(times({ all: 5, long: 100 })));

  it('few requests are late beside a bad node, over all seeds', () => {
    const tally = new Tally();
    for (const report of badNodeReports) tally.add(report.tally);
    expect(latencyOverAllSeeds(tally)).toEqual([]);
  });

  it.each([...RACE_SCENARIOS, ...RETRY_SCENARIOS, ...LISTING_SCENARIOS])('%s', RUN_OPTIONS, async (_, plan) => {
    expect(await pool.run({ seed: plan.seed, plan, twice: false })).toMatchObject({ violations: [] });
  });
});
