/**
 * A server for `hono-cost.ts`, over a store in memory. It reports its port, and then its processor time on request.
 *
 * `node` and `hono` do the same minimum for a key: they parse its address, call the store, and send the
 * usual number of headers. `quorate` is the store's own server, with all its checks, limits and metrics.
 */
import { once } from 'node:events';
import { createServer, type IncomingMessage, type RequestListener } from 'node:http';
import type { AddressInfo } from 'node:net';
import { getRequestListener } from '@hono/node-server';
import { Hono } from 'hono';
import { Registry } from 'prom-client';
import { DEFAULT_HTTP_LIMITS } from '../src/http/http-limits.ts';
import { kvAddress, splitTarget } from '../src/http/request/request-target.ts';
import { httpDate } from '../src/http/response/representations.ts';
import { createHttpServer, WITHOUT_EMPTY_BODIES } from '../src/http/server.ts';
import { MemoryStore } from '../src/serving/memory-store.ts';
import { pinoLogger } from '../src/system/pino-logger.ts';
import { systemClock } from '../src/system/system-clock.ts';
import { systemRandom } from '../src/system/system-random.ts';

const api = new MemoryStore();
const timeoutMs = DEFAULT_HTTP_LIMITS.requestTimeoutMs;

const headersWith = (context: string): Record<string, string> => ({
  'Quorate-Node': api.node,
  'Cache-Control': 'no-cache',
  'X-Content-Type-Options': 'nosniff',
  'Causal-Context': context,
  'Quorate-Quorum': 'r=1/1; owners=1; fallbacks=0; hedged=0',
  'Quorate-Epoch': '1',
  'Server-Timing': 'n1;dur=0',
});

async function read(path: string) {
  const { bucket, key } = kvAddress(path);
  const { context, siblings } = await api.keys.get({ bucket, key, timeoutMs });
  const [found] = siblings;
  if (found === undefined) throw new Error('the key was not written');
  const headers = headersWith(context);
  headers.ETag = '"1.1.1"';
  headers['Last-Modified'] = httpDate(found.timestampMs);
  headers['Content-Type'] = 'application/octet-stream';
  headers['Content-Length'] = String(found.value.length);
  return { headers, value: found.value as Uint8Array<ArrayBuffer> };
}

async function write(path: string, value: Uint8Array): Promise<Record<string, string>> {
  const { bucket, key } = kvAddress(path);
  const change = { kind: 'put', value, contentType: '', meta: [] } as const;
  return headersWith(
    (
      await api.keys.write({
        bucket,
        key,
        timeoutMs,
        change,
        context: undefined,

        returnValue: false,
      })
    ).context,
  );
}

function bodyOf(incoming: IncomingMessage): Promise<Buffer> {
  const chunks: Buffer[] = [];
  return new Promise((resolve) => {
    incoming.on('data', (chunk) => chunks.push(chunk)).on('end', () => resolve(Buffer.concat(chunks)));
  });
}

const plain: RequestListener = async (incoming, outgoing) => {
  const { path } = splitTarget(incoming.url ?? '');
  if (incoming.method === 'PUT') return outgoing.writeHead(204, await write(path, await bodyOf(incoming))).end();
  const { headers, value } = await read(path);
  return outgoing.writeHead(200, headers).end(value);
};

/** Hono at its fastest: no middleware, and the lightweight `Request` and `Response` of its own adapter. */
function hono(): RequestListener {
  const app = new Hono()
    .get('/v1/kv/*', async (c) => {
      const { headers, value } = await read(c.req.path);
      return new Response(value, { headers });
    })
    .put('/v1/kv/*', async (c) => {
      const headers = await write(c.req.path, new Uint8Array(await c.req.arrayBuffer()));
      return new Response(null, { status: 204, headers });
    });
  return getRequestListener(app.fetch);
}

async function listen(kind: string | undefined): Promise<number> {
  if (kind === 'quorate') {
    const ports = { clock: systemClock, random: systemRandom(), logger: pinoLogger(api.node, 'warn') };
    const options = { api, node: api.node, limits: DEFAULT_HTTP_LIMITS, version: 'bench', metrics: new Registry() };
    return (await createHttpServer({ ...options, ...ports }).listen('127.0.0.1', 0)).port;
  }
  const server = createServer(
    { noDelay: true, keepAliveTimeout: 0, ...WITHOUT_EMPTY_BODIES },
    kind === 'hono' ? hono() : plain,
  );
  await once(server.listen(0, '127.0.0.1'), 'listening');
  return (server.address() as AddressInfo).port;
}

process.send?.(await listen(process.argv[2]));
process.on('message', () => {
  const { user, system } = process.cpuUsage();
  process.send?.(user + system);
});
process.on('disconnect', () => process.exit(0));
