/** The whole cluster on virtual time: see test/simulator. The files beside this one run many more seeds. */

import { describe } from 'vitest';
import { poolOfSuite, QUICK_SEEDS, seeds, testSeeds } from '../seed-tests.ts';

describe('simulated', () => {
  const pool = poolOfSuite();

  testSeeds(pool, 'dense', seeds(QUICK_SEEDS));
});
