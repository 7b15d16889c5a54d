import { describe, expect, it } from 'vitest';
import { times } from '../../support/times.ts';
import { OPERATION_STATES } from '../planning/operation-coverage.ts';
import { poolOfSuite, seeds, testSeeds } from '../seed-tests.ts';
import { Tally } from '../totals.ts';

const ORDINARY_SEEDS = times({ all: 25, long: 100 });

const pool = poolOfSuite();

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
