import { readFileSync } from 'node:fs';
import fc from 'fast-check';
import { Settings } from 'luxon';
import { expect, it, onTestFinished, vi } from 'vitest';
import { readTime, zoneNamed } from './written-time.ts';

const NOON = Date.UTC(2031, 4, 1, 12);

it.each([
  '2031-05-01T12:00:00Z',
  '2031-05-01t12:00:00.000000000z',
  '2031-05-01T14:00+02:00',
  '2031-05-01T07:00:00-0500',
  '2031-05-01 14:00:00+02',
  '2031-05-01 20:00:00 +0800 PST',
  '2031-05-01 14:00:00 +0200 CEST m=+3600.000012',
  '2031-05-01 17:45:00 +0545 +0545',
  '2031-05-01 02:30:00 -0930 MART',
  '2031-05-01 14:00 +02:00 Central European Summer Time',
  '2031-05-01T14:00+02:00[Europe/Paris]',
  '2031-05-01T12:00Z[Etc/UTC]',
  'Thu May 01 20:00:00 +0800 PST 2031',
  '2031-05-01T14:00:00,000+02:00',
  '2031-05-01T14+02',
  '20310501T140000+02',
  '20310501T140000.000+0200',
  '20310501T0700-05',
  '30.04.2031 24:00 -12',
  '4/30/2031 11:00 PM -13:00',
  '2031-05-01 12:00 PM UTC',
  '2031-05-02 12:00 AM +12',
  'May 1, 2031,12:00:00 UTC',
  'Thu May 1 14:00:00 2031 +0200',
  '01/May/2031:14:00:00 +0200',
  '2031/5/1 12:00:00 UTC',
  'Thu, 01 May 2031 12:00:00 GMT',
  'Thursday, 01-May-2031 12:00:00 GMT',
  'Thu May  1 12:00:00 UTC 2031',
  'Thu May 01 2031 14:00:00 GMT+0200 (Central European Summer Time)',
  'May 1, 2031 1:00\u202fPM +01:00',
])('%s is read in its own zone', (text) => {
  expect([readTime(text), readTime(text, zoneNamed('Asia/Tokyo'))]).toEqual([NOON, NOON]);
});

it.each([
  ['13 Sept 2031, 14:00:00', 0],
  ['Sept. 13, 2031 2:00 PM', 0],
  ['13 September 2031 14:00', 0],
  ['Sep 13 2031  2:00PM', 0],
  ['Sep 13 2031  2:00:00:250PM', 250],
  ['9/13/2031 2:00:00.25 PM', 250],
  ['Sat 13 Sep 2:00:00 pm 2031', 0],
  ['20310913 14:00:00', 0],
])('reads %s', (text, ms) => {
  expect(readTime(text, zoneNamed('Europe/Paris'))).toBe(Date.UTC(2031, 8, 13, 12, 0, 0, ms));
});

it('reads each day of a year as JavaScript and HTTP write it', () => {
  for (let day = 1; day <= 366; day++) {
    const time = new Date(Date.UTC(2032, 0, day, day % 24, day % 60));
    const month = time.toLocaleString('en-US', { month: 'long', timeZone: 'UTC' });
    const clock = `${time.toJSON().slice(11, 16)} UTC`;
    const spelled = [`${time.getUTCDate()} ${month}, 2032`, `${month.slice(0, 3)}. ${time.getUTCDate()}, 2032`];
    for (const text of [time.toUTCString(), time.toString(), ...spelled.map((date) => `${date} ${clock}`)])
      expect(readTime(text), text).toBe(time.getTime());
  }
});

it('begins a day in ISO 8601 in UTC, whatever the zone', () => {
  for (const zone of [undefined, zoneNamed('Asia/Manila')])
    expect(readTime('2032-02-29', zone)).toBe(Date.UTC(2032, 1, 29));
});

it.each([
  ['2031-05-01 12:00:00', '2031-05-01T12:00+08:00'],
  ['20310501T120000', '2031-05-01T12:00+08:00'],
  ['1 November 2031', '2031-11-01T00:00+08:00'],
  ['12/31/2031', '2031-12-31T00:00+08:00'],
  ['31/12/2031', '2031-12-31T00:00+08:00'],
  ['13.01.2031 08:30', '2031-01-13T08:30+08:00'],
  ['05.05.2031', '2031-05-05T00:00+08:00'],
])('%s needs --zone, even if TZ is set', (text, time) => {
  vi.stubEnv('TZ', 'Asia/Shanghai');
  onTestFinished(() => void vi.unstubAllEnvs());
  expect(() => readTime(text)).toThrow(/has no time zone.*--zone/);
  expect(readTime(text, zoneNamed('Asia/Manila'))).toBe(Date.parse(time));
});

it.each([
  ['UTC', 12],
  ['gmt', 12],
  ['Etc/UTC', 12],
  ['Eire', 13],
  ['europe/paris', 14],
  ['Japan', 21],
])('knows the zone %s', (zone, hour) => {
  expect(readTime(`2031-05-01 ${hour}:00`, zoneNamed(zone))).toBe(NOON);
});

it.each(['Europe/Pariss', 'PST', 'ist', 'UTC+2', 'local', 'system', ''])('knows no zone "%s"', (zone) => {
  expect(() => zoneNamed(zone)).toThrow('--zone: expected');
});

it('does not guess a time that the clocks skip or repeat', () => {
  const paris = zoneNamed('Europe/Paris');
  expect(() => readTime('2031-03-30 02:30', paris)).toThrow('does not exist in Europe/Paris');
  expect(() => readTime('2031-10-26 02:30', paris)).toThrow('exists twice in Europe/Paris');
  expect(readTime('2031-03-30 03:00', paris)).toBe(Date.UTC(2031, 2, 30, 1));
  expect(readTime('2031-10-26 03:00', paris)).toBe(Date.UTC(2031, 9, 26, 2));
});

it('does not take the order of day and month from the time before', () => {
  expect(readTime('13/02/2031 12:00 UTC')).toBe(Date.UTC(2031, 1, 13, 12));
  expect(() => readTime('01/02/2031 12:00 UTC')).toThrow('the day or the month may come first');
});

it.each(['fi', 'ar-EG', 'th-TH'])('reads the same in the locale %s', (locale) => {
  const before = Settings.defaultLocale;
  onTestFinished(() => {
    Settings.defaultLocale = before;
  });
  Settings.defaultLocale = locale;
  expect(readTime('Thu, 01 May 2031 12:00:00 GMT')).toBe(NOON);
  expect(() => readTime('1 marraskuuta 2031 12:00 UTC')).toThrow('expected a date');
});

it('reads every time that a dump can have', () => {
  fc.assert(
    fc.property(fc.date({ min: new Date('1971'), noInvalidDate: true }), (date) => {
      expect(readTime(date.toISOString())).toBe(date.getTime());
    }),
  );
});

it("reads each form in the manual's table", () => {
  const [, section = ''] = readFileSync('docs/import.md', 'utf8').split('### Dates\n');
  const rows = section.split('\n').filter((line) => line.startsWith('|'));
  const examples = rows.flatMap((row) => row.match(/(?<=`)\w[^`]*(?=`)/g) ?? []);
  expect(examples.length).toBeGreaterThan(10);
  for (const text of examples) expect(new Date(readTime(text, zoneNamed('UTC'))).getUTCFullYear(), text).toBe(2031);
});

it.each([
  ['the day or the month may come first', ['01/02/2027', '01.12.2031', '1-2-2031 12:00 UTC']],
  [
    'the calendar or the clock has no',
    ['31/04/2031', '13/13/2031', '20310229T120000Z', 'Fri, 01 May 2031 12:00:00 GMT'],
  ],
  ['the calendar or the clock has no', ['2031-02-29', '2031-04-31T12:00:00Z', '2031-13-01', '0000-00-00']],
  ['the calendar or the clock has no', ['2031-05-01 12:60', '2031-05-01 24:01', '2031-05-01 13:00 AM']],
  ['write its offset', ['2031-05-01 20:00:00 PST', 'Thu, 01 May 2031 12:00:00 EST', 'Thu May 1 12:00:00 CST 2031']],
  ['expected a date, such as', ['', '3600', '20310501', '1935403200', '2031-05', 'May 2031', 'May 5', '01/02/31']],
  ['expected a date, such as', ['in 3600', 'week 5 2031', '12:00', '1 marraskuuta 2031']],
  ['expected a date, such as', ['2031-05-01 12:00 0200', '-2031-05-01', '2031-05-01 12:00 +05 30']],
  ['expected a date, such as', ['2031-05-01 12:00 +25', '2031-05-01 12:00 UTC PST', '2031-05-01 12:00 МСК']],
  ['expected a date, such as', ['2031-05-01T12:00[Europe/Paris]', '2031-05-01T12.5Z', '+275760-09-13T00:00:01Z']],
  ['expected a date, such as', ['2031-05-01 2:00 +02 PM', '2031-05-01 2:00 +02 CEST p. m.', '2031-05-01 2:00Z +02']],
  ['expected a date, such as', ['+275760-09-13T00:00:00-01', '2031-05-01 12:00 UTC 2032', '2031-05-01T1Z']],
  ['never set', ['0001-01-01T00:00:00Z', '0001-01-01 00:00:00 +0000 UTC', '1/1/0001 12:00:00 AM']],
  ['never set', ['1601-01-01T00:00:00Z', '1899-12-30', '1900-01-01 00:00:00.000']],
  ['never set', ['1970-01-01T00:00:00Z', '1970-01-01 09:00:00', '1969-12-31T16:00:00-08:00']],
])('refuses a time, and says that %s (%#)', (message, texts) => {
  for (const text of texts) expect(() => readTime(text), text).toThrow(message);
});
