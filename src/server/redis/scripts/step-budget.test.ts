import { expect, it } from 'vitest';
import { STEPS_MAX, StepBudget } from './step-budget.ts';

it('a hundred endless scripts at the same moment take as long as seven, and usual ones cost nothing', () => {
  const budget = new StepBudget();
  let steps = 0;
  for (let script = 0; script < 100; script++) {
    const own = budget.at(1000);
    budget.take(own);
    steps += own;
  }
  expect(steps).toBeLessThan(7 * STEPS_MAX);
  expect(budget.at(1000 + 60_000)).toBe(STEPS_MAX);
  for (let script = 0; script < 1000; script++) budget.take(30_000);
  expect(budget.at(1000 + 60_000)).toBe(STEPS_MAX);
});
