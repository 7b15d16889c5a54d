/**
 * Times as other programs and people write them. `Date.parse` reads them, but only once the day is beyond doubt: by
 * itself it takes `01/02/2027` for 2 January, `3600` for a year, `May 5` for a day in 2001, and 30 February for 2 March.
 */

export interface WrittenTime {
  readonly ms: number;
  /** Whether it names no zone, and was read in that of this machine. */
  readonly isLocal: boolean;
}

type Day = readonly [year: number, month: number, day: number];

const MONTHS = ['jan', 'feb', 'mar', 'apr', 'may', 'jun', 'jul', 'aug', 'sep', 'oct', 'nov', 'dec'];
const WEEKDAY = /^(?:mon|tue|wed|thu|fri|sat|sun)[a-z]*/i;
/** As in `GMT+0200 (Central European Summer Time)`. */
const COMMENT = /\([^()]*\)$/;
const TIME_OF_DAY =
  /(?:^|[T ,])(?:[01]?\d|2[0-4]):[0-5]?\d(?::[0-5]?\d(?:[.:]\d+)?)?(?:\s?[AP]M)?(?: ?([+-]\d\d?(?::?\d\d)?))?(?!\d)/i;
/** Without CST, which is also the time of China. */
const ZONE = /(?<![a-z])(?:Z|UTC?|GMT|[EMP]ST|[ECMP]DT)(?:[+-]\d\d?(?::?\d\d)?)?(?![a-z\d])/i;
/** As Go writes it, in Chicago and in China. `Date.parse` would let the name override the offset. */
const NAME_AFTER_OFFSET = /(?<=\d [+-]\d{4}) CST$/;
/** JavaScript defines it as midnight in UTC. */
const ISO_DAY = /^\d{4}-\d\d-\d\d$/;
const LENGTH_MAX = 100;
/** The time of day and the zone move a time by less than this from the midnight of its day in UTC. */
const SHIFT_MS_MAX = 2 * 86_400_000;

const EXAMPLE = 'such as 2030-05-01T12:00:00Z';
const NO_DATE = `expected a date, ${EXAMPLE}. A duration goes into the field "ttl"`;

/** Errors: an Error that says why the text is not exactly one time. */
export function readTime(written: string): WrittenTime {
  if (written.length > LENGTH_MAX) throw new Error(NO_DATE);
  const text = written.replace(NAME_AFTER_OFFSET, '');
  const bare = text.trim().replace(WEEKDAY, '').replace(COMMENT, '');
  const [year, month, day] = dayOf(bare.replace(TIME_OF_DAY, ' ').replace(ZONE, ' '), text);
  const midnight = new Date(0);
  midnight.setUTCFullYear(year, month - 1, day);
  if (midnight.getUTCMonth() !== month - 1 || midnight.getUTCDate() !== day)
    throw new Error(`expected a date, but the calendar has no day "${text}"`);
  const ms = Date.parse(text);
  if (!(Math.abs(ms - midnight.getTime()) < SHIFT_MS_MAX)) throw new Error(NO_DATE);
  const hasZone = ZONE.test(bare) || TIME_OF_DAY.exec(bare)?.[1] !== undefined || ISO_DAY.test(text);
  return { ms, isLocal: !hasZone };
}

/** `date`: the part of `text` without the time of day. */
function dayOf(date: string, text: string): Day {
  const parts = date.match(/\d+|[a-z]+/gi) ?? [];
  const year = parts.find((part) => /^\d{4,6}$/.test(part));
  const [first, second, ...more] = parts.filter((part) => part !== year);
  if (year === undefined || first === undefined || second === undefined || more.length > 0) throw new Error(NO_DATE);
  const [name, digits] = /^\d/.test(first) ? [second, first] : [first, second];
  if (!/^\d/.test(name)) {
    const month = MONTHS.indexOf(name.slice(0, 3).toLowerCase()) + 1;
    if (month === 0 || !/^\d/.test(digits)) throw new Error(NO_DATE);
    return [Number(year), month, Number(digits)];
  }
  const [month, day] = [Number(first), Number(second)];
  if (parts[0] !== year && month !== day && day <= 12)
    throw new Error(`the day or the month may come first in "${text}": begin with the year, ${EXAMPLE}`);
  return [Number(year), month, day];
}
