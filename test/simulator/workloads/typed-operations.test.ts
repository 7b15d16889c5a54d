import fc from 'fast-check';
import { expect, it } from 'vitest';
import { digitOf, digitsOf, incrementOf } from './typed-operations.ts';

it('a sum tells how often it contains each increment', () => {
  const times = fc.array(fc.nat({ max: 2 }), { minLength: 26, maxLength: 26 });
  fc.assert(
    fc.property(times, (digits) => {
      const sum = digits.reduce((total, count, digit) => total + count * incrementOf(digit), 0);
      expect(digitsOf(sum)).toEqual(digits);
    }),
  );
  expect(digits().map((digit) => digitOf(incrementOf(digit)))).toEqual(digits());
});

const digits = () => Array.from({ length: 26 }, (_, digit) => digit);
