/**
 * A short run of `npm run faults`: what it takes links between the nodes for. Nodes are killed, frozen and emptied in
 * other tests too.
 */
import { expect, it } from 'vitest';
import { runFaults } from './fault-run.ts';
import type { FaultKind } from './nemesis.ts';

const SEED = 20;
const KINDS: readonly FaultKind[] = ['kill in a split', 'split 2 from 3', 'cut what one hears', 'flap'];

/** Enough of each for the run to mean something. A slow machine takes more rounds to get there. */
const OPERATIONS_MIN = {
  'put acknowledged': 50,
  'blind put acknowledged': 50,
  'delete acknowledged': 1,
  'get answered': 50,
  'agreed put acknowledged': 5,
  'agreed get answered': 5,
};
const ROUNDS_MAX = 5;

const tooRare = (counts: Readonly<Record<string, number>>) =>
  Object.entries(OPERATIONS_MIN).filter(([kind, least]) => (counts[kind] ?? 0) < least);

it('five nodes lose nothing and agree again after links were cut between them', async () => {
  let rounds = 0;
  const { operations, faults, violations, surprises } = await runFaults({
    ...{ seed: SEED, faultsMs: 0, kinds: KINDS, pace: 'brisk' },
    isEnough: (counts) => ++rounds === ROUNDS_MAX || tooRare(counts).length === 0,
  });
  expect({ violations, surprises }).toEqual({ violations: [], surprises: [] });
  expect(tooRare(operations)).toEqual([]);
  expect(Object.keys(faults)).toEqual(KINDS.toSorted());
  // Otherwise no fault has hit a write.
  expect(Object.keys(operations)).toContainEqual(expect.stringMatching(/^(blind )?put (unknown|refused)$/));
});
