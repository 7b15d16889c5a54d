import { describe, expect, it } from 'vitest';
import { ManualClock } from '../../../test/support/manual-clock.ts';
import { BackgroundJob, busy, DONE, idle, type Progress } from './background-job.ts';
import { type JobLimits, Pacer } from './pacer.ts';

type Step = Progress | (() => Progress | Promise<Progress>);

/** A job that takes these steps, and is done after them. `times` says when each began. */
function jobOf(steps: readonly Step[], limits: JobLimits = {}) {
  const clock = new ManualClock();
  const store = { hasBacklog: false };
  const times: number[] = [];
  const next = () => {
    const step = steps[times.push(clock.monotonicMs()) - 1] ?? DONE;
    return typeof step === 'function' ? step() : step;
  };
  const job = new BackgroundJob(clock, next, { pace: new Pacer(clock).job(limits), writesTo: store });
  return { clock, store, times, job };
}

it('has a timer only from its first wake until it is done', () => {
  const { clock, job, times } = jobOf([busy(), busy(5), idle(100), DONE], { pauseMs: 2 });
  expect(clock.waiting).toBe(0);
  job.wake(10);
  clock.advance(1000);
  expect([times, clock.waiting]).toEqual([[10, 12, 17, 117], 0]);
  job.wake();
  clock.advance(0);
  expect(times.at(-1)).toBe(1000);
});

it('keeps to its share of the time', () => {
  const work = (): Progress => {
    clock.advance(4);
    return busy();
  };
  const { clock, job, times } = jobOf([work, work], { share: 1 / 4 });
  job.wake();
  clock.advance(100);
  expect(times).toEqual([0, 16, 32]);
});

it('takes no step while the store has a backlog, and goes on soon after', () => {
  const { clock, store, job, times } = jobOf([idle(1000)]);
  store.hasBacklog = true;
  job.wake();
  clock.advance(95);
  job.wake();
  expect([times, clock.idleMs]).toEqual([[], 5]);
  store.hasBacklog = false;
  clock.advance(5);
  expect(times).toEqual([100]);
});

describe('a wake', () => {
  it('brings a step forward, and never postpones one', () => {
    const { clock, job, times } = jobOf([]);
    for (const delayMs of [50, 20, 30]) job.wake(delayMs);
    clock.advance(100);
    expect(times).toEqual([20]);
  });

  it.each([
    [idle(100), 2],
    [DONE, 2],
    [busy(30), 30],
  ])('after %o waits only for the pause', (progress, nextMs) => {
    const { clock, job, times } = jobOf([progress], { pauseMs: 2 });
    job.wake();
    clock.advance(1);
    job.wake();
    clock.advance(200);
    expect(times).toEqual([0, nextMs]);
  });

  it('during a step counts from its end, and the time that the step waits is no work', async () => {
    const { clock, job, times } = jobOf([async () => DONE], { share: 1 / 4 });
    job.wake();
    clock.advance(0);
    job.wake(5);
    clock.advance(100);
    await job.lastStep;
    clock.advance(100);
    expect(times).toEqual([0, 105]);
  });
});

describe('no step follows a stop', () => {
  it('between two steps', () => {
    const { clock, job, times } = jobOf([busy(10)]);
    job.wake();
    clock.advance(5);
    job.stop();
    job.wake();
    expect([times, clock.waiting]).toEqual([[0], 0]);
  });

  it('during a step', async () => {
    const { clock, job, times } = jobOf([async () => busy()]);
    job.wake();
    clock.advance(0);
    job.stop();
    await job.lastStep;
    expect([times, clock.waiting]).toEqual([[0], 0]);
  });
});

it('passes on the error of a step, and takes no further one', async () => {
  const { clock, job } = jobOf([() => Promise.reject(new Error('a bug'))]);
  job.wake();
  clock.advance(0);
  await expect(job.lastStep).rejects.toThrow('a bug');
  job.wake();
  expect(clock.waiting).toBe(0);
});
