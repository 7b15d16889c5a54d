import { describe, expect, it } from 'vitest';
import { count, digits, pairedRatioText, plural, ratioText, supported, times } from './units.ts';

describe('figures for people', () => {
  it.each([
    [0.0451, '0.045'],
    [1, '1'],
    [3.214, '3.21'],
    [33.42, '33.4'],
    [166.2, '166'],
    [12_345.6, '12,346'],
    [0, '0'],
    [100, '100'],
    [20, '20'],
  ])('keep the digits that matter: %s is %s', (value, text) => {
    expect(digits(value)).toBe(text);
  });

  it('have only the digits that their spread supports', () => {
    const spreads = [[1767, 3393], [2166, 2168], [10, 90_000], [2167]];
    expect(spreads.map((samples) => supported(2167, samples))).toEqual(['2,200', '2,170', '2,000', '2,200']);
    expect(ratioText({ value: 1.004, low: 0.958, high: 1.052 })).toBe('1.00× (0.95–1.06)');
  });

  it('have units', () => {
    expect([pairedRatioText([3], [2]), pairedRatioText([3], [0])]).toEqual(['1.5×', '–']);
    expect(times(2.0845)).toBe('2.08×');
    expect(plural(1, 'error')).toBe('1 error');
    expect(plural(2000, 'error')).toBe('2,000 errors');
  });

  it('group the digits of a count', () => {
    expect(count(1_234_567.8)).toBe('1,234,568');
  });
});
