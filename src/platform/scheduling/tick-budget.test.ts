import { expect, test } from 'vitest';
import { BEGIN_INTERVAL_MS, TICK_BUDGET_MS, TickBudget } from './tick-budget.ts';

/** Runs jobs with these numbers of steps. Only steps take time. */
async function run(jobs: readonly number[], stepMs: number) {
  let nowMs = 0;
  const ticks: number[][] = [];
  const nextTick = (task: () => void) =>
    setImmediate(() => {
      ticks.push([]);
      task();
    });
  const budget = new TickBudget({ monotonicMs: () => nowMs, after: () => expect.unreachable() }, nextTick);
  const runJob = async (steps: number, job: number): Promise<void> => {
    for (let step = 0; step < steps; step++) {
      await (step === 0 ? budget.firstStep() : budget.nextStep());
      ticks.at(-1)?.push(job);
      nowMs += stepMs;
    }
  };
  await Promise.all(jobs.map(runJob));
  return ticks;
}

test('a tick has one budget, however many jobs wait', async () => {
  const ticks = await run(Array(100).fill(3), TICK_BUDGET_MS / 4);
  expect(Math.max(...ticks.map(({ length }) => length))).toBe(4);
  expect(ticks.flat()).toHaveLength(300);
});

test('jobs that have begun finish first, even if each step exceeds the budget', async () => {
  expect((await run([3, 3, 2], 2 * TICK_BUDGET_MS)).flat()).toEqual([0, 0, 0, 1, 1, 1, 2, 2]);
});

test('a very long job does not keep a new one out', async () => {
  expect((await run([100, 1], TICK_BUDGET_MS)).flat().indexOf(1)).toBe(BEGIN_INTERVAL_MS / TICK_BUDGET_MS);
});

test('jobs that have begun advance even if a new job is overdue in every tick', async () => {
  expect((await run([3, 1, 1, 1], BEGIN_INTERVAL_MS)).flat()).toEqual([0, 0, 1, 0, 2, 3]);
});

test('ticks between two steps are left to requests', async () => {
  expect(await run([2], 0)).toEqual([[], [], [0], [], [], [0]]);
});
