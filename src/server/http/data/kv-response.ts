import { DEFAULT_CONTENT_TYPE } from '../../../keys/sibling-json.ts';
import { StoreError } from '../../../platform/contracts/errors.ts';
import { httpDate, isoDate } from '../../../platform/encoding/date-text.ts';
import type { GetResult, QuorumReport, SiblingView, WriteResult } from '../../../replication/coordinator/api.ts';
import type { HttpContext } from '../http-context.ts';
import type { RequestContext } from '../request/request-context.ts';
import {
  etagOf,
  JSON_TYPE,
  listsEtag,
  preferredType,
  type Representation,
  siblingsJson,
  siblingsMultipart,
} from '../response/representations.ts';
import {
  type FlatHeaders,
  PROBLEM_TYPE,
  type ProblemFacts,
  problemText,
  sendBytes,
  sendEmpty,
  sendJson,
} from '../response/response.ts';

const MULTIPART_TYPE = 'multipart/mixed';
const SIBLING_TYPES = [JSON_TYPE, MULTIPART_TYPE];

/**
 * Responds to a read: 200 with the value or the explanation, 300 with the siblings, 304, or 404 with the context.
 * Errors: `not-acceptable` (300 only), `overloaded` (by unread responses), `unauthorized`, `forbidden`.
 */
export function respondToRead(http: HttpContext, ctx: RequestContext, bucket: string, result: GetResult): void {
  http.recheckPermission(ctx);
  const { siblings, quorum } = result;
  const headers = http.newHeaders(siblings.length === 1 ? siblings[0]?.contentType : undefined);
  const { accept, ifNoneMatch } = ctx.headers;
  addQuorumHeaders(headers, result.context, readReport(result), quorum);
  headers.push(...lastWriteWinsHeaders(http, bucket));
  // `Expires` would let a cache keep the 404 until then.
  if (result.keptExpiresMs !== undefined)
    headers.push('Quorate-Expires', isoDate(result.keptExpiresMs), ...bucketTtlHeaders(http, bucket));
  if (siblings.length === 0) return sendNotFound(ctx, headers, result);
  if (result.explanation !== undefined) return sendJson(ctx, headers, result.explanation);
  const form = siblings.length > 1 ? preferredForm(accept) : 'value';
  if (form === undefined) {
    throw new StoreError('not-acceptable', `expected ${SIBLING_TYPES.join(' or ')}`, { field: 'Accept' });
  }
  if (siblings.some(({ expiresMs }) => expiresMs !== undefined)) headers.push(...bucketTtlHeaders(http, bucket));
  const etag = addValidators(http, headers, siblings, form);
  if (ifNoneMatch !== undefined && listsEtag(ifNoneMatch, etag)) return sendEmpty(ctx, 304, headers);
  if (ctx.method !== 'HEAD') {
    let bytes = 0;
    for (const { value } of siblings) bytes += value.length;
    http.budget.take(ctx, bytes);
  }
  sendSiblings(ctx, headers, siblings, form);
}

/**
 * Responds to a write: 204, 201 for a new key, the explanation, or the value as a GET would return it. The write was
 * applied, so nothing here may fail. A client that has lost its permission meanwhile sees no other values.
 */
export function respondToWrite(http: HttpContext, ctx: RequestContext, result: WriteResult, location?: string): void {
  const headers = http.newHeaders();
  const { quorum } = result;
  const isVisible = result.siblings !== undefined && http.guard?.rejection(ctx) === undefined;
  const siblings = (isVisible && result.siblings) || [];
  addQuorumHeaders(headers, result.context, writeReport(result), quorum);
  if (location !== undefined) headers.push('Location', location);
  if (result.written !== undefined && siblings.length === 0) headers.push(...fencingHeaders(http, result.written));
  if (result.isValueLost) headers.push('Quorate-Value-Lost', 'true');
  if (result.explanation !== undefined) {
    sendJson(ctx, headers, result.explanation);
  } else if (siblings.length > 0) {
    const form = siblings.length > 1 ? (preferredForm(ctx.headers.accept) ?? 'json') : 'value';
    addValidators(http, headers, siblings, form);
    sendSiblings(ctx, headers, siblings, form);
  } else {
    sendEmpty(ctx, location === undefined ? 204 : 201, headers);
  }
}

/** The ETag and fencing token of a value in a linearizable bucket. */
export function fencingHeaders(http: HttpContext, value: SiblingView): FlatHeaders {
  return ['ETag', etagOf(http.creation, [value], 'value'), 'Quorate-Fence', String(value.fencingToken)];
}

/** Tells a client which expiry its next write would get. Only an admin may read the properties of a bucket. */
export function bucketTtlHeaders(http: HttpContext, bucket: string): FlatHeaders {
  const { ttl } = http.api.bucket(bucket);
  return ttl === undefined ? [] : ['Quorate-Bucket-Ttl', ttl];
}

/** Tells a client that a write with the context of its read can erase a concurrent one. */
export function lastWriteWinsHeaders(http: HttpContext, bucket: string): FlatHeaders {
  return http.api.lastWriteWins(bucket) ? ['Quorate-Last-Write-Wins', 'true'] : [];
}

function preferredForm(accept: string | undefined): Representation | undefined {
  const type = preferredType(accept, SIBLING_TYPES);
  if (type === undefined) return undefined;
  return type === MULTIPART_TYPE ? 'multipart' : 'json';
}

/** The value of `Quorate-Quorum`. */
export const readReport = ({ quorum }: GetResult): string => `r=${reportedQuorum(quorum)}; hedged=${quorum.hedged}`;
export const writeReport = ({ quorum, durable }: WriteResult): string =>
  `w=${reportedQuorum(quorum)}; durable=${durable}`;

function reportedQuorum({ owners, fallbacks, readFallbacks = 0, required }: QuorumReport): string {
  return `${owners + fallbacks}/${required}; owners=${owners}; fallbacks=${Math.max(fallbacks, readFallbacks)}`;
}

function addQuorumHeaders(headers: FlatHeaders, context: string, report: string, quorum: QuorumReport): void {
  if (context !== '') headers.push('Causal-Context', context);
  headers.push('Quorate-Quorum', report, 'Quorate-Epoch', String(quorum.epoch));
  const { timings } = quorum;
  if (timings.length === 0) return;
  let text = '';
  for (const { node, ms } of timings) text += `${text === '' ? '' : ', '}${node};dur=${Math.round(ms * 100) / 100}`;
  headers.push('Server-Timing', text);
}

/**
 * Adds the cache validators, and returns the ETag. `Last-Modified` is never later than `Date` (RFC 9110 8.8.2.1), even
 * if the coordinator's clock is ahead.
 */
function addValidators(
  http: HttpContext,
  headers: FlatHeaders,
  siblings: readonly SiblingView[],
  form: Representation,
): string {
  const nowMs = http.options.clock.wallMs();
  const modifiedMs = siblings.reduce((latest, { timestampMs }) => Math.max(latest, timestampMs), 0);
  const etag = etagOf(http.creation, siblings, form);
  headers.push('ETag', etag, 'Last-Modified', httpDate(Math.min(modifiedMs, nowMs)));
  const [{ expiresMs, fencingToken } = {}] = siblings;
  if (fencingToken !== undefined) headers.push('Quorate-Fence', String(fencingToken));
  if (form !== 'value') headers.push('Vary', 'Accept');
  else if (expiresMs !== undefined) headers.push('Expires', httpDate(expiresMs), 'Quorate-Expires', isoDate(expiresMs));
  return etag;
}

function sendSiblings(
  ctx: RequestContext,
  headers: FlatHeaders,
  siblings: readonly SiblingView[],
  form: Representation,
): void {
  const [only] = siblings;
  if (form === 'value' && only !== undefined) {
    headers.push('Content-Type', only.contentType === '' ? DEFAULT_CONTENT_TYPE : only.contentType);
    for (const [name, value] of only.meta) headers.push(`Quorate-Meta-${name}`, value);
    return sendBytes(ctx, 200, headers, only.value);
  }
  const { contentType, body } =
    form === 'multipart' ? siblingsMultipart(siblings) : { contentType: JSON_TYPE, body: siblingsJson(siblings) };
  headers.push('Content-Type', contentType);
  sendBytes(ctx, 300, headers, body);
}

function sendNotFound(ctx: RequestContext, headers: FlatHeaders, { quorum, explanation }: GetResult): void {
  headers.push('Content-Type', PROBLEM_TYPE);
  const fault: ProblemFacts = {
    code: 'not-found',
    message: 'the key does not exist',
    details: { epoch: quorum.epoch, ...(explanation === undefined ? {} : { explain: explanation }) },
  };
  sendBytes(ctx, 404, headers, Buffer.from(problemText(fault, ctx.path)));
}
