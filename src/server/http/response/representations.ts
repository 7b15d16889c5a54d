import { createHash } from 'node:crypto';
import { bufferOf } from '../../../core/bytes.ts';
import { formatDot } from '../../../core/causality/dot.ts';
import { stringifyExact } from '../../../core/text/exact-json.ts';
import { DEFAULT_CONTENT_TYPE, siblingJson } from '../../../keys/sibling-json.ts';
import { httpDate } from '../../../platform/encoding/date-text.ts';
import { headerBytes } from '../../../platform/encoding/header-text.ts';
import type { SiblingView } from '../../../replication/coordinator/api.ts';

export type Representation = 'value' | 'json' | 'multipart';

export const JSON_TYPE = 'application/json';
export const LINES_TYPE = 'application/x-ndjson';
export const MESSAGE_PACK_TYPE = 'application/msgpack';
export const EVENTS_TYPE = 'text/event-stream';

/**
 * The `Content-Type` of a response that the node writes itself. Some clients read `text/*` as Latin-1 unless it names
 * its charset. Other types get no parameter, since released clients compare them.
 */
export const withCharset = (type: string): string => (type.startsWith('text/') ? `${type}; charset=utf-8` : type);

/** Siblings as JSON. A value is a string whenever its bytes are valid UTF-8, else base64. */
export function siblingsJson(siblings: readonly SiblingView[]): Buffer {
  return Buffer.from(stringifyExact({ siblings: siblings.map(siblingJson) }));
}

/**
 * Siblings as `multipart/mixed` (RFC 2046 5.1), one part each, the value as it is. The boundary follows from the dots
 * and the values alone: the bytes, and so the strong ETag, are the same on every node.
 */
export function siblingsMultipart(siblings: readonly SiblingView[]): {
  readonly contentType: string;
  readonly body: Buffer;
} {
  const boundary = unusedBoundary(siblings);
  const parts = siblings.flatMap((sibling) => [
    Buffer.from(`--${boundary}\r\n${partHeaders(sibling)}\r\n\r\n`, 'latin1'),
    sibling.value,
    Buffer.from('\r\n'),
  ]);
  const body = Buffer.concat([...parts, Buffer.from(`--${boundary}--\r\n`)]);
  return { contentType: `multipart/mixed; boundary=${boundary}`, body };
}

function partHeaders({ dot, contentType, value, timestampMs, expiresMs, meta }: SiblingView): string {
  return [
    `Content-Type: ${contentType === '' ? DEFAULT_CONTENT_TYPE : contentType}`,
    `Content-Length: ${value.length}`,
    `Last-Modified: ${httpDate(timestampMs)}`,
    ...(expiresMs === undefined ? [] : [`Expires: ${httpDate(expiresMs)}`]),
    `Quorate-Dot: ${formatDot(dot)}`,
    ...meta.map(([name, text]) => `Quorate-Meta-${name}: ${text}`),
  ].join('\r\n');
}

/** A boundary that no value contains. Only values made for the purpose contain the first one. */
function unusedBoundary(siblings: readonly SiblingView[]): string {
  const digest = digestOfDots(siblings);
  for (let attempt = 0; ; attempt++) {
    const boundary = `quorate-${digest}-${attempt}`;
    if (!siblings.some(({ value }) => bufferOf(value).includes(boundary))) return boundary;
  }
}

/**
 * A strong validator: within one creation of a cluster, the same dots in the same representation mean the same bytes on
 * every node. A single value's tag has its dot; that of siblings a digest of their dots and the representation.
 */
export function etagOf(creation: string, siblings: readonly SiblingView[], representation: Representation): string {
  const [first] = siblings;
  if (first !== undefined && first.merged === undefined && representation === 'value')
    return `"${creation}-${formatDot(first.dot)}"`;
  return `"${creation}-${representation}-${digestOfDots(siblings)}"`;
}

/** The `etag` of an entry in a listing or feed. Undefined outside linearizable buckets, where no write accepts one. */
export const listedEtag = (creation: string, siblings: readonly SiblingView[]): string | undefined =>
  siblings[0]?.fencingToken === undefined ? undefined : etagOf(creation, siblings, 'value');

export function creationTag(clusterId: string): string {
  return createHash('sha256').update(clusterId).digest().subarray(0, 6).toString('base64url');
}

/** A digest of the dots: 128 bits, as 22 characters. */
function digestOfDots(siblings: readonly SiblingView[]): string {
  const dots = siblings
    .flatMap(({ dot, merged }) => merged?.dots ?? dot)
    .map(formatDot)
    .join(',');
  return createHash('sha256').update(dots).digest().subarray(0, 16).toString('base64url');
}

/** Whether an `If-None-Match` lists the tag (weak comparison, RFC 9110 13.1.2) or is `*`. */
export function listsEtag(ifNoneMatch: string, etag: string): boolean {
  if (ifNoneMatch === etag || ifNoneMatch.trim() === '*') return true;
  return etagsIn(ifNoneMatch).some((listed) => listed === etag || originalEtag(listed) === etag);
}

export const etagsIn = (list: string): readonly string[] => list.match(/(?:W\/)?"[^"]*"/g) ?? [];

/**
 * Recovers the original strong ETag after a proxy has compressed the response. nginx makes the tag weak then. Apache,
 * Caddy and Jetty append the name of the coding, and do not remove it from what clients send.
 */
export const originalEtag = (etag: string): string =>
  etag.replace(/^W\//, '').replace(/--?(?:gzip|br|zstd|deflate)"$/, '"');

interface MediaRange {
  readonly type: string;
  readonly q: number;
}

/** The type of a change feed. Undefined if the client accepts neither. */
export const feedType = (accept: string | undefined): string | undefined =>
  preferredType(accept, [LINES_TYPE, EVENTS_TYPE]);

/**
 * Content negotiation (RFC 9110 12.5.1): the offer that `Accept` prefers, the earlier of equals, or undefined.
 * Malformed ranges are ignored; a header without a well-formed one accepts everything.
 */
export function preferredType(accept: string | undefined, offers: readonly string[]): string | undefined {
  const ranges = accept?.split(',').flatMap(parseRange) ?? [];
  if (ranges.length === 0) return offers[0];
  const qualities = offers.map((offer) => qualityOf(offer, ranges));
  const best = Math.max(...qualities);
  return best === 0 ? undefined : offers[qualities.indexOf(best)];
}

/** Whether MessagePack would alter one of the items, and the client prefers it but accepts JSON too. */
export function prefersExactJson<Item>(
  accept: string | undefined,
  items: readonly Item[],
  needsJson: (item: Item) => boolean,
): boolean {
  return (
    items.some(needsJson) &&
    preferredType(accept, [JSON_TYPE, MESSAGE_PACK_TYPE]) === MESSAGE_PACK_TYPE &&
    preferredType(accept, [JSON_TYPE]) !== undefined
  );
}

const BOM = '\ufeff';
const BOM_IN_HEADER = headerBytes(BOM);

/** Without its native helper, msgpackr drops a byte order mark from the beginning of a long text. */
export const textNeedsJson = (text: string): boolean => text.startsWith(BOM);

/** The operation of a map is any JSON. MessagePack has no lone surrogates, and msgpackr renames a field `__proto__`. */
export const siblingNeedsJson = ({ merged, contentType, meta }: SiblingView): boolean =>
  (merged !== undefined && (merged.type === 'map' || merged.operation.includes(BOM))) ||
  contentType.startsWith(BOM_IN_HEADER) ||
  meta.some(([name, text]) => name === '__proto__' || text.startsWith(BOM_IN_HEADER));

function qualityOf(offer: string, ranges: readonly MediaRange[]): number {
  for (const wanted of [offer, offer.replace(/\/.*/, '/*'), '*/*']) {
    const matching = ranges.filter((range) => range.type === wanted);
    if (matching.length > 0) return Math.max(...matching.map((range) => range.q));
  }
  return 0;
}

/** Any decimal from 0 to 1. RFC 9110 requires the leading zero and at most three decimals, but Java sends `q=.2`. */
const WEIGHT = /^q=(?:0(?:\.\d*)?|\.\d+|1(?:\.0*)?)$/;

function parseRange(text: string): MediaRange[] {
  const [type = '', ...parameters] = text.split(';').map((part) => part.trim().toLowerCase());
  const weight = parameters.find((parameter) => parameter.startsWith('q=')) ?? 'q=1';
  const isRange = /^[^\s/]+\/[^\s/]+$/.test(type) && WEIGHT.test(weight);
  return isRange ? [{ type, q: Number(weight.slice(2)) }] : [];
}

/** All methods that some route supports. */
export const METHODS: readonly string[] = ['GET', 'HEAD', 'PUT', 'POST', 'PATCH', 'DELETE'];
