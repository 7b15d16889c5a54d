import { describe, expect, it } from 'vitest';
import {
  count,
  decimalBytes,
  digits,
  duration,
  milliseconds,
  pairedRatioText,
  plural,
  ratioText,
  size,
  supported,
  times,
} from './units.ts';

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
    expect(milliseconds(9.784)).toBe('9.78 ms');
    expect(milliseconds(1250)).toBe('1.25 s');
    expect([pairedRatioText([3], [2]), pairedRatioText([3], [0])]).toEqual(['1.5×', '–']);
    expect(times(2.0845)).toBe('2.08×');
    expect(plural(1, 'error')).toBe('1 error');
    expect(plural(2000, 'error')).toBe('2,000 errors');
  });

  it('tell sizes of values in powers of two, and what was measured in powers of ten', () => {
    expect([100, 1024, 65_536, 1_048_576].map(size)).toEqual(['100 B', '1 KiB', '64 KiB', '1 MiB']);
    expect([431, 12_300, 187e6, 8.2e9].map(decimalBytes)).toEqual(['431 B', '12.3 kB', '187 MB', '8.2 GB']);
  });

  it('group the digits of a count', () => {
    expect(count(1_234_567.8)).toBe('1,234,568');
  });

  it('tell time in two units at most', () => {
    expect([12, 60, 65, 3600, 3725].map(duration)).toEqual(['12 s', '1 min', '1 min 5 s', '1 h', '1 h 2 min']);
  });
});
