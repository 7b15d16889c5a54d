import type { Socket } from 'node:net';
import { afterEach, describe, expect, test } from 'vitest';
import {
  connectTo,
  parseResponses,
  readResponses,
  readUntil,
  requestBytes,
  startHttp,
  type TestResponse,
  type TestServer,
} from '../../../../test/support/http-server.ts';
import { MemoryNodeApi } from '../../../../test/support/memory-node-api.ts';
import { LargeStore, LateStore, WaitingStore } from '../../../../test/support/memory-node-apis.ts';
import type { GetRequest, GetResult } from '../../../replication/coordinator/api.ts';
import type { HttpLimits } from '../http-limits.ts';

/** Longer than any test runs: what ends earlier did not wait for this timeout. */
const LONG_MS = 600_000;
const MIB = 1024 * 1024;

const edges: TestServer[] = [];
afterEach(async () => {
  await Promise.all(edges.splice(0).map((http) => http.server.close()));
});

async function start(
  store: MemoryNodeApi = new MemoryNodeApi(),
  limits: Partial<HttpLimits> = {},
): Promise<TestServer> {
  const http = await startHttp(store, limits);
  edges.push(http);
  return http;
}

const alive = (method: string, target: string, body?: string): Buffer =>
  requestBytes(method, target, ['Connection: keep-alive'], body);

const shown = ({ status, headers }: TestResponse): unknown[] => [status, headers.connection];

/** Sends a request, and resolves with the only response to it. */
async function send(socket: Socket, request: Buffer): Promise<TestResponse | undefined> {
  const responded = readUntil(socket, (text) => text.includes('\r\n\r\n'));
  socket.write(request);
  return parseResponses(Buffer.from(await responded, 'latin1'))[0];
}

describe('while load balancers take notice', () => {
  test('/readyz is 503 and all else is served, on connections old and new, each of which ends with its answer', async () => {
    const http = await start();
    const [idle, other] = [connectTo(http.port), connectTo(http.port)];
    for (const socket of [idle, other]) {
      expect(shown((await send(socket, alive('GET', '/readyz'))) as TestResponse)).toEqual([200, 'keep-alive']);
    }
    void http.server.drain(LONG_MS, LONG_MS);
    const unready = await readResponses(idle, alive('GET', '/readyz'));
    expect(unready.map(shown)).toEqual([[503, 'close']]);
    expect(unready[0]?.json()).toMatchObject({ code: 'not-ready' });
    expect((await readResponses(other, alive('PUT', '/v1/kv/b/k', 'old'))).map(shown)).toEqual([[204, 'close']]);
    const fresh = await http.raw(alive('GET', '/v1/kv/b/k'));
    expect(fresh.map(({ text }) => text)).toEqual(['old']);
  });
});

describe('a node that has stopped taking connections', () => {
  test('finishes what is under way, and closes the rest', async () => {
    const store = new WaitingStore();
    const http = await start(store);
    const idle = readResponses(connectTo(http.port), alive('GET', '/healthz'));
    const unused = connectTo(http.port);
    const nothing = readResponses(unused, '');
    const arrived = store.reads(1);
    const busy = http.raw(alive('GET', '/v1/kv/b/k'));
    await arrived;
    const drained = http.server.drain(LONG_MS);
    expect((await idle).map(({ status }) => status)).toEqual([200]);
    expect(await nothing).toEqual([]);
    await expect(http.request('GET', '/healthz')).rejects.toThrow('ECONNREFUSED');
    store.letGo();
    expect((await busy).map(shown)).toEqual([[404, 'close']]);
    await drained;
  });

  test('answers every request that it has read, and says with the last that it is the last', async () => {
    const store = new WaitingStore();
    const http = await start(store);
    const arrived = store.reads(1);
    const requests = [alive('GET', '/v1/kv/b/k'), alive('PUT', '/v1/kv/b/k', 'x'), alive('DELETE', '/v1/kv/b/k')];
    const responses = http.raw(Buffer.concat(requests));
    await arrived;
    const drained = http.server.drain(LONG_MS);
    store.letGo();
    expect((await responses).map(shown)).toEqual([
      [404, 'keep-alive'],
      [204, 'keep-alive'],
      [204, 'close'],
    ]);
    await drained;
  });

  test('does not go on for ever with a client that always sends another request before the answer', async () => {
    const store = new WaitingStore();
    const http = await start(store);
    const arrived = store.reads(1);
    const socket = connectTo(http.port);
    let sent = 0;
    const send = (): void => {
      if (!socket.readableEnded) socket.write(alive('PUT', `/v1/kv/b/${++sent}`, 'x'), () => setImmediate(send));
    };
    const responses = readResponses(socket, alive('GET', '/v1/kv/b/k'));
    await arrived;
    send();
    const drained = http.server.drain(LONG_MS);
    store.letGo();
    await drained;
    // Every applied write has a response, and every response an applied write.
    expect((await responses).length).toBe(store.order.length);
    expect((await responses).at(-1)?.headers.connection).toBe('close');
  });

  test('takes a request whose body is still arriving', async () => {
    const http = await start();
    const socket = connectTo(http.port);
    const invited = readUntil(socket, (text) => text.endsWith('\r\n\r\n'));
    socket.write(
      requestBytes('PUT', '/v1/kv/b/k', ['Expect: 100-continue', 'Content-Length: 4', 'Connection: keep-alive']),
    );
    await invited;
    const drained = http.server.drain(LONG_MS);
    expect((await readResponses(socket, 'late')).map(shown)).toEqual([[204, 'close']]);
    await drained;
  });

  test('sends an answer to its end, however slowly it is read', async () => {
    const value = Buffer.alloc(32 * MIB, 'v');
    class LargeStore extends MemoryNodeApi {
      override async get(request: GetRequest): Promise<GetResult> {
        const result = await super.get(request);
        return { ...result, siblings: result.siblings.map((sibling) => ({ ...sibling, value })) };
      }
    }
    const http = await start(new LargeStore());
    await http.request('PUT', '/v1/kv/b/k', [], 'v');
    const socket = connectTo(http.port);
    const begun = new Promise((resolve) => socket.once('readable', resolve));
    socket.write(alive('GET', '/v1/kv/b/k'));
    await begun;
    const drained = http.server.drain(LONG_MS);
    await expect(http.request('GET', '/healthz')).rejects.toThrow('ECONNREFUSED');
    expect((await readResponses(socket, '')).map(({ body }) => body.length)).toEqual([value.length]);
    await drained;
  });

  test('tells a client that has stopped sending its request to go elsewhere', async () => {
    const http = await start(undefined, { progressMs: 1000 });
    const socket = connectTo(http.port);
    const invited = readUntil(socket, (text) => text.endsWith('\r\n\r\n'));
    const headers = ['Expect: 100-continue', 'Content-Length: 4', 'Connection: keep-alive'];
    socket.write(requestBytes('PUT', '/v1/kv/b/k', headers));
    await invited;
    const drained = http.server.drain(LONG_MS);
    const [response] = await readResponses(socket, 'ha');
    expect([response?.status, response?.json()]).toMatchObject([503, { code: 'not-ready', outcome: 'not_applied' }]);
    await drained;
  });

  test('gives up a client that takes nothing of its answer', async () => {
    const http = await start(new LargeStore(), { progressMs: 3000 });
    const socket = connectTo(http.port).on('error', () => {});
    const begun = new Promise((resolve) => socket.once('readable', resolve));
    socket.write(alive('GET', '/v1/kv/b/k'));
    await begun;
    await http.server.drain(LONG_MS);
    socket.destroy();
  });

  test('does not wait for ever', async () => {
    const store = new WaitingStore();
    const http = await start(store);
    const arrived = store.reads(1);
    const stuck = http.raw(alive('GET', '/v1/kv/b/k'));
    await arrived;
    await http.server.drain(20);
    expect(await stuck).toEqual([]);
    store.letGo();
  });
});

const LINES = 'Accept: application/x-ndjson';
const linesOf = (target: string): Buffer => requestBytes('GET', target, [LINES, 'Connection: keep-alive']);

/** Resolves once the first part of the response has arrived. */
async function begin(http: TestServer, request: Buffer): Promise<Socket> {
  const socket = connectTo(http.port);
  const begun = readUntil(socket, (text) => text.includes('first'));
  socket.write(request);
  await begun;
  return socket;
}

describe('an answer in parts that began before the stop', () => {
  test.each([
    ['a listing', '/v1/kv/b'],
    ['a feed', '/v1/changes/b?since=beginning'],
  ])('%s keeps its promise: the next request on its connection is served', async (_, target) => {
    const store = new LateStore();
    const http = await start(store);
    const socket = await begin(http, linesOf(target));
    const ended = readUntil(socket, (text) => text.endsWith('0\r\n\r\n'));
    void http.server.drain(LONG_MS, LONG_MS);
    // The feed ends without it.
    if (target.startsWith('/v1/kv')) store.letGo();
    await ended;
    expect((await readResponses(socket, alive('PUT', '/v1/kv/b/k', 'x'))).map(shown)).toEqual([[204, 'close']]);
  });

  test('ends once no more connections are taken: a listing says where to go on', async () => {
    const http = await start(new LateStore());
    const listing = await begin(http, linesOf('/v1/kv/b'));
    const last = readUntil(listing, (text) => text.includes('cursor'));
    const feed = await begin(http, linesOf('/v1/changes/b?since=beginning'));
    const closed = new Promise((resolve) => feed.once('close', resolve));
    await http.server.drain(LONG_MS);
    expect(await last).toContain('{"cursor":"first","complete":true}');
    await closed;
  });

  test('does not hold up the stop if its client takes nothing', async () => {
    const http = await start(new LargeStore(), { progressMs: 500 });
    const socket = connectTo(http.port).on('error', () => {});
    const begun = new Promise((resolve) => socket.once('readable', resolve));
    socket.write(linesOf('/v1/kv/b?values=true'));
    await begun;
    await http.server.drain(LONG_MS);
    socket.destroy();
  });

  test('ends a batch whose client is silent, and answers what it has sent', async () => {
    const http = await start();
    const socket = connectTo(http.port);
    const head = ['Content-Type: application/x-ndjson', 'Transfer-Encoding: chunked', 'Connection: keep-alive'];
    const line = '{"op":"get","key":"k"}\n';
    const responded = readUntil(socket, (text) => text.includes('"status":404'));
    socket.write(requestBytes('POST', '/v1/batch/b', head));
    socket.write(`${line.length.toString(16)}\r\n${line}\r\n`);
    await responded;
    const rest = readUntil(socket, (text) => text.endsWith('0\r\n\r\n'));
    const drained = http.server.drain(LONG_MS);
    await rest;
    socket.end();
    await drained;
  });
});

test('nothing is begun behind an answer that has promised to be the last', async () => {
  const store = new LateStore();
  const http = await start(store);
  void http.server.drain(LONG_MS, LONG_MS);
  const socket = await begin(http, linesOf('/v1/kv/b'));
  const closed = new Promise((resolve) => socket.once('close', resolve));
  socket.write(alive('PUT', '/v1/kv/b/k', 'x'));
  expect(await http.stillServes()).toBe(true);
  store.letGo();
  await closed;
  expect((await http.request('GET', '/v1/kv/b/k')).status).toBe(404);
});

test('a client whose writes always end within a request cannot prolong a drain', async () => {
  const http = await start();
  const socket = connectTo(http.port);
  const request = alive('PUT', '/v1/kv/b/k', 'v');
  const [begin, rest] = [request.subarray(0, 20), request.subarray(20)];
  await send(socket, Buffer.concat([request, begin.subarray(0, 10)]));
  socket.setNoDelay().write(begin.subarray(10));
  expect(await http.stillServes()).toBe(true);
  const drained = http.server.drain(LONG_MS);
  expect(shown((await send(socket, Buffer.concat([rest, begin]))) as TestResponse)).toEqual([204, 'close']);
  socket.destroy();
  await drained;
});
