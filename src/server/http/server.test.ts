import { afterEach, describe, expect, test } from 'vitest';
import {
  connectTo,
  readResponses,
  requestBytes,
  startHttp,
  type TestServer,
  unstartedServer,
} from '../../../test/support/http-server.ts';
import { MemoryNodeApi } from '../../../test/support/memory-node-api.ts';
import { WaitingStore } from '../../../test/support/memory-node-apis.ts';
import { FatalError, StoreError } from '../../platform/contracts/errors.ts';
import type { GetResult } from '../../replication/coordinator/api.ts';

const edges: TestServer[] = [];
afterEach(async () => {
  await Promise.all(edges.splice(0).map((http) => http.server.close()));
});

async function start(...options: Parameters<typeof startHttp>): Promise<TestServer> {
  const http = await startHttp(...options);
  edges.push(http);
  return http;
}

/** A store that fails each read with the given error. */
class FailingStore extends MemoryNodeApi {
  constructor(private readonly error: Error) {
    super();
  }

  override async get(): Promise<GetResult> {
    throw this.error;
  }
}

const alive = (method: string, target: string, body?: string): Buffer =>
  requestBytes(method, target, ['Connection: keep-alive'], body);

describe('a connection', () => {
  test('serves one request after another, errors among them', async () => {
    const http = await start();
    const requests = [
      alive('PUT', '/v1/kv/b/k', 'x'),
      alive('GET', '/v1/kv/b/k?bad=1'),
      alive('PUT', '/v1/kv/b/k?bad=1', 'unread'),
      alive('POST', '/v1/kv/b/k', 'unread'),
      alive('GET', '/v1/kv/b/nothing'),
      alive('GET', '/nowhere'),
      alive('DELETE', '/v1/kv/b/.'),
      requestBytes('GET', '/v1/kv/b/k'),
    ];
    const socket = connectTo(http.port);
    const responses = readResponses(socket, '');
    for (const request of requests) await new Promise<void>((resolve) => socket.write(request, () => resolve()));
    expect((await responses).map(({ status }) => status)).toEqual([204, 400, 400, 405, 404, 404, 400, 200]);
  });

  test('answers pipelined requests in their order, each after the one before is done', async () => {
    const store = new WaitingStore();
    const http = await start(store);
    const first = store.reads(1);
    const responses = http.raw(
      Buffer.concat([alive('GET', '/v1/kv/b/a'), alive('PUT', '/v1/kv/b/a', '1'), requestBytes('GET', '/v1/kv/b/a')]),
    );
    await first;
    expect(await http.stillServes()).toBe(true);
    expect(store.order).toEqual(['get a']);
    const second = store.reads(1);
    store.letGo();
    await second;
    store.letGo();
    expect((await responses).map(({ status, text }) => (status === 200 ? text : status))).toEqual([404, 204, '1']);
    expect(store.order).toEqual(['get a', 'put a', 'get a']);
  });

  test('that asks to be closed serves nothing sent behind that', async () => {
    const http = await start();
    const responses = await http.raw(
      Buffer.concat([requestBytes('GET', '/healthz'), alive('PUT', '/v1/kv/b/late', 'x')]),
    );
    expect(responses.map(({ status }) => status)).toEqual([200]);
    expect((await http.request('GET', '/v1/kv/b/late')).status).toBe(404);
    expect((await http.request('GET', '/metrics')).text).toContain('quorate_http_requests_in_flight 1');
  });

  test('on which nothing moves is ended, before a request and between two', async () => {
    const http = await start(undefined, { idleMs: 50 });
    const unused = connectTo(http.port);
    await new Promise((resolve) => unused.resume().once('close', resolve));
    expect((await http.raw(alive('GET', '/healthz'))).map(({ status }) => status)).toEqual([200]);
  });

  test('whose client leaves does not keep its requests counted', async () => {
    const store = new WaitingStore();
    const http = await start(store);
    const arrived = store.reads(1);
    const socket = connectTo(http.port);
    socket.write(Buffer.concat([alive('GET', '/v1/kv/b/a'), alive('GET', '/v1/kv/b/b')]));
    await arrived;
    await new Promise<void>((resolve) => socket.once('close', resolve).resetAndDestroy());
    expect(await http.stillServes()).toBe(true);
    store.letGo();
    expect((await http.request('GET', '/metrics')).text).toContain('quorate_http_requests_in_flight 1');
    expect(store.order).toEqual(['get a']);
  });
});

test('more requests at once than allowed are 429 with Retry-After, while the operator still gets through', async () => {
  const store = new WaitingStore();
  const http = await start(store, { requests: 2 });
  const both = store.reads(2);
  const served = [http.request('GET', '/v1/kv/b/k'), http.request('GET', '/v1/kv/b/k')];
  await both;
  const rejected = await http.request('GET', '/v1/kv/b/k');
  expect([rejected.status, rejected.headers['retry-after'], rejected.json()]).toMatchObject([
    429,
    '1',
    { code: 'overloaded', retryable: true },
  ]);
  expect((await http.request('PUT', '/v1/kv/b/k', [], 'value')).status).toBe(429);
  expect(store.order).toEqual(['get k', 'get k']);
  for (const path of ['/healthz', '/readyz', '/metrics']) expect((await http.request('GET', path)).status).toBe(200);
  store.letGo();
  expect((await Promise.all(served)).map(({ status }) => status)).toEqual([404, 404]);
  const again = http.request('GET', '/v1/kv/b/k');
  await store.reads(1);
  store.letGo();
  expect((await again).status).toBe(404);
});

describe('an error of the store', () => {
  test('is its problem document, with every fact', async () => {
    const details = {
      required: 2,
      acked: ['n2'],
      failed: [{ node: 'n1', code: 'unreachable', reason: 'down' }],
      pending: ['n3'],
      outcome: 'unknown',
      retryable: true,
      epoch: 17,
    } as const;
    const error = new StoreError('quorum-not-met', '1 of 2 required acknowledgements in time', details);
    const http = await start(new FailingStore(error));
    const response = await http.request('GET', '/v1/kv/carts/42');
    expect([response.status, response.headers['quorate-epoch']]).toEqual([504, '17']);
    expect(response.text).toBe(
      '{"type":"about:blank","title":"Write quorum not met","status":504,"code":"quorum-not-met","detail":"1 of 2 required acknowledgements in time","instance":"/v1/kv/carts/42","required":2,"acked":["n2"],"failed":[{"node":"n1","code":"unreachable","reason":"down"}],"pending":["n3"],"outcome":"unknown","retryable":true,"epoch":17}',
    );
    expect(http.errors).toEqual([]);
  });

  test('may name when to come back', async () => {
    const http = await start(new FailingStore(new StoreError('quorum-impossible', 'x', { retryAfterS: 7 })));
    const response = await http.request('GET', '/v1/kv/b/k');
    expect([response.status, response.headers['retry-after']]).toEqual([503, '7']);
  });

  test('that nobody expected is a 500 that tells nothing, and is logged', async () => {
    const http = await start(new FailingStore(new TypeError('secret detail')));
    const response = await http.request('GET', '/v1/kv/b/k');
    expect([response.status, response.json()]).toMatchObject([500, { code: 'internal', retryable: false }]);
    expect(response.text).not.toContain('secret');
    expect(http.errors).toMatchObject([{ fields: { err: { message: 'secret detail' }, path: '/v1/kv/b/k' } }]);
    expect(await http.stillServes()).toBe(true);
  });
});

describe('readiness', () => {
  let missing: string | undefined;
  class StartingStore extends MemoryNodeApi {
    override notReady(): string | undefined {
      return missing;
    }
  }

  test('is missing until reached once, and then stays; what can be served before is served', async () => {
    missing = 'the default quorums have not been reachable yet';
    const http = await start(new StartingStore());
    const unready = await http.request('GET', '/readyz');
    expect([unready.status, unready.headers['retry-after']]).toEqual([503, '1']);
    expect(unready.json()).toMatchObject({ code: 'not-ready', detail: missing });
    for (const path of ['/v1/cluster', '/v1/version', '/healthz']) {
      expect((await http.request('GET', path)).status, path).toBe(200);
    }
    expect((await http.request('PUT', '/v1/kv/b/k', [], 'early')).status).toBe(204);
    missing = undefined;
    expect((await http.request('GET', '/readyz')).status).toBe(200);
    missing = 'later trouble';
    expect((await http.request('GET', '/readyz')).status).toBe(200);
  });

  test('is not needed for `quorum=true`', async () => {
    missing = 'the default quorums have not been reachable yet';
    const http = await start(new StartingStore());
    expect((await http.request('GET', '/readyz?quorum=true')).status).toBe(200);
  });

  test('tells a client to come back when its request fails for want of it', async () => {
    missing = 'the default quorums have not been reachable yet';
    class LonelyStore extends StartingStore {
      override get(): Promise<never> {
        return Promise.reject(new StoreError('quorum-impossible', '1 of 2 owners', { required: 2 }));
      }
    }
    const response = await (await start(new LonelyStore())).request('GET', '/v1/kv/b/k');
    expect([response.status, response.headers['retry-after']]).toEqual([503, '1']);
    expect(response.json()).toMatchObject({ code: 'not-ready', detail: `${missing}: 1 of 2 owners`, required: 2 });
  });
});

test('an address that cannot be had is fatal and named', async () => {
  const http = await start();
  const second = unstartedServer(http.store, {}, []);
  const rejected = await second.listen('127.0.0.1', http.port).catch((error: unknown) => error);
  expect(rejected).toBeInstanceOf(FatalError);
  expect(String(rejected)).toContain(`127.0.0.1:${http.port}`);
});
