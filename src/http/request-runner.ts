import type { RequestFate, RequestKind } from '../admin/request-history.ts';
import { jsonValue } from '../client/json-value.ts';
import { PreconditionFailed } from '../coordinator/linearizable/requests.ts';
import type { Need } from '../core/access/access-rules.ts';
import { InvariantViolation } from '../core/invariant.ts';
import { StoreError } from '../errors.ts';
import { type FlatHeaders, sendEmpty, sendErrorEvent, sendProblem } from './answer.ts';
import type { Edge } from './edge.ts';
import type { Exchange } from './exchange.ts';
import { fencingHeaders } from './kv-answer.ts';
import { versionFields } from './representations.ts';
import { ClientGone } from './request-body.ts';
import { isKnownHeader, readHeaders, traceparentOf } from './request-headers.ts';
import { BATCH_PREFIX, isForData, KV_PREFIX, namesKey, TYPES_PREFIX } from './request-target.ts';

/** Serves one request: sends its response, or rejects. */
export type Handler = (exchange: Exchange) => Promise<void>;

/** A method of a path, with the right that it needs. */
export interface Route {
  /** The right that the request needs. `token`: any valid token. `nothing`: no token. Errors: those of an invalid path or query. */
  readonly needs: ((exchange: Exchange) => Need) | 'token' | 'nothing';
  readonly serve: Handler;
}

/** Finds the route of a request. Errors: `not-found`, `method-not-allowed`. */
export type Router = (exchange: Exchange) => Route;

/** The length of a request line beside its method and target: two spaces, the version and the line break. */
const LINE_EXTRA_BYTES = '  HTTP/1.1\r\n'.length;

/** Runs the request's handler, and turns everything that it throws into a response. Every request ends in {@link finish}, once. */
export function run(edge: Edge, exchange: Exchange, routeOf: Router): void {
  edge.inFlight++;
  try {
    checkHead(edge, exchange);
    // Browsers send no token with a CORS preflight. If one is refused, no page learns the reason.
    const served = isPreflight(exchange)
      ? answerPreflight(edge, exchange)
      : admitAndServe(edge, exchange, routeOf(exchange));
    served.then(
      () => finish(edge, exchange, exchange.outgoing.statusCode),
      (error: unknown) => fail(edge, exchange, error),
    );
  } catch (error) {
    // The error may be in the head, but an allowed web page must still be able to read the response.
    exchange.allowedOrigin ??= allowedOriginOf(edge, exchange);
    // Asynchronously: the end of one request begins the next on its connection, and many may be refused in a row.
    queueMicrotask(() => fail(edge, exchange, error));
  }
}

/** Authenticates and authorizes the request before anything else is done for the client. Errors: `unauthorized`, `forbidden`, `overloaded`. */
function admitAndServe(edge: Edge, exchange: Exchange, { needs, serve }: Route): Promise<void> {
  if (needs !== 'nothing' && edge.guard !== undefined) {
    exchange.needOf = needs === 'token' ? undefined : () => needs(exchange);
    edge.guard.check(exchange, exchange.needOf);
  }
  // Health checks and metrics are served even during an overload.
  const admission = exchange.path.startsWith('/v1') ? edge.admit(isForData(exchange.path)) : undefined;
  return admission === undefined ? serve(exchange) : serveWhenAdmitted(edge, admission, exchange, serve);
}

/** Serves a request that has to wait. Its body is not read before that. */
async function serveWhenAdmitted(
  edge: Edge,
  admission: Promise<void>,
  exchange: Exchange,
  handler: Handler,
): Promise<void> {
  const failed = new Promise<never>((_, reject) => {
    exchange.failBody = reject;
  });
  await Promise.race([admission, failed]);
  exchange.failBody = undefined;
  if (exchange.incoming.socket.destroyed) throw new ClientGone();
  edge.requireRight(exchange);
  return handler(exchange);
}

/** Validates the head. Errors: those of an invalid head. */
function checkHead(edge: Edge, exchange: Exchange): void {
  const { incoming, method } = exchange;
  exchange.headers = readHeaders(incoming.rawHeaders, method.length + exchange.targetBytes + LINE_EXTRA_BYTES);
  const { host, contentRange, transferEncoding } = exchange.headers;
  if (host === undefined && incoming.httpVersion === '1.1') {
    throw new StoreError('bad-header', 'Host is missing', { field: 'Host' });
  }
  exchange.allowedOrigin = edge.pages.check(exchange, edge.isSecured);
  if (contentRange !== undefined) {
    throw new StoreError('bad-header', 'partial bodies are not supported', { field: 'Content-Range' });
  }
  if (transferEncoding !== undefined && transferEncoding !== 'chunked') refuseCodings(transferEncoding);
}

function fail(edge: Edge, exchange: Exchange, error: unknown): void {
  if (error instanceof ClientGone) return finish(edge, exchange, 0);
  const { method } = exchange;
  answer(edge, exchange, asStoreError(edge, exchange, error, method === 'GET' || method === 'HEAD'));
  finish(edge, exchange, exchange.outgoing.statusCode);
}

/** Converts anything that was thrown while a request, or an item of it, was served into the client's error. */
export function asStoreError(edge: Edge, exchange: Exchange, error: unknown, isRead: boolean): StoreError {
  const known = error instanceof StoreError ? asNotReady(edge, error, isRead) : unexpected(edge, exchange, error);
  return isRead || !isForData(exchange.path) ? known : withOutcome(known);
}

/**
 * Adds the outcome to errors of writes. A write that was begun has one already. One that fails before that was not applied, unless the error is a
 * bug, which may have happened later.
 */
function withOutcome(error: StoreError): StoreError {
  const { code, message, details } = error;
  if (details.outcome !== undefined) return error;
  const outcome = code === 'internal' ? 'unknown' : 'not_applied';
  return new StoreError(code, message, { ...details, outcome }, { cause: error });
}

/** Shortly after its start a node has not connected to the others yet. Errors that follow from that become `not-ready`, so that clients retry. */
function asNotReady(edge: Edge, error: StoreError, isRead: boolean): StoreError {
  const isLateRead = error.code === 'deadline-exceeded' && isRead;
  const missing = isLateRead || error.code === 'quorum-impossible' ? edge.notReady() : undefined;
  return missing === undefined ? error : new StoreError('not-ready', `${missing}: ${error.message}`, error.details);
}

/** Reports a broken invariant to the client, and then ends the process: continuing could make it worse. */
function unexpected(edge: Edge, { method, path, headers }: Exchange, error: unknown): StoreError {
  if (error instanceof InvariantViolation) {
    queueMicrotask(() => {
      throw error;
    });
  }
  const traceparent = traceparentOf(headers);
  edge.options.logger.error({ err: error, method, path, traceparent }, 'a request failed unexpectedly');
  return new StoreError('internal', 'the node could not serve this request; its log says why');
}

/** Programs send `Bearer`; browsers ask their user for `Basic` credentials. */
const CHALLENGES = [
  'WWW-Authenticate',
  'Bearer realm="quorate"',
  'WWW-Authenticate',
  'Basic realm="quorate: any user, and a token as password"',
];

function answer(edge: Edge, exchange: Exchange, error: StoreError): void {
  edge.metrics.refused(error.code);
  const headers = edge.newHeaders();
  if (sendErrorEvent(exchange, error, headers)) return;
  if (error.details.epoch !== undefined) headers.push('Quorate-Epoch', String(error.details.epoch));
  if (exchange.allow !== undefined) headers.push('Allow', exchange.allow);
  if (error.code === 'unauthorized') headers.push(...CHALLENGES);
  if (error instanceof PreconditionFailed && error.present !== undefined)
    headers.push(...fencingHeaders(edge, error.present));
  try {
    sendProblem(exchange, withPresent(edge, exchange, error), headers);
  } catch (cause) {
    const traceparent = traceparentOf(exchange.headers);
    edge.options.logger.error({ err: cause, code: error.code, traceparent }, 'an error could not be answered');
    exchange.incoming.socket.destroy();
  }
}

/** Adds the present value for a client that has asked for it, and may still see it. */
function withPresent(edge: Edge, exchange: Exchange, error: StoreError): StoreError {
  if (!(error instanceof PreconditionFailed) || error.present === undefined || !error.returnsValue) return error;
  if (edge.guard?.refusal(exchange) !== undefined) return error;
  const { code, message, details, present } = error;
  return new StoreError(code, message, { ...details, present: versionFields(present, jsonValue) });
}

function finish(edge: Edge, exchange: Exchange, status: number): void {
  const nowMs = edge.options.clock.monotonicMs();
  const tookMs = nowMs - exchange.startedMs;
  edge.metrics.count(exchange.method, status, tookMs);
  const kind = kindOf(exchange, status);
  if (kind !== undefined) edge.api.requests.count(kind, fateOf(status), tookMs, nowMs);
  edge.inFlight--;
  edge.concurrency.admitWaiting();
  exchange.connection.next();
}

/**
 * The kind of request for the statistics. Listings take as long as they are, and the items of a batch are counted individually. A batch that was
 * refused as a whole has none.
 */
function kindOf({ method, path }: Exchange, status: number): RequestKind | undefined {
  if (path.startsWith(KV_PREFIX) || path.startsWith(TYPES_PREFIX)) {
    if (method === 'PUT' || method === 'DELETE' || method === 'POST') return 'writes';
    return (method === 'GET' || method === 'HEAD') && namesKey(path) ? 'reads' : undefined;
  }
  return path.startsWith(BATCH_PREFIX) && isOfStore(status) ? 'writes' : undefined;
}

/** Whether the response is an error of the store: it failed, or was overloaded. Other errors are the request's own. */
const isOfStore = (status: number): boolean => status >= 500 || status === 429;

export function fateOf(status: number): RequestFate {
  if (status === 429 || status === 504) return 'missed';
  return isOfStore(status) ? 'failed' : 'served';
}

/**
 * Refuses transfer codings (RFC 9112 6.1 and 6.3). Errors: `unsupported-transfer-coding`; `bad-header` if the codings leave the end of the body
 * undefined.
 */
function refuseCodings(transferEncoding: string): void {
  const codings = transferEncoding.toLowerCase().split(/\s*,\s*/);
  const field = 'Transfer-Encoding';
  if (codings.at(-1) !== 'chunked') throw new StoreError('bad-header', `${field} must end with chunked`, { field });
  if (codings.length > 1) throw new StoreError('unsupported-transfer-coding', 'only chunked is supported', { field });
}

export function methodNotAllowed(exchange: Exchange, allow: string): StoreError {
  exchange.allow = allow;
  return new StoreError('method-not-allowed', `expected ${allow}, not ${exchange.method}`);
}

/** Call it for methods without a body. Errors: `bad-body`. */
export function refuseBody(exchange: Exchange): void {
  if (exchange.hasBody) throw new StoreError('bad-body', `${exchange.method} takes no body here`);
}

/** CORS (Fetch standard): preflight requests, and the response headers for web pages from other origins. */

const METHODS = 'GET, HEAD, PUT, POST, DELETE';
/** How long browsers cache the preflight's result. */
const MAX_AGE_S = 600;

/** Whether this is a CORS preflight, from a page that is allowed to call. */
function isPreflight({ method, allowedOrigin, incoming }: Exchange): boolean {
  return (
    method === 'OPTIONS' &&
    allowedOrigin !== undefined &&
    incoming.headers['access-control-request-method'] !== undefined
  );
}

/** The page's origin, if it is allowed, of a request whose head is invalid. */
function allowedOriginOf({ pages }: Edge, { incoming }: Exchange): string | undefined {
  const { origin } = incoming.headers;
  return origin !== undefined && pages.origins.has(origin) ? origin : undefined;
}

async function answerPreflight(edge: Edge, exchange: Exchange): Promise<void> {
  const headers: FlatHeaders = edge.newHeaders();
  headers.push('Access-Control-Allow-Methods', METHODS, 'Access-Control-Max-Age', String(MAX_AGE_S));
  const asked = String(exchange.incoming.headers['access-control-request-headers'] ?? '').split(/[\s,]+/);
  const allowed = asked.filter((name) => mayBeSent(name.toLowerCase()));
  if (allowed.length > 0) headers.push('Access-Control-Allow-Headers', allowed.join(', '));
  sendEmpty(exchange, 204, headers);
}

/** Pages that trace their requests send `tracestate` with `traceparent`. */
function mayBeSent(name: string): boolean {
  return isKnownHeader(name) || name === 'tracestate';
}
