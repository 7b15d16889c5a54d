/** For one client, a cluster behaves like a map in memory, or says that it could not: see test/one-client. */

import { describe, expect, it } from 'vitest';
import { runSeed, type SeedResult } from '../../one-client/run-seed.ts';
import { times } from '../../support/times.ts';

describe('a client that waits for each response', () => {
  const seeds = Array.from({ length: times({ all: 200, long: 2000 }) }, (_, at) => at + 1);
  const counts: SeedResult['counts'][] = [];
  const total = (name: keyof SeedResult['counts']): number => counts.reduce((sum, one) => sum + one[name], 0);

  it.each(seeds)('sees one map in memory (seed %d)', async (seed) => {
    const result = await runSeed(seed);
    counts.push(result.counts);
    if (result.failure !== undefined) expect.fail(result.failure);
  });

  it('is served, and most of its reads have only one right result', () => {
    expect(total('requests') / counts.length).toBeGreaterThan(80);
    expect(total('served') / total('requests')).toBeGreaterThan(0.85);
    expect(total('exact') / total('reads')).toBeGreaterThan(0.7);
  });

  it('sees the same when a seed is replayed', async () => {
    expect((await runSeed(2)).trace).toEqual((await runSeed(2)).trace);
  });
});
