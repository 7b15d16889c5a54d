import { type Context, Hono } from 'hono';
import { RegExpRouter } from 'hono/router/reg-exp-router';
import { CRDT_TYPES } from '../../core/versions/version.ts';
import { StoreError } from '../../platform/contracts/errors.ts';
import { bucketRoutes } from './admin/bucket-routes.ts';
import { clusterRoutes } from './admin/cluster-routes.ts';
import { nodeRoutes } from './admin/node-routes.ts';
import { tokenRoutes } from './admin/token-routes.ts';
import { accept } from './admin/validation.ts';
import { batchRoutes } from './batch/batch-route.ts';
import { serveUi } from './browser/ui-route.ts';
import { changesRoutes } from './data/changes-route.ts';
import { collectionRoutes } from './data/collection-routes.ts';
import { crdtRoutes } from './data/crdt-routes.ts';
import { kvRoutes } from './data/kv-routes.ts';
import type { Environment } from './environment.ts';
import { allow } from './middleware/allow.ts';
import { checkHead } from './middleware/check-head.ts';
import { answerPreflight } from './middleware/preflight.ts';
import { sendResponse } from './middleware/send-response.ts';
import type { RequestContext } from './request/request-context.ts';
import {
  type Area,
  BATCH_PREFIX,
  COLLECTIONS_PREFIX,
  FEED_PREFIX,
  isDataArea,
  isKeyArea,
  TYPES_PREFIX,
} from './request/request-target.ts';
import { onError } from './response/error-response.ts';
import { JSON_TYPE, METHODS } from './response/representations.ts';
import { transactionRoutes } from './transaction/transaction-route.ts';

/** Every HTTP route of a node. `description`: the OpenAPI document, which the build generates from these routes. */
export function createApp(description: string): Hono<Environment> {
  const app = new Hono<Environment>({
    router: new RegExpRouter(),
    // Routes by the path as it was sent. A URL would resolve `..`, by which a request could evade its token's prefix.
    getPath: (_request, options) => (options?.env === undefined ? '/' : withPlaceholders(options.env.ctx)),
  });
  return (
    app
      .use(checkHead)
      .options('*', answerPreflight)
      // These routes write to Node's response: values are sent without a copy, and streams with backpressure.
      .route('/', kvRoutes)
      .route('/', crdtRoutes)
      .route('/', collectionRoutes)
      .route('/', batchRoutes)
      .route('/', transactionRoutes)
      .route('/', changesRoutes)
      .get('*', serveUi)
      // The others return a `Response`.
      .use(sendResponse)
      .route('/', nodeRoutes)
      .route('/', bucketRoutes)
      .route('/', clusterRoutes)
      .route('/', tokenRoutes)
      .get('/v1/openapi.json', allow('token'), accept(), (c) => c.body(description, 200, { 'Content-Type': JSON_TYPE }))
      .notFound((c) => onError(wrongMethod(app, c) ?? unknownPath(c.env.ctx.area), c))
      .onError(onError)
  );
}

/** Hono matches no empty parameter. With a space in its place, an empty bucket or key gets its route's own error. */
function withPlaceholders({ path, area }: RequestContext): string {
  const hasEmptySegment = path.endsWith('/') || path.includes('//');
  return hasEmptySegment && isKeyArea(area) ? path.replace(/\/(?=\/|$)/g, '/ ') : path;
}

/** Undefined if no method has a route for the path. */
function wrongMethod(
  { router }: Hono<Environment>,
  { req, env: { ctx } }: Context<Environment>,
): StoreError | undefined {
  const hasRoute = (method: string): boolean =>
    router.match(method, req.path)[0].some(([[, route]]) => route.method === method && route.path !== '/*');
  const methods = METHODS.filter((method) => hasRoute(method === 'HEAD' ? 'GET' : method));
  if (methods.length === 0) return undefined;
  if (!isDataArea(ctx.area)) methods.sort((a, b) => Number(a === 'HEAD') - Number(b === 'HEAD'));
  ctx.allow = methods.join(', ');
  const isBucket = /^\/v1\/kv\/[^/]*$/.test(ctx.path);
  const hint = isBucket ? ': this path names a bucket, and a key is at /v1/kv/BUCKET/KEY' : '';
  return new StoreError('method-not-allowed', `expected ${ctx.allow}, not ${ctx.method}${hint}`);
}

const PATH_FORMS: Partial<Record<Area, string>> = {
  types: `${TYPES_PREFIX}TYPE/BUCKET/KEY with the type ${CRDT_TYPES.join(', ')}`,
  collections: `${COLLECTIONS_PREFIX}BUCKET/KEY`,
  batch: `${BATCH_PREFIX}BUCKET`,
  feed: `${FEED_PREFIX}BUCKET`,
};

function unknownPath(area: Area): StoreError {
  const expected = PATH_FORMS[area];
  return new StoreError('not-found', expected ? `expected ${expected}` : 'there is no such route');
}
