import fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { FACTOR, HEDGE_MS_MAX, HEDGE_MS_MIN, HedgeDelay, READS } from './hedge-delay.ts';

function delayAfter(answersMs: readonly number[]): number {
  const hedge = new HedgeDelay();
  for (const ms of answersMs) hedge.record(ms);
  return hedge.delayMs;
}

const times = (count: number, ms: number): number[] => Array.from({ length: count }, () => ms);
const anyMs = fc.oneof(fc.double({ min: 0, max: 200, noNaN: true }), fc.constantFrom(0, 1, 50, 3000));

describe('a hedging delay', () => {
  it('law 1: is the initial one until enough was seen', () => {
    fc.assert(
      fc.property(fc.array(anyMs, { maxLength: 63 }), (seen) => {
        expect(delayAfter(seen)).toBe(READS.initialMs);
      }),
    );
    expect(delayAfter(times(64, 3))).toBe(9);
  });

  it('laws 1 and 2: is within its bounds, and a multiple of the median of the last replies', () => {
    fc.assert(
      fc.property(fc.array(anyMs, { minLength: 64, maxLength: 600, size: 'max' }), (seen) => {
        const delayMs = delayAfter(seen);
        expect(delayMs).toBeGreaterThanOrEqual(HEDGE_MS_MIN);
        expect(delayMs).toBeLessThanOrEqual(HEDGE_MS_MAX);
        const counted = seen.slice(0, seen.length - (seen.length % 64)).slice(-256);
        const covered = counted.filter((ms) => FACTOR * ms <= delayMs).length;
        if (delayMs < HEDGE_MS_MAX) expect(covered).toBeGreaterThanOrEqual(counted.length / 2);
        const quicker = counted.filter((ms) => FACTOR * ms < delayMs).length;
        if (delayMs > HEDGE_MS_MIN) expect(quicker).toBeLessThan(counted.length / 2);
      }),
    );
  });

  it('does not grow with the late replies of a node that stutters', () => {
    expect(delayAfter([...times(192, 2), ...times(64, 200)])).toBe(6);
  });

  it('forgets what is long past', () => {
    expect(delayAfter([...times(256, 40), ...times(256, 2)])).toBe(6);
    expect(delayAfter([...times(256, 2), ...times(192, 10)])).toBe(30);
  });
});
