import fc from 'fast-check';
import { expect, it } from 'vitest';
import { readTime } from './written-time.ts';

it.each([
  '2031-05-01T12:00:00Z',
  '2031-05-01t12:00:00.000000000z',
  '2031-05-01T14:00+02:00',
  '2031-05-01T07:00:00-0500',
  '2031-05-01 14:00:00+02',
  '2031-05-01 14:00:00 +0200',
  '2031-05-01 06:00:00 -0600 CST',
  '2031-05-01 20:00:00 +0800 CST',
  '2031-05-01 20:00:00 +0800 PST',
  '2031-05-01 08:00:00 -0400 CDT',
  '2031-05-01 14:00:00 +0200 CEST m=+3600.000012',
  '2031-05-01 20:00:00 +0800 +08',
  '2031-05-01 17:45:00 +0545 +0545',
  '2031-05-01 02:30:00 -0930 MART',
  '2031-05-01 14:00 +02:00 Central European Summer Time',
  '2031-05-01T14:00+02:00[Europe/Paris]',
  '2031-05-01T12:00Z[Etc/UTC]',
  'Thu May 01 20:00:00 +0800 PST 2031',
  '14:00 +0200 May 1 2031',
  '14:00 +0200 CEST 1 May 2031',
  '2031-05-01T14:00:00+02',
  '2031-05-01T14:00:00,000+02:00',
  '2031-05-01T14+02',
  '2031-05-01 2:00 +02 PM',
  '20310501T120000Z',
  '20310501T140000.000+0200',
  '20310501T0700-05',
  '30.04.2031 24:00 -12',
  '4/30/2031 11:00 PM -13:00',
  '2031-05-01 12:00 PM UTC',
  '2031-05-02 12:00 AM +12',
  'May 1, 2031,12:00:00 UTC',
  '12:00 UTC May 1 2031',
  'Thu May 1 14:00:00 2031 +0200',
  '01/May/2031:14:00:00 +0200',
  '2031-05-01 12:00 (UTC)',
  '2031-05-01 12:00 +0000 (UTC)',
  '2031-05-01 12:0:0 UTC',
  '2031-05-01 12:00:00:000 UTC',
  '2031/5/1 12:00:00 UTC',
  'Thu, 01 May 2031 12:00:00 GMT',
  'Thursday, 01-May-2031 08:00:00 EDT',
  'Thu May  1 12:00:00 UTC 2031',
  'Thu May 01 2031 14:00:00 GMT+0200 (Central European Summer Time)',
  'May 1, 2031 1:00\u202fPM +01:00',
])('%s is read in its own zone', (text) => {
  expect(readTime(text)).toEqual({ ms: Date.UTC(2031, 4, 1, 12), isLocal: false });
});

it('a day in ISO 8601 begins in UTC', () => {
  expect(readTime('2032-02-29')).toEqual({ ms: Date.UTC(2032, 1, 29), isLocal: false });
});

it.each([
  ['2031-05-01 12:00:00', new Date(2031, 4, 1, 12)],
  ['1 May 2031', new Date(2031, 4, 1)],
  ['12/31/2031', new Date(2031, 11, 31)],
  ['31/12/2031', new Date(2031, 11, 31)],
  ['13.01.2031 08:30', new Date(2031, 0, 13, 8, 30)],
  ['20310501T120000', new Date(2031, 4, 1, 12)],
  ['05.05.2031', new Date(2031, 4, 5)],
])('%s is a local time', (text, date) => {
  expect(readTime(text)).toEqual({ ms: date.getTime(), isLocal: true });
});

it('reads every time that a dump can have', () => {
  fc.assert(
    fc.property(fc.date({ min: new Date('1971'), noInvalidDate: true }), (date) => {
      expect(readTime(date.toISOString())).toEqual({ ms: date.getTime(), isLocal: false });
    }),
  );
});

it.each([
  ['the day or the month may come first', ['01/02/2027', '01.12.2031', '1-2-2031 12:00 UTC']],
  ['the calendar has no day', ['31/04/2031', '13/13/2031', '20310229T120000Z']],
  ['the calendar has no day', ['2031-02-29', '2031-04-31T12:00:00Z', '2031-13-01', 'Sun, 30 Feb 2031 12:00:00 GMT']],
  ['expected a date, such as', ['', '3600', '20310501', '1935403200', '2031-05', 'May 2031', 'May 5', '01/02/31']],
  ['expected a date, such as', ['in 3600', 'week 5 2031', '2031-05-01 12:60', '2031-05-01 12:00 CST']],
  ['expected a date, such as', ['2031-05-01 24:01', '2031-05-01 13:00 PM', '-2031-05-01']],
  ['expected a date, such as', ['2031-05-01 12:00 +25', '2031-05-01 12:00 UTC PST', '2031-05-01 12:00 МСК']],
  ['expected a date, such as', ['2031-05-01T12:00[Europe/Paris]', '2031-05-01T12.5Z', '+275760-09-13T00:00:01Z']],
  ['expected a date, such as', ['2031-05-01 2:00 +02 p.m.', '2031-05-01 2:00 +02 CEST p. m.', '2031-05-01 2:00Z +02']],
  ['never set', ['0001-01-01T00:00:00Z', '0001-01-01 00:00:00 +0000 UTC', '1/1/0001 12:00:00 AM', '0000-00-00']],
  ['never set', ['-0001-11-30 00:00:00', '1601-01-01T00:00:00Z', '1899-12-30', '1900-01-01 00:00:00.000']],
  ['never set', ['1970-01-01T00:00:00Z', '1970-01-01 09:00:00', '1969-12-31T16:00:00-08:00']],
])('refuses a time, and says that %s', (message, texts) => {
  for (const text of texts) expect(() => readTime(text), text).toThrow(message);
});
