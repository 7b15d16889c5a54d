import type { Context, ErrorHandler } from 'hono';
import { createMiddleware } from 'hono/factory';
import type { StoreError } from '../../contracts/errors.ts';
import { ClientGone } from '../request/request-body.ts';
import { asStoreError } from '../request-runner.ts';
import { headerPairs, PROBLEMS, problemHeaders, problemText } from '../response/response.ts';
import type { Environment } from './environment.ts';

/** The problem document (RFC 9457) of an error. */
export function problem(c: Context<Environment>, error: StoreError): Response {
  c.set('problem', error.code);
  const { status } = PROBLEMS[error.code];
  return new Response(problemText(error, c.req.path), { status, headers: headerPairs(problemHeaders(error)) });
}

/** Turns whatever a route throws into a problem. A client that has disconnected gets no response. */
export const onError: ErrorHandler<Environment> = (error, c) => {
  if (error instanceof ClientGone) throw error;
  const { method, path } = c.req;
  const request = { method, path, headers: { traceparent: c.req.header('traceparent') } };
  return problem(c, asStoreError(c.env.http, request, error, method === 'GET' || method === 'HEAD'));
};

export const countProblems = createMiddleware<Environment>(async (c, next) => {
  await next();
  const code = c.get('problem');
  if (code !== undefined) c.env.http.metrics.countError(code);
});
