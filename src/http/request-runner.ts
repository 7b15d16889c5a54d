import { getRequestListener } from '@hono/node-server';
import type { Hono } from 'hono';
import type { RequestKind, RequestOutcome } from '../admin/request-history.ts';
import type { Environment } from './environment.ts';
import type { HttpContext } from './http-context.ts';
import type { RequestContext } from './request/request-context.ts';
import { BATCH_PREFIX, COLLECTIONS_PREFIX, KV_PREFIX, TYPES_PREFIX } from './request/request-target.ts';
import { onError } from './response/error-response.ts';

/** Passes a request to the application. Every request ends in {@link finish}, once. */
export function run(app: Pick<Hono<Environment>, 'fetch'>, http: HttpContext, ctx: RequestContext): void {
  const env = { http, ctx };
  const listener = getRequestListener((request) => app.fetch(request, env), {
    // The node may run inside an application's tests, whose `Request` and `Response` must stay as they are.
    overrideGlobalObjects: false,
    // `Connection` handles unread bodies.
    autoCleanupIncoming: false,
    errorHandler: (error) => onError(error, { env }),
  });
  // The library rejects a target or host that no URL can have. Routes read both as they were sent, not the URL.
  ctx.incoming.url = '/';
  ctx.incoming.headers.host = 'localhost';
  http.inFlight++;
  void listener(ctx.incoming, ctx.outgoing).then(() => finish(http, ctx));
}

function finish(http: HttpContext, ctx: RequestContext): void {
  const status = ctx.isAbandoned ? 0 : ctx.outgoing.statusCode;
  const nowMs = http.options.clock.monotonicMs();
  const tookMs = nowMs - ctx.startedMs;
  http.metrics.count(ctx.method, status, tookMs);
  const kind = kindOf(ctx, status);
  if (kind !== undefined) http.api.requests.count(kind, outcomeOf(status), tookMs, nowMs);
  http.inFlight--;
  http.concurrency.admitWaiting();
  ctx.connection.next();
}

/** For the statistics. Feeds and reads of collections do not count. Batches count by item, unless rejected whole. */
function kindOf({ method, path }: RequestContext, status: number): RequestKind | undefined {
  if (path.startsWith(KV_PREFIX) || path.startsWith(TYPES_PREFIX)) {
    if (method === 'PUT' || method === 'DELETE' || method === 'POST' || method === 'PATCH') return 'writes';
    return method === 'GET' || method === 'HEAD' ? 'reads' : undefined;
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
