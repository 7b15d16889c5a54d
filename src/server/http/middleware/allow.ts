import type { MiddlewareHandler } from 'hono';
import { createMiddleware } from 'hono/factory';
import type { Permission } from '../../../core/access/access-rules.ts';
import type { Environment } from '../environment.ts';
import type { RequestContext } from '../request/request-context.ts';

/** `access`: to manage tokens. `token`: any valid token. `nothing`: no token. */
export type Right = 'admin' | 'access' | 'metrics' | 'token' | 'nothing';

/** The permission for the keys that a request names. Errors: those of an invalid path or query. */
export type KeyRight = (ctx: RequestContext) => Permission;

/**
 * The first middleware of every route: checks the token, and then the limit on concurrent requests. A token that was
 * revoked while its request was served gets no data. Errors: `unauthorized`, `forbidden`, `overloaded`.
 */
export function allow(right: Right | KeyRight): MiddlewareHandler<Environment> & { readonly right: Right | KeyRight } {
  const middleware = createMiddleware<Environment>(async (c, next) => {
    const { http, ctx } = c.env;
    if (http.guard !== undefined && right !== 'nothing') {
      if (right !== 'token') ctx.permissionOf = () => (typeof right === 'function' ? right(ctx) : { kind: right });
      http.guard.check(ctx, ctx.permissionOf);
    }
    // Health checks and metrics are served even during an overload.
    if (ctx.area !== 'other') http.makeRoom();
    await next();
    const rejection = http.guard?.rejection(ctx);
    if (rejection === undefined || c.res.body === null) return;
    const { body } = c.res;
    c.res = undefined;
    await body.cancel();
    throw rejection;
  });
  return Object.assign(middleware, { right });
}
