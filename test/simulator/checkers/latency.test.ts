import { expect, it } from 'vitest';
import { Tally } from '../totals.ts';
import { LATE_OR_FAILED, lateMax, latencyOverAllSeeds } from './latency.ts';

it('allows a share of late requests that nears 1 % as the sample grows', () => {
  expect([0, 10, 100, 1000, 10_000].map(lateMax)).toEqual([0, 3, 6, 24, 139]);
});

it.each([
  [1000, 20],
  [200_000, 200],
])('lets all seeds together, with %d requests, have %d that are late or fail', (judged, allowed) => {
  const tally = new Tally();
  tally.judged('latency', judged);
  tally.note(LATE_OR_FAILED, allowed);
  expect(latencyOverAllSeeds(tally)).toEqual([]);
  tally.note(LATE_OR_FAILED);
  expect(latencyOverAllSeeds(tally)).toHaveLength(1);
});
