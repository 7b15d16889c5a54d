import type { Context } from 'hono';
import type { ErrorCode } from '../../contracts/errors.ts';
import type { Permission } from '../../core/access/access-rules.ts';
import type { Bearer } from '../../serving/guard.ts';
import type { HttpContext, HttpOptions } from '../http-context.ts';

/** What the admin routes get beside the `Request`. Any connection layer that supplies the bindings can serve them. */
export interface Environment {
  Bindings: {
    readonly http: HttpContext;
    readonly exchange: Exchange;
    /** Reads the body within the node's limits, which the methods of `Request` would bypass. */
    readonly readBody: () => Promise<Buffer>;
    /** The IP address of the client. */
    readonly clientAddress: string | undefined;
    /** The machine, if the request was sent to its shared address: then it concerns all processes there. */
    readonly machine: HttpOptions['machine'];
  };
  Variables: {
    /** The code of the problem that the response reports. */
    problem: ErrorCode | undefined;
  };
}

/** The facts about a request that a `Request` cannot carry. */
export interface Exchange extends Bearer {
  /** The path as it was sent. A URL resolves `..`, by which a request could evade rules that go by its path. */
  readonly path: string;
  /** The query as it was sent. A URL hides invalid bytes. */
  readonly query: string | undefined;
  /** The earliest time at which the client may have sent the latest part of the request. */
  readonly sentMs: number;
  /** Lets the connection layer end the request if its token loses this permission. */
  permissionOf: (() => Permission) | undefined;
}

export type AdminContext = Pick<Context<Environment>, 'env'>;

/** The rest of a change's timeout. Call it once the whole request has been read. Errors: not-ready. */
export function timeLeft({ env: { http, exchange } }: AdminContext, timeoutMs?: number): number {
  return http.timeLeft(exchange, timeoutMs ?? http.options.limits.requestTimeoutMs);
}

/** Makes a change of the cluster state within the request's timeout, and responds with 204. */
export async function agreed(
  c: AdminContext & { req: { valid(target: 'query'): { timeout?: number | undefined } } },
  change: (api: HttpContext['api'], leftMs: number) => Promise<void>,
): Promise<Response> {
  await change(c.env.http.api, timeLeft(c, c.req.valid('query').timeout));
  return new Response(null, { status: 204 });
}
