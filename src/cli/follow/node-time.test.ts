import { expect, it } from 'vitest';
import type { BlockTimes } from '../../features/backups/folders/chain-files.ts';
import { NodeTime } from './node-time.ts';

const NO_CHANGES = new Uint8Array(0);

/** A node whose time is `offsetMs` behind the follower's. */
function poll(time: NodeTime, nodeMs: number, offsetMs: number, { run = 'a', waitedMs = 1 } = {}): void {
  const reply = { run, arrivedMs: nodeMs, repliedMs: nodeMs, blocks: [], hasMore: false };
  time.sample(reply, nodeMs + offsetMs - waitedMs, nodeMs + offsetMs);
}

function block(time: NodeTime, fromMs: number, toMs: number, run = 'a'): BlockTimes {
  const times = time.timesOf({ position: '', run, fromMs, toMs, changes: NO_CHANGES }, 0);
  time.onCaughtUp();
  return times;
}

function followed(): { time: NodeTime; last: BlockTimes } {
  const time = new NodeTime();
  poll(time, 1000, 50_000);
  return { time, last: block(time, 500, 1000) };
}

it('keeps its accuracy through a poll that has waited long', () => {
  const { time, last } = followed();
  poll(time, 1500, 50_000, { waitedMs: 400 });
  const next = block(time, 1000, 1500);
  expect(next).toMatchObject({ fromMs: last.toMs, isTimed: true });
  expect(Math.abs(next.toMs - 51_500)).toBeLessThanOrEqual(next.errorMs);
  expect(next.errorMs).toBeLessThan(3);
});

it.each([-200, 200])('refuses the moments around a jump of %d ms, and goes on in the new time', (jumpMs) => {
  const { time } = followed();
  poll(time, 1500, 50_000 + jumpMs);
  expect([time.isCalibrated, block(time, 1000, 1501).isTimed]).toEqual([false, false]);
  poll(time, 2000, 50_000 + jumpMs);
  expect(block(time, 1501, 2000)).toMatchObject({ isTimed: true, fromMs: 51_501 + jumpMs });
});

it('notices a jump while the follower was away, and counts a drift as error', () => {
  const after = (offsetMs: number): BlockTimes => {
    const time = new NodeTime(followed().last);
    poll(time, 61_000, offsetMs);
    return block(time, 1000, 61_000);
  };
  expect(after(55_000).isTimed).toBe(false);
  expect(after(50_020)).toMatchObject({ isTimed: true, errorMs: expect.closeTo(22, 0) });
});

it('covers the time in which a node was stopped, but not a run that no poll has reached', () => {
  const { time, last } = followed();
  poll(time, 700, 60_000, { run: 'b' });
  const handedOver = time.timesOf({ position: '', run: 'a', fromMs: 1000, toMs: 1300, changes: NO_CHANGES }, 0);
  expect(handedOver).toMatchObject({ fromMs: last.toMs, toMs: 51_300, isTimed: true });
  expect(block(time, 100, 700, 'b')).toMatchObject({ fromMs: 51_300, toMs: 60_700, isTimed: true });
  poll(time, 700, 80_000, { run: 'd' });
  expect(block(time, 100, 200, 'c').isTimed).toBe(false);
  expect(block(time, 100, 700, 'd')).toMatchObject({ fromMs: 80_100, isTimed: true });
});
