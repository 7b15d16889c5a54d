import { z } from 'zod';
import { type Dot, parseDot } from '../../../core/causality/dot.ts';
import { isAbsoluteExpiry } from '../../../core/causality/timestamp.ts';
import { parseTtl, TTL_FORMS, UNLIMITED } from '../../../core/cluster/bucket-properties.ts';
import { KEY_BYTES_MAX } from '../../../core/ids.ts';
import { type CountLevel, LEVEL_NAMES, parseLevel, type QuorumLevel } from '../../../core/quorum/quorum-spec.ts';
import { TIMEOUT_MS_MAX } from '../../../core/timeout.ts';
import type { CrdtType } from '../../../core/versions/version.ts';
import { StoreError } from '../../../platform/contracts/errors.ts';
import { decodeQueryText } from './request-target.ts';

const READ_NAMES = ['r', 'pr', 'sloppy', 'timeout', 'dot', 'explain'];
const DELETE_NAMES = ['r', 'w', 'pw', 'sloppy', 'timeout', 'explain'];
const PUT_NAMES = [...DELETE_NAMES, 'ttl', 'expires', 'returnvalue'];
const COUNTER_NAMES = [...PUT_NAMES, 'keepttl'];
const PIECE_NAMES = PUT_NAMES.filter((name) => name !== 'r' && name !== 'returnvalue');
const TOUCH_NAMES = ['ttl', 'expires', 'r', 'w', 'pw', 'sloppy', 'timeout'];
const PATCH_NAMES = [...TOUCH_NAMES, 'returnvalue'];
const QUORUM_NAMES = ['r', 'pr', 'w', 'pw', 'sloppy', 'timeout'];
const BATCH_NAMES = [...QUORUM_NAMES, 'ttl', 'expires', 'returnvalue', 'explain', 'keepttl', 'shared'];
const RANGE_NAMES = ['prefix', 'start', 'end'];
const LIST_NAMES = [
  ...RANGE_NAMES,
  'order',
  'reverse',
  'limit',
  'cursor',
  'values',
  'partition',
  'partitions',
  'r',
  'timeout',
  'explain',
];
const NOTHING: ReadonlyMap<string, string> = new Map();

export function readParameters(query: string | undefined) {
  return readOf(readQuery(query, READ_NAMES));
}

const readOf = (given: ReadonlyMap<string, string>) => ({
  r: level('r', given.get('r'), 1),
  pr: level('pr', given.get('pr'), 0),
  sloppy: sloppyOf(given.get('sloppy')),
  dot: dotOf(given.get('dot')),
  explain: explainOf(given.get('explain')),
  timeoutMs: timeoutOf(given.get('timeout')),
});

export function writeParameters(query: string | undefined, method: 'PUT' | 'POST' | 'DELETE') {
  return writeOf(readQuery(query, method === 'DELETE' ? DELETE_NAMES : PUT_NAMES));
}

const writeOf = (given: ReadonlyMap<string, string>) => ({
  r: level('r', given.get('r'), 1),
  w: level('w', given.get('w'), 1),
  pw: level('pw', given.get('pw'), 0),
  sloppy: sloppyOf(given.get('sloppy')),
  returnValue: parseBoolean('returnvalue', given.get('returnvalue') ?? 'false'),
  explain: explainOf(given.get('explain')),
  timeoutMs: timeoutOf(given.get('timeout')),
  ttlMs: expiryOf(given.get('ttl'), given.get('expires')),
});

export function operationParameters(query: string | undefined, type: CrdtType) {
  const given = readQuery(query, type === 'counter' ? COUNTER_NAMES : PUT_NAMES);
  return { write: writeOf(given), keepsTtl: keepsTtlOf(given.get('keepttl')) };
}

const keepsTtlOf = (text: string | undefined): boolean | undefined =>
  text === undefined ? undefined : parseBoolean('keepttl', text);

export function createParameters(query: string | undefined) {
  const given = readQuery(query, [...PUT_NAMES, 'prefix']);
  return { ...writeOf(given), prefix: given.get('prefix') ?? '' };
}

export function pieceParameters(query: string | undefined) {
  return writeOf(readQuery(query, PIECE_NAMES));
}

export function touchParameters(query: string | undefined) {
  return writeOf(readQuery(query, TOUCH_NAMES));
}

export function patchParameters(query: string | undefined) {
  return writeOf(readQuery(query, PATCH_NAMES));
}

export function batchParameters(query: string | undefined) {
  const given = readQuery(query, BATCH_NAMES);
  const isShared = parseBoolean('shared', given.get('shared') ?? 'false');
  const other = isShared
    ? [...given.keys()].find((name) => name !== 'shared' && !QUORUM_NAMES.includes(name))
    : undefined;
  if (other !== undefined) throw badParameter(other, unknownAmong([...QUORUM_NAMES, 'shared']));
  return { ...readOf(given), ...writeOf(given), keepsTtl: keepsTtlOf(given.get('keepttl')), isShared };
}

export function transactionParameters(query: string | undefined) {
  return { timeoutMs: timeoutOf(readQuery(query, ['timeout']).get('timeout')) };
}

/** The maximum of keys in one response, and the default of `limit`. */
export const LIST_LIMIT_MAX = 1000;

export function listParameters(query: string | undefined) {
  const given = readQuery(query, LIST_NAMES);
  const limit = given.get('limit');
  if (limit !== undefined && !(/^[1-9][0-9]{0,3}$/.test(limit) && Number(limit) <= LIST_LIMIT_MAX))
    throw badParameter('limit', `is 1..${LIST_LIMIT_MAX}`);
  // `end=` would be before all keys: more likely a variable was empty.
  if (given.get('end') === '') throw badParameter('end', 'is empty');
  for (const name of RANGE_NAMES)
    if (Buffer.byteLength(given.get(name) ?? '') > KEY_BYTES_MAX) throw badParameter(name, 'is longer than any key');
  return {
    prefix: given.get('prefix'),
    start: given.get('start'),
    end: given.get('end'),
    order: orderOf(given.get('order')),
    reverse: parseBoolean('reverse', given.get('reverse') ?? 'false'),
    limit: limit === undefined ? undefined : Number(limit),
    cursor: given.get('cursor'),
    values: parseBoolean('values', given.get('values') ?? 'false'),
    partition: partitionOf(given.get('partition')),
    partitionCount: partitionCountOf(given.get('partitions')),
    r: countLevel(given.get('r')),
    explain: explainOf(given.get('explain')),
    timeoutMs: timeoutOf(given.get('timeout')),
  };
}

function partitionOf(text: string | undefined): number | undefined {
  if (text === undefined) return undefined;
  if (/^(?:0|[1-9][0-9]{0,4})$/.test(text)) return Number(text);
  throw badParameter('partition', 'is the number of a partition');
}

function partitionCountOf(text: string | undefined): number | undefined {
  if (text === undefined) return undefined;
  if (/^[1-9][0-9]{0,4}$/.test(text)) return Number(text);
  throw badParameter('partitions', 'is a number of partitions, from 1');
}

function orderOf(text: string | undefined): 'key' | 'partition' | undefined {
  if (text === undefined || text === 'key' || text === 'partition') return text;
  throw badParameter('order', 'is key or partition');
}

/** Levels by zone are not allowed in a listing, because the partitions have owners in different zones. */
function countLevel(text: string | undefined): CountLevel | undefined {
  const read = level('r', text, 1);
  if (read !== 'local_quorum' && read !== 'each_quorum') return read;
  throw badParameter('r', 'does not support levels by zone: expected one, quorum, all or a number');
}

/** `raw` leaves values percent-encoded. Errors: `bad-parameter` if one is repeated, malformed or not `allowed`. */
export function readQuery(
  query: string | undefined,
  allowed: readonly string[],
  values: 'decoded' | 'raw' = 'decoded',
): ReadonlyMap<string, string> {
  if (query === undefined || query === '') return NOTHING;
  const parameters = new Map<string, string>();
  for (const part of query.split('&')) {
    const mark = part.indexOf('=');
    const name = decodeQueryText(mark < 0 ? part : part.slice(0, mark));
    if (name === undefined) throw badParameter(part, BAD_ESCAPE);
    if (!allowed.includes(name)) throw badParameter(name, unknownAmong(allowed));
    if (mark < 0) throw badParameter(name, 'has no value');
    const text = part.slice(mark + 1);
    const value = values === 'raw' ? text.replaceAll('+', '%20') : decodeQueryText(text);
    if (value === undefined) throw badParameter(name, BAD_ESCAPE);
    if (parameters.has(name)) throw badParameter(name, 'is given twice');
    parameters.set(name, value);
  }
  return parameters;
}

const BAD_ESCAPE = 'is not percent-encoded UTF-8';

const unknownAmong = (allowed: readonly string[]): string =>
  `is unknown here: expected ${allowed.length === 0 ? 'none' : allowed.join(', ')}`;

export function badParameter(name: string, reason: string): StoreError {
  return new StoreError('bad-parameter', `the query parameter ${JSON.stringify(name)} ${reason}`, { field: name });
}

function level(name: string, text: string | undefined, least: 0 | 1): QuorumLevel | undefined {
  if (text === undefined) return undefined;
  const parsed = parseLevel(text, least);
  if (parsed === undefined) throw badParameter(name, `is ${least}..N, ${LEVEL_NAMES}`);
  return parsed;
}

function dotOf(text: string | undefined): Dot | undefined {
  const dot = text === undefined ? undefined : parseDot(text);
  if (text !== undefined && dot === undefined) throw badParameter('dot', 'is not the dot of a sibling');
  return dot;
}

function explainOf(text: string | undefined): true | undefined {
  if (text === undefined || text === 'true') return text && true;
  throw badParameter('explain', 'is true');
}

function sloppyOf(text: string | undefined): boolean | undefined {
  return text === undefined ? undefined : parseBoolean('sloppy', text);
}

export function parseBoolean(name: string, text: string): boolean {
  if (text === 'true' || text === 'false') return text === 'true';
  throw badParameter(name, 'is true or false');
}

function timeoutOf(text: string | undefined): number | undefined {
  const timeoutMs = text === undefined ? undefined : parseTimeout(text);
  if (text !== undefined && timeoutMs === undefined) throw badParameter('timeout', `is ${TIMEOUT_FORMS}`);
  return timeoutMs;
}

export const TIMEOUT_FORMS = '1ms..60s';

export function parseTimeout(text: string): number | undefined {
  const [, digits, unit] = /^([1-9][0-9]{0,4})(ms|s)$/.exec(text) ?? [];
  const timeoutMs = Number(digits) * (unit === 's' ? 1000 : 1);
  return timeoutMs <= TIMEOUT_MS_MAX ? timeoutMs : undefined;
}

/** An unencoded plus has become a space. In a time, that can only be the sign of its year or offset. */
function expiryOf(ttl: string | undefined, expires: string | undefined): number | undefined {
  const time = expires?.replace(/^ (?=\d{6}-)| (?=\d\d:\d\d$)/, '+');
  return expiryFrom(ttl, time, (name, forms) => badParameter(name, `is ${forms}`));
}

/** The TTL or expiry time of a value, as `endMs` takes it. `fail` creates the error for the invalid one. */
export function expiryFrom(
  ttl: string | undefined,
  expires: string | undefined,
  fail: (name: 'ttl' | 'expires', expected: string) => Error,
): number | undefined {
  if (ttl === undefined && expires === undefined) return undefined;
  if (ttl !== undefined && expires !== undefined) throw fail('expires', 'omitted if ttl is set');
  const ttlMs = expires === undefined ? parseTtl(ttl ?? '') : parseExpiry(expires);
  if (ttlMs !== undefined) return ttlMs;
  throw expires === undefined ? fail('ttl', TTL_FORMS) : fail('expires', EXPIRY_FORMS);
}

/** A JSON time (RFC 3339): in any time zone, and with up to nanoseconds. */
const JSON_TIME = z.regexes.datetime({ offset: true });
/** How reads return a year after 9999, which Redis clients can set. */
const FAR_TIME = /^\+\d{6}-\d\d-\d\dT\d\d:\d\d:\d\d\.\d{3}Z$/;
const HTTP_TIME = /^[A-Z][a-z]{2}, \d\d [A-Z][a-z]{2} \d{4} \d\d:\d\d:\d\d GMT$/;
const EXPIRY_FORMS = 'never, or a time after 2001 with its zone, such as 2031-05-01T12:00:00Z';

/** Parses one of {@link EXPIRY_FORMS}, or the form of the header `Expires`. Undefined for anything else. */
function parseExpiry(text: string): number | undefined {
  if (text === 'never') return UNLIMITED;
  const ms = [JSON_TIME, HTTP_TIME, FAR_TIME].some((form) => form.test(text)) ? Date.parse(text) : Number.NaN;
  return isAbsoluteExpiry(ms) && (JSON_TIME.test(text) || isWrittenAs(new Date(ms), text)) ? ms : undefined;
}

/** `Date.parse` reads 30 February as a day in March. The weekday is ignored. */
function isWrittenAs(date: Date, text: string): boolean {
  return text === date.toISOString() || text.endsWith(date.toUTCString().slice('Mon'.length));
}
