import { once } from 'node:events';
import { afterEach, describe, expect, test } from 'vitest';
import {
  connectTo,
  readResponses,
  readUntil,
  requestBytes,
  startHttp,
  type TestResponse,
  type TestServer,
} from '../../../../test/support/http-server.ts';
import { MemoryNodeApi } from '../../../../test/support/memory-node-api.ts';
import { WaitingStore } from '../../../../test/support/memory-node-apis.ts';
import type { HttpLimits } from '../http-limits.ts';

const MIB = 1024 * 1024;

const edges: TestServer[] = [];
afterEach(async () => {
  await Promise.all(edges.splice(0).map((http) => http.server.close()));
});

async function start(
  limits: Partial<HttpLimits> = {},
  store: MemoryNodeApi = new MemoryNodeApi(),
): Promise<TestServer> {
  const http = await startHttp(store, limits);
  edges.push(http);
  return http;
}

const alive = (method: string, target: string, body?: string): Buffer =>
  requestBytes(method, target, ['Connection: keep-alive'], body);
const halfPut = (target: string): Buffer =>
  Buffer.concat([requestBytes('PUT', target, ['Content-Length: 8']), Buffer.from('half')]);
const codesOf = (responses: readonly TestResponse[]): unknown[] =>
  responses.map((response) => (response.status < 400 ? response.status : (response.json() as { code: string }).code));

describe('a request that stops arriving', () => {
  test('is 408, in its head and in its body; the connection ends', async () => {
    const http = await start({ progressMs: 50 });
    expect(codesOf(await http.raw('GET /healthz HT'))).toEqual(['request-timeout']);
    expect(codesOf(await http.raw(halfPut('/v1/kv/b/k')))).toEqual(['request-timeout']);
    const behind = Buffer.concat([alive('GET', '/healthz'), halfPut('/v1/kv/b/k')]);
    expect(codesOf(await http.raw(behind))).toEqual([200, 'request-timeout']);
    expect((await http.request('GET', '/v1/kv/b/k')).status).toBe(404);
  });

  test('loses no time while it waits for its turn', async () => {
    const store = new WaitingStore();
    const http = await start({ progressMs: 50 }, store);
    const arrived = store.reads(1);
    const socket = connectTo(http.port);
    const responses = readResponses(socket, Buffer.concat([alive('GET', '/v1/kv/b/k'), halfPut('/v1/kv/b/k')]));
    await arrived;
    // Time enough for other clients to be disconnected, one after another.
    for (let i = 0; i < 3; i++) expect(codesOf(await http.raw(halfPut('/v1/kv/b/other')))).toEqual(['request-timeout']);
    socket.write('half');
    store.letGo();
    expect(codesOf(await responses)).toEqual(['not-found', 204]);
  });
});

describe('a connection without a request', () => {
  test('stays for the next one, however slowly the last one came', async () => {
    const http = await start({ progressMs: 400 });
    const socket = connectTo(http.port);
    const responded = readUntil(socket, (text) => text.includes('204'));
    socket.write(requestBytes('PUT', '/v1/kv/b/k', ['Connection: keep-alive', 'Content-Length: 4']));
    // So that a check of the client falls within its request.
    await new Promise((resolve) => setTimeout(resolve, 100));
    socket.write('slow');
    await responded;
    // Time enough for other clients to be disconnected.
    for (let i = 0; i < 2; i++) expect(codesOf(await http.raw(halfPut('/v1/kv/b/other')))).toEqual(['request-timeout']);
    expect(codesOf(await readResponses(socket, requestBytes('GET', '/v1/kv/b/k')))).toEqual([200]);
  });

  test('is closed in silence, whether there was one before or not', async () => {
    const http = await start({ idleMs: 50 });
    expect(await http.raw('')).toEqual([]);
    expect(codesOf(await http.raw(alive('GET', '/healthz')))).toEqual([200]);
  });
});

describe('a client that closes its sending side', () => {
  test('gets all its answers', async () => {
    const store = new WaitingStore();
    const http = await start({}, store);
    const arrived = store.reads(1);
    const socket = connectTo(http.port);
    const responses = readResponses(
      socket,
      Buffer.concat([alive('GET', '/v1/kv/b/k'), alive('PUT', '/v1/kv/b/k', 'x')]),
    );
    socket.end();
    await arrived;
    expect(await http.stillServes()).toBe(true);
    store.letGo();
    expect(codesOf(await responses)).toEqual(['not-found', 204]);
  });
});

describe('an answer that comes before the whole request', () => {
  test('reaches a client that reads only once it has sent everything', async () => {
    const http = await start({ valueBytes: MIB });
    const socket = connectTo(http.port).pause();
    socket.write(requestBytes('PUT', '/v1/kv/b/k', [`Content-Length: ${64 * MIB}`]));
    for (let sent = 0; sent < 64; sent++) {
      if (!socket.write(Buffer.alloc(MIB))) await once(socket, 'drain');
    }
    const responses = await readResponses(socket.resume(), '');
    expect(codesOf(responses)).toEqual(['value-too-large']);
  });
});

describe('more connections than the node takes', () => {
  test('are told so and closed, counted, and logged once; those that are open go on', async () => {
    const http = await start({ connections: 2 });
    const open = [connectTo(http.port), connectTo(http.port)];
    await Promise.all(open.map((socket) => once(socket, 'connect')));
    for (let i = 0; i < 3; i++) {
      const [response] = await http.raw(alive('PUT', '/v1/kv/b/k', 'x'));
      expect([response?.status, response?.headers['retry-after'], response?.json()]).toMatchObject([
        429,
        '1',
        { code: 'overloaded' },
      ]);
    }
    const [metrics] = await readResponses(open[0] as (typeof open)[0], requestBytes('GET', '/metrics'));
    expect(metrics?.text).toContain('\nquorate_http_connections_refused_total 3\n');
    expect(http.warnings).toHaveLength(1);
    expect((await http.request('GET', '/v1/kv/b/k')).status).toBe(404);
  });
});
