import type { MiddlewareHandler } from 'hono';
import { createMiddleware } from 'hono/factory';
import type { Permission } from '../../core/access/access-rules.ts';
import type { Environment } from '../environment.ts';
import { ClientGone } from '../request/request-body.ts';
import type { RequestContext } from '../request/request-context.ts';
import { isDataArea } from '../request/request-target.ts';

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
    const admission = ctx.area === 'other' ? undefined : http.admit(isDataArea(ctx.area));
    if (admission !== undefined) await waitForTurn(c.env, admission);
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

/** The request's body is not read meanwhile. */
async function waitForTurn({ http, ctx }: Environment['Bindings'], admission: Promise<void>): Promise<void> {
  const failed = new Promise<never>((_, reject) => {
    ctx.failBody = reject;
    if (ctx.bodyFailure !== undefined) reject(ctx.bodyFailure);
  });
  await Promise.race([admission, failed]);
  ctx.failBody = undefined;
  if (ctx.socket.destroyed) throw new ClientGone();
  http.recheckPermission(ctx);
}
