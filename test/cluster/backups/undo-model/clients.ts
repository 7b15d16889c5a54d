/** Sends a call through each of the interfaces. */
import { Agent } from 'node:http';
import { ClientError } from '../../../../src/client/client-error.ts';
import { QuorateClient } from '../../../../src/client/quorate-client.ts';
import { DELETE, UNCHANGED } from '../../../../src/client/update/update-key.ts';
import { TestClient } from '../../../support/redis-server.ts';
import { send } from '../../support/http-request.ts';
import type { RealCluster } from '../../support/real-cluster.ts';
import type { Call, HttpRequest } from './actions.ts';
import { BUCKETS, type Bucket, type Expiry } from './key-state.ts';

const HTTP_WAYS = ['HTTP', 'batch', 'client', 'shared request'] as const;
const REDIS_WAYS = ['Redis', 'MULTI', 'Lua', 'Lua in MULTI'] as const;
/** The command is sent, but never runs. */
const DISCARDING_WAYS = ['discarded MULTI', 'aborted MULTI', 'skipped Lua'] as const;

export type Way = (typeof HTTP_WAYS | typeof REDIS_WAYS | typeof DISCARDING_WAYS)[number];

export function waysOf(call: Call, bucket: Bucket): readonly { readonly way: Way; readonly isDiscarded?: true }[] {
  if (call.kind === 'update') return [{ way: 'client' }];
  if (call.kind === 'redis') {
    const discarding = DISCARDING_WAYS.map((way) => ({ way, isDiscarded: true }) as const);
    return BUCKETS[bucket] === 'linearizable' ? [...REDIS_WAYS.map((way) => ({ way })), ...discarding] : [];
  }
  const has = (...ops: HttpRequest['op'][]): boolean => call.requests.some(({ op }) => ops.includes(op));
  const fits = { HTTP: true, batch: !has('touch'), client: true, 'shared request': has('get', 'put', 'delete') };
  return HTTP_WAYS.filter((way) => fits[way]).map((way) => ({ way }));
}

/** A request with its condition, and its expiry as parameters. */
interface Prepared extends HttpRequest {
  readonly bucket: Bucket;
  readonly key: string;
  readonly conditions: { readonly context?: string; readonly ifMatch?: string; readonly ifNoneMatch?: '*' };
  readonly expiring: { readonly ttl?: string; readonly expires?: string };
}

const JSON_TYPE = 'application/json';
const METHODS = {
  get: 'GET',
  put: 'PUT',
  delete: 'DELETE',
  touch: 'PATCH',
  merge: 'PATCH',
  patch: 'PATCH',
  operate: 'POST',
};
const PATCH_TYPES: Readonly<Record<string, string>> = {
  merge: 'application/merge-patch+json',
  patch: 'application/json-patch+json',
};
const HEADERS: Readonly<Record<string, string>> = {
  context: 'Causal-Context',
  ifMatch: 'If-Match',
  ifNoneMatch: 'If-None-Match',
};

/** The connections of one user to one node, for one call at a time. */
export class Clients {
  private readonly agent = new Agent({ keepAlive: true, timeout: 1000 });
  private readonly port: number;
  private readonly redis: TestClient;
  private readonly client: QuorateClient;

  constructor(cluster: RealCluster, id: string) {
    this.port = cluster.httpPort(id);
    this.redis = new TestClient(this.port);
    this.client = new QuorateClient([cluster.url(id)]);
  }

  /** Returns what the client was told for each request: an HTTP status with any detail, or a Redis reply. */
  async call(bucket: Bucket, key: string, call: Call, way: Way): Promise<readonly string[]> {
    if (call.kind === 'redis') return [await this.command(key, call.words, way)];
    if (call.kind === 'update') return [await statusOf(this.update(bucket, key, call))];
    const conditions = await this.conditionsOf(bucket, key, call.requests[0]?.condition);
    const told: string[] = [];
    for (const request of call.requests) {
      const expiring = request.op === 'touch' ? expiringOrNever(request.expiry) : expiringOf(request.expiry);
      const prepared = { ...request, bucket, key, conditions, expiring };
      if (way === 'HTTP') told.push(await this.alone(prepared));
      else if (way === 'batch') told.push(await this.inBatch(prepared));
      else {
        // Calls of one tick share a request.
        const other = request.op === 'get' ? 'get' : 'delete';
        const beside = way === 'shared request' ? this.client[other](bucket, `other/${key}`) : undefined;
        told.push((await Promise.all([statusOf(this.byClient(prepared)), beside]))[0]);
      }
    }
    return told;
  }

  close(): void {
    this.agent.destroy();
    this.redis.close();
  }

  private async conditionsOf(
    bucket: Bucket,
    key: string,
    condition: HttpRequest['condition'],
  ): Promise<Prepared['conditions']> {
    if (condition === undefined) return {};
    if (condition !== 'read') return condition === 'present' ? { ifMatch: '*' } : { ifNoneMatch: '*' };
    const { context, etag, kind } = await this.client.get(bucket, key);
    if (BUCKETS[bucket] !== 'linearizable') return { context };
    return kind === 'missing' || etag === undefined ? { ifNoneMatch: '*' } : { ifMatch: etag };
  }

  private async alone({ op, bucket, key, type, body, conditions, expiring }: Prepared): Promise<string> {
    const path = `/v1/${type === undefined ? 'kv' : `types/${type}`}/${bucket}/${key}?${new URLSearchParams(expiring)}`;
    const headers = Object.fromEntries(Object.entries(conditions).map(([name, text]) => [HEADERS[name], text]));
    const content = body && {
      body: JSON.stringify(body),
      headers: { ...headers, 'Content-Type': PATCH_TYPES[op] ?? JSON_TYPE },
    };
    const response = await send(this.port, path, { method: METHODS[op], agent: this.agent, headers, ...content });
    return `${response.status} ${response.body}`;
  }

  private async inBatch({ op, bucket, key, type, body, conditions, expiring }: Prepared): Promise<string> {
    const text = JSON.stringify(body);
    const patch = { patch: text };
    const fields = {
      put: { value: text, contentType: JSON_TYPE },
      merge: patch,
      patch,
      operate: { op: 'update', type, operation: body },
    };
    const items = [{ op, key, ...conditions, ...expiring, ...Reflect.get(fields, op) }];
    const request = { method: 'POST', agent: this.agent, headers: { 'Content-Type': JSON_TYPE } };
    const response = await send(this.port, `/v1/batch/${bucket}`, { ...request, body: JSON.stringify({ items }) });
    return `${JSON.parse(String(response.body)).items?.[0].status ?? response.status} ${response.body}`;
  }

  private byClient({ op, bucket, key, type = 'counter', body = {}, conditions, expiring }: Prepared): Promise<unknown> {
    const { client } = this;
    const { ifNoneMatch, ...others } = conditions;
    const options = { ...others, ...(ifNoneMatch && { ifAbsent: true }), ...expiring };
    return {
      get: () => client.get(bucket, key),
      put: () => client.put(bucket, key, { json: body }, options),
      delete: () => client.delete(bucket, key, options),
      touch: () => client.touch(bucket, key, options),
      merge: () => client.merge(bucket, key, body),
      patch: () => client.patch(bucket, key, Object.values(body)),
      operate: () => client.merged(type, bucket, key).operate(body, options),
    }[op]();
  }

  private update(bucket: Bucket, key: string, { result, expiry }: Call & { kind: 'update' }): Promise<unknown> {
    const next = result === 'DELETE' ? DELETE : result === 'UNCHANGED' ? UNCHANGED : { json: result };
    return this.client.update(bucket, key, () => next, expiringOrNever(expiry));
  }

  /** Returns the reply to the command itself. */
  private async command(key: string, [name = '', ...rest]: readonly string[], way: Way): Promise<string> {
    const words = [name, key, ...rest];
    const script = (condition: boolean): readonly string[] => {
      const lua = `if ${condition} then return redis.call(ARGV[1], KEYS[1], unpack(ARGV, 2)) end return redis.call('EXISTS', KEYS[1])`;
      return ['EVAL', lua, '1', key, name, ...rest];
    };
    const { redis } = this;
    if (way === 'Redis') return redis.ask(words);
    if (way === 'Lua' || way === 'skipped Lua') return redis.ask(script(way === 'Lua'));
    if (way === 'discarded MULTI')
      return (await redis.ask('MULTI', words, 'DISCARD')).replace('+OK\r\n+QUEUED\r\n', '');
    if (way === 'aborted MULTI') {
      const replies = await redis.ask('MULTI', words, 'GET', 'EXEC');
      return replies.includes('-EXECABORT') ? '+OK' : `-not aborted: ${replies}`;
    }
    const replies = await redis.ask('MULTI', way === 'MULTI' ? words : script(true), 'EXEC');
    return replies.replace(/^\+OK\r\n\+QUEUED\r\n(\*1\r\n)?/, '');
  }
}

function expiringOf(expiry: Expiry): Prepared['expiring'] {
  if (expiry === undefined) return {};
  return 'ttlS' in expiry ? { ttl: `${expiry.ttlS}s` } : { expires: new Date(expiry.atMs).toISOString() };
}

const expiringOrNever = (expiry: Expiry): Prepared['expiring'] => (expiry ? expiringOf(expiry) : { expires: 'never' });

async function statusOf(call: Promise<unknown>): Promise<string> {
  try {
    // Only a touch of a missing key returns nothing.
    return (await call) === undefined ? '404' : '200';
  } catch (error) {
    if (!(error instanceof ClientError)) throw error;
    return `${error.problem.status} ${error.message}`;
  }
}
