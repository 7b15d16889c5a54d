import type { Context } from 'hono';
import type { StoreApi } from '../../admin/api.ts';
import type { Environment } from '../environment.ts';

type AdminContext = Pick<Context<Environment>, 'env'>;

/** The rest of a change's timeout. Call it once the whole request has been read. Errors: not-ready. */
export function timeLeft({ env: { http, ctx } }: AdminContext, timeoutMs?: number): number {
  return http.timeLeft(ctx, timeoutMs ?? http.options.limits.requestTimeoutMs);
}

/** Makes a change of the cluster state within the request's timeout, and responds with 204. */
export async function agreed(
  c: AdminContext & { req: { valid(target: 'query'): { timeout?: number | undefined } } },
  change: (api: StoreApi, leftMs: number) => Promise<void>,
): Promise<Response> {
  await change(c.env.http.api, timeLeft(c, c.req.valid('query').timeout));
  return new Response(null, { status: 204 });
}
