/** Middleware that decides whether a request may be served. */
import type { MiddlewareHandler } from 'hono';
import { createMiddleware } from 'hono/factory';
import { StoreError } from '../../contracts/errors.ts';
import type { Environment } from './environment.ts';

/** `access`: to manage tokens. `token`: any valid token. `nothing`: no token. */
export type Right = 'admin' | 'access' | 'metrics' | 'token' | 'nothing';

/**
 * The first middleware of every route: checks the token, and then the limit on concurrent requests. A token that was
 * revoked while its request was served gets no data. Errors: `unauthorized`, `forbidden`, `overloaded`.
 */
export function allow(right: Right): MiddlewareHandler<Environment> & { readonly right: Right } {
  const permissionOf = right === 'token' || right === 'nothing' ? undefined : () => ({ kind: right });
  const middleware = createMiddleware<Environment>(async (c, next) => {
    const { http, exchange } = c.env;
    if (right !== 'nothing') {
      exchange.permissionOf = permissionOf;
      http.guard?.check(exchange, permissionOf);
    }
    // Health checks and metrics are served even during an overload.
    if (c.req.path.startsWith('/v1')) await http.admit(/* isDataRequest */ false);
    await next();
    const { ok, body } = c.res;
    const rejection = ok && body !== null ? http.guard?.rejection(exchange) : undefined;
    if (rejection === undefined) return;
    c.res = undefined;
    await body?.cancel();
    throw rejection;
  });
  return Object.assign(middleware, { right });
}

/** Rejects requests about one node at an address that several nodes share. Errors: `conflict`. */
export const oneNode = createMiddleware<Environment>(async (c, next) => {
  if (c.env.machine === undefined) return next();
  const detail = 'this request is for one node, but several processes share this address: use the port of one';
  throw new StoreError('conflict', detail, { retryable: false });
});
