/** More seeds of test/one-client.test.ts. */

import { describe } from 'vitest';
import { QUICK_SEEDS, testSeeds } from './one-client/seed-tests.ts';
import { times } from './support/times.ts';

describe('a client that waits for each response', () => {
  testSeeds(QUICK_SEEDS + 1, times({ all: 200, long: 2000 }));
});
