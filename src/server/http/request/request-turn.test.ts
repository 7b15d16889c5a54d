import { Socket } from 'node:net';
import { expect, onTestFinished, test, vi } from 'vitest';
import {
  connectTo,
  readResponses,
  readUntil,
  requestBytes,
  startHttp,
  type TestServer,
} from '../../../../test/support/http-server.ts';
import { ManualClock } from '../../../../test/support/manual-clock.ts';
import { MemoryNodeApi } from '../../../../test/support/memory-node-api.ts';
import { costOfBytes } from '../../serving/admission/demand.ts';
import { Flow } from '../../serving/admission/flow.ts';
import { BUSY_LEASE_MS } from '../../serving/admission/seats.ts';
import type { HttpLimits } from '../http-limits.ts';

const LARGE = 'v'.repeat(400_000);

/** A server whose time stands still, and whose bulk seats are taken by a listing that hangs. */
async function startBusy(limits: Partial<HttpLimits> = {}) {
  const store = Object.assign(new MemoryNodeApi(), { list: () => new Promise<never>(() => {}) });
  const clock = new ManualClock();
  const http = await startHttp(store, limits, { clock });
  onTestFinished(() => http.server.close());
  const untilInFlight = (count: number) =>
    expect.poll(async () => (await http.request('GET', '/metrics')).text).toContain(`in_flight ${count + 1}\n`);
  const list = () => http.request('GET', '/v1/kv/greedy').catch(() => undefined);
  void list();
  await untilInFlight(1);
  return { http, clock, list, untilInFlight };
}

/** A busy server whose queue of large values takes four fifths of the memory for bodies. */
async function startWithBacklog() {
  const { http, untilInFlight } = await startBusy({ bodyBytes: 2_000_000 });
  for (let i = 0; i < 4; i++) void http.request('PUT', '/v1/kv/greedy/k', [], LARGE).catch(() => {});
  await untilInFlight(5);
  return http;
}

/** Sends only the head of a request, and resolves with the first line of the response. */
function offer(http: TestServer, method: string, target: string, size: string): Promise<string> {
  const socket = connectTo(http.port);
  socket.write(requestBytes(method, target, [size, 'Content-Type: application/json', 'Expect: 100-continue']));
  return readUntil(socket, (text) => text.includes('\r\n')).finally(() => socket.destroy());
}

test('at limits.requests, a waiting request of the greedy flow gets the 429, and a newcomer is served', async () => {
  const { http, list, untilInFlight } = await startBusy({ requests: 4 });
  const waiting = [list(), list(), list()];
  await untilInFlight(4);
  expect((await http.request('PUT', '/v1/kv/modest/k', [], 'v')).status).toBe(204);
  expect((await Promise.race(waiting))?.json()).toMatchObject({ status: 429, code: 'overloaded' });
});

test.each([
  ['PUT', 'kv', 'Content-Length: 200000'],
  ['POST', 'types/set', 'Content-Length: 200000'],
])(
  'a flow whose waiting bodies take much memory is refused the next in advance: %s %s, %s',
  async (method, area, size) => {
    const http = await startWithBacklog();
    await expect.poll(() => offer(http, method, `/v1/${area}/greedy/k`, size)).toContain('HTTP/1.1 429');
    expect(await offer(http, method, `/v1/${area}/modest/k`, size)).toContain('HTTP/1.1 100');
  },
);

test('a chunked body is judged by the bytes that arrive, if its flow has a backlog', async () => {
  const http = await startWithBacklog();
  await expect.poll(() => offer(http, 'PUT', '/v1/kv/greedy/k', 'Content-Length: 200000')).toContain('HTTP/1.1 429');
  const statusOf = async (bytes: number, end: string) => {
    const head = requestBytes('PUT', '/v1/kv/greedy/k', ['Transfer-Encoding: chunked']);
    return (await http.raw(`${head}${bytes.toString(16)}\r\n${'v'.repeat(bytes)}\r\n${end}`))[0]?.status;
  };
  expect(await statusOf(7, '0\r\n\r\n')).toBe(204);
  expect(await statusOf(100_000, '0\r\n\r\n')).toBe(204);
  expect(await statusOf(200_000, '')).toBe(429);
});

test('bodies that wait in a queue leave other clients the memory for pipelined requests', async () => {
  const http = await startWithBacklog();
  await expect.poll(() => offer(http, 'PUT', '/v1/kv/greedy/k', 'Content-Length: 200000')).toContain('HTTP/1.1 429');
  const pipeline = [['Connection: keep-alive'], []].map((headers) => requestBytes('GET', '/v1/kv/modest/k', headers));
  const responses = await readResponses(connectTo(http.port), pipeline.join(''));
  expect(responses.map(({ status }) => status)).toEqual([404, 404]);
});

test('transactions beyond the seats wait, and get 429 before the store has seen them', async () => {
  const { http, clock, untilInFlight } = await startBusy();
  const transact = vi.spyOn(http.store, 'transact').mockReturnValue(new Promise(() => {}));
  const body = JSON.stringify({ items: ['one', 'other'].map((key) => ({ bucket: 'b', key, op: 'delete' })) });
  const send = () => http.request('POST', '/v1/transaction?timeout=2ms', [JSON_BODY], body).catch(() => undefined);
  // Each takes two of the 32 seats.
  for (let i = 0; i < 16; i++) void send();
  await untilInFlight(17);
  const waiting = [send(), send()];
  await untilInFlight(19);
  clock.advance(BUSY_LEASE_MS);
  for (const response of await Promise.all(waiting))
    expect(response?.json()).toMatchObject({ status: 429, outcome: 'not_applied' });
  expect(transact).toHaveBeenCalledTimes(16);
});

test('slow uploads hold no seats', async () => {
  const { http, untilInFlight } = await startBusy();
  const head = requestBytes('PUT', '/v1/kv/b/slow', ['Content-Length: 10']);
  for (let i = 0; i < 40; i++) void readResponses(connectTo(http.port), head).catch(() => {});
  await untilInFlight(41);
  expect((await http.request('PUT', '/v1/kv/b/k', [], 'v')).status).toBe(204);
});

test.each([
  ['PUT', '/v1/kv/b/k', LARGE],
  ['POST', '/v1/batch/b', `{"items":[{"op":"put","key":"k","value":"${LARGE}","idempotencyKey":"i"}]}`],
])('the age of a retried %s %s includes its wait in the node', async (method, target, body) => {
  const { http, clock, untilInFlight } = await startBusy();
  const write = vi.spyOn(http.store, 'write');
  const headers = ['Idempotency-Age: 50', method === 'PUT' ? 'Idempotency-Key: i' : 'Content-Type: application/json'];
  const response = http.request(method, `${target}?timeout=10s`, headers, body);
  await untilInFlight(2);
  clock.advance(BUSY_LEASE_MS);
  await response;
  expect(write.mock.calls).toMatchObject([[{ ageMs: 50 + BUSY_LEASE_MS }]]);
});

test('a large value without a timeout has the whole default timeout after its wait', async () => {
  const { http, clock, untilInFlight } = await startBusy();
  const write = vi.spyOn(http.store, 'write');
  const put = (target: string) => http.request('PUT', target, [], LARGE);
  const waiting = put('/v1/kv/b/waiting');
  await untilInFlight(2);
  clock.advance(BUSY_LEASE_MS);
  expect((await waiting).status).toBe(204);
  clock.advance(BUSY_LEASE_MS);
  await put('/v1/kv/b/at-once');
  const [afterWait, atOnce] = write.mock.calls.map(([{ timeoutMs }]) => timeoutMs);
  expect(afterWait).toBe(atOnce);
});

test('the wait of a large value counts if pipelined requests could hide that its client has closed', async () => {
  const { http, clock, untilInFlight } = await startBusy();
  const write = vi.spyOn(http.store, 'write');
  const pause = vi.spyOn(Socket.prototype, 'pause');
  onTestFinished(() => pause.mockRestore());
  const put = (key: string, ...headers: string[]) =>
    requestBytes('PUT', `/v1/kv/b/${key}`, [...headers, `Content-Length: ${LARGE.length}`]) + LARGE;
  void readResponses(connectTo(http.port), put('first', 'Connection: keep-alive') + put('second')).catch(() => {});
  await untilInFlight(2);
  const isPausedByServer = (one: unknown) => one instanceof Socket && one.localPort === http.port && one.isPaused();
  await expect.poll(() => pause.mock.contexts.some(isPausedByServer)).toBe(true);
  clock.advance(BUSY_LEASE_MS);
  await expect.poll(() => write.mock.calls.length).toBeGreaterThan(0);
  expect(write.mock.calls[0]?.[0].timeoutMs).toBeLessThan(BUSY_LEASE_MS);
});

const batchOf = (count: number, op = '"op":"get"'): string =>
  `{"items":[${Array.from({ length: count }, (_, i) => `{${op},"key":"k${i}"}`)}]}`;
const JSON_BODY = 'Content-Type: application/json';

test('a batch of 32 keys does not wait for bulk work, and one of 33 does', async () => {
  const { http, clock, untilInFlight } = await startBusy();
  const many = http.request('POST', '/v1/batch/greedy', [JSON_BODY], batchOf(33));
  await untilInFlight(2);
  expect((await http.request('POST', '/v1/batch/greedy', [JSON_BODY], batchOf(32))).status).toBe(200);
  await untilInFlight(2);
  clock.advance(BUSY_LEASE_MS);
  expect((await many).json()).toMatchObject({ items: { length: 33 } });
});

test('a pipelined batch does not outwait its default timeout, since its client may have left unseen', async () => {
  const { http, clock, list, untilInFlight } = await startBusy();
  const write = vi.spyOn(http.store, 'write');
  const pause = vi.spyOn(Socket.prototype, 'pause');
  onTestFinished(() => pause.mockRestore());
  void list();
  await untilInFlight(2);
  const batch = batchOf(40, '"op":"put","value":"v"');
  const first = requestBytes('POST', '/v1/batch/b', [JSON_BODY, 'Connection: keep-alive'], batch);
  const second = requestBytes('DELETE', '/v1/buckets/unknown/path', [], LARGE);
  const responses = readResponses(connectTo(http.port), Buffer.concat([first, second].map((one) => Buffer.from(one))));
  await untilInFlight(3);
  const isPausedByServer = (one: unknown) => one instanceof Socket && one.localPort === http.port && one.isPaused();
  await expect.poll(() => pause.mock.contexts.some(isPausedByServer)).toBe(true);
  clock.advance(BUSY_LEASE_MS);
  expect((await responses)[0]?.status).toBe(429);
  expect(write).not.toHaveBeenCalled();
});

test.each([
  { client: 'still waits', query: '', isClosed: false, status: 204 },
  { client: 'has closed its side', query: '', isClosed: true, status: 503 },
  { client: 'has sent that timeout', query: '?timeout=2s', isClosed: false, status: 503 },
])('an item that was queued beyond the default timeout gets $status if its client $client', async (row) => {
  const clock = new ManualClock();
  const http = await startHttp(new MemoryNodeApi(), {}, { clock });
  onTestFinished(() => http.server.close());
  const writeAll = http.store.writeAll.bind(http.store);
  vi.spyOn(http.store, 'writeAll').mockImplementationOnce((requests) => {
    clock.advance(5000);
    return writeAll(requests);
  });
  const socket = connectTo(http.port);
  const batch = batchOf(1000, '"op":"put","value":"v"');
  const responses = readResponses(socket, requestBytes('POST', `/v1/batch/b${row.query}`, [JSON_BODY], batch));
  if (row.isClosed) socket.end();
  expect((await responses)[0]?.json()).toHaveProperty('items[999].status', row.status);
  expect((await http.request('GET', '/v1/kv/b/k999')).status).toBe(row.status === 204 ? 200 : 404);
});

test.each([
  ['?timeout=10s', 10_000 - BUSY_LEASE_MS],
  ['', 2000],
])('after its wait, the reads of a batch with the query "%s" have %i ms', async (query, leftMs) => {
  const { http, clock, untilInFlight } = await startBusy();
  const get = vi.spyOn(http.store, 'get');
  const response = http.request('POST', `/v1/batch/b${query}`, [JSON_BODY], batchOf(40));
  await untilInFlight(2);
  clock.advance(BUSY_LEASE_MS);
  await response;
  const timeoutMs = get.mock.calls[0]?.[0].timeoutMs;
  if (query === '') expect(timeoutMs).toBeGreaterThanOrEqual(leftMs);
  else expect(timeoutMs).toBe(leftMs);
});

test('the timeout that a listing has sent includes its wait', async () => {
  const { http, clock, untilInFlight } = await startBusy();
  const list = vi.spyOn(http.store, 'list');
  void http.request('GET', '/v1/kv/b?timeout=10s').catch(() => {});
  await untilInFlight(2);
  clock.advance(BUSY_LEASE_MS);
  await expect.poll(() => list.mock.calls).toMatchObject([[{ timeoutMs: 10_000 - BUSY_LEASE_MS }]]);
});

test.each([
  [
    'idle streamed batches',
    'POST',
    '/v1/batch/b',
    ['Content-Type: application/x-ndjson', 'Transfer-Encoding: chunked'],
  ],
  ['slow uploads', 'PUT', '/v1/kv/b/slow', ['Content-Length: 10']],
])('%s do not fill limits.requests', async (_, method, target, headers) => {
  const { http, untilInFlight } = await startBusy({ requests: 3 });
  for (let count = 2; count < 8; count++) {
    void readResponses(connectTo(http.port), requestBytes(method, target, headers)).catch(() => {});
    await untilInFlight(count);
  }
  expect((await http.request('GET', '/v1/kv/b/k')).status).toBe(404);
});

test('a flow pays for the large values that it reads, by their size', async () => {
  const http = await startHttp();
  onTestFinished(() => http.server.close());
  await http.request('PUT', '/v1/kv/b/small', [], 'v'.repeat(1000));
  await http.request('PUT', '/v1/kv/b/large', [], LARGE);
  const noteCost = vi.spyOn(Flow.prototype, 'noteCost');
  onTestFinished(() => noteCost.mockRestore());
  for (const key of ['small', 'large']) await http.request('GET', `/v1/kv/b/${key}`);
  expect(noteCost.mock.calls).toEqual([[costOfBytes(LARGE.length)]]);
});
