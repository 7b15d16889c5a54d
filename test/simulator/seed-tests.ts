/** Declares tests that run seeds. A file's runs share one process, which gets faster with each. */

import { randomInt } from 'node:crypto';
import { afterAll, expect, it } from 'vitest';
import { looksForNewCases } from '../support/times.ts';
import { readPlan } from './planning/plan-file.ts';
import { Pool } from './pool.ts';
import { replayCommand } from './report.ts';
import type { Job, Report } from './run-seed.ts';
import { PLANS } from './scenarios/seeds.ts';

/** Generous, since the machine may be busy. The pool limits the processor time of a run. */
export const RUN_OPTIONS = { timeout: 1_200_000 };
/** How many dense seeds `npm test` runs. `special-seeds.test.ts` continues after them. */
export const QUICK_SEEDS = 2;

/** As with property tests (test/support/same-draw.ts): a change is not judged by the draw. */
const FIRST = Number(process.env.QUORATE_SEED ?? (looksForNewCases() ? randomInt(2 ** 31) : 1));

export function seeds(count: number): readonly number[] {
  return Array.from({ length: count }, (_, i) => (FIRST + i) % 2 ** 32);
}

/** A pool that closes with the current suite. */
export function poolOfSuite(): Pool {
  const pool = new Pool(1);
  afterAll(() => pool.close());
  return pool;
}

const KINDS = {
  ordinary: { title: 'a cluster keeps its promises', job: {} },
  dense: { title: 'racing writes keep their promises', job: { kind: 'dense' } },
  badNode: { title: 'one bad node delays no other', job: { kind: 'bad-node' } },
  rollbacks: { title: 'folders that go back lose no later write', job: { kind: 'rollbacks' } },
  transactions: { title: 'transactions are strictly serializable', job: { kind: 'transactions' } },
  collections: { title: 'large collections stay whole', job: { features: ['collections'] } },
} as const satisfies Record<string, { title: string; job: Partial<Job> }>;

/** Declares one test for each seed. The returned list fills as they run. */
export function testSeeds(pool: Pool, kind: keyof typeof KINDS, list: readonly number[]): readonly Report[] {
  const { title, job } = KINDS[kind];
  const reports: Report[] = [];
  it.each(list)(`${title} (seed %d)`, RUN_OPTIONS, async (seed) => {
    // Now and then, to see that it does the same again.
    const twice = seed % 10 === 2;
    const report = await pool.run({ ...job, seed, twice });
    reports.push(report);
    expect(report, replayCommand(report)).toMatchObject({ violations: [], wasRepeated: twice });
  });
  return reports;
}

export function testSavedPlans(pool: Pool, saved: readonly { name: string; file: string }[]): void {
  it.each(saved)('$name ($file)', RUN_OPTIONS, async ({ file }) => {
    const plan = readPlan(`${PLANS}/${file}`);
    const report = await pool.run({ seed: plan.seed, plan, twice: looksForNewCases() });
    expect(report, `npm run simulate -- --plan ${PLANS}/${file} --trace`).toMatchObject({ violations: [] });
  });
}
