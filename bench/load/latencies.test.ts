import { describe, expect, it } from 'vitest';
import { newLatencies, percentileMs, recordMs } from './recorder.ts';

function recorded(values: readonly number[]) {
  const latencies = newLatencies();
  for (const ms of values) recordMs(latencies, ms);
  return latencies;
}

describe('latencies', () => {
  it('keep three digits', () => {
    expect(percentileMs(recorded([12.34]), 50)).toBeCloseTo(12.34, 1);
    expect(percentileMs(recorded([0.125]), 50)).toBe(0.125);
  });

  it('are nothing when nothing was recorded', () => {
    expect(percentileMs(newLatencies(), 99)).toBe(0);
  });

  it('take what is beyond the range as its end', () => {
    expect(percentileMs(recorded([1e9]), 100)).toBeGreaterThan(100_000);
    expect(percentileMs(recorded([-1]), 100)).toBe(0.001);
  });
});
