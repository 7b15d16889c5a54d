import { expect, it } from 'vitest';
import { ManualClock } from '../../../test/support/manual-clock.ts';
import { PeriodicTask } from './periodic-task.ts';

it('replaces a pending run, and schedules none after it was stopped', () => {
  const clock = new ManualClock();
  let runs = 0;
  const task = new PeriodicTask(clock, () => runs++);
  task.runAfter(10);
  task.runAfter(20);
  clock.advance(100);
  expect(runs).toBe(1);
  task.runAfter(10);
  task.stop();
  task.runAfter(10);
  clock.advance(100);
  expect(runs).toBe(1);
});
