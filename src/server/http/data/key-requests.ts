/** Turns HTTP requests for one key into those of the store, for plain values, CRDTs and collections alike. */

import type { Permission } from '../../../core/access/access-rules.ts';
import type { Condition } from '../../../core/condition.ts';
import type { Put } from '../../../core/key-change.ts';
import { DEFAULT_CONTENT_TYPE } from '../../../keys/sibling-json.ts';
import type { GetRequest, WriteRequest } from '../../../replication/coordinator/api.ts';
import { keyDemand } from '../../serving/admission/demand.ts';
import type { HttpContext } from '../http-context.ts';
import { readParameters, type writeParameters } from '../request/query-parameters.ts';
import { rejectBody } from '../request/request-body.ts';
import type { RequestContext } from '../request/request-context.ts';
import { ageOf, type RequestHeaders, traceparentOf } from '../request/request-headers.ts';
import type { ObjectAddress } from '../request/request-target.ts';
import { defaultTimeoutMs, takeTurn } from '../request/request-turn.ts';
import { rejectConditionalRead } from '../request/write-condition.ts';

const NO_META: NonNullable<RequestHeaders['meta']> = [];

export function permissionOf(kind: 'read' | 'write', { bucket, key }: ObjectAddress): Permission {
  return { kind, bucket, prefix: key };
}

/** Admits a request for one key. Errors: those of {@link takeTurn}. */
export function keyTurn(
  http: HttpContext,
  ctx: RequestContext,
  bucket: string,
  { timeoutMs }: { readonly timeoutMs?: number | undefined },
): Promise<void> | undefined {
  return takeTurn(http, ctx, keyDemand(bucket, ctx.heldBytes), timeoutMs);
}

/** Checks a read, and waits for its turn. */
export async function admittedRead(
  http: HttpContext,
  ctx: RequestContext,
  address: ObjectAddress,
): Promise<GetRequest> {
  const { bucket, key } = address;
  const parameters = readParameters(ctx.query);
  const { r, pr, sloppy, dot, explain } = parameters;
  rejectConditionalRead(ctx.headers);
  if (ctx.hasBody) await rejectBody(http, ctx);
  const turn = keyTurn(http, ctx, bucket, parameters);
  if (turn !== undefined) await turn;
  const timeoutMs = ctx.deadline.leftForRead(parameters.timeoutMs, http.options.limits.requestTimeoutMs);
  return { bucket, key, timeoutMs, r, pr, sloppy, dot, explain, traceparent: traceparentOf(ctx.headers) };
}

/** Call it once the request has been admitted. */
export function writeRequest(
  http: HttpContext,
  ctx: RequestContext,
  { bucket, key }: ObjectAddress,
  parameters: ReturnType<typeof writeParameters>,
  change: WriteRequest['change'],
  condition: Condition | undefined,
): WriteRequest {
  const { r, w, pw, sloppy, returnValue, explain, ttlMs } = parameters;
  const { headers, deadline } = ctx;
  const timeoutMs = deadline.leftForChange(parameters.timeoutMs, defaultTimeoutMs(http, ctx.heldBytes));
  const { causalContext: context, idempotencyKey } = headers;
  const traceparent = traceparentOf(headers);
  // One literal: two that are spread into one object take 2.7 us more.
  return {
    bucket,
    key,
    timeoutMs,
    change,
    condition,
    context,
    r,
    w,
    pw,
    sloppy,
    returnValue,
    explain,
    ttlMs,
    idempotencyKey,
    ageMs: deadline.ageNow(ageOf(headers)),
    traceparent,
  };
}

export function putOf({ contentType = '', meta = NO_META }: RequestHeaders, value: Buffer): Put {
  return { kind: 'put', value, contentType: contentType === DEFAULT_CONTENT_TYPE ? '' : contentType, meta };
}
