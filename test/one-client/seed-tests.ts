import { expect, it } from 'vitest';
import { runSeed, type SeedResult } from './run-seed.ts';

/** How many seeds `npm test` runs. The slow file continues after them. */
export const QUICK_SEEDS = 6;

/** Declares a test for each seed, and one that they have judged enough. */
export function testSeeds(first: number, last: number): void {
  const seeds = Array.from({ length: last - first + 1 }, (_, at) => first + at);
  const counts: SeedResult['counts'][] = [];
  const total = (name: keyof SeedResult['counts']): number => counts.reduce((sum, one) => sum + one[name], 0);

  it.each(seeds)('sees one map in memory (seed %d)', async (seed) => {
    const result = await runSeed(seed);
    counts.push(result.counts);
    if (result.failure !== undefined) expect.fail(result.failure);
  });

  it('is served, and most of its reads have only one right result', () => {
    expect(total('requests') / counts.length).toBeGreaterThan(80);
    expect(total('served') / total('requests')).toBeGreaterThan(0.9);
    expect(total('exact') / total('reads')).toBeGreaterThan(0.55);
  });
}
