import type { Hono } from 'hono';
import type { RequestKind, RequestOutcome } from '../../admin/request-history.ts';
import type { Environment } from './environment.ts';
import type { HttpContext } from './http-context.ts';
import type { RequestContext } from './request/request-context.ts';
import { countRequest } from './request-load.ts';
import { onError } from './response/error-response.ts';
import { METHODS } from './response/representations.ts';

/**
 * Hono needs only the method of a `Request`: the path and all else come from `ctx`. So requests share these. One of
 * their own would take time, and could not express every target, host and method that needs a response.
 */
const requestWith = (method: string): Request => new Request('http://localhost/', { method });
const REQUESTS = new Map([...METHODS, 'OPTIONS'].map((method) => [method, requestWith(method)]));
const UNSUPPORTED = requestWith('UNSUPPORTED');

/** Passes a request to the application, which sends the response. Every request ends in {@link finish}, once. */
export async function run(app: Hono<Environment>, http: HttpContext, ctx: RequestContext): Promise<void> {
  const env = { http, ctx };
  http.inFlight++;
  try {
    await app.fetch(REQUESTS.get(ctx.method) ?? UNSUPPORTED, env);
  } catch (thrown) {
    // Hono handles only instances of `Error`.
    onError(thrown, { env });
  }
  finish(http, ctx);
}

function finish(http: HttpContext, ctx: RequestContext): void {
  const status = ctx.isAbandoned ? 0 : ctx.outgoing.statusCode;
  const nowMs = http.options.clock.monotonicMs();
  const tookMs = nowMs - ctx.startedMs;
  http.metrics.count(ctx.method, status, tookMs);
  const kind = kindOf(ctx, status);
  for (let left = ctx.standsFor?.count ?? 1; kind !== undefined && left > 0; left--)
    http.api.requests.count(kind, outcomeOf(status), tookMs, nowMs);
  countRequest(http, ctx, status, nowMs);
  http.inFlight--;
  http.setAwaitsClient(ctx, false);
  // A quick failure says nothing about how long requests take.
  if (status >= 200 && status < 400) ctx.permit?.end();
  else ctx.permit?.release();
  ctx.connection.next();
}

/** For the statistics. Feeds and reads of collections do not count. Batches count by item, unless rejected whole. */
function kindOf({ method, area, standsFor, keysInBody }: RequestContext, status: number): RequestKind | undefined {
  if (area === 'kv' || area === 'types') {
    if (method === 'PUT' || method === 'DELETE' || method === 'POST' || method === 'PATCH') return 'writes';
    return method === 'GET' || method === 'HEAD' ? 'reads' : undefined;
  }
  if (area === 'collections') return method === 'PUT' || method === 'POST' ? 'writes' : undefined;
  if (area === 'transaction' && method === 'POST')
    return keysInBody?.every(({ isWrite }) => !isWrite) ? 'reads' : 'writes';
  return area === 'batch' && isStoreFailure(status) ? (standsFor?.kind ?? 'writes') : undefined;
}

/** Whether the response is an error of the store: it failed, or was overloaded. Other errors are the request's own. */
const isStoreFailure = (status: number): boolean => status >= 500 || status === 429;

export function outcomeOf(status: number): RequestOutcome {
  if (status === 429 || status === 504) return 'missed';
  return isStoreFailure(status) ? 'failed' : 'served';
}
