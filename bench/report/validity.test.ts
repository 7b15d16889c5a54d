import { expect, it } from 'vitest';
import { aSample, aSeries } from './report-builders.ts';
import { invalidity, tallyOf } from './validity.ts';

function verdict(succeeded: number, errors: Record<string, number>) {
  const median = aSample({ seconds: 1, operationsPerS: succeeded, errors });
  return invalidity([aSeries(), aSeries({ median, repetitions: [median] })].map(tallyOf));
}

it('names a row in which more than 1 % of the requests failed, whatever the other rows did', () => {
  expect(verdict(990, { 503: 10 })).toBeUndefined();
  expect(verdict(980, { 503: 10, timeout: 10 })).toBe(
    'the figures are invalid: quorate, PUT w=2: 2 % of 1,000 requests failed',
  );
});

it('does not take a refused compare-and-set for a failure', () => {
  expect(verdict(500, { conflict: 500 })).toBeUndefined();
});
