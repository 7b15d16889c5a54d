import { StoreError } from '../../../platform/contracts/errors.ts';
import {
  CONTENT_TYPE_BYTES_MAX,
  CONTEXT_CHARS_MAX,
  FEED_HEAD_BYTES_MAX,
  HEAD_BYTES_MAX,
  IDEMPOTENCY_KEY_BYTES_MAX,
  META_BYTES_MAX,
} from '../http-limits.ts';

const FIELD_OF = {
  Host: 'host',
  Origin: 'origin',
  'Sec-Fetch-Site': 'fetchSite',
  Authorization: 'authorization',
  'User-Agent': 'userAgent',
  'Accept-Language': 'acceptLanguage',
  Accept: 'accept',
  'Content-Length': 'contentLength',
  'Transfer-Encoding': 'transferEncoding',
  'Content-Type': 'contentType',
  'Content-Encoding': 'contentEncoding',
  'Content-Range': 'contentRange',
  'Causal-Context': 'causalContext',
  'Quorate-Key': 'key',
  'Idempotency-Key': 'idempotencyKey',
  'Idempotency-Age': 'idempotencyAge',
  'If-Match': 'ifMatch',
  'If-None-Match': 'ifNoneMatch',
  'If-Unmodified-Since': 'ifUnmodifiedSince',
  Traceparent: 'traceparent',
  'Last-Event-ID': 'lastEventId',
} as const;

type Field = (typeof FIELD_OF)[keyof typeof FIELD_OF];

/** The values as they were sent, undefined where a header is missing. */
export interface RequestHeaders extends Record<Field, string | undefined> {
  /** `Quorate-Meta-*`: lower-case name without the prefix, and value. */
  meta: [name: string, value: string][] | undefined;
}

/** Creates all fields immediately, so that the headers of all requests share one hidden class in V8. */
export function noHeaders(): RequestHeaders {
  return {
    host: undefined,
    origin: undefined,
    fetchSite: undefined,
    authorization: undefined,
    userAgent: undefined,
    acceptLanguage: undefined,
    accept: undefined,
    contentLength: undefined,
    transferEncoding: undefined,
    contentType: undefined,
    contentEncoding: undefined,
    contentRange: undefined,
    causalContext: undefined,
    key: undefined,
    idempotencyKey: undefined,
    idempotencyAge: undefined,
    ifMatch: undefined,
    ifNoneMatch: undefined,
    ifUnmodifiedSince: undefined,
    traceparent: undefined,
    lastEventId: undefined,
    meta: undefined,
  };
}

/**
 * Headers whose lines are joined: all lists (RFC 9110 5.3), and those where a joined value does no harm. Any other
 * repeated header makes a request ambiguous.
 */
const REPEATABLE: ReadonlySet<Field> = new Set([
  'accept',
  'ifMatch',
  'ifNoneMatch',
  'contentEncoding',
  'transferEncoding',
  'traceparent',
  'authorization',
  'userAgent',
  'acceptLanguage',
  'fetchSite',
]);
/** By both usual spellings, so that most names need not be converted to lower case. */
const FIELDS: ReadonlyMap<string, Field> = new Map(
  Object.entries(FIELD_OF).flatMap(([name, field]) => [[name, field] as const, [name.toLowerCase(), field] as const]),
);
export const META_PREFIX = 'quorate-meta-';
/** The characters that a header's name may have (RFC 9110 5.6.2). */
const TOKEN = /^[\w!#$%&'*+.^`|~-]+$/;

export function isKnownHeader(name: string): boolean {
  return FIELDS.has(name) || (name.startsWith(META_PREFIX) && TOKEN.test(name.slice(META_PREFIX.length)));
}

/** Parses alternating names and values in one pass. Errors: `bad-header`, `headers-too-large`. */
export function readHeaders(raw: readonly string[], requestLineBytes: number, bytesMax: number): RequestHeaders {
  const headers = noHeaders();
  let bytes = requestLineBytes;
  for (let i = 0; i + 1 < raw.length; i += 2) {
    const name = raw[i] ?? '';
    const value = raw[i + 1] ?? '';
    bytes += name.length + value.length + 4;
    const field = FIELDS.get(name) ?? FIELDS.get(name.toLowerCase());
    if (field === undefined) {
      if (name.length >= META_PREFIX.length) addMeta(headers, name.toLowerCase(), value);
    } else if (headers[field] === undefined) {
      headers[field] = value;
    } else if (REPEATABLE.has(field)) {
      // Two values of `traceparent` make an invalid one, which is ignored.
      headers[field] += `,${value}`;
    } else {
      throw badHeader(name, `${name} is given twice`);
    }
  }
  if (bytes > bytesMax) throw headTooLarge();
  return headers;
}

/** Names both limits, because the path of a head that was not parsed is unknown. */
export function headTooLarge(): StoreError {
  const feeds = `A feed may have ${FEED_HEAD_BYTES_MAX}: send a longer cursor with POST, as {"since":"..."}`;
  return new StoreError('headers-too-large', `request line and headers are over ${HEAD_BYTES_MAX} bytes. ${feeds}`);
}

/** Adds metadata. `name` is in lower case, with its prefix; others are ignored. Errors: `bad-header`. */
export function addMeta(headers: RequestHeaders, name: string, value: string): void {
  if (!name.startsWith(META_PREFIX)) return;
  const own = name.slice(META_PREFIX.length);
  if (own === '') throw badHeader(name, 'Quorate-Meta- needs a name after it');
  headers.meta ??= [];
  if (headers.meta.some(([other]) => other === own)) throw badHeader(name, `${name} is given twice`);
  headers.meta.push([own, value]);
  const bytes = headers.meta.reduce((sum, [known, text]) => sum + known.length + text.length, 0);
  if (bytes > META_BYTES_MAX) throw badHeader(name, `Quorate-Meta-* is over ${META_BYTES_MAX} bytes together`);
}

export const badHeader = (field: string, detail: string): StoreError => new StoreError('bad-header', detail, { field });

export function checkWriteHeaders(headers: RequestHeaders): void {
  rejectContentEncoding(headers, 'values');
  const { causalContext = '-', contentType = '', idempotencyKey = '-' } = headers;
  if (idempotencyKey === '' || idempotencyKey.length > IDEMPOTENCY_KEY_BYTES_MAX)
    throw badHeader('Idempotency-Key', `Idempotency-Key has 1 to ${IDEMPOTENCY_KEY_BYTES_MAX} bytes`);
  if (causalContext.length > CONTEXT_CHARS_MAX || !/^[A-Za-z0-9_-]+$/.test(causalContext))
    throw new StoreError('bad-context', 'the context is too long or not valid base64url', { field: 'Causal-Context' });
  if (contentType.length > CONTENT_TYPE_BYTES_MAX)
    throw badHeader('Content-Type', `Content-Type is over ${CONTENT_TYPE_BYTES_MAX} bytes`);
}

export function rejectContentEncoding(headers: Pick<RequestHeaders, 'contentEncoding'>, what: string): void {
  if (headers.contentEncoding !== undefined)
    throw new StoreError('unsupported-encoding', `encoded ${what} are not supported`, { field: 'Content-Encoding' });
}

export function rejectMeta({ meta }: RequestHeaders, what: string): void {
  if (meta !== undefined) throw badHeader(`Quorate-Meta-${meta[0]?.[0]}`, `a ${what} has no metadata`);
}

/** How long ago the write was first sent, in ms. Errors: `bad-header`. */
export function ageOf({ idempotencyAge }: RequestHeaders): number | undefined {
  if (idempotencyAge === undefined) return undefined;
  if (/^\d{1,10}$/.test(idempotencyAge)) return Number(idempotencyAge);
  throw badHeader('Idempotency-Age', 'Idempotency-Age is a number of milliseconds');
}

/** Version, trace, parent and flags. Versions after `00` may have further fields. */
const TRACEPARENT = /^(?!ff)[0-9a-f]{2}-(?!0{32})[0-9a-f]{32}-(?!0{16})[0-9a-f]{16}-[0-9a-f]{2}(?=$|-)/;

/** The request's trace (W3C Trace Context 3.2). Undefined if the header is missing or invalid. */
export function traceparentOf({ traceparent }: Pick<RequestHeaders, 'traceparent'>): string | undefined {
  const known = traceparent === undefined ? undefined : TRACEPARENT.exec(traceparent)?.[0];
  return known?.startsWith('00') && known !== traceparent ? undefined : known;
}

/** The token in `Authorization`: `Bearer TOKEN`, or the password of `Basic`, for browsers and `curl -u`. */
export function credentialsIn(authorization: string | undefined): string | undefined {
  const [, scheme = '', credentials] = /^(bearer|basic) +([\w+/=-]+)$/i.exec(authorization ?? '') ?? [];
  if (credentials === undefined || scheme.toLowerCase() === 'bearer') return credentials;
  const pair = Buffer.from(credentials, 'base64').toString('latin1');
  return pair.slice(pair.indexOf(':') + 1);
}

/** The `Content-Type` in lower case, without its parameters. Empty if there is none. */
export const mediaTypeOf = ({ contentType = '' }: RequestHeaders): string =>
  contentType.replace(/;.*/s, '').trimEnd().toLowerCase();
