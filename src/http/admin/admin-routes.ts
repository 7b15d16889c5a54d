import { RESPONSE_ALREADY_SENT } from '@hono/node-server/utils/response';
import { type Context, Hono } from 'hono';
import { z } from 'zod';
import type { NewToken, StoreApi } from '../../admin/api.ts';
import type { AccessToken } from '../../core/cluster/access.ts';
import { StoreError } from '../../errors.ts';
import { newToken } from '../../serving/guard.ts';
import { batchRoute } from '../batch/batch-route.ts';
import { uiRoute } from '../browser/ui-route.ts';
import { changesRoutes } from '../data/changes-route.ts';
import { rejectConditionalRead } from '../data/kv-routes.ts';
import type { HttpContext } from '../http-context.ts';
import { badParameter, changeTimeoutMs, readQuery } from '../request/query-parameters.ts';
import { fieldsOnly, readJson } from '../request/request-body.ts';
import type { RequestContext } from '../request/request-context.ts';
import { decodeBucket, decodeKey } from '../request/request-target.ts';
import { rejectConditionalWrite } from '../request/write-condition.ts';
import { type Handler, methodNotAllowed, type Route, type Router, rejectBody, run } from '../request-runner.ts';
import { JSON_TYPE } from '../response/representations.ts';
import { sendBytes, sendEmpty, sendHead, sendJson } from '../response/response.ts';
import { ResponseChunk, sendStream } from '../response/response-stream.ts';
import {
  aimOf,
  PLANNED,
  propertiesSchema,
  requestsView,
  rightsOf,
  STAGED_CHANGE,
  settingsSchema,
  TOKEN,
  tokenView,
} from './admin-documents.ts';

/** Hono only finds the handler, which responds through Node's own response. */
interface Environment {
  Bindings: RequestContext;
}
export type AdminRoutes = Hono<Environment>;

type Methods = Readonly<Partial<Record<'GET' | 'PUT' | 'POST' | 'DELETE', Route>>>;

/** All routes but those of single keys. Paths match as sent: decoding or normalising would change keys. */
export function createAdminRoutes(http: HttpContext): AdminRoutes {
  const app: AdminRoutes = new Hono({ getPath: (_request, options) => options?.env?.path ?? '/' });
  const serve = (context: Context<Environment>, router: Router): Response => {
    run(http, context.env, router);
    return RESPONSE_ALREADY_SENT;
  };
  for (const [path, methods] of Object.entries(routes(http))) {
    const router = byMethod(methods);
    app.all(path, (context) => serve(context, router));
  }
  const { page = new Map() } = http.options;
  app.notFound((context) => serve(context, (ctx) => uiRoute(page, ctx) ?? unknownRoute(ctx)));
  return app;
}

type RoutePermission = Route['permission'];
const admin: RoutePermission = () => ({ kind: 'admin' });
const access: RoutePermission = () => ({ kind: 'access' });

function routes(http: HttpContext): Readonly<Record<string, Methods>> {
  const { api } = http;
  const { limits, metrics, version } = http.options;

  const document = (permission: RoutePermission, read: (ctx: RequestContext) => unknown): Route => ({
    permission,
    serve: async (ctx) => {
      readQuery(ctx.query, []);
      const found = await read(ctx);
      http.recheckPermission(ctx);
      sendJson(ctx, http.newHeaders(), found);
    },
  });
  /** Responds with a document, and rejects a body. */
  const view = (permission: RoutePermission, read: (ctx: RequestContext) => unknown): Route =>
    document(permission, (ctx) => {
      rejectBody(ctx);
      return read(ctx);
    });
  const quorums: Route = {
    permission: admin,
    serve: async (ctx) => {
      const aim = aimOf(ctx.query);
      rejectBody(ctx);
      const found = await api.quorums(aim);
      http.recheckPermission(ctx);
      sendJson(ctx, http.newHeaders(), found);
    },
  };
  /** Changes the cluster state. Call `leftMs` once the whole request has been read. */
  const change = (
    permission: RoutePermission,
    apply: (ctx: RequestContext, leftMs: () => number) => Promise<void>,
  ): Route => ({
    permission,
    serve: async (ctx) => {
      const timeoutMs = changeTimeoutMs(ctx.query) ?? limits.requestTimeoutMs;
      await apply(ctx, () => http.timeLeft(ctx, timeoutMs));
      sendEmpty(ctx, 204, http.newHeaders());
    },
  });
  /** Changes this node only. */
  const nodeCommand = (execute: () => unknown): Route =>
    view(admin, (ctx) => {
      requireOneNode(http, ctx);
      http.timeLeft(ctx, limits.requestTimeoutMs);
      return execute();
    });

  return {
    '/healthz': { GET: document('nothing', () => ({ status: 'ok' })) },
    '/readyz': {
      GET: document('nothing', (ctx) => {
        const missing = http.addressedMachine(ctx)?.isReady ? undefined : http.notReadyReason();
        if (missing !== undefined) throw new StoreError('not-ready', missing);
        return { status: 'ready' };
      }),
    },
    '/metrics': {
      GET: {
        permission: () => ({ kind: 'metrics' }),
        serve: async (ctx) => {
          readQuery(ctx.query, []);
          const text = await (http.addressedMachine(ctx)?.allMetrics() ?? metrics.metrics());
          http.recheckPermission(ctx);
          sendBytes(ctx, 200, [...http.newHeaders(), 'Content-Type', metrics.contentType], Buffer.from(text));
        },
      },
    },
    '/v1/version': { GET: document('token', () => ({ version })) },
    '/v1/buckets': { GET: view(admin, () => allBuckets(api, limits.requestTimeoutMs)) },
    '/v1/buckets/:bucket': {
      GET: view(admin, (ctx) => api.bucket(bucketOf(ctx))),
      PUT: change(admin, async (ctx, leftMs) => {
        const bucket = bucketOf(ctx);
        const schema = propertiesSchema(api.cluster().n, limits.valueBytes);
        const properties = await readJson(http, ctx, schema);
        await api.putBucket(bucket, properties, leftMs());
      }),
    },
    '/v1/changes/:bucket': changesRoutes(http),
    // Ring-aware clients need this and the owners of the partitions.
    '/v1/cluster': {
      GET: view('token', (ctx) => {
        const cluster = api.cluster();
        const machine = http.addressedMachine(ctx);
        const processes = machine && { processes: machine.processes(cluster.members) };
        return { ...cluster, creation: http.creation, ...processes, ...rightsOf(ctx.auth) };
      }),
    },
    '/v1/cluster/health': { GET: view('token', () => api.health()) },
    '/v1/cluster/nodes': { GET: view(admin, () => api.nodes()) },
    '/v1/cluster/requests': { GET: view(admin, () => requestsView(http)) },
    '/v1/cluster/settings': {
      PUT: change(admin, async (ctx, leftMs) => {
        const schema = settingsSchema(api.cluster().n);
        const settings = await readJson(http, ctx, schema);
        await api.putSettings(settings, leftMs());
      }),
    },
    '/v1/cluster/ring': {
      GET: {
        permission: 'token',
        serve: async (ctx) => {
          const given = readQuery(ctx.query, ['bucket', 'key'], 'raw');
          rejectBody(ctx);
          const [bucket, key] = [given.get('bucket'), given.get('key')];
          if (bucket === undefined && key === undefined) return sendJson(ctx, http.newHeaders(), api.ring());
          if (bucket === undefined) throw badParameter('bucket', 'goes with key');
          if (key === undefined) throw badParameter('key', 'goes with bucket');
          sendJson(ctx, http.newHeaders(), api.ringOf(decodeBucket(bucket), decodeKey(key)));
        },
      },
    },
    '/v1/cluster/sync': { GET: view(admin, () => api.sync()) },
    '/v1/cluster/catch-up': {
      GET: view(admin, () => api.catchUp()),
      POST: document(admin, async (ctx) => {
        requireOneNode(http, ctx);
        const { except } = await readJson(http, ctx, fieldsOnly({ except: z.string() }));
        http.timeLeft(ctx, limits.requestTimeoutMs);
        return api.exceptOwner(except);
      }),
    },
    '/v1/cluster/drain': {
      GET: view(admin, () => api.draining()),
      POST: nodeCommand(() => api.drain(true)),
      DELETE: nodeCommand(() => api.drain(false)),
    },
    '/v1/cluster/hints': { GET: view(admin, () => api.hints()) },
    '/v1/cluster/quorums': { GET: quorums },
    '/v1/backup': { GET: { permission: admin, serve: backupHandler(http) } },
    '/v1/cluster/plan': {
      GET: view(admin, () => api.changes.plan()),
      POST: change(admin, async (ctx, leftMs) => {
        const staged = await readJson(http, ctx, STAGED_CHANGE);
        await api.changes.stage(staged, leftMs());
      }),
      DELETE: change(admin, (ctx, leftMs) => {
        rejectBody(ctx);
        return api.changes.discard(leftMs());
      }),
    },
    '/v1/cluster/apply': {
      POST: change(admin, async (ctx, leftMs) => {
        const { epoch, acceptQuorumLoss } = await readJson(http, ctx, PLANNED);
        await api.changes.apply(epoch, leftMs(), acceptQuorumLoss);
      }),
    },
    '/v1/cluster/discard': {
      POST: change(admin, async (ctx, leftMs) => {
        const staged = await readJson(http, ctx, STAGED_CHANGE);
        await api.changes.discard(leftMs(), staged);
      }),
    },
    '/v1/cluster/close': {
      POST: change(access, (ctx, leftMs) => {
        rejectBody(ctx);
        return api.secureCluster(leftMs());
      }),
    },
    '/v1/cluster/transfers': { GET: view(admin, () => api.changes.transfers()) },
    '/v1/tokens': {
      GET: view(access, () => ({ tokens: api.tokens().map(tokenView) })),
      POST: { permission: access, serve: addToken(http) },
    },
    '/v1/tokens/:name': {
      DELETE: change(access, (ctx, leftMs) => {
        rejectBody(ctx);
        return api.removeToken(ctx.path.slice('/v1/tokens/'.length), leftMs());
      }),
    },
    '/v1/batch/:bucket': { POST: batchRoute(http) },
  };
}

/** `others` have keys, but no properties of their own. Empty if no owner replies. */
async function allBuckets(api: StoreApi, timeoutMs: number): Promise<object> {
  const buckets = api.buckets();
  try {
    const { names, isAll } = await api.keys.unconfiguredBuckets(timeoutMs);
    return { buckets, others: names, complete: isAll };
  } catch (error) {
    if (!(error instanceof StoreError)) throw error;
    return { buckets, others: [], complete: false };
  }
}

const unknownRoute: Router = () => {
  throw new StoreError('not-found', 'there is no such route');
};

/** One router for a path: if two handlers matched, Hono would compose them, with a promise for each. */
function byMethod(methods: Methods): Router {
  const routes = new Map(
    Object.entries(methods).map(([method, { permission, serve }]) => {
      const reject = method === 'GET' ? rejectConditionalRead : rejectConditionalWrite;
      const checked: Handler = async (ctx) => {
        reject(ctx.headers);
        return serve(ctx);
      };
      return [method, { permission, serve: checked }];
    }),
  );
  const get = routes.get('GET');
  if (get !== undefined) routes.set('HEAD', get);
  const allow = [...routes.keys()].join(', ');
  return (ctx) => {
    const route = routes.get(ctx.method);
    if (route === undefined) throw methodNotAllowed(ctx, allow);
    return route;
  };
}

/** Rejects requests about one node at an address that several nodes share. Errors: conflict. */
function requireOneNode(http: HttpContext, ctx: RequestContext): void {
  if (http.addressedMachine(ctx) === undefined) return;
  const detail = 'this request is for one node, but several processes share this address: use the port of one';
  throw new StoreError('conflict', detail, { retryable: false });
}

function bucketOf({ path }: RequestContext): string {
  return decodeBucket(path.slice('/v1/buckets/'.length));
}

/** Creates a token, and returns it. It cannot be read again: the cluster keeps only its digest. */
function addToken(http: HttpContext): Handler {
  const { api, limits, random } = http.options;
  return async (ctx) => {
    const timeoutMs = changeTimeoutMs(ctx.query) ?? limits.requestTimeoutMs;
    const { name, ...rules } = await readJson(http, ctx, TOKEN);
    if (http.guard === undefined)
      throw new StoreError('conflict', 'this node has no secret, so it does not use tokens', { retryable: false });
    const { token, ...kept } = newToken((length) => random.bytes(length));
    const added: AccessToken = { ...kept, name, rules };
    await api.addToken(added, http.timeLeft(ctx, timeoutMs));
    // Otherwise a token that was revoked meanwhile could create another one.
    http.recheckPermission(ctx);
    const document: NewToken = { ...tokenView(added), token };
    const headers = [...http.newHeaders(), 'Content-Type', JSON_TYPE];
    sendBytes(ctx, 201, headers, Buffer.from(JSON.stringify(document)));
  };
}

/** Streams a backup of the node's store to the client, which never names a path on the node's disk. */
function backupHandler(http: HttpContext): Handler {
  const { backup } = http.options;
  return async (ctx) => {
    readQuery(ctx.query, []);
    rejectBody(ctx);
    requireOneNode(http, ctx);
    if (backup === undefined) throw new StoreError('not-supported', 'this node has no store to copy');
    const headers = [...http.newHeaders(), 'Content-Type', 'application/octet-stream'];
    if (ctx.method === 'HEAD') return sendEmpty(ctx, 200, headers);
    const { objects, frames } = backup();
    sendHead(ctx, 200, [...headers, 'Quorate-Objects', String(objects)]);
    const left = frames[Symbol.asyncIterator]();
    const next = async (): Promise<ResponseChunk | undefined> => {
      const { value, done } = await left.next();
      return done === true ? undefined : new ResponseChunk(value);
    };
    // A backup without its last frame is recognised as truncated.
    const end = (reason: StoreError | undefined): string | undefined => (reason === undefined ? '' : undefined);
    try {
      await sendStream(http, ctx, { next, end });
    } finally {
      void left.return?.();
    }
  };
}
