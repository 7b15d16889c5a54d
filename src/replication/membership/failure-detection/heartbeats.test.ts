import { expect, it } from 'vitest';
import { ManualClock } from '../../../../test/support/manual-clock.ts';
import { HEARTBEAT_MS } from './failure-detector.ts';
import { PauseDetector } from './heartbeats.ts';

it('is told of once, with its times, by whoever looks first', () => {
  const clock = new ManualClock();
  const pauseDetector = new PauseDetector(clock);
  const listener: (readonly number[])[] = [];
  pauseDetector.onEnd((...times) => listener.push(times));
  for (let i = 0; i < 5; i++) {
    clock.advance(HEARTBEAT_MS);
    pauseDetector.check();
  }
  expect(listener).toEqual([]);
  clock.advance(7000);
  pauseDetector.check();
  pauseDetector.check();
  expect(listener).toEqual([[5 * HEARTBEAT_MS, 5 * HEARTBEAT_MS + 7000]]);
});
