import { Hono } from 'hono';
import { createMiddleware } from 'hono/factory';
import { methodNotAllowed } from 'hono/method-not-allowed';
import { StoreError } from '../../contracts/errors.ts';
import { serveUi } from '../browser/ui-route.ts';
import { JSON_TYPE } from '../response/representations.ts';
import { headerPairs } from '../response/response.ts';
import { allow } from './admission.ts';
import { bucketRoutes } from './bucket-routes.ts';
import { clusterRoutes } from './cluster-routes.ts';
import type { Environment } from './environment.ts';
import { nodeRoutes } from './node-routes.ts';
import { countProblems, onError, problem } from './problem-responses.ts';
import { tokenRoutes } from './token-routes.ts';
import { accept } from './validation.ts';

/** All routes but those of keys, as a Hono application. It knows `Request` and `Response`, and nothing of sockets. */
export function createAdminApp(): Hono<Environment> {
  const app = new Hono<Environment>({ getPath: (_request, options) => options?.env?.exchange.path ?? '/' });
  const rejectOtherMethods = methodNotAllowed<Environment>({
    app,
    onMethodNotAllowed: (c, methods) => {
      const allowed = methods.toSorted((a, b) => Number(a === 'HEAD') - Number(b === 'HEAD')).join(', ');
      const response = problem(c, new StoreError('method-not-allowed', `expected ${allowed}, not ${c.req.method}`));
      response.headers.set('Allow', allowed);
      return response;
    },
  });
  // Generated for the first request, so that a node starts no later for it.
  let description: Promise<string> | undefined;
  return app
    .use(lengthForHead, serveUi, commonHeaders, countProblems, rejectOtherMethods)
    .route('/', nodeRoutes)
    .route('/', bucketRoutes)
    .route('/', clusterRoutes)
    .route('/', tokenRoutes)
    .get('/v1/openapi.json', allow('token'), accept(), async (c) => {
      const { openApiDocument } = await import('../openapi/openapi-document.ts');
      description ??= openApiDocument(app.routes, c.env.http.options.version).then(JSON.stringify);
      return c.body(await description, 200, { 'Content-Type': JSON_TYPE });
    })
    .notFound((c) => problem(c, new StoreError('not-found', 'there is no such route')))
    .onError(onError);
}

const commonHeaders = createMiddleware<Environment>(async (c, next) => {
  await next();
  for (const [name, value] of headerPairs(c.env.http.newHeaders())) c.res.headers.set(name, value);
});

/** Measures the body before Hono drops it from the response to a HEAD. */
const lengthForHead = createMiddleware<Environment>(async (c, next) => {
  await next();
  if (c.req.method !== 'HEAD' || c.res.body === null) return;
  const { byteLength } = await c.res.arrayBuffer();
  c.res.headers.set('Content-Length', String(byteLength));
});
