/**
 * Times as other programs and people write them. `Date.parse` guesses: it takes `01/02/2027` for 2 January, `3600` for a
 * year, and Manila's `PST` for the time of California. So do luxon's `fromISO` and `fromRFC2822`, for the last two.
 */
import { type DateTime, IANAZone, Info, type Zone } from 'luxon';
import { FatalError } from '../../platform/contracts/errors.ts';
import { EXIT } from '../exit-codes.ts';
import { readingsOf } from './time-formats.ts';

/** The text from the beginning of the time of day. */
const FROM_HOUR = String.raw`\d[:T]\d\d.*`;
const DAY_SEPARATORS = new RegExp(`(?<!${FROM_HOUR})[ ,./-]+`, 'gi');
/** Any name may follow an offset, but no `PM`. Luxon's own token would take `+25:99`, and has none for such names. */
const OFFSET = String.raw`(?:UTC|GMT)? ?(?<sign>[+-])(?<hours>[01]?\d|2[0-3])(?::?(?<minutes>[0-5]\d))?(?!.*\b[ap]\.? ?m\b)(?:(?: ?[[(]| [a-z+-]).*?)?`;
/** Only a year may follow the zone. */
const ZONE = new RegExp(
  String.raw`(?<=${FROM_HOUR})(?<=\d|[AP]M) ?(?:${OFFSET}|Z(?:\[.*\])?|UTC?|GMT|(?![AP]M)(?<name>[A-Z]{3,5}))(?=(?: \d{4})?$)`,
  'i',
);
const ISO_DAY = /^\d{4}-\d\d-\d\d$/;

const LENGTH_MAX = 100;
/**
 * Programs write a time that was never set as the start of their calendar: year 1 in Go and .NET, 1601 in Windows, 1900
 * in SQL Server, and 1970 in Unix, in any zone. As an expiry, such a time would drop its value.
 */
const UNSET_BEFORE_MS = Date.UTC(1970, 0, 3);

const EXAMPLE = 'such as 2030-05-01T12:00:00Z';
const NO_DATE = `expected a date, ${EXAMPLE}. A duration goes into the field "ttl"`;
const WRITE_OFFSET = 'write its offset from UTC, such as 2030-05-01T12:00:00+08:00';
const ZONES = 'such as UTC or Europe/Paris';

/** The zone of `--zone`. Errors: FatalError (2). */
export function zoneNamed(name: string): Zone {
  // Node.js knows some abbreviations, but its BST is in Bangladesh.
  const isAbbreviation = /^(?!UTC|GMT)[A-Z]{3}$/i.test(name);
  if (IANAZone.isValidZone(name) && !isAbbreviation) return Info.normalizeZone(name);
  throw new FatalError(`--zone: expected the name of a time zone, ${ZONES}, but found "${name}"`, EXIT.usage);
}

/** In ms since 1970. `zone` applies if the text has none. Errors: an Error that says why it is not exactly one time. */
export function readTime(text: string, zone?: Zone): number {
  if (text.length > LENGTH_MAX) throw new Error(NO_DATE);
  // A dump's own form, with or without ms. `Date` reads it many times as fast as luxon, and also after the year 9999.
  const dumped = new Date(text);
  if (dumped.toJSON() === text.replace(/(?<=:\d\d)Z$/, '.000Z')) return checkSet(dumped.getTime(), text);
  const spaced = singleSpaced(text);
  const clock = clockOf(spaced.replace(ZONE, ''), text);
  const ownZone = ZONE.exec(spaced)?.groups;
  if (ownZone !== undefined) return checkSet(clock.toMillis() - offsetMsOf(ownZone), text);
  const utcMs = checkSet(clock.toMillis(), text);
  return ISO_DAY.test(spaced) ? utcMs : inZone(clock, zone, text);
}

/** As {@link readTime}, but undefined unless the text is exactly one time and names its zone. A day alone does not. */
export function readZonedTime(text: string): number | undefined {
  try {
    const ms = readTime(text);
    return ISO_DAY.test(singleSpaced(text)) ? undefined : ms;
  } catch {
    return undefined;
  }
}

const singleSpaced = (text: string): string => text.trim().replace(/\s+/g, ' ');

function checkSet(ms: number, text: string): number {
  if (ms >= UNSET_BEFORE_MS) return ms;
  throw new Error(`"${text}" stands for a time that was never set: omit the field, or write "never"`);
}

/** The day and time as if they were in UTC. */
function clockOf(withoutZone: string, text: string): DateTime {
  const readings = readingsOf(withoutZone.replace(DAY_SEPARATORS, ' ').replace(/\bSept\b/i, 'Sep'));
  if (readings.length === 0) throw new Error(NO_DATE);
  const [clock, other] = readings.filter(({ isValid }) => isValid);
  // Luxon takes `13:00 AM` for 13:00.
  if (clock === undefined || (clock.hour > 12 && /AM/i.test(withoutZone)))
    throw new Error(`expected a date, but the calendar or the clock has no "${text}"`);
  if (other !== undefined && !other.equals(clock))
    throw new Error(`the day or the month may come first in "${text}": begin with the year, ${EXAMPLE}`);
  return clock;
}

function offsetMsOf({ name, sign, hours = '0', minutes = '0' }: Readonly<Record<string, string>>): number {
  if (name !== undefined) throw new Error(`a name such as "${name}" can mean several zones: ${WRITE_OFFSET}`);
  return (sign === '-' ? -1 : 1) * (60 * Number(hours) + Number(minutes)) * 60_000;
}

/** Never the zone of the process: containers set `TZ` for their logs, while SQLite writes UTC without saying so. */
function inZone(clock: DateTime, zone: Zone | undefined, text: string): number {
  if (zone === undefined) throw new Error(`"${text}" has no time zone: ${WRITE_OFFSET}, or pass --zone, ${ZONES}`);
  const local = clock.setZone(zone, { keepLocalTime: true });
  if (local.toMillis() + local.offset * 60_000 !== clock.toMillis())
    throw new Error(`"${text}" does not exist in ${zone.name}, whose clocks skip it: ${WRITE_OFFSET}`);
  if (local.getPossibleOffsets().length > 1)
    throw new Error(`"${text}" exists twice in ${zone.name}, whose clocks repeat it: ${WRITE_OFFSET}`);
  return local.toMillis();
}
