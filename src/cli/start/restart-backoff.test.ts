import { expect, it } from 'vitest';
import { restartBackoffMs } from './restart-backoff.ts';

it('grows up to a minute while a process dies soon, and begins anew after a minute of work', () => {
  const pauses: number[] = [];
  for (let pauseMs = 0; pauses.length < 12; pauses.push(pauseMs)) pauseMs = restartBackoffMs(pauseMs, 500);
  expect(pauses).toEqual([100, 200, 400, 800, 1600, 3200, 6400, 12_800, 25_600, 51_200, 60_000, 60_000]);
  expect(restartBackoffMs(60_000, 60_001)).toBe(100);
});
