import { expect, it } from 'vitest';
import { DEADLINE_MS, summarize } from './freeze.ts';

const write = (dueMs: number, latencyMs: number, failure?: string) => ({ dueMs, latencyMs, failure });

it('counts only the times at which failed writes were due, however long each waited for its error', () => {
  const writes = [write(0, 2), write(900, 7000, 'lost'), write(100, 7000, 'lost'), write(500, 3), write(1000, 1)];
  expect(summarize(writes)).toEqual({ writes: 5, errors: { lost: 2 }, failingMs: 200, p99Ms: 3 });
});

it('counts a write that succeeds too late as failed', () => {
  const writes = [write(0, DEADLINE_MS + 1), write(40, 1, '503'), write(90, DEADLINE_MS)];
  expect(summarize(writes)).toEqual({ writes: 3, errors: { timeout: 1, 503: 1 }, failingMs: 100, p99Ms: DEADLINE_MS });
});

it('has no such time if all writes succeed, and no p99 if none does', () => {
  expect(summarize([write(0, 1), write(10, 1)])).toMatchObject({ errors: {}, failingMs: 0 });
  expect(summarize([write(0, 1, '503')]).p99Ms).toBeUndefined();
});
