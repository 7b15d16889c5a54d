/**
 * Times as other programs and people write them. `Date.parse` guesses: it takes `01/02/2027` for 2 January, `3600` for a
 * year, and Manila's `PST` for the time of California. So do luxon's `fromISO` and `fromRFC2822`, for the last two.
 */
import { DateTime, IANAZone } from 'luxon';

const OPTIONS = { locale: 'en-US', numberingSystem: 'latn', zone: 'utc' } as const;
const parsersOf = (forms: readonly string[]) => forms.map((form) => DateTime.buildFormatParser(form, OPTIONS));

/** A space stands for any separator. */
const DAYS = parsersOf(
  ['yyyy M d', 'd M yyyy', 'M d yyyy', 'd MMM yyyy', 'd MMMM yyyy', 'MMM d yyyy', 'MMMM d yyyy'].flatMap((day) =>
    ['', 'EEE ', 'EEEE '].map((weekday) => weekday + day),
  ),
);
/** Only before a time: alone, eight digits may be a duration. */
const COMPACT_DAYS = parsersOf(['yyyyMMdd']);
const TIMES = parsersOf(
  ['H:mm', 'H:mm:ss', 'H:mm:ss.u', 'h:mm a', 'h:mm:ss a', 'HH', 'HHmm', 'HHmmss', 'HHmmss.u'].map(
    (time) => `yyyy-MM-dd ${time}`,
  ),
);

const TIME = String.raw`(?:0?\d|1[0-2]):[\d:]+ [AP]M|\d\d?:[\d:.,]+|(?<=T)[\d.,]+`;
/** Day, time and zone. Unix and Git put the year after or before the zone. */
const PARTS = new RegExp(String.raw`^(.+?)(?:(?:(?<=\d)T|,? |,|(?<=\d{4}):)(${TIME})( \d{4})? ?(.*?)( \d{4})?)?$`, 'i');
const UTC = /^(?:Z(?:\[.*\])?|UTC?|GMT)$/i;
/** Any name of a zone may follow, but no `PM`. */
const OFFSET = /^(?:UTC|GMT)? ?([+-])([01]?\d|2[0-3])(?::?([0-5]\d))?(?!.*\b[ap]\.? ?m\b)(?:(?: ?[[(]| [a-z+-]).*)?$/i;
const ABBREVIATION = /^(?!UTC|GMT)[A-Z]{3,5}$/;
const ISO_DAY = /^\d{4}-\d\d-\d\d$/;
const ISO_TIME = /^\d\d:\d\d(?::\d\d(?:\.\d+)?)?$/;

const LENGTH_MAX = 100;
/**
 * Programs write a time that was never set as the start of their calendar: year 1 in Go and .NET, 1601 in Windows, 1900
 * in SQL Server, and 1970 in Unix, in any zone. As an expiry, such a time would delete its key.
 */
const UNSET_BEFORE_MS = Date.UTC(1970, 0, 3);

const EXAMPLE = 'such as 2030-05-01T12:00:00Z';
const NO_DATE = `expected a date, ${EXAMPLE}. A duration goes into the field "ttl"`;
const WRITE_OFFSET = 'write its offset from UTC, such as 2030-05-01T12:00:00+08:00';

/** In ms since 1970. `TZ` applies if it has no zone. Errors: an Error that says why the text is not exactly one time. */
export function readTime(text: string): number {
  const parts = text.length > LENGTH_MAX ? null : PARTS.exec(text.trim().replace(/\s+/g, ' '));
  const [, day = '', time, year = '', zone = '', lateYear = ''] = parts ?? [];
  const clockMs = clockOf(day + year + lateYear, time, text);
  const ms = clockMs - (zone === '' ? 0 : offsetMsOf(zone));
  if (Number.isNaN(new Date(ms).getTime())) throw new Error(NO_DATE);
  if (ms < UNSET_BEFORE_MS)
    throw new Error(`"${text}" stands for a time that was never set: omit the field, or write "never"`);
  return zone !== '' || (time === undefined && ISO_DAY.test(day)) ? ms : inLocalZone(clockMs, text);
}

/** The day and time as if they were in UTC, or NaN. */
function clockOf(day: string, time: string | undefined, text: string): number {
  const clock = time?.replace(',', '.') ?? '00:00';
  // A dump's own form. `Date` reads it several times as fast as luxon, and also after the year 9999.
  const iso = new Date(`${day}T${clock}Z`);
  if (ISO_TIME.test(clock) && iso.toJSON()?.startsWith(`${day}T`)) return iso.getTime();
  const date = dateOf(day, time !== undefined && /^\d+$/.test(day) ? COMPACT_DAYS : DAYS, text);
  for (const form of TIMES) {
    const reading = DateTime.fromFormatParser(`${date} ${clock}`, form, OPTIONS);
    if (reading.isValid) return reading.toMillis();
  }
  return Number.NaN;
}

/** In ISO 8601. */
function dateOf(day: string, forms: typeof DAYS, text: string): string {
  const spaced = day.replace(/[ ,./-]+/g, ' ');
  const readings = forms.map((form) => DateTime.fromFormatParser(spaced, form, OPTIONS));
  const [date, other] = new Set(readings.flatMap((reading) => reading.toISODate() ?? []));
  if (other !== undefined)
    throw new Error(`the day or the month may come first in "${text}": begin with the year, ${EXAMPLE}`);
  if (date !== undefined) return date;
  const hasForm = readings.some(({ invalidReason }) => invalidReason !== 'unparsable');
  throw new Error(hasForm ? `expected a date, but the calendar has no day "${text}"` : NO_DATE);
}

function offsetMsOf(zone: string): number {
  if (UTC.test(zone)) return 0;
  if (ABBREVIATION.test(zone)) throw new Error(`a name such as "${zone}" can mean several zones: ${WRITE_OFFSET}`);
  const [, sign, hours, minutes = 0] = OFFSET.exec(zone) ?? [];
  if (sign === undefined) throw new Error(NO_DATE);
  return (sign === '-' ? -1 : 1) * (60 * Number(hours) + Number(minutes)) * 60_000;
}

/** Uses the zone of the process, which Node.js takes from `TZ`, because luxon's named zones are many times slower. */
function inLocalZone(clockMs: number, text: string): number {
  const { TZ = '' } = process.env;
  if (TZ === '')
    throw new Error(`"${text}" has no time zone: ${WRITE_OFFSET}, or set TZ, such as TZ=UTC or TZ=Europe/Paris`);
  checkZone(TZ);
  const local = DateTime.fromMillis(clockMs, OPTIONS).setZone('system', { keepLocalTime: true });
  if (local.toMillis() + local.offset * 60_000 !== clockMs)
    throw new Error(`"${text}" does not exist in ${TZ}, whose clocks skip it: ${WRITE_OFFSET}`);
  if (local.getPossibleOffsets().length > 1)
    throw new Error(`"${text}" exists twice in ${TZ}, whose clocks repeat it: ${WRITE_OFFSET}`);
  return local.toMillis();
}

let checkedZone: string | undefined;

/** Node.js silently uses UTC if it does not know the name, or its letter case. */
function checkZone(name: string): void {
  if (name === checkedZone) return;
  const resolved = (options = {}) => new Intl.DateTimeFormat('en-US', options).resolvedOptions().timeZone;
  // Node.js 24 names the process's zone by its offset if `TZ` is GMT.
  const applied = resolved() === '+00:00' ? 'UTC' : resolved();
  if (ABBREVIATION.test(name) || !IANAZone.isValidZone(name) || resolved({ timeZone: name }) !== applied)
    throw new Error(`TZ: expected the name of a time zone, such as UTC or Europe/Paris, but found "${name}"`);
  checkedZone = name;
}
