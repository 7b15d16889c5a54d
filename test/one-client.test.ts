/** For one client, a cluster behaves like a map in memory, or says that it could not: see test/one-client. */

import { describe, expect, it } from 'vitest';
import { runSeed } from './one-client/run-seed.ts';
import { QUICK_SEEDS, testSeeds } from './one-client/seed-tests.ts';

describe('a client that waits for each response', () => {
  testSeeds(1, QUICK_SEEDS);

  it('sees the same when a seed is replayed', async () => {
    expect((await runSeed(2)).trace).toEqual((await runSeed(2)).trace);
  });
});
