import { STATUS_CODES } from 'node:http';
import { bufferOf } from '../../../core/bytes.ts';
import type { ErrorCode, StoreError } from '../../../platform/contracts/errors.ts';
import { httpDate } from '../../../platform/encoding/date-text.ts';
import { costOfBytes } from '../../serving/admission/demand.ts';
import type { RequestContext } from '../request/request-context.ts';
import { EVENTS_TYPE, feedType, JSON_TYPE, METHODS, withCharset } from './representations.ts';

/** Alternating names and values. Each character is one byte. */
export type FlatHeaders = string[];

/** After an error, a request body larger than this is not read to its end: the connection is closed instead. */
const UNREAD_BYTES_MAX = 64 * 1024;
/** Up to this size, head and body are written as one string rather than as two buffers. */
const ONE_WRITE_BYTES = 2048;

/** Sends a whole response, or only its head for HEAD. Adds `Content-Length` to `headers`. */
export function sendBytes(ctx: RequestContext, status: number, headers: FlatHeaders, body: Uint8Array): void {
  headers.push('Content-Length', String(body.length));
  ctx.sentBytes = body.length;
  writeHead(ctx, status, headers);
  if (body.length <= ONE_WRITE_BYTES) ctx.outgoing.end(bufferOf(body).toString('latin1'), 'latin1');
  else ctx.outgoing.end(body);
  ctx.permit?.release(costOfBytes(body.length));
}

export function sendEmpty(ctx: RequestContext, status: number, headers: FlatHeaders): void {
  // Otherwise Node would send an empty chunked body.
  if (status !== 204 && status !== 304 && ctx.method !== 'HEAD') headers.push('Content-Length', '0');
  writeHead(ctx, status, headers);
  ctx.outgoing.end();
}

/** Begins a streamed response. For HTTP/1.0, it ends with the connection. */
export function sendHead(ctx: RequestContext, status: number, headers: FlatHeaders): void {
  prepareHead(ctx, status, headers);
  ctx.outgoing.flushHeaders();
}

/** Fixes the head of a streamed response, which leaves only with `flushHeaders`. No error can replace it any more. */
export function prepareHead(ctx: RequestContext, status: number, headers: FlatHeaders): void {
  ctx.outgoing.shouldKeepAlive &&= ctx.isHttp11;
  writeHead(ctx, status, headers);
  ctx.permit?.release();
}

/** Decides whether the connection stays open, and exposes the response with all its headers to an allowed web page. */
function writeHead(ctx: RequestContext, status: number, headers: FlatHeaders): void {
  const { outgoing, connection, allowedOrigin } = ctx;
  // Node's own `Date` is cached, and could be earlier than `Last-Modified`.
  headers.push('Date', httpDate(connection.wallMs()));
  if (allowedOrigin !== undefined) {
    const exposed = [...new Set(headers.filter((_, index) => index % 2 === 0))].join(', ');
    headers.push('Access-Control-Allow-Origin', allowedOrigin, 'Access-Control-Expose-Headers', exposed);
  }
  outgoing.shouldKeepAlive &&= connection.mayStayOpen;
  // In HTTP/1.0, Node would close the connection after any response without a length, even a 204.
  if (outgoing.shouldKeepAlive && !ctx.isHttp11) headers.push('Connection', 'keep-alive');
  // By default, Node would keep the reason phrase of a head that it has rejected.
  outgoing.writeHead(status, STATUS_CODES[status], headers);
}

export function sendJson(ctx: RequestContext, headers: FlatHeaders, value: unknown): void {
  headers.push('Content-Type', JSON_TYPE);
  sendBytes(ctx, 200, headers, Buffer.from(JSON.stringify(value)));
}

/** Responds with the problem document. Closes the connection if much of the request's body is unread. */
export function sendProblem(ctx: RequestContext, error: StoreError, headers: FlatHeaders): void {
  if (ctx.outgoing.headersSent) return void ctx.socket.destroy();
  const { status } = PROBLEMS[error.code];
  closeIfUnread(ctx, status);
  sendBytes(ctx, status, [...headers, ...problemHeaders(error)], Buffer.from(problemText(error, ctx.path)));
}

/** Programs send `Bearer`; browsers ask their user for `Basic` credentials. */
const CHALLENGES = [
  'WWW-Authenticate',
  'Bearer realm="quorate"',
  'WWW-Authenticate',
  'Basic realm="quorate: any user, and a token as password"',
];

function problemHeaders(error: StoreError): FlatHeaders {
  const headers = ['Content-Type', PROBLEM_TYPE];
  const retryAfter = retryAfterS(error);
  if (retryAfter !== undefined) headers.push('Retry-After', String(retryAfter));
  if (error.details.epoch !== undefined) headers.push('Quorate-Epoch', String(error.details.epoch));
  if (error.code === 'unauthorized') headers.push(...CHALLENGES);
  return headers;
}

/** Call it before the response to an error: closes the connection after a request that is too large, or mostly unread. */
function closeIfUnread(ctx: RequestContext, status: number): void {
  const isTooLarge = status === PROBLEMS['value-too-large'].status || status === PROBLEMS['headers-too-large'].status;
  if (isTooLarge || hasUnreadBody(ctx)) ctx.outgoing.shouldKeepAlive = false;
}

function hasUnreadBody(ctx: RequestContext): boolean {
  if (ctx.incoming.complete || !ctx.hasBody) return false;
  const { contentLength, transferEncoding } = ctx.headers;
  return transferEncoding !== undefined || Number(contentLength) > UNREAD_BYTES_MAX;
}

interface ProblemKind {
  readonly status: number;
  readonly title: string;
  /** Whether the same request may succeed later, unless the error itself says so. */
  readonly retryable: boolean;
}

export const PROBLEMS: Readonly<Record<ErrorCode, ProblemKind>> = {
  'bad-parameter': { status: 400, title: 'Bad query parameter', retryable: false },
  'bad-key': { status: 400, title: 'Bad key', retryable: false },
  'bad-bucket': { status: 400, title: 'Bad bucket name', retryable: false },
  'bad-context': { status: 400, title: 'Bad causal context', retryable: false },
  'bad-header': { status: 400, title: 'Bad request head', retryable: false },
  'bad-body': { status: 400, title: 'Bad request body', retryable: false },
  'request-timeout': { status: 408, title: 'Request timeout', retryable: true },
  'not-supported': { status: 400, title: 'Not supported yet', retryable: false },
  'not-found': { status: 404, title: 'Not found', retryable: false },
  'method-not-allowed': { status: 405, title: 'Method not allowed', retryable: false },
  'not-acceptable': { status: 406, title: 'No acceptable representation', retryable: false },
  'value-too-large': { status: 413, title: 'Value too large', retryable: false },
  'key-too-long': { status: 414, title: 'Key too long', retryable: false },
  'headers-too-large': { status: 431, title: 'Request line and headers too large', retryable: false },
  'unsupported-encoding': { status: 415, title: 'Content encodings are not supported', retryable: false },
  'unsupported-transfer-coding': { status: 501, title: 'Transfer coding not supported', retryable: false },
  'unsupported-media-type': { status: 415, title: 'Unsupported media type', retryable: false },
  unauthorized: { status: 401, title: 'A token is needed', retryable: false },
  forbidden: { status: 403, title: 'Forbidden', retryable: false },
  'forbidden-origin': { status: 403, title: 'Forbidden origin', retryable: false },
  'https-required': { status: 400, title: 'HTTPS is required', retryable: false },
  'forbidden-host': { status: 403, title: 'Forbidden host', retryable: false },
  'conditional-unsupported': { status: 409, title: 'Conditional writes are not supported', retryable: false },
  'idempotency-mismatch': { status: 409, title: 'Idempotency key used for another request', retryable: false },
  'quota-exceeded': { status: 409, title: 'Bucket quota exceeded', retryable: false },
  'sibling-limit': { status: 409, title: 'Too many siblings', retryable: false },
  'wrong-type': { status: 409, title: 'The key holds another type', retryable: false },
  conflict: { status: 409, title: 'Conflict', retryable: false },
  'precondition-failed': { status: 412, title: 'Precondition failed', retryable: false },
  'patch-failed': { status: 409, title: 'The patch does not apply', retryable: false },
  overloaded: { status: 429, title: 'Overloaded', retryable: true },
  'not-ready': { status: 503, title: 'Not ready', retryable: true },
  'no-leader': { status: 503, title: 'No metadata leader', retryable: true },
  'clock-skew': { status: 503, title: 'Clock skew', retryable: true },
  'quorum-impossible': { status: 503, title: 'Quorum impossible', retryable: true },
  'quorum-not-met': { status: 504, title: 'Write quorum not met', retryable: true },
  'deadline-exceeded': { status: 504, title: 'Deadline exceeded', retryable: true },
  'disk-full': { status: 507, title: 'Disk full', retryable: true },
  'storage-failed': { status: 500, title: 'Storage failed', retryable: false },
  internal: { status: 500, title: 'Internal error', retryable: false },
};

export const PROBLEM_TYPE = 'application/problem+json';

/** Codes whose response always has a `Retry-After`; their errors may set another time. */
const RETRY_AFTER_S: Partial<Record<ErrorCode, number>> = { overloaded: 1, 'not-ready': 1, 'no-leader': 1 };

export function retryAfterS(error: StoreError): number | undefined {
  return error.details.retryAfterS ?? RETRY_AFTER_S[error.code];
}

/** A {@link StoreError} without the stack trace, whose cost the most frequent error, 404, avoids. */
export type ProblemFacts = Pick<StoreError, 'code' | 'message' | 'details'>;

/** The problem document (RFC 9457). `instance` is the request's path, undefined if it could not be read. */
export function problemText(error: ProblemFacts, instance: string | undefined): string {
  const { title, status } = PROBLEMS[error.code];
  const head = { type: 'about:blank', title, status, code: error.code, detail: error.message, instance };
  return JSON.stringify(Object.assign(head, problemFields(error)));
}

/** What a problem document and the error of a batch's item both have. */
export function problemFields(error: ProblemFacts) {
  const kind = PROBLEMS[error.code];
  const { required, acked, failed, pending, owners, linearizable } = error.details;
  const { outcome, retryable, epoch, field, item, operation, present, explain } = error.details;
  return {
    title: kind.title,
    code: error.code,
    detail: error.message,
    field,
    item,
    operation,
    required,
    acked,
    failed,
    pending,
    owners,
    linearizable,
    outcome,
    retryable: retryable ?? kind.retryable,
    epoch,
    present,
    explain,
  };
}

/** A complete response, for a connection whose request could not be parsed. It is the connection's last. */
export function rawProblemResponse(error: StoreError): string {
  const body = problemText(error, undefined);
  const { status, title } = PROBLEMS[error.code];
  const retryAfter = retryAfterS(error);
  const head = [
    `HTTP/1.1 ${status} ${title}`,
    `Content-Type: ${PROBLEM_TYPE}`,
    `Content-Length: ${Buffer.byteLength(body)}`,
    'Cache-Control: no-cache',
    'X-Content-Type-Options: nosniff',
    'Connection: close',
    ...(retryAfter === undefined ? [] : [`Retry-After: ${retryAfter}`]),
    ...(error.code === 'method-not-allowed' ? [`Allow: ${METHODS.join(', ')}`] : []),
  ];
  return `${head.join('\r\n')}\r\n\r\n${body}`;
}

export const errorEvent = (problem: string): string => `event: error\ndata: ${problem}\n\n`;

/**
 * Sends a temporary error to a browser's `EventSource` as an event, since it never reconnects after a status other than
 * 200. Returns false for all other requests and errors.
 */
export function sendErrorEvent(ctx: RequestContext, error: StoreError, headers: FlatHeaders): boolean {
  const { method, path, area, outgoing } = ctx;
  const { status } = PROBLEMS[error.code];
  const isTransient = status >= 500 || status === PROBLEMS.overloaded.status;
  if (!isTransient || method !== 'GET' || area !== 'feed' || outgoing.headersSent) return false;
  if (feedType(ctx.headers.accept) !== EVENTS_TYPE) return false;
  const retryMs = 1000 * (retryAfterS(error) ?? 1);
  const body = `retry: ${retryMs}\n${errorEvent(problemText(error, path))}`;
  sendBytes(ctx, 200, [...headers, 'Content-Type', withCharset(EVENTS_TYPE), 'Vary', 'Accept'], Buffer.from(body));
  return true;
}
