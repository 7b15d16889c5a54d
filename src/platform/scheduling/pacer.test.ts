import { expect, it } from 'vitest';
import { type JobLimits, Pacer } from './pacer.ts';

const RUN_MS = 20_000;

/** Runs endless jobs on one simulated thread, and returns the share of the time that each has taken. */
function sharesOf(...given: (JobLimits & { stepMs: number })[]): number[] {
  let nowMs = 0;
  const pacer = new Pacer({ monotonicMs: () => nowMs, after: () => expect.unreachable() });
  const jobs = given.map((one) => ({ ...one, job: pacer.job(one), dueMs: 0, steps: 0 }));
  while (nowMs < RUN_MS) {
    const next = jobs.reduce((a, b) => (b.dueMs < a.dueMs ? b : a));
    nowMs = Math.max(nowMs, next.dueMs);
    next.job.beginStep();
    nowMs += next.stepMs;
    next.steps++;
    next.dueMs = nowMs + next.job.endStep();
  }
  return jobs.map(({ steps, stepMs }) => Math.round((100 * steps * stepMs) / nowMs) / 100);
}

it('binds a single job only by its own limits', () => {
  expect(sharesOf({ stepMs: 8, pauseMs: 2 })).toEqual([0.8]);
  expect(sharesOf({ stepMs: 8, pauseMs: 2, share: 1 / 4 })).toEqual([0.25]);
});

it('hardly slows a job down for another that only polls', () => {
  expect(sharesOf({ stepMs: 8, pauseMs: 2 }, { stepMs: 0.01, pauseMs: 500 })[0]).toBe(0.78);
});

it.each([2, 5, 10])('leaves half of the time to requests beside %i jobs', (count) => {
  const jobs = Array.from({ length: count }, () => ({ stepMs: 4, share: 1 / 3 }));
  expect(sharesOf(...jobs)).toEqual(jobs.map(() => 0.5 / count));
});

it('gives each job a step in turn, however long the steps of others are', () => {
  expect(sharesOf({ stepMs: 40 }, { stepMs: 9 }, { stepMs: 1 })).toEqual([0.4, 0.09, 0.01]);
});

it('does not stall jobs after the process was paused during a step', () => {
  let nowMs = 0;
  const pacer = new Pacer({ monotonicMs: () => nowMs, after: () => expect.unreachable() });
  const job = pacer.job({ share: 1 / 4 });
  nowMs += 3_600_000;
  expect([job.endStep(), pacer.job().endStep()]).toEqual([1000, 100]);
});
