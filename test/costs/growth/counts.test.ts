import { describe, expect, it } from 'vitest';
import { type Counts, countsOf, excessDrift, excessGrowth } from './counts.ts';

const sent = (bytes: number): Counts => ({ ...countsOf(() => 0), sent: bytes });

describe('a count', () => {
  it('may grow by half at ten times the size', () => {
    expect(excessGrowth([sent(100), sent(150)])).toEqual([]);
    expect(excessGrowth([sent(100), sent(151)])).toEqual(['sent grows from 100 to 151']);
  });

  it('may grow from nothing only to very little', () => {
    expect(excessGrowth([sent(0), sent(10)])).toEqual([]);
    expect(excessGrowth([sent(0), sent(100)])).toHaveLength(1);
  });

  it('may exceed the committed one by a fifth', () => {
    const committed = [sent(100), sent(100)] as const;
    expect(excessDrift(committed, [sent(50), sent(120)])).toEqual([]);
    expect(excessDrift(committed, [sent(121), sent(121)])).toHaveLength(2);
    expect(excessDrift(undefined, committed)).toEqual(['has no committed counts']);
  });
});
