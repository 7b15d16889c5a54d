/** The formats of `docs/import.md#dates`, without their zones. In a day, a space stands for any separator. */
import { DateTime, type TokenParser } from 'luxon';

const OPTIONS = { locale: 'en-US', numberingSystem: 'latn', zone: 'utc' } as const;

/** Each way to join one text of every list. */
const joined = (...lists: readonly (readonly string[])[]): readonly string[] =>
  lists.reduce((starts, ends) => starts.flatMap((start) => ends.map((end) => start + end)));

const WEEKDAYS = ['', 'EEE ', 'EEEE '];
const NAMED_DAYS = joined(WEEKDAYS, ['d MMM', 'd MMMM', 'MMM d', 'MMMM d']);
const DAYS = [...joined(WEEKDAYS, ['yyyy M d', 'd M yyyy']), ...joined(NAMED_DAYS, [' yyyy'])];
const FRACTIONS = ['', '.u', ',u'];
const TIMES = [
  'H:mm',
  ...joined(['H:mm:ss'], FRACTIONS),
  ...joined(['h:mm', 'h:mm:ss', 'h:mm:ss.u', 'h:mm:ss:SSS'], [' a', 'a']),
];
const COMPACT_TIMES = ['HH', 'HHmm', ...joined(['HHmmss'], FRACTIONS)];

const FORMATS = [
  ...DAYS,
  // Eight digits are a day only before a time: alone, they may be a duration.
  ...joined(['yyyy M d', 'yyyyMMdd'], ["'T'"], [...TIMES, ...COMPACT_TIMES]),
  ...joined([...DAYS, 'yyyyMMdd'], [' '], TIMES),
  ...joined(['d M yyyy', 'd MMM yyyy'], ["'T'", ':'], TIMES),
  // Unix and Git.
  ...joined(NAMED_DAYS, [' '], TIMES, [' yyyy']),
];

/** For each format, a parser for each order of its day and month. Built on first use, which a dump never needs. */
let parsers: (readonly TokenParser[])[] | undefined;

/**
 * Reads a day and time as if they were in UTC. Empty if the text has none of the formats. There are two readings if the
 * day or the month may come first. A reading is invalid if the calendar or the clock does not have it.
 */
export function readingsOf(text: string): readonly DateTime[] {
  parsers ??= FORMATS.map((format) =>
    [...new Set([format, format.replace('d M y', 'M d y')])].map((one) => DateTime.buildFormatParser(one, OPTIONS)),
  );
  for (const [at, orders] of parsers.entries()) {
    const readings = orders.map((parser) => DateTime.fromFormatParser(text, parser, OPTIONS));
    if (readings.every(({ invalidReason }) => invalidReason === 'unparsable')) continue;
    // Move to front: a file has few formats, and a search of all takes milliseconds.
    if (at > 0) parsers.unshift(...parsers.splice(at, 1));
    return readings;
  }
  return [];
}
