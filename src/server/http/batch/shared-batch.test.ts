import { expect, onTestFinished, test } from 'vitest';
import { startHttp, type TestServer } from '../../../../test/support/http-server.ts';
import { ManualClock } from '../../../../test/support/manual-clock.ts';
import { MemoryNodeApi } from '../../../../test/support/memory-node-api.ts';
import type { GetRequest, GetResult, WriteRequest, WriteResult } from '../../../replication/coordinator/api.ts';
import { QUEUE_TIMEOUT_MS } from '../../serving/admission/flow.ts';
import type { HttpOptions } from '../http-context.ts';

/** Listings hang until they are released, and so do reads of keys that begin with `slow`. */
class HangingStore extends MemoryNodeApi {
  readonly served: (GetRequest | WriteRequest)[] = [];

  release = (): void => {};
  private readonly released = new Promise<void>((resolve) => {
    this.release = resolve;
  });

  override list(...args: Parameters<MemoryNodeApi['list']>) {
    return this.released.then(() => super.list(...args));
  }

  override get(request: GetRequest): Promise<GetResult> {
    this.served.push(request);
    return request.key.startsWith('slow') ? this.released.then(() => super.get(request)) : super.get(request);
  }

  override write(request: WriteRequest): Promise<WriteResult> {
    this.served.push(request);
    return super.write(request);
  }
}

async function start(more: Partial<HttpOptions> = {}, limits = {}) {
  const [store, clock] = [new HangingStore(), new ManualClock()];
  const http = await startHttp(store, limits, { clock, ...more });
  onTestFinished(() => {
    store.release();
    return http.server.close();
  });
  return { http, store, clock };
}

const send = (http: TestServer, items: readonly object[], query = 'shared=true', type = 'application/json') =>
  http.request('POST', `/v1/batch/b?${query}`, [`Content-Type: ${type}`], JSON.stringify({ items }));
const get = (key: string) => ({ op: 'get', key });
const put = (key: string) => ({ op: 'put', key, value: 'v' });
const many = (count: number, item: (key: string) => object, prefix = 'k') =>
  Array.from({ length: count }, (_, i) => item(prefix + i));

test('a node announces shared requests, with its default timeout', async () => {
  const { http } = await start();
  expect((await http.request('GET', '/v1/kv/b/k')).headers['quorate-sharing']).toBe('timeout=2000');
});

test('each item reports its quorum as a single request does', async () => {
  const { http } = await start();
  const written = (await http.request('PUT', '/v1/kv/b/k', [], 'v')).headers['quorate-quorum'];
  const read = (await http.request('GET', '/v1/kv/b/k')).headers['quorate-quorum'];
  expect((await send(http, [put('k')])).json()).toMatchObject({ items: [{ status: 204, quorum: written }] });
  const items = [200, 404].map((status) => ({ status, quorum: read }));
  expect((await send(http, [get('k'), get('none')])).json()).toMatchObject({ items });
});

test.each([
  ['no item', [], 'shared=true', 'items'],
  ['33 items', many(33, get), 'shared=true', 'items'],
  ['a get beside a put', [get('a'), put('b')], 'shared=true', 'items'],
  ['an update', [{ op: 'update', key: 'k', type: 'counter', operation: { increment: 1 } }], 'shared=true', 'items'],
  ['an invalid item', [put('a'), { ...put('b'), ttl: 'soon' }], 'shared=true', 'items.1.ttl'],
  ['a parameter for all values', [put('a')], 'shared=true&returnvalue=true', 'returnvalue'],
])('%s is refused, and nothing is done', async (_, items, query, field) => {
  const { http, store } = await start();
  expect((await send(http, items, query)).json()).toMatchObject({ status: 400, field, outcome: 'not_applied' });
  expect(store.served).toEqual([]);
});

test('a large body and a stream are refused', async () => {
  const { http } = await start();
  expect((await send(http, [{ ...put('k'), value: 'v'.repeat(128 * 1024) }])).status).toBe(413);
  expect((await send(http, [put('k')], 'shared=true', 'application/x-ndjson')).status).toBe(415);
});

test('it waits neither for bulk work nor for the throttle of batches', async () => {
  const { http } = await start({ writeRate: () => 0 });
  void http.request('GET', '/v1/kv/b').catch(() => {});
  await expect.poll(async () => (await http.request('GET', '/metrics')).text).toContain('in_flight 2\n');
  expect((await send(http, many(32, put))).json()).toMatchObject({ items: many(32, () => ({ status: 204 })) });
});

test('a slow get is omitted after 10 ms, or later if the peers are far', async () => {
  const { http, store, clock } = await start({ farthestPeerMs: () => 40 });
  let hasResponse = false;
  const response = send(http, [get('slow'), get('k')]).finally(() => {
    hasResponse = true;
  });
  await expect.poll(() => store.served.length).toBe(2);
  clock.advance(89);
  await http.stillServes();
  expect(hasResponse).toBe(false);
  clock.advance(1);
  expect((await response).json()).toMatchObject({ items: [{ omitted: true }, { status: 404 }] });
});

test('it waits among the single requests of its bucket, and is shed like them', async () => {
  const { http, store, clock } = await start({}, { requests: 64 });
  const inFlight = async () => Number(/in_flight (\d+)/.exec((await http.request('GET', '/metrics')).text)?.[1]) - 1;
  const responses = Array.from({ length: 60 }, () => send(http, many(32, get, 'slow')).catch(() => undefined));
  await expect.poll(inFlight).toBe(60);
  for (let ms = 0; ms <= 2 * QUEUE_TIMEOUT_MS; ms += 50) clock.advance(50);
  expect((await Promise.race(responses))?.json()).toMatchObject({ status: 429, code: 'overloaded' });
  expect(store.requests.throttled.lastHour()).toMatchObject([{ bucket: 'b', kind: 'keys' }]);
});
