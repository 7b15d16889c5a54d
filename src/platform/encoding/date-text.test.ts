import { expect, it } from 'vitest';
import { httpDate, isoDate } from './date-text.ts';

it('an HTTP date ends with the year 9999, and an ISO date does not', () => {
  const farMs = Date.UTC(12_345, 0);
  expect([httpDate(farMs), isoDate(farMs)]).toEqual(['Fri, 31 Dec 9999 23:59:59 GMT', '+012345-01-01T00:00:00.000Z']);
});
