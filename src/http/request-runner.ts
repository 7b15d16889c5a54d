import type { RequestKind, RequestOutcome } from '../admin/request-history.ts';
import { StoreError } from '../contracts/errors.ts';
import type { Permission } from '../core/access/access-rules.ts';
import { InvariantViolation } from '../core/invariant.ts';
import { jsonValue } from '../encoding/json-value.ts';
import { PreconditionFailed } from '../features/linearizable/requests/requests.ts';
import { fencingHeaders } from './data/kv-response.ts';
import type { HttpContext } from './http-context.ts';
import { FEED_HEAD_BYTES_MAX, HEAD_BYTES_MAX } from './http-limits.ts';
import { ClientGone } from './request/request-body.ts';
import type { RequestContext } from './request/request-context.ts';
import {
  badHeader,
  isKnownHeader,
  type RequestHeaders,
  readHeaders,
  traceparentOf,
} from './request/request-headers.ts';
import {
  BATCH_PREFIX,
  COLLECTIONS_PREFIX,
  FEED_PREFIX,
  isDataPath,
  KV_PREFIX,
  namesKey,
  TYPES_PREFIX,
} from './request/request-target.ts';
import { versionFields } from './response/representations.ts';
import { type FlatHeaders, sendEmpty, sendErrorEvent, sendProblem } from './response/response.ts';

export type Handler = (ctx: RequestContext) => Promise<void>;

export interface Route {
  /** `token`: any valid token. Errors: those of an invalid path or query. */
  readonly permission: ((ctx: RequestContext) => Permission) | 'token';
  readonly serve: Handler;
}

/** Finds the route of a request. Errors: `not-found`, `method-not-allowed`. */
export type Router = (ctx: RequestContext) => Route;

/** The length of a request line beside its method and target: two spaces, the version and the line break. */
const LINE_EXTRA_BYTES = '  HTTP/1.1\r\n'.length;

/** Runs the handler, and turns whatever it throws into a response. Every request ends in {@link finish}, once. */
export function run(http: HttpContext, ctx: RequestContext, handler: Handler): void {
  http.inFlight++;
  try {
    checkHead(http, ctx);
    // Browsers send no token with a CORS preflight. If one is rejected, no page learns the reason.
    const served = isPreflight(ctx) ? servePreflight(http, ctx) : handler(ctx);
    served.then(
      () => finish(http, ctx, ctx.outgoing.statusCode),
      (error: unknown) => fail(http, ctx, error),
    );
  } catch (error) {
    // The error may be in the head, but an allowed web page must still be able to read the response.
    ctx.allowedOrigin ??= allowedOriginOf(http, ctx);
    fail(http, ctx, error);
  }
}

/** Serves the routes of keys, with what middleware does for the admin routes. */
export function guarded(http: HttpContext, routeOf: Router): Handler {
  return (ctx) => admitAndServe(http, ctx, routeOf(ctx));
}

/** Authorizes the request before any other work. Errors: `unauthorized`, `forbidden`, `overloaded`. */
function admitAndServe(http: HttpContext, ctx: RequestContext, { permission, serve }: Route): Promise<void> {
  if (http.guard !== undefined) {
    ctx.permissionOf = permission === 'token' ? undefined : () => permission(ctx);
    http.guard.check(ctx, ctx.permissionOf);
  }
  const admission = http.admit(isDataPath(ctx.path));
  return admission === undefined ? serve(ctx) : serveWhenAdmitted(http, admission, ctx, serve);
}

/** Serves a request that has to wait. Its body is not read before that. */
async function serveWhenAdmitted(
  http: HttpContext,
  admission: Promise<void>,
  ctx: RequestContext,
  handler: Handler,
): Promise<void> {
  const failed = new Promise<never>((_, reject) => {
    ctx.failBody = reject;
    if (ctx.bodyFailure !== undefined) reject(ctx.bodyFailure);
  });
  await Promise.race([admission, failed]);
  ctx.failBody = undefined;
  if (ctx.socket.destroyed) throw new ClientGone();
  http.recheckPermission(ctx);
  return handler(ctx);
}

/** Errors: those of an invalid head. */
function checkHead(http: HttpContext, ctx: RequestContext): void {
  const { incoming, method } = ctx;
  const bytesMax = ctx.path.startsWith(FEED_PREFIX) ? FEED_HEAD_BYTES_MAX : HEAD_BYTES_MAX;
  const lineBytes = method.length + (incoming.url ?? '').length + LINE_EXTRA_BYTES;
  ctx.headers = readHeaders(incoming.rawHeaders, lineBytes, bytesMax);
  // RFC 9110 allows omitting `100 Continue` if there is no body, but Java's clients then hang or throw.
  if (!ctx.hasBody) ctx.sendContinue();
  const { host, contentRange, transferEncoding } = ctx.headers;
  // A proxy may disagree on where such a request ends (RFC 9112 6.1).
  if (transferEncoding !== undefined && !(ctx.isHttp11 && transferEncoding.toLowerCase() === 'chunked'))
    ctx.outgoing.shouldKeepAlive = false;
  if (host === undefined && ctx.isHttp11) throw badHeader('Host', 'Host is missing');
  ctx.allowedOrigin = http.originPolicy.check(ctx, http.isSecured);
  if (contentRange !== undefined) throw badHeader('Content-Range', 'partial bodies are not supported');
  if (transferEncoding !== undefined && transferEncoding !== 'chunked') rejectCodings(transferEncoding);
}

function fail(http: HttpContext, ctx: RequestContext, error: unknown): void {
  if (error instanceof ClientGone) return finish(http, ctx, 0);
  const { method } = ctx;
  respondWithError(http, ctx, asStoreError(http, ctx, error, method === 'GET' || method === 'HEAD'));
  finish(http, ctx, ctx.outgoing.statusCode);
}

interface FailedRequest extends Pick<RequestContext, 'method' | 'path'> {
  readonly headers: Pick<RequestHeaders, 'traceparent'>;
}

/** Converts anything that was thrown while a request, or an item of it, was served into the client's error. */
export function asStoreError(http: HttpContext, ctx: FailedRequest, error: unknown, isRead: boolean): StoreError {
  const known = error instanceof StoreError ? asNotReady(http, error, isRead) : unexpected(http, ctx, error);
  return isRead || !isDataPath(ctx.path) ? known : withOutcome(known);
}

/** Adds the outcome to a write's error if it has none: the write was never begun, unless the error is a bug. */
function withOutcome(error: StoreError): StoreError {
  const { code, message, details } = error;
  if (details.outcome !== undefined) return error;
  const outcome = code === 'internal' ? 'unknown' : 'not_applied';
  return new StoreError(code, message, { ...details, outcome }, { cause: error });
}

/** Turns errors from not being connected yet after a start into `not-ready`, so that clients retry. */
function asNotReady(http: HttpContext, error: StoreError, isRead: boolean): StoreError {
  const isLateRead = error.code === 'deadline-exceeded' && isRead;
  const missing = isLateRead || error.code === 'quorum-impossible' ? http.startupProblem() : undefined;
  return missing === undefined ? error : new StoreError('not-ready', `${missing}: ${error.message}`, error.details);
}

/** Reports a broken invariant to the client, and then ends the process: continuing could make it worse. */
function unexpected(http: HttpContext, { method, path, headers }: FailedRequest, error: unknown): StoreError {
  if (error instanceof InvariantViolation) {
    queueMicrotask(() => {
      throw error;
    });
  }
  const traceparent = traceparentOf(headers);
  http.options.logger.error({ err: error, method, path, traceparent }, 'a request failed unexpectedly');
  return new StoreError('internal', 'the node could not serve this request; its log says why');
}

function respondWithError(http: HttpContext, ctx: RequestContext, error: StoreError): void {
  http.metrics.countError(error.code);
  const headers = http.newHeaders();
  if (sendErrorEvent(ctx, error, headers)) return;
  if (ctx.allow !== undefined) headers.push('Allow', ctx.allow);
  if (error instanceof PreconditionFailed && error.current !== undefined)
    headers.push(...fencingHeaders(http, error.current));
  try {
    sendProblem(ctx, withCurrent(http, ctx, error), headers);
  } catch (cause) {
    const traceparent = traceparentOf(ctx.headers);
    http.options.logger.error({ err: cause, code: error.code, traceparent }, 'an error could not be answered');
    ctx.socket.destroy();
  }
}

/** Adds the current value for a client that has requested it, and may still see it. */
function withCurrent(http: HttpContext, ctx: RequestContext, error: StoreError): StoreError {
  if (!(error instanceof PreconditionFailed) || error.current === undefined || !error.returnsValue) return error;
  if (http.guard?.rejection(ctx) !== undefined) return error;
  const { code, message, details, current } = error;
  return new StoreError(code, message, { ...details, present: versionFields(current, jsonValue) });
}

function finish(http: HttpContext, ctx: RequestContext, status: number): void {
  const nowMs = http.options.clock.monotonicMs();
  const tookMs = nowMs - ctx.startedMs;
  http.metrics.count(ctx.method, status, tookMs);
  const kind = kindOf(ctx, status);
  if (kind !== undefined) http.api.requests.count(kind, outcomeOf(status), tookMs, nowMs);
  http.inFlight--;
  http.concurrency.admitWaiting();
  ctx.connection.next();
}

/** For the statistics. Listings and streams do not count. Batches count by item, unless all of it is rejected. */
function kindOf({ method, path }: RequestContext, status: number): RequestKind | undefined {
  if (path.startsWith(KV_PREFIX) || path.startsWith(TYPES_PREFIX)) {
    if (method === 'PUT' || method === 'DELETE' || method === 'POST' || method === 'PATCH') return 'writes';
    return (method === 'GET' || method === 'HEAD') && namesKey(path) ? 'reads' : undefined;
  }
  if (path.startsWith(COLLECTIONS_PREFIX)) return method === 'PUT' || method === 'POST' ? 'writes' : undefined;
  return path.startsWith(BATCH_PREFIX) && isStoreFailure(status) ? 'writes' : undefined;
}

/** Whether the response is an error of the store: it failed, or was overloaded. Other errors are the request's own. */
const isStoreFailure = (status: number): boolean => status >= 500 || status === 429;

export function outcomeOf(status: number): RequestOutcome {
  if (status === 429 || status === 504) return 'missed';
  return isStoreFailure(status) ? 'failed' : 'served';
}

/** RFC 9112 6.1 and 6.3. Errors: `unsupported-transfer-coding`; `bad-header` if the body's end is undefined. */
function rejectCodings(transferEncoding: string): void {
  const codings = transferEncoding.toLowerCase().split(/\s*,\s*/);
  const field = 'Transfer-Encoding';
  if (codings.at(-1) !== 'chunked') throw badHeader(field, `${field} must end with chunked`);
  if (codings.length > 1) throw new StoreError('unsupported-transfer-coding', 'only chunked is supported', { field });
}

export function methodNotAllowed(ctx: RequestContext, allow: string): StoreError {
  ctx.allow = allow;
  return new StoreError('method-not-allowed', `expected ${allow}, not ${ctx.method}`);
}

/** Call it for methods without a body. Errors: `bad-body`. */
export function rejectBody(ctx: RequestContext): void {
  if (ctx.hasBody) throw new StoreError('bad-body', `${ctx.method} takes no body here`);
}

const METHODS = 'GET, HEAD, PUT, POST, PATCH, DELETE';
const MAX_AGE_S = 600;

function isPreflight({ method, allowedOrigin, incoming }: RequestContext): boolean {
  return (
    method === 'OPTIONS' &&
    allowedOrigin !== undefined &&
    incoming.headers['access-control-request-method'] !== undefined
  );
}

/** The page's origin, if it is allowed, of a request whose head is invalid. */
function allowedOriginOf({ originPolicy }: HttpContext, { incoming }: RequestContext): string | undefined {
  const { origin } = incoming.headers;
  return origin !== undefined && originPolicy.origins.has(origin) ? origin : undefined;
}

async function servePreflight(http: HttpContext, ctx: RequestContext): Promise<void> {
  const headers: FlatHeaders = http.newHeaders();
  headers.push('Access-Control-Allow-Methods', METHODS, 'Access-Control-Max-Age', String(MAX_AGE_S));
  const requested = (ctx.incoming.headers['access-control-request-headers'] ?? '').split(/[\s,]+/);
  const allowed = requested.filter((name) => mayBeSent(name.toLowerCase()));
  if (allowed.length > 0) headers.push('Access-Control-Allow-Headers', allowed.join(', '));
  sendEmpty(ctx, 204, headers);
}

/** Pages that trace their requests send `tracestate` with `traceparent`. */
function mayBeSent(name: string): boolean {
  return isKnownHeader(name) || name === 'tracestate';
}
