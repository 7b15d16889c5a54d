import { describe, expect, it } from 'vitest';
import { fiftyNodes, twoCentres } from '../scenarios/centre-scenarios.ts';
import { poolOfSuite, RUN_OPTIONS } from '../seed-tests.ts';

const pool = poolOfSuite();

describe('data centres whose links are cut', () => {
  it.each([
    { name: 'two of them, cut for ten minutes while both are written to', plan: twoCentres() },
    { name: 'three of them with 50 nodes, cut from each other in every way', plan: fiftyNodes() },
  ])('lose nothing: $name', RUN_OPTIONS, async ({ plan }) => {
    const report = await pool.run({ seed: plan.seed, plan, twice: false });
    expect(report).toMatchObject({ violations: [] });
  });
});
