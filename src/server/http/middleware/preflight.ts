import { createMiddleware } from 'hono/factory';
import { type Environment, RESPONSE_ALREADY_SENT } from '../environment.ts';
import { isKnownHeader } from '../request/request-headers.ts';
import { METHODS } from '../response/representations.ts';
import { sendEmpty } from '../response/response.ts';

const MAX_AGE_S = 600;

/** Answers the CORS preflight of an allowed web page. Browsers send no token with it. */
export const answerPreflight = createMiddleware<Environment>(async ({ env: { http, ctx } }, next) => {
  const given = ctx.incoming.headers;
  if (ctx.allowedOrigin === undefined || given['access-control-request-method'] === undefined) return next();
  const headers = http.newHeaders();
  headers.push('Access-Control-Allow-Methods', METHODS.join(', '), 'Access-Control-Max-Age', String(MAX_AGE_S));
  const requested = (given['access-control-request-headers'] ?? '').split(/[\s,]+/);
  const allowed = requested.filter((name) => mayBeSent(name.toLowerCase()));
  if (allowed.length > 0) headers.push('Access-Control-Allow-Headers', allowed.join(', '));
  sendEmpty(ctx, 204, headers);
  return RESPONSE_ALREADY_SENT;
});

/** Pages that trace their requests send `tracestate` with `traceparent`. */
function mayBeSent(name: string): boolean {
  return isKnownHeader(name) || name === 'tracestate';
}
