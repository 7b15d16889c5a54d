import { expect, it } from 'vitest';
import { lastMinute } from './last-minute.ts';

const summary = (count: number[], p50Ms: (number | null)[]): string =>
  lastMinute({ count, errors: count.map(() => 0), p50Ms, p99Ms: p50Ms }, 10).replaceAll('\u00a0', ' ');

it('weighs each step by its requests, and names the worst p99 as a bound', () => {
  expect(summary([1, 1, 1, 597, 0, 0], [900, 800, 700, 2, null, null])).toBe(
    'last minute: 10/s, no errors, p50 about 2 ms, p99 up to 900 ms',
  );
  expect(summary([1, 19], [2, 900])).toContain('p50 about 900 ms');
});

it('ignores what is older than a minute', () => {
  expect(summary([5, 0, 0, 0, 0, 0, 0], [1])).toBe('last minute: none');
});

it('names the shorter period of a node that has just started', () => {
  expect(summary([1, 19], [2, 2])).toMatch(/^last 20 s: 1\/s, /);
  expect(summary([], [])).toBe('not counted yet');
});
