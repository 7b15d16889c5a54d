import { createServer } from 'node:net';
import { setImmediate as nextTick } from 'node:timers/promises';
import { expect, it } from 'vitest';
import { ManualClock } from '../../../test/support/manual-clock.ts';
import { PauseDetector } from '../../replication/membership/failure-detection/heartbeats.ts';
import { LISTEN_BACKLOG, ListenQueue } from './listen-queue.ts';

function start() {
  const clock = new ManualClock();
  const server = createServer();
  const pause = new PauseDetector(clock);
  const queue = new ListenQueue(server, pause);
  /** Accepts one connection in each tick, as Node does. Returns their dates. */
  const accept = async (count: number): Promise<readonly number[]> => {
    const dates: number[] = [];
    for (let i = 0; i < count; i++) {
      dates.push(queue.accepted());
      await nextTick();
    }
    return dates;
  };
  return { clock, server, pause, accept };
}

it('connections date from the start of a pause, until a tick has found none', async () => {
  const { clock, accept } = start();
  clock.advance(300);
  expect(await accept(1)).toEqual([300]);
  clock.advance(9000);
  expect(await accept(3)).toEqual([300, 300, 300]);
  await nextTick();
  expect(await accept(1)).toEqual([9300]);
});

it('the tick in which a pause ends does not show that the queue is empty', async () => {
  const { clock, pause, accept } = start();
  clock.advance(9000);
  pause.check();
  await nextTick();
  expect(await accept(1)).toEqual([0]);
});

it('nor does a tick whose connection was dropped', async () => {
  const { clock, server, accept } = start();
  clock.advance(9000);
  await accept(1);
  server.emit('drop');
  await nextTick();
  expect(await accept(1)).toEqual([0]);
});

it('connections that wait through two pauses date from the first', async () => {
  const { clock, accept } = start();
  clock.advance(1000);
  await accept(1);
  clock.advance(1000);
  expect(await accept(1)).toEqual([0]);
});

it('connections are new again after a flood, although the queue is never empty', async () => {
  const { clock, accept } = start();
  clock.advance(9000);
  const dates = await accept(3 * LISTEN_BACKLOG);
  expect([dates[Math.ceil(1.5 * LISTEN_BACKLOG)], dates.at(-1)]).toEqual([0, 9000]);
});

it('a flood forgets each pause in its turn, although the next one follows soon', async () => {
  const { clock, accept } = start();
  for (let i = 0; i < 4; i++) {
    clock.advance(1000);
    await accept(LISTEN_BACKLOG);
  }
  expect(await accept(1)).toEqual([3000]);
});
