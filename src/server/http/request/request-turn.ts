/** How an HTTP request asks for admission. */

import { TIMEOUT_MS_MAX } from '../../../core/timeout.ts';
import type { Demand } from '../../serving/admission/demand.ts';
import type { Permit } from '../../serving/admission/work.ts';
import { outwaitsDefault } from '../../serving/admission/work-kinds.ts';
import { SMALL_BYTES } from '../../serving/body-budget.ts';
import type { HttpContext } from '../http-context.ts';
import { type BodyChecks, ClientGone } from './request-body.ts';
import type { RequestContext } from './request-context.ts';

const MIB = 1024 * 1024;

/** Large values take longer to replicate and to write: 1 s more for each MiB. */
export function defaultTimeoutMs(http: HttpContext, valueBytes: number): number {
  const valueMs = (valueBytes / MIB) * 1000;
  return Math.min(TIMEOUT_MS_MAX, http.options.limits.requestTimeoutMs + Math.floor(valueMs));
}

/**
 * Admits a request whose body has arrived, so that a slow upload holds no seat. Undefined if it may begin now. It keeps
 * its seats until its response begins. `timeoutMs`: the one that its client has sent. Errors: `overloaded`,
 * `unauthorized`, `forbidden`, {@link ClientGone}.
 */
export function takeTurn(
  http: HttpContext,
  ctx: RequestContext,
  demand: Demand,
  timeoutMs: number | undefined,
): Promise<void> | undefined {
  ctx.permit?.release();
  ctx.permit = http.admission.tryAdmit(demand);
  return ctx.permit === undefined ? waitForTurn(http, ctx, demand, timeoutMs) : undefined;
}

async function waitForTurn(
  http: HttpContext,
  ctx: RequestContext,
  demand: Demand,
  timeoutMs: number | undefined,
): Promise<void> {
  const defaultMs = defaultTimeoutMs(http, ctx.heldBytes);
  const isExtended = outwaitsDefault(demand.kind);
  const { unseenMs, leftMs } = ctx.deadline.enterQueue(timeoutMs, isExtended);
  const turn = new Promise<Permit>((start, reject) =>
    http.admission.queueRequest(demand, {
      start,
      reject,
      defaultTimeoutMs: defaultMs,
      // A request whose client may have left unseen must not outwait its default timeout (rule no-late-writes).
      timeoutMs: () => leftMs ?? (isExtended && ctx.hidesClose ? defaultMs : undefined),
      unseenMs,
      isClientClosed: () => !ctx.socket.readable,
    }),
  );
  ctx.permit = await http.budget.whileQueued(ctx, turn);
  ctx.deadline.leaveQueue(ctx, isExtended);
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
    const [demand, largest] = [demandOf(bucket, bytes), demandOf(bucket, options.limits.bodyBytes)];
    if (!isFinal && demand.kind !== largest.kind) return false;
    admission.checkBacklog(demand, largest.cost);
    return true;
  };
}
