/** All routes except those of keys and values: buckets, the cluster, health and metrics. */
import { RESPONSE_ALREADY_SENT } from '@hono/node-server/utils/response';
import { type Context, Hono } from 'hono';
import { z } from 'zod';
import type { NewToken, StoreApi } from '../admin/api.ts';
import type { AccessToken } from '../core/cluster/access.ts';
import { StoreError } from '../errors.ts';
import { newToken } from '../serving/guard.ts';
import {
  aimOf,
  PLANNED,
  propertiesSchema,
  rightsOf,
  STAGED_CHANGE,
  settingsSchema,
  shownRequests,
  shownToken,
  TOKEN,
} from './admin-documents.ts';
import { sendBytes, sendEmpty, sendHead, sendJson } from './answer.ts';
import { batchRoute } from './batch-route.ts';
import { changesRoutes } from './changes-route.ts';
import type { Edge } from './edge.ts';
import type { Exchange } from './exchange.ts';
import { refuseConditionalRead } from './kv-routes.ts';
import { AnswerPart, sendLong } from './long-answer.ts';
import { pageRoute } from './own-page.ts';
import { badParameter, changeTimeoutMs, readQuery } from './query-parameters.ts';
import { JSON_TYPE } from './representations.ts';
import { fieldsOnly, readJson } from './request-body.ts';
import { type Handler, methodNotAllowed, type Route, type Router, refuseBody, run } from './request-runner.ts';
import { decodeBucket, decodeKey } from './request-target.ts';
import { refuseConditionalWrite } from './write-condition.ts';

/** The exchange is the environment of Hono's context. Hono only finds the handler, which responds through Node's own response. */
interface Environment {
  Bindings: Exchange;
}
export type AdminRoutes = Hono<Environment>;

/** The routes of a path by method. GET also serves HEAD, without the body. */
type Methods = Readonly<Partial<Record<'GET' | 'PUT' | 'POST' | 'DELETE', Route>>>;

/** All routes but those of `/v1/kv` and `/v1/types`. They match the path as sent: decoding or normalising it would change keys and buckets. */
export function createAdminRoutes(edge: Edge): AdminRoutes {
  const app: AdminRoutes = new Hono({ getPath: (_request, options) => options?.env?.path ?? '/' });
  const serve = (context: Context<Environment>, router: Router): Response => {
    run(edge, context.env, router);
    return RESPONSE_ALREADY_SENT;
  };
  for (const [path, methods] of Object.entries(routes(edge))) {
    const router = byMethod(methods);
    app.all(path, (context) => serve(context, router));
  }
  const { page = new Map() } = edge.options;
  app.notFound((context) => serve(context, (exchange) => pageRoute(page, exchange) ?? unknownRoute(exchange)));
  return app;
}

type Needs = Route['needs'];
const admin: Needs = () => ({ kind: 'admin' });
const access: Needs = () => ({ kind: 'access' });

function routes(edge: Edge): Readonly<Record<string, Methods>> {
  const { api } = edge;
  const { limits, metrics, version } = edge.options;

  /** Responds with a JSON document. */
  const document = (needs: Needs, read: (exchange: Exchange) => unknown): Route => ({
    needs,
    serve: async (exchange) => {
      readQuery(exchange.query, []);
      const found = await read(exchange);
      edge.requireRight(exchange);
      sendJson(exchange, edge.newHeaders(), found);
    },
  });
  /** Responds with a document, and refuses a body. */
  const view = (needs: Needs, read: (exchange: Exchange) => unknown): Route =>
    document(needs, (exchange) => {
      refuseBody(exchange);
      return read(exchange);
    });
  /** The query says what the quorums are to achieve. */
  const quorums: Route = {
    needs: admin,
    serve: async (exchange) => {
      const aim = aimOf(exchange.query);
      refuseBody(exchange);
      const found = await api.quorums(aim);
      edge.requireRight(exchange);
      sendJson(exchange, edge.newHeaders(), found);
    },
  };
  /** Changes the cluster state. Call `leftMs` once the whole request has been read. */
  const change = (needs: Needs, apply: (exchange: Exchange, leftMs: () => number) => Promise<void>): Route => ({
    needs,
    serve: async (exchange) => {
      const timeoutMs = changeTimeoutMs(exchange.query) ?? limits.requestTimeoutMs;
      await apply(exchange, () => edge.timeLeft(exchange, timeoutMs));
      sendEmpty(exchange, 204, edge.newHeaders());
    },
  });
  /** Changes this node only. */
  const order = (carryOut: () => unknown): Route =>
    view(admin, (exchange) => {
      requireOneNode(edge, exchange);
      edge.timeLeft(exchange, limits.requestTimeoutMs);
      return carryOut();
    });

  return {
    '/healthz': { GET: document('nothing', () => ({ status: 'ok' })) },
    '/readyz': {
      GET: document('nothing', (exchange) => {
        const missing = edge.machineAskedBy(exchange)?.isReady ? undefined : edge.whyNotReady();
        if (missing !== undefined) throw new StoreError('not-ready', missing);
        return { status: 'ready' };
      }),
    },
    '/metrics': {
      GET: {
        needs: () => ({ kind: 'metrics' }),
        serve: async (exchange) => {
          readQuery(exchange.query, []);
          const text = await (edge.machineAskedBy(exchange)?.allMetrics() ?? metrics.metrics());
          edge.requireRight(exchange);
          sendBytes(exchange, 200, [...edge.newHeaders(), 'Content-Type', metrics.contentType], Buffer.from(text));
        },
      },
    },
    '/v1/version': { GET: document('token', () => ({ version })) },
    '/v1/buckets': { GET: view(admin, () => allBuckets(api, limits.requestTimeoutMs)) },
    '/v1/buckets/:bucket': {
      GET: view(admin, (exchange) => api.bucket(bucketOf(exchange))),
      PUT: change(admin, async (exchange, leftMs) => {
        const bucket = bucketOf(exchange);
        const schema = propertiesSchema(api.cluster().n, limits.valueBytes);
        const properties = await readJson(edge, exchange, schema);
        await api.putBucket(bucket, properties, leftMs());
      }),
    },
    '/v1/changes/:bucket': changesRoutes(edge),
    // Ring-aware clients need this and the owners of the partitions.
    '/v1/cluster': {
      GET: view('token', (exchange) => {
        const cluster = api.cluster();
        const machine = edge.machineAskedBy(exchange);
        const processes = machine && { processes: machine.processes(cluster.members) };
        return { ...cluster, creation: edge.creation, ...processes, ...rightsOf(exchange.auth) };
      }),
    },
    '/v1/cluster/health': { GET: view('token', () => api.health()) },
    '/v1/cluster/nodes': { GET: view(admin, () => api.nodes()) },
    '/v1/cluster/requests': { GET: view(admin, () => shownRequests(edge)) },
    '/v1/cluster/settings': {
      PUT: change(admin, async (exchange, leftMs) => {
        const schema = settingsSchema(api.cluster().n);
        const settings = await readJson(edge, exchange, schema);
        await api.putSettings(settings, leftMs());
      }),
    },
    '/v1/cluster/ring': {
      GET: {
        needs: 'token',
        serve: async (exchange) => {
          const given = readQuery(exchange.query, ['bucket', 'key'], 'raw');
          refuseBody(exchange);
          const [bucket, key] = [given.get('bucket'), given.get('key')];
          if (bucket === undefined && key === undefined) return sendJson(exchange, edge.newHeaders(), api.ring());
          if (bucket === undefined) throw badParameter('bucket', 'goes with key');
          if (key === undefined) throw badParameter('key', 'goes with bucket');
          sendJson(exchange, edge.newHeaders(), api.ringOf(decodeBucket(bucket), decodeKey(key)));
        },
      },
    },
    '/v1/cluster/sync': { GET: view(admin, () => api.sync()) },
    '/v1/cluster/catch-up': {
      GET: view(admin, () => api.catchUp()),
      POST: document(admin, async (exchange) => {
        requireOneNode(edge, exchange);
        const { except } = await readJson(edge, exchange, fieldsOnly({ except: z.string() }));
        edge.timeLeft(exchange, limits.requestTimeoutMs);
        return api.exceptOwner(except);
      }),
    },
    '/v1/cluster/drain': {
      GET: view(admin, () => api.draining()),
      POST: order(() => api.drain(true)),
      DELETE: order(() => api.drain(false)),
    },
    '/v1/cluster/hints': { GET: view(admin, () => api.hints()) },
    '/v1/cluster/quorums': { GET: quorums },
    '/v1/backup': { GET: { needs: admin, serve: backupHandler(edge) } },
    '/v1/cluster/plan': {
      GET: view(admin, () => api.changes.plan()),
      POST: change(admin, async (exchange, leftMs) => {
        const staged = await readJson(edge, exchange, STAGED_CHANGE);
        await api.changes.stage(staged, leftMs());
      }),
      DELETE: change(admin, (exchange, leftMs) => {
        refuseBody(exchange);
        return api.changes.discard(leftMs());
      }),
    },
    '/v1/cluster/apply': {
      POST: change(admin, async (exchange, leftMs) => {
        const { epoch, acceptQuorumLoss } = await readJson(edge, exchange, PLANNED);
        await api.changes.apply(epoch, leftMs(), acceptQuorumLoss);
      }),
    },
    '/v1/cluster/discard': {
      POST: change(admin, async (exchange, leftMs) => {
        const staged = await readJson(edge, exchange, STAGED_CHANGE);
        await api.changes.discard(leftMs(), staged);
      }),
    },
    '/v1/cluster/close': {
      POST: change(access, (exchange, leftMs) => {
        refuseBody(exchange);
        return api.secureCluster(leftMs());
      }),
    },
    '/v1/cluster/transfers': { GET: view(admin, () => api.changes.transfers()) },
    '/v1/tokens': {
      GET: view(access, () => ({ tokens: api.tokens().map(shownToken) })),
      POST: { needs: access, serve: addToken(edge) },
    },
    '/v1/tokens/:name': {
      DELETE: change(access, (exchange, leftMs) => {
        refuseBody(exchange);
        return api.removeToken(exchange.path.slice('/v1/tokens/'.length), leftMs());
      }),
    },
    '/v1/batch/:bucket': { POST: batchRoute(edge) },
  };
}

/** `others` have keys, but no properties of their own. Empty if no owner can say. */
async function allBuckets(api: StoreApi, timeoutMs: number): Promise<object> {
  const buckets = api.buckets();
  try {
    const { names, isAll } = await api.keys.otherBuckets(timeoutMs);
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
    Object.entries(methods).map(([method, { needs, serve }]) => {
      const refuse = method === 'GET' ? refuseConditionalRead : refuseConditionalWrite;
      const checked: Handler = async (exchange) => {
        refuse(exchange.headers);
        return serve(exchange);
      };
      return [method, { needs, serve: checked }];
    }),
  );
  const get = routes.get('GET');
  if (get !== undefined) routes.set('HEAD', get);
  const allow = [...routes.keys()].join(', ');
  return (exchange) => {
    const route = routes.get(exchange.method);
    if (route === undefined) throw methodNotAllowed(exchange, allow);
    return route;
  };
}

/** Refuses requests about one node at an address that several nodes share. Errors: conflict. */
function requireOneNode(edge: Edge, exchange: Exchange): void {
  if (edge.machineAskedBy(exchange) === undefined) return;
  const detail = 'this request is for one node, but several processes share this address: use the port of one';
  throw new StoreError('conflict', detail, { retryable: false });
}

function bucketOf({ path }: Exchange): string {
  return decodeBucket(path.slice('/v1/buckets/'.length));
}

/** Creates a token, and returns it. It cannot be read again: the cluster keeps only its digest. */
function addToken(edge: Edge): Handler {
  const { api, limits, random } = edge.options;
  return async (exchange) => {
    const timeoutMs = changeTimeoutMs(exchange.query) ?? limits.requestTimeoutMs;
    const { name, ...rules } = await readJson(edge, exchange, TOKEN);
    if (edge.guard === undefined)
      throw new StoreError('conflict', 'this node has no secret, so it does not use tokens', { retryable: false });
    const { token, ...kept } = newToken((length) => random.bytes(length));
    const added: AccessToken = { ...kept, name, rules };
    await api.addToken(added, edge.timeLeft(exchange, timeoutMs));
    // Otherwise a token that was revoked meanwhile could leave another one.
    edge.requireRight(exchange);
    const document: NewToken = { ...shownToken(added), token };
    const headers = [...edge.newHeaders(), 'Content-Type', JSON_TYPE];
    sendBytes(exchange, 201, headers, Buffer.from(JSON.stringify(document)));
  };
}

/** Streams a backup of the node's store. The client chooses where to write it: a node never gets a path on its own disk. */
function backupHandler(edge: Edge): Handler {
  const { backup } = edge.options;
  return async (exchange) => {
    readQuery(exchange.query, []);
    refuseBody(exchange);
    requireOneNode(edge, exchange);
    if (backup === undefined) throw new StoreError('not-supported', 'this node has no store to copy');
    const headers = [...edge.newHeaders(), 'Content-Type', 'application/octet-stream'];
    if (exchange.method === 'HEAD') return sendEmpty(exchange, 200, headers);
    const { objects, frames } = backup();
    sendHead(exchange, 200, [...headers, 'Quorate-Objects', String(objects)]);
    const left = frames[Symbol.asyncIterator]();
    const next = async (): Promise<AnswerPart | undefined> => {
      const { value, done } = await left.next();
      return done === true ? undefined : new AnswerPart(value);
    };
    // A backup without its last frame is recognised as truncated.
    const end = (reason: StoreError | undefined): string | undefined => (reason === undefined ? '' : undefined);
    try {
      await sendLong(edge, exchange, { next, end });
    } finally {
      void left.return?.();
    }
  };
}
