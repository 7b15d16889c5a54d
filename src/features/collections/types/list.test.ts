import fc from 'fast-check';
import { expect, it } from 'vitest';
import { runs } from '../../../../test/support/times.ts';
import { List } from './list.ts';
import { keyAfterNumber, numberInKey, numberKey } from './number-key.ts';

it.each([
  ['before', () => 50],
  ['after', (step: number) => 50 + step],
  ['amid', (step: number) => 50 + (step >> 1)],
  ['at the front of', () => 0],
])('takes any number of items %s the earlier ones', (_, positionAt) => {
  const model = Array.from({ length: 100 }, (_, index) => `old${index}`);
  let list = List.of(model);
  for (let step = 0; step < 1500; step++) {
    model.splice(positionAt(step), 0, `new${step}`);
    list = list.inserted(positionAt(step), `new${step}`);
  }
  expect(list.pushed('first', ['a']).pushed('last', ['z']).slice()).toEqual(['a', ...model, 'z']);
});

it('has keys in the order of their numbers', () => {
  const number = fc.double({ noNaN: true });
  fc.assert(
    fc.property(number, number, (one, other) => {
      expect(numberInKey(numberKey(one))).toBe(one + 0);
      expect(numberKey(one) < numberKey(other)).toBe(one < other);
      expect(`${numberKey(other)}\xff` < keyAfterNumber(one)).toBe(other <= one);
    }),
    { numRuns: runs(2000) },
  );
});
