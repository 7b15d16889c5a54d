import type { Handler } from 'hono';
import type { HttpContext } from './http-context.ts';
import type { RequestContext } from './request/request-context.ts';

/**
 * What routes get as `c.env`. Three names recur in all of them:
 *
 * - `c` is Hono's context of one request. Operators' routes take validated input from it, and return `c.json(...)`.
 * - `http` is what all requests of the node share: the store's API, tokens, limits and metrics.
 * - `ctx` is this request as it was sent, with Node's streams. Routes read query, headers and body through it, under
 *   the node's limits: `c.req` has none of them. Routes of keys also respond through it, so they need no `c`.
 */
export interface Environment {
  Bindings: { readonly http: HttpContext; readonly ctx: RequestContext };
}

/** What a handler returns to Hono once it has written its response to `ctx.outgoing`. */
export const RESPONSE_ALREADY_SENT = new Response();

/** A route's handler that writes its response to `ctx.outgoing`, instead of returning a `Response`. */
export function nodeHandler(serve: (http: HttpContext, ctx: RequestContext) => Promise<void>): Handler<Environment> {
  return ({ env }) => serve(env.http, env.ctx).then(() => RESPONSE_ALREADY_SENT);
}
