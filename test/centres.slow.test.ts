/** Data centres whose links are cut, on virtual time: see test/simulator. */
import { describe, expect, it } from 'vitest';
import { fiftyNodes, twoCentres } from './simulator/scenarios/centre-scenarios.ts';
import { poolOfSuite } from './simulator/seed-tests.ts';

describe('simulated data centres', () => {
  const pool = poolOfSuite();

  it.each([
    { name: 'two of them, cut for ten minutes while both are written to', plan: twoCentres() },
    { name: 'three of them with 50 nodes, cut from each other in every way', plan: fiftyNodes() },
  ])('lose nothing: $name', { timeout: 300_000 }, async ({ plan }) => {
    const report = await pool.run({ seed: plan.seed, plan, twice: false });
    expect(report).toMatchObject({ violations: [] });
  });
});
