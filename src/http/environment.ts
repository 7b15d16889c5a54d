import { RESPONSE_ALREADY_SENT } from '@hono/node-server/utils/response';
import type { Handler } from 'hono';
import type { HttpContext } from './http-context.ts';
import type { RequestContext } from './request/request-context.ts';

/** What routes get as `c.env`. They read bodies through `ctx`, because `c.req` would bypass the node's limits. */
export interface Environment {
  Bindings: { readonly http: HttpContext; readonly ctx: RequestContext };
}

/** A route's handler that writes its response to `ctx.outgoing`, instead of returning a `Response`. */
export function nodeHandler(serve: (http: HttpContext, ctx: RequestContext) => Promise<void>): Handler<Environment> {
  return ({ env }) => serve(env.http, env.ctx).then(() => RESPONSE_ALREADY_SENT);
}
