import { expect, inject } from 'vitest';

/**
 * A time or an amount of memory depends on the machine and its other work, so no test may fail for it. Only
 * `npm run bench:limits` prints such a figure, and compares it with its limit.
 */
export function benchmarked(what: string, figure: number, limit: number): void {
  if (!inject('isBenchmark')) return;
  process.stdout.write(`${what}: ${Math.round(figure)} (limit: ${limit})\n`);
  expect.soft(figure, what).toBeLessThan(limit);
}
