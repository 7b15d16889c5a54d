import { setImmediate as nextTick } from 'node:timers/promises';
import { expect, test } from 'vitest';
import { ManualClock } from '../../../test/support/manual-clock.ts';
import { ItemScheduler } from './item-scheduler.ts';

function scheduled(scheduler: ItemScheduler, count: number): number[] {
  const started: number[] = [];
  for (let i = 0; i < count; i++) scheduler.schedule({ start: () => started.push(i) });
  return started;
}

test('items start in order, some in each tick, without waiting for earlier ones to end', async () => {
  const started = scheduled(new ItemScheduler(new ManualClock(), 100, 2), 5);
  expect(started).toEqual([0, 1]);
  await nextTick();
  expect(started).toEqual([0, 1, 2, 3]);
  await nextTick();
  expect(started).toEqual([0, 1, 2, 3, 4]);
});

test('items that get their permits together still start in several ticks', async () => {
  const scheduler = new ItemScheduler(new ManualClock(), 3, 2);
  const started = scheduled(scheduler, 7);
  for (let i = 0; i < 3; i++) await nextTick();
  expect(started).toHaveLength(3);
  for (let i = 0; i < 3; i++) scheduler.release();
  expect(started).toHaveLength(5);
  await nextTick();
  expect(started).toEqual([0, 1, 2, 3, 4, 5]);
});

test('after a slow tick, an item starts only when another ends, until ticks have been quick for a while', async () => {
  const clock = new ManualClock();
  const scheduler = new ItemScheduler(clock, 100, 2);
  const started = scheduled(scheduler, 7);
  clock.advance(200);
  await nextTick();
  expect(started).toEqual([0, 1]);
  scheduler.release();
  await nextTick();
  expect(started).toEqual([0, 1, 2]);
  clock.advance(1000);
  await nextTick();
  expect(started).toEqual([0, 1, 2, 3, 4, 5, 6]);
});
