/** The whole cluster on virtual time: see test/simulator. All runs share a process, which gets faster with each. */

import { randomInt } from 'node:crypto';
import { afterAll, describe, expect, inject, it } from 'vitest';
import { OPERATION_STATES } from './simulator/planning/operation-coverage.ts';
import { readPlan } from './simulator/planning/plan-file.ts';
import { Pool } from './simulator/pool.ts';
import { replayCommand } from './simulator/report.ts';
import { RACE_SCENARIOS } from './simulator/scenarios/race-scenarios.ts';
import { NAMED_RUNS, PLANS } from './simulator/scenarios/seeds.ts';
import { Tally } from './simulator/totals.ts';
import { looksForNewCases, times } from './support/times.ts';

const isQuick = inject('run') === 'quick';
const isLong = looksForNewCases();
/** As with property tests (test/support/same-draw.ts): a change is not judged by the draw. */
const first = Number(process.env.QUORATE_SEED ?? (isLong ? randomInt(2 ** 31) : 1));
const drawn = Array.from({ length: times({ quick: 2, all: 50, long: 100 }) }, (_, i) => ({
  name: 'a cluster keeps its promises',
  seed: (first + i) % 2 ** 32,
  // Now and then, to see that it does the same again.
  twice: i % 10 === 1,
}));
const seeds = (length: number): readonly number[] => Array.from({ length }, (_, i) => (first + i) % 2 ** 32);
const dense = seeds(times({ quick: 20, all: 300, long: 2000 }));
const withBadNode = seeds(times({ quick: 1, all: 25, long: 100 }));
const withCollections = seeds(times({ quick: 0, all: 10, long: 100 }));
/** Together they take a minute, which `npm test` does not have. */
const saved = isQuick ? [] : NAMED_RUNS;

describe('simulated', () => {
  const pool = new Pool(1);
  afterAll(() => pool.close());
  const reached = new Tally();

  it.each(drawn)('$name (seed $seed)', { timeout: 600_000 }, async ({ seed, twice }) => {
    const report = await pool.run({ seed, twice });
    expect(report, replayCommand(report)).toMatchObject({ violations: [], wasRepeated: twice });
    reached.add(report.tally);
  });

  if (!isQuick)
    it('ordinary seeds draw every route and cluster command', { timeout: 1_200_000 }, async () => {
      const missing = () => OPERATION_STATES.filter((state) => reached.count(state) === 0);
      // The seeds above usually suffice.
      for (const seed of seeds(drawn.length + 100).slice(drawn.length))
        if (missing().length > 0) reached.add((await pool.run({ seed, twice: false })).tally);
      expect(missing()).toEqual([]);
    });

  it.each(dense)('racing writes keep their promises (seed %d)', { timeout: 600_000 }, async (seed) => {
    const report = await pool.run({ seed, kind: 'dense', twice: seed % 10 === 0 });
    expect(report, replayCommand(report)).toMatchObject({ violations: [] });
  });

  it.each(withBadNode)('one bad node delays no other (seed %d)', { timeout: 600_000 }, async (seed) => {
    const report = await pool.run({ seed, kind: 'bad-node', twice: seed % 10 === 0 });
    expect(report, replayCommand(report)).toMatchObject({ violations: [] });
  });

  it.each(withCollections)('large collections stay whole (seed %d)', { timeout: 600_000 }, async (seed) => {
    const report = await pool.run({ seed, features: ['collections'], twice: seed % 10 === 0 });
    expect(report, replayCommand(report)).toMatchObject({ violations: [] });
  });

  it.each([...RACE_SCENARIOS])('%s', { timeout: 600_000 }, async (_, plan) => {
    expect(await pool.run({ seed: plan.seed, plan, twice: false })).toMatchObject({ violations: [] });
  });

  it.each(saved)('$name ($file)', { timeout: 600_000 }, async ({ file }) => {
    const plan = readPlan(`${PLANS}/${file}`);
    const report = await pool.run({ seed: plan.seed, plan, twice: isLong });
    expect(report, `npm run simulate -- --plan ${PLANS}/${file} --trace`).toMatchObject({ violations: [] });
  });
});
