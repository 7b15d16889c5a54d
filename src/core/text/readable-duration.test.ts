import { expect, it } from 'vitest';
import { readableDuration } from './readable-duration.ts';

it.each([
  [0, '0 s'],
  [0.0451, '0.045 ms'],
  [312.4, '312 ms'],
  [1000, '1 s'],
  [1540, '1.5 s'],
  [119_000, '119 s'],
  [120_000, '2 min'],
  [5_399_000, '90 min'],
  [11_100_000, '3.1 h'],
  [86_400_000, '24 h'],
  [365 * 86_400_000, '365 days'],
])('%d ms is %s', (ms, text) => {
  expect(readableDuration(ms)).toBe(text);
});
