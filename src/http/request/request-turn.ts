import type { Demand } from '../../serving/admission/demand.ts';
import type { Grant } from '../../serving/admission/work.ts';
import { SMALL_BYTES } from '../../serving/body-budget.ts';
import type { HttpContext } from '../http-context.ts';
import { type BodyChecks, ClientGone } from './request-body.ts';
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

/**
 * The check of a body that keeps one flow's queue from taking all memory for bodies. It decides as soon as the body's
 * flow is known, which depends on its size.
 */
export function backlogCheck(
  { admission, options }: HttpContext,
  bucket: string,
  demandOf: (bucket: string, bytes: number) => Demand,
): Required<BodyChecks>['checkLoad'] {
  return (bytes, isFinal) => {
    if (bytes <= SMALL_BYTES) return false;
    const ofShare = (share: number): Demand => demandOf(bucket, share * options.limits.bodyBytes);
    const demand = demandOf(bucket, bytes);
    if (!isFinal && demand.kind !== ofShare(1).kind) return false;
    admission.checkBacklog(demand, {
      alone: ofShare(BACKLOG_SHARE.alone).cost,
      shared: ofShare(BACKLOG_SHARE.shared).cost,
    });
    return true;
  };
}
