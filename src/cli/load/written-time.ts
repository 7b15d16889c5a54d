/**
 * Times as other programs and people write them. `Date.parse` guesses: it takes `01/02/2027` for 2 January, `3600` for a
 * year, `May 5` for a day in 2001, 30 February for 2 March, and Manila's `+0800 PST` for the time of California.
 */

export interface WrittenTime {
  readonly ms: number;
  /** Whether it names no zone, and was read in that of this machine. */
  readonly isLocal: boolean;
}

type Day = readonly [year: number, monthIndex: number, day: number];
type TimeOfDay = readonly [hour: number, minute: number, second: number, ms: number];

const MONTH_NAMES = 'january february march april may june july august september october november december'.split(' ');
const MONTHS = MONTH_NAMES.map((name) => name.slice(0, 3));
const WEEKDAY = /^(?:mon|tue|wed|thu|fri|sat|sun)[a-z]*/i;
/** As in JavaScript's `GMT+0200 (Central European Summer Time)`, or Go's monotonic clock, `m=+0.25`. */
const COMMENT = /\s*(?:\([^()]*\)|m=[+-][\d.]+)$/;
/** The colon between year and hour in the logs of web servers: `01/May/2031:12:00:00`. */
const LOG_COLON = /(?<=\/\d{4}):(?=\d\d:)/;
/** As in `12:00 (UTC)`, where it is no comment. */
const BRACKETED_UTC = /(?<=\d)\s*\((UTC|GMT)\)$/;
/** ISO 8601 without separators or without minutes, such as `20310501T120000` or `2031-05-01T12`. */
const SHORT_ISO = /^(\d{4})-?(\d\d)-?(\d\d)T(\d\d)(?:(\d\d)(\d\d)?)?(?=$|[Z +-]|(?<=\d{6})[.,])/i;
/** JavaScript defines it as midnight in UTC. */
const ISO_DAY = /^\d{4}-\d\d-\d\d$/;
const TIME_OF_DAY = /(?:^|[T\s,])(\d\d?):([0-5]?\d)(?::([0-5]?\d)(?:[.,:](\d+))?)?(?!\d)(?:\s*([AP])M)?/i;

/** Hours ahead of UTC. Without CST, which is also the time of China. */
const ZONES = new Map(
  Object.entries({ Z: 0, UT: 0, UTC: 0, GMT: 0, EDT: -4, EST: -5, CDT: -5, MDT: -6, MST: -7, PDT: -7, PST: -8 }),
);
const KNOWN_NAME = `(?<![a-z])(?:${[...ZONES.keys()].join('|')})`;
const NAMED_ZONE = new RegExp(String.raw`${KNOWN_NAME}(?![a-z\d])`, 'i');
/** Elsewhere, the `-05` of a day would pass for an offset. */
const BEFORE_OFFSET = String.raw`(?:(?<=\d:\d+(?:[.,]\d+)?(?:\s*[AP]M)?|\d:\d\d \d{4} )|${KNOWN_NAME})\s*`;
const OFFSET = String.raw`(?:Z|([+-])([01]?\d|2[0-3])(?::?([0-5]\d))?)(?![a-z\d:])`;
const NO_ZONE = String.raw`(?:${[...MONTH_NAMES, ...MONTHS].join('|')}|sept|[ap](?:\.\s?)?m)\b`;
/** Such as `[Europe/Paris]`, `+08` or `CEST`. */
const ANY_NAME = String.raw`\s*\[.*\]|(?<=\d)\s+[+-]\d{2,4}(?!\d)|(?:\s+(?!${NO_ZONE})[a-z][\w/.:+-]*)+`;
const OFFSET_ZONE = new RegExp(`${BEFORE_OFFSET}${OFFSET}(?:${ANY_NAME})?`, 'i');

const LENGTH_MAX = 100;
/**
 * Programs write a time that was never set as the start of their calendar: year 1 in Go and .NET, 1601 in Windows, 1900
 * in SQL Server, and 1970 in Unix, in any zone. As an expiry, such a time would delete its key.
 */
const UNSET_BEFORE_MS = Date.UTC(1970, 0, 3);

const EXAMPLE = 'such as 2030-05-01T12:00:00Z';
const NO_DATE = `expected a date, ${EXAMPLE}. A duration goes into the field "ttl"`;
const unset = (text: string): Error =>
  new Error(`"${text}" stands for a time that was never set: omit the field, or write "never"`);

/** Errors: an Error that says why the text is not exactly one time. */
export function readTime(text: string): WrittenTime {
  if (text.length > LENGTH_MAX) throw new Error(NO_DATE);
  const spaced = text.trim().replace(LOG_COLON, ' ').replace(BRACKETED_UTC, ' $1');
  const bare = spaced.replace(WEEKDAY, '').replace(COMMENT, '').replace(SHORT_ISO, fullIso);
  const { aheadMinutes, rest } = splitZone(bare);
  const day = dayOf(rest.replace(TIME_OF_DAY, ' '), text);
  const time = timeOfDayIn(rest);
  const isLocal = aheadMinutes === undefined;
  const ms = isLocal ? new Date(...day, ...time).getTime() : Date.UTC(...day, ...time) - aheadMinutes * 60_000;
  if (Number.isNaN(new Date(ms).getTime())) throw new Error(NO_DATE);
  if (ms < UNSET_BEFORE_MS) throw unset(text);
  return { ms, isLocal };
}

function fullIso(_: string, year: string, month: string, day: string, hour: string, minute = '00', second = '00') {
  return `${year}-${month}-${day}T${hour}:${minute}:${second}`;
}

/** An offset decides, whatever name follows it, since many zones share their name with another. */
function splitZone(text: string): { readonly aheadMinutes: number | undefined; readonly rest: string } {
  const offset = OFFSET_ZONE.exec(text);
  if (offset !== null) {
    const [, sign, hours = 0, minutes = 0] = offset;
    const aheadMinutes = (sign === '-' ? -1 : 1) * (60 * Number(hours) + Number(minutes));
    return { aheadMinutes, rest: without(offset) };
  }
  const named = NAMED_ZONE.exec(text);
  if (named === null) return { aheadMinutes: ISO_DAY.test(text) ? 0 : undefined, rest: text };
  return { aheadMinutes: 60 * (ZONES.get(named[0].toUpperCase()) ?? 0), rest: without(named) };
}

const without = ({ 0: found, index, input }: RegExpExecArray): string =>
  `${input.slice(0, index)} ${input.slice(index + found.length)}`;

/** Midnight if the text has none. */
function timeOfDayIn(text: string): TimeOfDay {
  const [, hours = 0, minutes = 0, seconds = 0, fraction = '', half] = TIME_OF_DAY.exec(text) ?? [];
  const [hour, minute, second] = [Number(hours), Number(minutes), Number(seconds)];
  const ms = Number(fraction.slice(0, 3).padEnd(3, '0'));
  const endOfDay = minute + second + ms === 0 ? 24 : 23;
  if (hour > (half === undefined ? endOfDay : 12)) throw new Error(NO_DATE);
  if (half === undefined) return [hour, minute, second, ms];
  return [(hour % 12) + (half.toUpperCase() === 'P' ? 12 : 0), minute, second, ms];
}

/** `date`: the part of `text` without the time of day and the zone. */
function dayOf(date: string, text: string): Day {
  const parts = date.match(/\d+|[a-z]+/gi) ?? [];
  const digits = parts.find((part) => /^\d{4,6}$/.test(part));
  const [first, second, ...more] = parts.filter((part) => part !== digits);
  if (digits === undefined || first === undefined || second === undefined || more.length > 0) throw new Error(NO_DATE);
  const year = Number(digits);
  if (year < 1970) throw unset(text);
  if (!/^(?!-)\+?[a-z\d\s,./-]*$/i.test(date)) throw new Error(NO_DATE);
  const [month, day] = monthAndDay(first, second, parts[0] === digits, text);
  const midnight = new Date(Date.UTC(year, month - 1, day));
  if (midnight.getUTCMonth() !== month - 1 || midnight.getUTCDate() !== day)
    throw new Error(`expected a date, but the calendar has no day "${text}"`);
  return [year, month - 1, day];
}

function monthAndDay(first: string, second: string, followsYear: boolean, text: string): readonly [number, number] {
  const [name, digits] = /^\d/.test(first) ? [second, first] : [first, second];
  if (!/^\d/.test(name)) {
    const month = MONTHS.indexOf(name.slice(0, 3).toLowerCase()) + 1;
    if (month === 0 || !/^\d/.test(digits)) throw new Error(NO_DATE);
    return [month, Number(digits)];
  }
  const [one, other] = [Number(first), Number(second)];
  if (followsYear || one === other || other > 12) return [one, other];
  if (one > 12) return [other, one];
  throw new Error(`the day or the month may come first in "${text}": begin with the year, ${EXAMPLE}`);
}
