import { expect, it } from 'vitest';
import { type Attempt, type Item, Reference } from './reference.ts';

const period = { sentMs: 0, doneMs: 1 };
const exact: Attempt = { outcome: 'exact', expiry: undefined, period };
const tea: Item = { field: 'set', value: 'tea' };

it('lets an element return only once an attempt has removed at an owner that was behind', () => {
  const reference = new Reference();
  let wasBehind = false;
  const leftovers = { hasElements: true, removesUnseen: () => wasBehind, mayRemoveExpiry: false };
  reference.applyRetried({ adds: [tea], removes: ({ value }) => value === 'milk' }, exact, leftovers);
  reference.apply({ adds: [], removes: ({ value }) => value === 'tea' }, exact);
  expect(reference.check([tea], undefined, period)).toBe('should be gone: set=tea');
  expect(reference.isExact(period)).toBe(true);
  wasBehind = true;
  expect(reference.check([tea], undefined, period)).toBeUndefined();
  expect(reference.check([], undefined, period)).toBeUndefined();
});
