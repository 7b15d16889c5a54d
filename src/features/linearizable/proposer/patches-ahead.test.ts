import { setImmediate as endOfTick } from 'node:timers/promises';
import { expect, it } from 'vitest';
import { ManualClock } from '../../../../test/support/manual-clock.ts';
import { patchWith } from '../../../../test/support/requests.ts';
import { TICK_BUDGET_MS, TickBudget } from '../../../platform/scheduling/tick-budget.ts';
import { PatchUpdate } from '../paxos/patch-update.ts';
import { computePatchesAhead } from './patches-ahead.ts';

const documentOf = (count: number) => ({
  value: Buffer.from(JSON.stringify({ count, text: 'x'.repeat(60_000) })),
  contentType: '',
  meta: [],
});

const increment = (onCompute = () => {}) => {
  const typeOf = () => {
    onCompute();
    return 'string';
  };
  const patch = patchWith([{ op: 'increment', path: '/count', value: 1 }]);
  return new PatchUpdate({ checksum32: () => 0, valueBytesMax: 65_536, typeOf }, patch, true);
};

it('the patches of all keys share the budget of each tick', async () => {
  const clock = new ManualClock();
  const ticks: (() => void)[] = [];
  const budget = new TickBudget(clock, (task) => ticks.push(task));
  let [computed, done] = [0, 0];
  const takeHalfTheBudget = () => {
    computed++;
    clock.advance(TICK_BUDGET_MS / 2);
  };
  for (let key = 0; key < 3; key++) {
    const changes = Array.from({ length: 4 }, () => increment(takeHalfTheBudget));
    computePatchesAhead(budget, changes, documentOf(0), () => done++);
  }
  const counts = [computed];
  for (let tick = ticks.shift(); tick !== undefined; tick = ticks.shift()) {
    const before = computed;
    tick();
    await endOfTick();
    counts.push(computed - before);
  }
  expect([counts[0], Math.max(...counts), computed, done]).toEqual([0, 2, 12, 3]);
});

it('a patch reuses its result only for the same bytes', () => {
  const patch = increment();
  const forecast = patch.patchedValue(documentOf(0));
  expect(patch.patchedValue(documentOf(0))).toBe(forecast);
  expect(documentOf(8).value.equals(patch.patchedValue(documentOf(7)) as Uint8Array)).toBe(true);
});
