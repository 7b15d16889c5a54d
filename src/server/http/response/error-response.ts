import type { Context } from 'hono';
import { InvariantViolation } from '../../../core/invariant.ts';
import { PreconditionFailed } from '../../../features/linearizable/requests/precondition-failed.ts';
import { versionFields } from '../../../keys/sibling-json.ts';
import { StoreError } from '../../../platform/contracts/errors.ts';
import { jsonValue } from '../../../platform/encoding/json-value.ts';
import { PATCH_TYPES } from '../../../platform/encoding/patch-types.ts';
import { fencingHeaders } from '../data/kv-response.ts';
import { type Environment, RESPONSE_ALREADY_SENT } from '../environment.ts';
import type { HttpContext } from '../http-context.ts';
import { ClientGone } from '../request/request-body.ts';
import type { RequestContext } from '../request/request-context.ts';
import { traceparentOf } from '../request/request-headers.ts';
import { isDataArea } from '../request/request-target.ts';
import { sendErrorEvent, sendProblem } from './response.ts';

/** Responds to whatever a route throws with a problem document. A client that has disconnected gets no response. */
export function onError(error: unknown, { env: { http, ctx } }: Pick<Context<Environment>, 'env'>): Response {
  if (error instanceof ClientGone) {
    ctx.isAbandoned = true;
  } else {
    // The error may be in the head, but an allowed web page must still be able to read the response.
    const { origin } = ctx.incoming.headers;
    if (origin !== undefined && http.originPolicy.origins.has(origin)) ctx.allowedOrigin = origin;
    respondWithError(http, ctx, asStoreError(http, ctx, error, ctx.method === 'GET' || ctx.method === 'HEAD'));
  }
  return RESPONSE_ALREADY_SENT;
}

/** Converts anything that was thrown while a request, or an item of it, was served into the client's error. */
export function asStoreError(http: HttpContext, ctx: RequestContext, error: unknown, isRead: boolean): StoreError {
  const known = error instanceof StoreError ? asNotReady(http, error, isRead) : unexpected(http, ctx, error);
  return isRead || !isDataArea(ctx.area) ? known : withOutcome(known);
}

/** Adds the outcome to a write's error if it has none: the write was never begun, unless the error is a bug. */
function withOutcome(error: StoreError): StoreError {
  const { code, message, details } = error;
  if (details.outcome !== undefined) return error;
  const outcome = code === 'internal' ? 'unknown' : 'not_applied';
  return new StoreError(code, message, { ...details, outcome }, { cause: error });
}

/** Turns errors from not being connected yet after a start into `not-ready`, so that clients retry. */
function asNotReady(http: HttpContext, error: StoreError, isRead: boolean): StoreError {
  const isLateRead = error.code === 'deadline-exceeded' && isRead;
  const missing = isLateRead || error.code === 'quorum-impossible' ? http.startupProblem() : undefined;
  return missing === undefined ? error : new StoreError('not-ready', `${missing}: ${error.message}`, error.details);
}

/** Reports a broken invariant to the client, and then ends the process: continuing could make it worse. */
function unexpected(http: HttpContext, { method, path, headers }: RequestContext, error: unknown): StoreError {
  if (error instanceof InvariantViolation) {
    queueMicrotask(() => {
      throw error;
    });
  }
  const traceparent = traceparentOf(headers);
  http.options.logger.error({ err: error, method, path, traceparent }, 'a request failed unexpectedly');
  return new StoreError('internal', 'the node could not serve this request; its log says why');
}

function respondWithError(http: HttpContext, ctx: RequestContext, error: StoreError): void {
  http.metrics.countError(error.code, ctx.area);
  const headers = http.newHeaders();
  try {
    if (sendErrorEvent(ctx, error, headers)) return;
    if (ctx.allow !== undefined) headers.push('Allow', ctx.allow);
    if (error.code === 'unsupported-media-type' && ctx.method === 'PATCH')
      headers.push('Accept-Patch', patchTypesOf(ctx));
    const current = failedConditionOf(error)?.current;
    if (current !== undefined) headers.push(...fencingHeaders(http, current));
    sendProblem(ctx, withCurrent(http, ctx, error), headers);
  } catch (cause) {
    const traceparent = traceparentOf(ctx.headers);
    http.options.logger.error({ err: cause, code: error.code, traceparent }, 'could not send an error response');
    ctx.socket.destroy();
  }
}

/** Only the resource's own types (RFC 5789 3.1): keys take both kinds of patches, and the others merge patches. */
const patchTypesOf = ({ area }: RequestContext): string =>
  area === 'kv' ? Object.values(PATCH_TYPES).join(', ') : PATCH_TYPES.merge;

/** Adds the current value for a client that has requested it, and may still see it. */
function withCurrent(http: HttpContext, ctx: RequestContext, error: StoreError): StoreError {
  const { current, returnsValue } = failedConditionOf(error) ?? {};
  if (current === undefined || !returnsValue || http.guard?.rejection(ctx) !== undefined) return error;
  return new StoreError(error.code, error.message, { ...error.details, present: versionFields(current, jsonValue) });
}

/** The error of a transaction has that of its item as its cause. */
function failedConditionOf(error: StoreError): PreconditionFailed | undefined {
  const own = error.details.item === undefined ? error : error.cause;
  return own instanceof PreconditionFailed ? own : undefined;
}
