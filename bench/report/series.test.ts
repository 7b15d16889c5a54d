import fc from 'fast-check';
import { expect, it } from 'vitest';
import { medianSample } from '../command/rounds.ts';
import { aSample, aSeries } from './report-builders.ts';
import { FIGURES, failedOf } from './series.ts';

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
