import { expect, it } from 'vitest';
import { summarize } from './figures.ts';

const FAULT_MS = 5000;
const outcome = (kind: string, afterMs: number, latencyMs: number, failure?: string) => ({
  kind,
  dueMs: FAULT_MS + afterMs,
  latencyMs,
  failure,
});

it('counts the requests that were due from the first moment of the fault, and failed ones with their latency', () => {
  const outcomes = [
    outcome('PUT', -1, 9000),
    outcome('PUT', 0, 2000, '504'),
    outcome('PUT', 1, 2),
    outcome('PUT', 2, 3),
  ];
  expect(summarize(['PUT', 'GET'], outcomes, FAULT_MS, 1).kinds).toEqual([
    { kind: 'PUT', requests: 3, errors: { 504: 1 }, p50Ms: 3, p99Ms: 2000, maxMs: 2000 },
    { kind: 'GET', requests: 0, errors: {}, p50Ms: 0, p99Ms: 0, maxMs: 0 },
  ]);
});

it('puts each request into the step in which it was due, and none of those with which clients connect', () => {
  const before = [outcome('PUT', -900, 70), outcome('PUT', -1, 4)];
  const during = [outcome('PUT', 0, 5), outcome('GET', 249, 800, 'timeout'), outcome('GET', 250, 6)];
  expect(summarize(['PUT', 'GET'], [...before, ...during], FAULT_MS, 0.5).timeline).toEqual({
    maxMs: [0, 0, 4, 800, 6],
    errors: [0, 0, 0, 1, 0],
  });
});
