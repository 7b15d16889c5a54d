import { Hono } from 'hono';
import { createMiddleware } from 'hono/factory';
import { methodNotAllowed } from 'hono/method-not-allowed';
import { StoreError } from '../../errors.ts';
import { serveUi } from '../browser/ui-route.ts';
import { headerPairs } from '../response/response.ts';
import { bucketRoutes } from './bucket-routes.ts';
import { clusterRoutes } from './cluster-routes.ts';
import type { Environment } from './environment.ts';
import { nodeRoutes } from './node-routes.ts';
import { countProblems, onError, problem } from './problem-responses.ts';
import { tokenRoutes } from './token-routes.ts';

/** All routes but those of keys, as a Hono application. It knows `Request` and `Response`, and nothing of sockets. */
export function createAdminApp(): Hono<Environment> {
  const app = new Hono<Environment>({ getPath: (_request, options) => options?.env?.exchange.path ?? '/' });
  const rejectOtherMethods = methodNotAllowed<Environment>({
    app,
    onMethodNotAllowed: (c, methods) => {
      const allow = methods.toSorted((a, b) => Number(a === 'HEAD') - Number(b === 'HEAD')).join(', ');
      const response = problem(c, new StoreError('method-not-allowed', `expected ${allow}, not ${c.req.method}`));
      response.headers.set('Allow', allow);
      return response;
    },
  });
  return app
    .use(contentLength, serveUi, commonHeaders, countProblems, rejectOtherMethods)
    .route('/', nodeRoutes)
    .route('/', bucketRoutes)
    .route('/', clusterRoutes)
    .route('/', tokenRoutes)
    .notFound((c) => problem(c, new StoreError('not-found', 'there is no such route')))
    .onError(onError);
}

const commonHeaders = createMiddleware<Environment>(async (c, next) => {
  await next();
  for (const [name, value] of headerPairs(c.env.http.newHeaders())) c.res.headers.set(name, value);
});

/** Measures every body that is not streamed, before Hono drops it from the response to a HEAD. */
const contentLength = createMiddleware<Environment>(async (c, next) => {
  await next();
  if (c.res.body === null || c.res.headers.has('Transfer-Encoding')) return;
  const body = await c.res.arrayBuffer();
  const measured = new Response(body, c.res);
  measured.headers.set('Content-Length', String(body.byteLength));
  // Otherwise Hono merges the two responses.
  c.res = undefined;
  c.res = measured;
});
