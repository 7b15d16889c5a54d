import { expect, it } from 'vitest';
import { ratioText } from '../report/units.ts';
import { showsSomething } from './text.ts';

it.each([
  ['0.09× (0.06–0.11)', true, { value: 0.09, low: 0.064, high: 0.108 }],
  ['5× (2–9)', true, { value: 5, low: 2.4, high: 8.2 }],
  ['1.0× (0.8–1.2)', true, { value: 1, low: 0.85, high: 1.15 }],
  ['0.5× (0.09–3)', false, { value: 0.5, low: 0.09, high: 3 }],
  ['2× (1–4)', false, { value: 2, low: 1.05, high: 3.9 }],
  ['0.6× (0.3–1.0)', false, { value: 0.6, low: 0.31, high: 0.98 }],
])('the README may show the ratio %s: %s', (text, isShown, ratio) => {
  expect([ratioText(ratio), showsSomething(ratio)]).toEqual([text, isShown]);
});
