import fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { medianSample } from '../command/rounds.ts';
import { aSample, aSeries } from './report-builders.ts';
import { FIGURES, failedOf, isDurable } from './series.ts';

describe('durability in the words of a store', () => {
  it.each([
    ['flush', true],
    ['fsync by a majority', true],
    ['appendfsync always', true],
    ['in memory, appendfsync always', true],
    ['flush, to a disk in memory', false],
    ['os', false],
    ['appendfsync everysec', false],
    ['appendfsync no', false],
    ['no fsync', false],
    ['no append-only file', false],
    ['none', false],
    ['appendfsync always, appendfsync everysec', false],
    ['memory', false],
    ['replicated', undefined],
    ['', undefined],
  ])('%s: survives a power cut: %s', (words, expected) => {
    expect(isDurable(words)).toBe(expected);
  });
});

it('a series has the errors that its median adds up', () => {
  const series = aSeries({ median: aSample({ errors: { '503': 3, timeout: 0, '429': 4 } }) });
  expect(failedOf(series)).toBe(7);
  expect(FIGURES.errors.cell(series)).toBe('429: 4, 503: 3');
});

it('a printed rate lies within its printed range, for any number of rounds', () => {
  const numberOf = (text: string): number => Number(text.replace(/[,~*]/g, ''));
  const property = fc.property(fc.array(fc.nat(200_000), { minLength: 1, maxLength: 5 }), (rates) => {
    const repetitions = rates.map((operationsPerS) => aSample({ operationsPerS }));
    const spread = { minPerS: Math.min(...rates), maxPerS: Math.max(...rates) };
    const series = aSeries({ repetitions, median: medianSample(repetitions), spread });
    const [least = Number.NaN, most = Number.NaN] = FIGURES.spread.cell(series).split('–').map(numberOf);
    const rate = numberOf(FIGURES.rate.cell(series));
    expect(rate).toBeGreaterThanOrEqual(least);
    expect(rate).toBeLessThanOrEqual(most);
  });
  fc.assert(property, { examples: [[[2167]]] });
});
