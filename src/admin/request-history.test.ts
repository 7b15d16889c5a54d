import { describe, expect, it } from 'vitest';
import { ManualClock } from '../../test/support/manual-clock.ts';
import { RequestHistory, type RequestOutcome } from './request-history.ts';

const START_MS = Date.UTC(2026, 0, 1);

function historyAt(aheadMs = 0) {
  const clock = new ManualClock(START_MS);
  clock.advance(aheadMs);
  const history = new RequestHistory(clock);
  const count = (kind: 'reads' | 'writes', tookMs: number, outcome: RequestOutcome = 'served') =>
    history.count(kind, outcome, tookMs, clock.monotonicMs());
  return { clock, history, count };
}

describe('the last hour of requests', () => {
  it('has a number for each ten seconds that are over', () => {
    const { clock, history, count } = historyAt(30_000);
    count('reads', 1);
    count('reads', 2, 'failed');
    expect(history.lastHour().reads.count).toEqual([]);
    clock.advance(10_000);
    count('writes', 5);
    clock.advance(20_000);
    expect(history.lastHour()).toEqual({
      stepS: 10,
      fromMs: START_MS + 30_000,
      reads: { count: [2, 0, 0], errors: [1, 0, 0], p50Ms: [expect.any(Number), null, null], p99Ms: expect.any(Array) },
      writes: {
        count: [0, 1, 0],
        errors: [0, 0, 0],
        p50Ms: [null, expect.any(Number), null],
        p99Ms: expect.any(Array),
      },
    });
  });

  it('tells how many there were a second', () => {
    const { clock, history, count } = historyAt();
    for (let i = 0; i < 30; i++) count(i % 3 === 0 ? 'writes' : 'reads', 1);
    expect(history.perSecond()).toBe(0);
    clock.advance(10_000);
    expect(history.perSecond()).toBe(3);
    clock.advance(10_000);
    expect(history.perSecond()).toBe(0);
  });

  it.each([0.003, 0.05, 0.7, 1, 12.5, 480, 60_000])('knows quantiles to 13 %%: %d ms', (tookMs) => {
    const { clock, history, count } = historyAt();
    for (let i = 0; i < 98; i++) count('reads', tookMs);
    for (let i = 0; i < 2; i++) count('reads', tookMs * 10);
    clock.advance(10_000);
    const { p50Ms, p99Ms } = history.lastHour().reads;
    expect(Math.abs((p50Ms[0] ?? 0) / tookMs - 1)).toBeLessThan(0.13 + 0.0005 / tookMs);
    expect(Math.abs((p99Ms[0] ?? 0) / (tookMs * 10) - 1)).toBeLessThan(0.13 + 0.0005 / tookMs);
  });

  it('goes back no further, also after a long silence', () => {
    const { clock, history, count } = historyAt();
    for (let step = 0; step < 400; step++) {
      for (let i = 0; i < step; i++) count('writes', 1);
      clock.advance(10_000);
    }
    const { fromMs, writes } = history.lastHour();
    expect([fromMs, writes.count.length, writes.count[0], writes.count.at(-1)]).toEqual([
      START_MS + 400_000,
      360,
      40,
      399,
    ]);
    clock.advance(7_200_000);
    expect(new Set(history.lastHour().writes.count)).toEqual(new Set([0]));
    count('writes', 1);
    clock.advance(10_000);
    expect(history.lastHour().writes.count.at(-1)).toBe(1);
  });
});
