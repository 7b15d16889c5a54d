import { subscribe, unsubscribe } from 'node:diagnostics_channel';
import type { Socket } from 'node:net';
import { afterEach, describe, expect, test } from 'vitest';
import {
  connectTo,
  readResponses,
  requestBytes,
  startHttp,
  type TestResponse,
  type TestServer,
} from '../../../../test/support/http-server.ts';
import { MemoryNodeApi } from '../../../../test/support/memory-node-api.ts';
import { actorOf } from '../../../core/causality/dot.ts';
import { logIndex, memberNumber } from '../../../core/ids.ts';
import type {
  GetRequest,
  GetResult,
  SiblingView,
  WriteRequest,
  WriteResult,
} from '../../../replication/coordinator/api.ts';
import type { HttpLimits } from '../http-limits.ts';

const MIB = 1024 * 1024;
const DOT = { actor: actorOf(memberNumber(1), logIndex(1)), counter: 1 };

const edges: TestServer[] = [];
const sockets: Socket[] = [];
afterEach(async () => {
  for (const socket of sockets.splice(0)) socket.destroy();
  await Promise.all(edges.splice(0).map((http) => http.server.close()));
});

/**
 * The value of each key has as many bytes as the key says: slices of one buffer, so that responses need no memory of
 * their own.
 */
class SizedStore extends MemoryNodeApi {
  gets = 0;
  /** Reads wait for this promise. */
  held: Promise<void> = Promise.resolve();
  /** Whether reads complete in a later event-loop tick. */
  takesTurns = false;
  private readonly bytes = Buffer.alloc(32 * MIB);

  override async get(request: GetRequest): Promise<GetResult> {
    this.gets++;
    await this.held;
    if (this.takesTurns) await new Promise((resolve) => setImmediate(resolve));
    return { ...(await super.get(request)), siblings: this.siblings(request.key) };
  }

  override async write(request: WriteRequest): Promise<WriteResult> {
    const result = await super.write(request);
    return request.returnValue ? { ...result, siblings: this.siblings(request.key) } : result;
  }

  private siblings(key: string): SiblingView[] {
    const value = this.bytes.subarray(0, Number(key));
    return [{ value, contentType: '', meta: [], timestampMs: 0, dot: DOT }];
  }

  /** Reads wait until the returned function is called. */
  hold(): () => void {
    let letGo = (): void => {};
    this.held = new Promise((resolve) => {
      letGo = resolve;
    });
    return letGo;
  }
}

async function start(limits: Partial<HttpLimits> = {}): Promise<{ http: TestServer; store: SizedStore }> {
  const store = new SizedStore();
  const http = await startHttp(store, limits);
  edges.push(http);
  return { http, store };
}

/** A connection that sends requests and reads no response. */
function deaf(http: TestServer, ...requests: readonly Buffer[]): Socket {
  const socket = connectTo(http.port).pause();
  sockets.push(socket);
  // The server closes the connection with unread responses.
  socket.on('error', () => {});
  socket.write(Buffer.concat(requests));
  return socket;
}

/** Reads all responses after all. */
function hear(socket: Socket): Promise<TestResponse[]> {
  const responses = readResponses(socket, '');
  socket.resume();
  return responses;
}

const alive = (method: string, target: string, body?: Buffer): Buffer =>
  requestBytes(method, target, ['Connection: keep-alive'], body);
const get = (length: number): Buffer => alive('GET', `/v1/kv/b/${length}`);
const times = (count: number, request: Buffer): Buffer[] => Array.from({ length: count }, () => request);

/** Resolves with the number once it no longer changes while the node serves other requests. */
async function settled(http: TestServer, read: () => number | Promise<number>): Promise<number> {
  let now = await read();
  for (let same = 0; same < 10; same++) {
    expect(await http.stillServes()).toBe(true);
    const last = now;
    now = await read();
    if (now !== last) same = -1;
  }
  return now;
}

async function metric(http: TestServer, name: string): Promise<number> {
  return Number(new RegExp(`^${name} (\\d+)$`, 'm').exec((await http.request('GET', '/metrics')).text)?.[1]);
}

const inFlight = (http: TestServer): Promise<number> => metric(http, 'quorate_http_requests_in_flight');
const heldBytes = (http: TestServer): Promise<number> => metric(http, 'quorate_http_body_bytes');

/** What may wait, one read that overshoots, and the socket's own buffer. */
const READ_AHEAD_MAX = 4 * 64 * 1024;

/** Counts the bytes that the server has read from its first connection while `act` runs. */
async function takenIn(act: (count: () => number) => Promise<void>): Promise<void> {
  const accepted: Socket[] = [];
  const onAccept = (message: unknown): void => void accepted.push((message as { socket: Socket }).socket);
  subscribe('net.server.socket', onAccept);
  try {
    await act(() => accepted[0]?.bytesRead ?? Number.POSITIVE_INFINITY);
  } finally {
    unsubscribe('net.server.socket', onAccept);
  }
}

const statusesOf = (responses: readonly TestResponse[]): Record<number, number> => {
  const counts: Record<number, number> = {};
  for (const { status } of responses) counts[status] = (counts[status] ?? 0) + 1;
  return counts;
};

describe('answers that are not read', () => {
  test('keep the requests behind them from being begun; all are answered once they are', async () => {
    const { http, store } = await start();
    const socket = deaf(http, ...times(64, get(MIB)), requestBytes('GET', '/v1/kv/b/0'));
    // The network buffers hold some megabytes.
    expect(await settled(http, () => store.gets)).toBeLessThan(48);
    expect(await heldBytes(http)).toBeGreaterThanOrEqual(MIB);
    expect(statusesOf(await hear(socket))).toEqual({ 200: 65 });
    expect(await heldBytes(http)).toBe(0);
  });

  test('keep them from it, too, when each of them is small', async () => {
    const { http, store } = await start();
    // All arrive in one piece, and the store completes each immediately.
    deaf(http, ...times(1700, Buffer.from('GET /v1/kv/b/15000 HTTP/1.1\r\nHost: a\r\n\r\n')));
    expect(await settled(http, () => store.gets)).toBeLessThan(1200);
    expect(await heldBytes(http)).toBeGreaterThan(15_000);
  });

  test('are forgotten when their client leaves, also one that was behind another', async () => {
    const { http, store } = await start();
    store.takesTurns = true;
    const socket = deaf(http, ...times(1700, get(15_000)));
    expect(await settled(http, () => store.gets)).toBeLessThan(1200);
    // One response is partly written to the socket, and the requests behind it wait.
    expect(await heldBytes(http)).toBeGreaterThan(30_000);
    socket.destroy();
    await expect.poll(() => heldBytes(http)).toBe(0);
  });

  test('count against the bytes that the node holds at once: more is 429, until their clients are gone', async () => {
    const { http, store } = await start({ bodyBytes: 40 * MIB });
    const gone = deaf(http, get(32 * MIB));
    await expect.poll(() => heldBytes(http)).toBeGreaterThan(31 * MIB);
    const rejected = await http.request('GET', `/v1/kv/b/${16 * MIB}`);
    expect([rejected.status, rejected.headers['retry-after'], rejected.json()]).toMatchObject([
      429,
      '1',
      { code: 'overloaded', retryable: true },
    ]);
    expect((await http.request('HEAD', `/v1/kv/b/${16 * MIB}`)).status).toBe(200);
    expect((await http.request('GET', `/v1/kv/b/${MIB}`)).status).toBe(200);
    expect(store.gets).toBe(4);
    gone.destroy();
    await expect.poll(() => heldBytes(http)).toBe(0);
    expect((await http.request('GET', `/v1/kv/b/${16 * MIB}`)).status).toBe(200);
  });

  test('count, too, where they cannot be refused any more: the write is done', async () => {
    const { http } = await start({ bodyBytes: 40 * MIB });
    deaf(http, alive('PUT', `/v1/kv/b/${32 * MIB}?returnvalue=true`, Buffer.from('v')));
    await expect.poll(() => heldBytes(http)).toBeGreaterThan(32 * MIB);
    expect((await http.request('GET', `/v1/kv/b/${16 * MIB}`)).status).toBe(429);
  });

  test('are sent when nothing else is held, however large', async () => {
    const { http } = await start({ bodyBytes: MIB });
    expect((await http.request('GET', `/v1/kv/b/${16 * MIB}`)).body).toHaveLength(16 * MIB);
  });

  test('are dropped in the end, with the connection', async () => {
    const { http, store } = await start({ progressMs: 10 });
    const socket = deaf(http, get(32 * MIB), get(0));
    await expect.poll(() => store.gets).toBe(1);
    await expect.poll(() => heldBytes(http)).toBe(0);
    await expect.poll(() => socket.resume().closed).toBe(true);
    expect(await inFlight(http)).toBe(1);
    expect(store.gets).toBe(1);
  });
});

describe('requests that wait for others of their connection', () => {
  test('take no place among those that are served, and are not read on and on', async () => {
    const { http, store } = await start({ requests: 10 });
    const letGo = store.hold();
    await takenIn(async (count) => {
      const socket = deaf(http, ...times(10_000, get(0)), requestBytes('GET', '/v1/kv/b/0'));
      expect(await settled(http, count)).toBeLessThan(READ_AHEAD_MAX);
      expect(await inFlight(http)).toBe(2);
      expect((await http.request('PUT', '/v1/kv/b/other', [], 'v')).status).toBe(204);
      expect(store.gets).toBe(1);
      letGo();
      expect(statusesOf(await hear(socket))).toEqual({ 200: 10_001 });
    });
  });

  test('end with their connection where they would take the memory of others', async () => {
    const { http, store } = await start({ bodyBytes: 120_000 });
    const letGo = store.hold();
    const socket = deaf(http, ...times(5000, Buffer.from('GET /v1/kv/b/0 HTTP/1.1\r\nHost: a\r\n\r\n')));
    await expect.poll(() => socket.resume().closed).toBe(true);
    expect((await http.request('PUT', '/v1/kv/b/other', [], 'v')).status).toBe(204);
    letGo();
    expect(await heldBytes(http)).toBe(0);
    expect(http.warnings).toHaveLength(1);
  });

  test('are not read on and on when reading their bodies goes on, either', async () => {
    const { http, store } = await start();
    const letGo = store.hold();
    await takenIn(async (count) => {
      const puts = times(100, alive('PUT', '/v1/kv/b/k', Buffer.alloc(60_000)));
      const socket = deaf(http, get(0), ...puts, requestBytes('GET', '/v1/kv/b/0'));
      expect(await settled(http, count)).toBeLessThan(READ_AHEAD_MAX);
      letGo();
      expect(statusesOf(await hear(socket))).toEqual({ 200: 2, 204: 100 });
    });
  });
});

test.each([
  ['chunks in HTTP/1.0', 'HTTP/1.0\r\nConnection: keep-alive\r\nTransfer-Encoding: chunked\r\n\r\n1\r\nv\r\n0\r\n\r\n'],
  ['an empty Transfer-Encoding', 'HTTP/1.1\r\nHost: a\r\nTransfer-Encoding:\r\nContent-Length: 1\r\n\r\nv'],
])('no request is served after one with %s', async (_, rest) => {
  const { http } = await start({});
  const next = 'GET /healthz HTTP/1.1\r\nHost: a\r\nConnection: close\r\n\r\n';
  expect(await readResponses(connectTo(http.port), `PUT /v1/kv/b/k ${rest}${next}`)).toHaveLength(1);
});
