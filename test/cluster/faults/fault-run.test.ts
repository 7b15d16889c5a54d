/**
 * A short run of `npm run faults`: what it takes links between the nodes for. Nodes are killed, frozen and emptied in
 * other tests too.
 */
import { expect, it } from 'vitest';
import { runFaults } from './fault-run.ts';
import type { FaultKind } from './nemesis.ts';

const SEED = 20;
const KINDS: readonly FaultKind[] = ['kill in a split', 'split 2 from 3', 'cut what one hears', 'flap'];

/** Enough of each for the run to mean something. */
const ACKNOWLEDGED_MIN = 50;
const LINEARIZABLE_MIN = 5;

it('five nodes lose nothing and agree again after links were cut between them', async () => {
  const report = await runFaults({ seed: SEED, faultsMs: 0, kinds: KINDS, pace: 'brisk' });
  process.stdout.write(`${JSON.stringify(report)}\n`);
  const { operations, faults, violations, surprises } = report;
  expect({ violations, mismatches: surprises }).toEqual({ violations: [], mismatches: [] });
  expect(faults).toEqual(Object.fromEntries(KINDS.map((kind) => [kind, 1])));
  const kinds = ['put', 'blind put'];
  for (const kind of kinds) expect(operations[`${kind} acknowledged`], kind).toBeGreaterThan(ACKNOWLEDGED_MIN);
  // Otherwise no fault has hit a write.
  const hit = kinds.flatMap((kind) => [operations[`${kind} unknown`] ?? 0, operations[`${kind} refused`] ?? 0]);
  expect(Math.max(...hit)).toBeGreaterThan(0);
  expect(operations['delete acknowledged']).toBeGreaterThan(0);
  expect(operations['get answered']).toBeGreaterThan(ACKNOWLEDGED_MIN);
  // Their time-outs are short, and most requests fail where the machine has other work.
  for (const kind of ['put acknowledged', 'get answered'])
    expect(operations[`agreed ${kind}`], kind).toBeGreaterThan(LINEARIZABLE_MIN);
});
