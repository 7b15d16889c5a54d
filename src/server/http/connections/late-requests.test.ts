import { once } from 'node:events';
import type { Socket } from 'node:net';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import {
  connectTo,
  httpOptions,
  parseResponses,
  readUntil,
  requestBytes,
  type TestResponse,
} from '../../../../test/support/http-server.ts';
import { ManualClock } from '../../../../test/support/manual-clock.ts';
import { WaitingStore } from '../../../../test/support/memory-node-apis.ts';
import { PauseDetector } from '../../../replication/membership/failure-detection/heartbeats.ts';
import { DEFAULT_HTTP_LIMITS } from '../http-limits.ts';
import { createHttpServer, type HttpServer } from '../server.ts';

const TIMEOUT_MS = DEFAULT_HTTP_LIMITS.requestTimeoutMs;
const JSON_TYPE = 'Content-Type: application/json';
const KEPT_ALIVE = 'Connection: keep-alive';

let clock: ManualClock;
let pause: PauseDetector;
let store: WaitingStore;
let writeRate: () => number;
let server: HttpServer;
let port: number;
/** Connected before this process is paused. */
let socket: Socket;

beforeEach(async () => {
  clock = new ManualClock();
  store = new WaitingStore();
  writeRate = () => Number.POSITIVE_INFINITY;
  pause = new PauseDetector(clock);
  server = createHttpServer({ ...httpOptions(store), clock, pause, writeRate: () => writeRate() });
  ({ port } = await server.listen('127.0.0.1', 0));
  socket = connectTo(port);
  await once(socket, 'connect');
  expect(await ask('DELETE', '/v1/kv/b/before')).toMatchObject({ status: 204 });
});

afterEach(async () => {
  socket.destroy();
  await server.close();
});

async function ask(
  method: string,
  target: string,
  body?: string,
  headers: readonly string[] = [],
): Promise<TestResponse> {
  const response = readUntil(socket, (text) => isWhole(text));
  socket.write(requestBytes(method, target, [KEPT_ALIVE, ...headers], body));
  return only(parseResponses(Buffer.from(await response, 'latin1')));
}

function isWhole(text: string): boolean {
  const length = /content-length: (\d+)/i.exec(text)?.[1] ?? '0';
  const end = text.indexOf('\r\n\r\n');
  return end >= 0 && text.length >= end + 4 + Number(length);
}

function only(responses: readonly TestResponse[]): TestResponse {
  const [response] = responses;
  if (response === undefined) throw new Error('no answer');
  return response;
}

const NOTHING_DONE = { code: 'not-ready', outcome: 'not_applied', retryable: true };

describe('after a standstill that was longer than its time-out', () => {
  beforeEach(() => clock.advance(TIMEOUT_MS + 1));

  it.each([
    ['PUT', '/v1/kv/b/k', 'old', []],
    ['PUT', '/v1/kv/b/k', 'old', ['Idempotency-Key: 1']],
    ['POST', '/v1/kv/b', 'old', []],
    ['DELETE', '/v1/kv/b/k', undefined, []],
    ['POST', '/v1/types/counter/b/k', '{"increment":1}', [JSON_TYPE]],
    ['PUT', '/v1/buckets/b', '{"conflict":"lww"}', [JSON_TYPE]],
    ['PUT', '/v1/cluster/settings', '{"r":"one"}', [JSON_TYPE]],
    ['POST', '/v1/cluster/drain', undefined, []],
    ['DELETE', '/v1/cluster/drain', undefined, []],
    ['POST', '/v1/cluster/catch-up', '{"except":"n2"}', [JSON_TYPE]],
    ['POST', '/v1/cluster/plan', '{"kind":"leave","id":"n2"}', [JSON_TYPE]],
    ['DELETE', '/v1/cluster/plan', undefined, []],
    ['POST', '/v1/cluster/apply', '{"epoch":1}', [JSON_TYPE]],
  ])('%s %s is not begun', async (method, target, body, headers) => {
    const response = await ask(method, target, body, headers);
    expect([response.status, response.json()]).toEqual([503, expect.objectContaining(NOTHING_DONE)]);
    expect(store.order).toEqual(['put before']);
    expect(store.isDraining).toBe(false);
  });

  it('nor are the changes of a batch, while its reads are answered', async () => {
    const items = [
      { op: 'put', key: 'k', value: 'old' },
      { op: 'get', key: 'other' },
    ];
    const reading = store.reads(1);
    const response = ask('POST', '/v1/batch/b', JSON.stringify({ items }), [JSON_TYPE]);
    await reading;
    store.letGo();
    expect((await response).json()).toEqual({
      items: [
        { status: 503, error: expect.objectContaining({ outcome: 'not_applied' }) },
        expect.objectContaining({ status: 404 }),
      ],
    });
    expect(store.order).toEqual(['put before', 'get other']);
  });

  it('a change with a longer time-out is begun, with what is left of it', async () => {
    expect((await ask('PUT', `/v1/kv/b/k?timeout=${TIMEOUT_MS + 500}ms`, 'v')).status).toBe(204);
  });

  it('nor is one on a connection that was opened meanwhile', async () => {
    socket.destroy();
    socket = connectTo(port);
    expect((await ask('DELETE', '/v1/kv/b/k')).status).toBe(503);
  });

  it('nor is a line of a stream on such a connection', async () => {
    socket.destroy();
    socket = connectTo(port);
    const line = `${JSON.stringify({ op: 'put', key: 'k', value: 'old' })}\n`;
    socket.write(requestBytes('POST', '/v1/batch/b', ['Content-Type: application/x-ndjson'], line));
    expect(await readUntil(socket, (text) => text.includes('"status"'))).toContain('"status":503');
  });

  it('changes are taken again as soon as nothing can be left of that time', async () => {
    await expect.poll(async () => (await ask('DELETE', '/v1/kv/b/k')).status).toBe(204);
  });
});

it('a line of a stream that waited in its socket meanwhile is not begun, and later ones are', async () => {
  const head = requestBytes('POST', '/v1/batch/b', [
    'Content-Type: application/x-ndjson',
    'Transfer-Encoding: chunked',
  ]);
  const responses = (count: number) => readUntil(socket, (text) => (text.match(/"status"/g) ?? []).length === count);
  const send = (key: string): void => {
    const line = `${JSON.stringify({ op: 'delete', key })}\n`;
    socket.write(`${line.length.toString(16)}\r\n${line}\r\n`);
  };
  socket.write(head);
  send('first');
  expect(await responses(1)).toContain('"status":204');
  clock.advance(TIMEOUT_MS + 1);
  send('old');
  expect(await responses(1)).toContain('"outcome":"not_applied"');
  await expect
    .poll(() => {
      send('new');
      return responses(1);
    })
    .toContain('"status":204');
});

describe('a pause counts against the timeout of a batch item that waits', () => {
  const puts = (length: number): string =>
    JSON.stringify({ items: Array.from({ length }, (_, i) => ({ op: 'put', key: `k${i}`, value: 'old' })) });

  it('for a later tick', async () => {
    const writeAll = store.keys.writeAll.bind(store.keys);
    store.keys.writeAll = (requests) => {
      clock.advance(2 * TIMEOUT_MS);
      return writeAll(requests);
    };
    const response = (await ask('POST', '/v1/batch/b', puts(300), [JSON_TYPE])).json();
    expect(response).toHaveProperty('items[0].status', 204);
    expect(response).toHaveProperty('items[299].error.outcome', 'not_applied');
  });

  it('for the disk', async () => {
    writeRate = () => {
      writeRate = () => Number.POSITIVE_INFINITY;
      setImmediate(() => clock.advance(2 * TIMEOUT_MS));
      return 0;
    };
    const response = (await ask('POST', '/v1/batch/b', puts(1), [JSON_TYPE])).json();
    expect(response).toHaveProperty('items[0].error.outcome', 'not_applied');
  });

  it('but only once, if it ended before the batch was read', async () => {
    clock.advance(0.6 * TIMEOUT_MS);
    writeRate = () => 0;
    const response = ask('POST', '/v1/batch/b', puts(1), [JSON_TYPE]);
    const heartbeat = (): number => {
      clock.advance(100);
      return pause.check();
    };
    const endMs = clock.monotonicMs() + TIMEOUT_MS;
    await expect.poll(heartbeat).toBeGreaterThan(endMs);
    writeRate = () => Number.POSITIVE_INFINITY;
    heartbeat();
    expect((await response).json()).toHaveProperty('items[0].status', 204);
  });
});

it('a pipelined change is not begun once its time is over behind others', async () => {
  const reading = store.reads(1);
  const responded = readUntil(socket, (text) => (text.match(/HTTP\/1.1/g) ?? []).length === 2);
  const slow = requestBytes('GET', '/v1/kv/b/slow', [KEPT_ALIVE]);
  socket.write(Buffer.concat([slow, requestBytes('PUT', '/v1/kv/b/k?timeout=2s', [KEPT_ALIVE], 'v')]));
  await reading;
  clock.advance(2100);
  store.letGo();
  expect((await responded).match(/HTTP\/1.1 \d+/g)).toEqual(['HTTP/1.1 404', 'HTTP/1.1 503']);
  expect(store.order).toEqual(['put before', 'get slow']);
});
