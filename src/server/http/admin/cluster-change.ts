import type { Context } from 'hono';
import type { NodeApi } from '../../../admin/api.ts';
import type { NodeId } from '../../../core/ids.ts';
import type { Environment } from '../environment.ts';

type AdminContext = Pick<Context<Environment>, 'env'>;
type ChangeContext = AdminContext & { req: { valid(target: 'query'): { timeout?: number | undefined } } };

/** The rest of a change's timeout. Call it once the whole request has been read. Errors: not-ready. */
export function timeLeft({ env: { http, ctx } }: AdminContext, timeoutMs?: number): number {
  return ctx.deadline.leftForChange(timeoutMs, http.options.limits.requestTimeoutMs);
}

/** Makes a change of the cluster state within the request's timeout, and responds with 204. */
export async function agreed(
  c: ChangeContext,
  change: (api: NodeApi, leftMs: number) => Promise<void>,
): Promise<Response> {
  await change(c.env.http.api, timeLeft(c, c.req.valid('query').timeout));
  return new Response(null, { status: 204 });
}

/** As {@link agreed}, for a change of properties. The response names the members that are not known to have it. */
export async function confirmed(
  c: ChangeContext,
  change: (api: NodeApi, leftMs: number) => Promise<readonly NodeId[]>,
): Promise<Response> {
  const unconfirmed = await change(c.env.http.api, timeLeft(c, c.req.valid('query').timeout));
  const headers = unconfirmed.length === 0 ? {} : { 'Quorate-Unconfirmed': unconfirmed.join(', ') };
  return new Response(null, { status: 204, headers });
}
