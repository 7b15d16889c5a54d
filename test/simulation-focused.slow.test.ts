/** Seeds that concentrate on races, on a bad node, or on large collections: see test/simulator. */

import { describe } from 'vitest';
import { poolOfSuite, QUICK_SEEDS, seeds, testSeeds } from './simulator/seed-tests.ts';
import { times } from './support/times.ts';

describe('simulated', () => {
  const pool = poolOfSuite();

  testSeeds(pool, 'dense', seeds(times({ all: 150, long: 2000 })).slice(QUICK_SEEDS.dense));
  testSeeds(pool, 'badNode', seeds(times({ all: 12, long: 100 })));
  testSeeds(pool, 'collections', seeds(times({ all: 5, long: 100 })));
});
