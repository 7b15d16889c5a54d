import { expect, it } from 'vitest';
import { type Attempt, type Item, NEVER, Reference } from './reference.ts';

const period = { sentMs: 0, doneMs: 1 };
const exact: Attempt = { outcome: 'exact', expiry: undefined, period };
const tea: Item = { field: 'set', value: 'tea' };

it('lets an element return only once an attempt has removed at an owner that was behind', () => {
  const reference = new Reference();
  let wasBehind = false;
  const leftovers = { hasElements: true, removesUnseen: () => wasBehind };
  reference.applyRetried({ adds: [tea], removes: ({ value }) => value === 'milk' }, exact, leftovers);
  reference.apply({ adds: [], removes: ({ value }) => value === 'tea' }, exact);
  expect(reference.check([tea], undefined, period)).toBe('should be gone: set=tea');
  expect(reference.isExact(period)).toBe(true);
  wasBehind = true;
  expect(reference.check([tea], undefined, period)).toBeUndefined();
  expect(reference.check([], undefined, period)).toBeUndefined();
});

it('keeps the expiry of a set while it is empty, until it expires or is deleted', () => {
  const expiry = { fromMs: 60_000, toMs: 60_000 };
  const later = { sentMs: 70_000, doneMs: 70_001 };
  const emptied = (endsExpiry: boolean, at: Attempt['period']): Reference => {
    const reference = new Reference();
    reference.apply({ adds: [tea], removes: () => false }, { ...exact, expiry });
    reference.apply({ adds: [], removes: () => true, endsExpiry }, exact);
    reference.apply({ adds: [tea], removes: () => false }, { ...exact, period: at });
    return reference;
  };
  expect(emptied(false, period).check([tea], expiry, period)).toBeUndefined();
  expect(emptied(false, period).check([tea], NEVER, period)).toMatch('wrong expiry');
  expect(emptied(true, period).check([tea], expiry, period)).toMatch('wrong expiry');
  expect(emptied(false, later).check([], undefined, later)).toBe('lost: set=tea');
});
