import { setImmediate as nextTick } from 'node:timers/promises';
import { expect, test } from 'vitest';
import { TickQueue } from './tick-queue.ts';

test('all tasks of a tick run at its end, and microtasks only between their groups', async () => {
  const queue = new TickQueue();
  let ran = 0;
  const seenByMicrotasks = new Set<number>();
  const task = () => {
    ran++;
    queueMicrotask(() => seenByMicrotasks.add(ran));
  };
  for (let i = 0; i < 70; i++) queue.add(task);
  expect(ran).toBe(0);
  await nextTick();
  queue.add(task);
  await nextTick();
  expect([...seenByMicrotasks]).toEqual([32, 64, 70, 71]);
});
