import type { Demand } from '../../serving/admission/demand.ts';
import type { Grant } from '../../serving/admission/work.ts';
import { SMALL_BYTES } from '../../serving/body-budget.ts';
import type { HttpContext } from '../http-context.ts';
import { ClientGone } from './request-body.ts';
import type { RequestContext } from './request-context.ts';

/** The share of the memory for bodies from which a flow's queue takes no further large ones. */
const BACKLOG_SHARE = { alone: 3 / 4, shared: 1 / 4 };

/**
 * Admits a request whose body has arrived, so that a slow upload holds no seat. Undefined if it may begin now. It keeps
 * its seats until its response begins. Errors: `overloaded`, `unauthorized`, `forbidden`, {@link ClientGone}.
 */
export function takeTurn(
  http: HttpContext,
  ctx: RequestContext,
  demand: Demand,
  waitMsMax: number,
): Promise<void> | undefined {
  ctx.grant = http.admission.tryAdmit(demand);
  return ctx.grant === undefined ? waitForTurn(http, ctx, demand, waitMsMax) : undefined;
}

async function waitForTurn(http: HttpContext, ctx: RequestContext, demand: Demand, waitMsMax: number): Promise<void> {
  const unseenMs = http.waitedMs(ctx);
  const isClientClosed = (): boolean => !ctx.socket.readable;
  const turn = new Promise<Grant>((start, reject) =>
    http.admission.queueRequest(demand, { start, reject, waitMsMax, unseenMs, isClientClosed }),
  );
  ctx.grant = await http.budget.whileQueued(ctx, turn);
  if (ctx.socket.destroyed) throw new ClientGone();
  http.recheckPermission(ctx);
}

/** Call it before a body is read, so that one flow's queue cannot take all memory for bodies. Errors: `overloaded`. */
export function checkBacklog(
  { admission, options }: HttpContext,
  { headers }: RequestContext,
  bucket: string,
  demandOf: (bucket: string, bytes: number) => Demand,
): void {
  // A chunked body may have any size.
  const bytes = headers.transferEncoding === undefined ? Number(headers.contentLength ?? 0) : options.limits.bodyBytes;
  if (bytes <= SMALL_BYTES) return;
  const costOf = (share: number): number => demandOf(bucket, share * options.limits.bodyBytes).cost;
  const costMax = { alone: costOf(BACKLOG_SHARE.alone), shared: costOf(BACKLOG_SHARE.shared) };
  admission.checkBacklog(demandOf(bucket, bytes), costMax);
}
