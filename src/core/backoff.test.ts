import { expect, it } from 'vitest';
import { backoffMs, jitteredBackoffMs } from './backoff.ts';

it('doubles up to the maximum, unless the minimum is higher', () => {
  const backoff = { firstMs: 100, maxMs: 1000 };
  expect([0, 1, 3, 4, 5000].map((doublings) => backoffMs(backoff, doublings))).toEqual([100, 200, 800, 1000, 1000]);
  expect(backoffMs({ ...backoff, minMs: 3000 }, 4)).toBe(3000);
});

it('applies the jitter after the limits', () => {
  const backoff = { firstMs: 100, maxMs: 1000, jitter: [2, 3] } as const;
  expect([0, 0.5].map((random) => jitteredBackoffMs(backoff, 9, random))).toEqual([2000, 2500]);
});
