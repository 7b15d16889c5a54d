import type { Socket } from 'node:net';
import { pack, unpack } from 'msgpackr';
import { afterEach, describe, expect, test } from 'vitest';
import {
  connectTo,
  httpOptions,
  readUntil,
  requestBytes,
  startHttp,
  type TestServer,
} from '../../../../test/support/http-server.ts';
import { ManualClock } from '../../../../test/support/manual-clock.ts';
import { MemoryNodeApi } from '../../../../test/support/memory-node-api.ts';
import { StoreError } from '../../../platform/contracts/errors.ts';
import type { GetRequest, GetResult, WriteRequest, WriteResult } from '../../../replication/coordinator/api.ts';
import { OPERATION_BYTES } from '../../serving/operation-window.ts';
import { createHttpServer } from '../server.ts';

const edges: TestServer[] = [];
const others: Socket[] = [];
afterEach(async () => {
  for (const other of others.splice(0)) other.destroy();
  await Promise.all(edges.splice(0).map(({ server }) => server.close()));
});

async function start(...options: Parameters<typeof startHttp>): Promise<TestServer> {
  const http = await startHttp(...options);
  edges.push(http);
  return http;
}

const JSON_TYPE = 'Content-Type: application/json';
const MESSAGE_PACK = 'Content-Type: application/msgpack';

async function batch(http: TestServer, items: readonly unknown[], query = ''): Promise<unknown[]> {
  const response = await http.request('POST', `/v1/batch/b${query}`, [JSON_TYPE], JSON.stringify({ items }));
  expect(response).toMatchObject({ status: 200, headers: { 'content-type': 'application/json' } });
  return (response.json() as { items: unknown[] }).items;
}

/** It holds one byte of the memory for bodies until the test ends, so that no batch is alone. */
async function beginOtherRequest(http: TestServer): Promise<void> {
  const other = connectTo(http.port);
  others.push(other);
  other.write(requestBytes('PUT', '/v1/kv/b/other', ['Content-Length: 1', 'Expect: 100-continue']));
  await readUntil(other, (text) => text.includes('100 Continue'));
}

describe('a batch', () => {
  test('is answered item by item, as single requests would be', async () => {
    const http = await start();
    const written = await batch(http, [
      { op: 'put', key: 'a/ü', value: 'é', contentType: 'text/plain', meta: { By: 'änn' } },
      { op: 'put', key: 'bytes', valueBase64: 'AP8=' },
      { op: 'delete', key: 'gone' },
    ]);
    expect(written).toEqual([1, 2, 3].map(() => ({ status: 204, context: expect.any(String) })));
    expect(
      await batch(
        http,
        ['a/ü', 'bytes', 'gone'].map((key) => ({ op: 'get', key })),
      ),
    ).toEqual([
      {
        status: 200,
        context: expect.any(String),
        value: 'é',
        contentType: 'text/plain',
        meta: { by: 'änn' },
        lastModified: expect.any(String),
      },
      expect.objectContaining({ status: 200, valueBase64: 'AP8=', contentType: 'application/octet-stream', meta: {} }),
      {
        status: 404,
        context: expect.any(String),
        error: { code: 'not-found', detail: 'the key does not exist' },
      },
    ]);
    const single = await http.request('GET', '/v1/kv/b/a%2F%C3%BC');
    expect(single).toMatchObject({ text: 'é', headers: { 'content-type': 'text/plain' } });
    expect(Buffer.from(single.headers['quorate-meta-by'] ?? '', 'latin1').toString()).toBe('änn');
  });

  test('shows siblings, and replaces what its context covers', async () => {
    const http = await start();
    await batch(
      http,
      ['one', 'two'].map((value) => ({ op: 'put', key: 'k', value, context: '0' })),
    );
    const [read] = (await batch(http, [{ op: 'get', key: 'k' }])) as { context: string }[];
    const siblings = ['one', 'two'].map((value) => expect.objectContaining({ dot: expect.any(String), value }));
    expect(read).toEqual({ status: 300, context: expect.any(String), siblings });
    await batch(http, [{ op: 'put', key: 'k', value: 'both', context: read?.context }]);
    expect(await batch(http, [{ op: 'get', key: 'k' }])).toMatchObject([{ status: 200, value: 'both' }]);
  });

  test('in MessagePack has bytes as bytes', async () => {
    const http = await start();
    const ask = async (items: readonly object[]): Promise<unknown> => {
      const response = await http.request('POST', '/v1/batch/b', [MESSAGE_PACK], pack({ items }));
      expect(response).toMatchObject({ status: 200, headers: { 'content-type': 'application/msgpack' } });
      return unpack(response.body);
    };
    const value = Buffer.from([0, 255]);
    await ask([
      { op: 'put', key: 'k', value },
      { op: 'put', key: 'text', value: 'é' },
    ]);
    expect(
      await ask([
        { op: 'get', key: 'k' },
        { op: 'get', key: 'text' },
      ]),
    ).toMatchObject({
      items: [
        { status: 200, value },
        { status: 200, value: Buffer.from('é') },
      ],
    });
  });

  test('with returnvalue answers writes like reads, as far as the values fit', async () => {
    const http = await start(new MemoryNodeApi(), { bodyBytes: 7000 + 3 * OPERATION_BYTES });
    await beginOtherRequest(http);
    const value = 'v'.repeat(2000);
    const put = (key: string) => ({ op: 'put', key, value });
    const responses = await batch(http, [put('a'), { op: 'delete', key: 'a' }, put('b')], '?returnvalue=true');
    expect(responses).toMatchObject([{ status: 200, value }, { status: 204 }, { status: 204 }]);
    expect((await http.request('GET', '/v1/kv/b/b')).text).toBe(value);
  });

  test('runs the items of one key in order, and others at once', async () => {
    const store = new LateStore();
    const http = await start(store);
    const responses = await batch(http, [
      { op: 'put', key: 'k', value: '1' },
      { op: 'get', key: 'k' },
      { op: 'get', key: 'other' },
      { op: 'delete', key: 'k' },
      { op: 'get', key: 'k' },
    ]);
    expect(responses).toMatchObject([
      { status: 204 },
      { value: '1' },
      { status: 404 },
      { status: 204 },
      { status: 404 },
    ]);
    expect(store.log.filter((line) => line.endsWith(' k'))).toEqual(['write k', 'get k', 'write k', 'get k']);
    expect(store.log.indexOf('get other')).toBeLessThan(store.log.indexOf('get k'));
  });

  test('gives each item its time from when its key is free, unless it has a timeout', async () => {
    const clock = new ManualClock();
    const server = createHttpServer({ ...httpOptions(new SlowStore(clock)), clock });
    const { port } = await server.listen('127.0.0.1', 0);
    const items = Array.from({ length: 4 }, (_, i) => ({ op: 'put', key: 'k', value: `${i}` }));
    const statuses = async (query: string): Promise<unknown> => {
      const request = {
        method: 'POST',
        headers: { 'Content-Type': 'application/json' },
        body: JSON.stringify({ items }),
      };
      const response = await fetch(`http://127.0.0.1:${port}/v1/batch/b${query}`, request);
      return ((await response.json()) as { items: { status: number }[] }).items.map(({ status }) => status);
    };
    expect(await statuses('')).toEqual([204, 204, 204, 204]);
    expect(await statuses('?timeout=2s')).toEqual([204, 204, 503, 503]);
    await server.close();
  });

  test('tells what became of each item that failed', async () => {
    const http = await start(new FailingStore());
    expect(
      await batch(http, [
        { op: 'put', key: 'fails', value: '' },
        { op: 'get', key: 'fails' },
        { op: 'put', key: 'k', value: '' },
      ]),
    ).toEqual([
      {
        status: 504,
        error: {
          code: 'quorum-not-met',
          detail: 'too few',
          outcome: 'unknown',
          title: 'Write quorum not met',
          retryable: true,
        },
      },
      {
        status: 503,
        error: { code: 'quorum-impossible', detail: 'nobody', title: expect.any(String), retryable: true },
      },
      { status: 204, context: expect.any(String) },
    ]);
  });

  test('never has more items under way than there may be requests', async () => {
    const store = new LateStore();
    const http = await start(store, { requests: 3 });
    const items = Array.from({ length: 50 }, (_, i) => ({ op: 'get', key: `${i}` }));
    expect(await batch(http, items)).toHaveLength(50);
    expect(store.most).toBe(3);
  });

  test('that is alone is served, even if its items exceed the memory for bodies', async () => {
    const http = await start(new MemoryNodeApi(), { bodyBytes: 1024 * 1024 });
    const keys = Array.from({ length: 1000 }, (_, i) => `key-${i}`);
    const value = 'v'.repeat(100);
    const puts = keys.map((key) => ({ op: 'put', key, value }));
    expect(await batch(http, puts)).toMatchObject(keys.map(() => ({ status: 204 })));
    const gets = keys.map((key) => ({ op: 'get', key }));
    expect(await batch(http, gets)).toMatchObject(keys.map(() => ({ status: 200, value })));
  });

  test('answers values as far as they fit beside another request', async () => {
    const http = await start(new MemoryNodeApi(), { bodyBytes: 5000 + 4 * OPERATION_BYTES });
    await batch(http, [{ op: 'put', key: 'k', value: 'v'.repeat(2000) }]);
    await beginOtherRequest(http);
    const responses = await batch(
      http,
      Array.from({ length: 4 }, () => ({ op: 'get', key: 'k' })),
    );
    expect(responses).toMatchObject([{ status: 200 }, { status: 200 }, { status: 429 }, { status: 429 }]);
  });
});

describe('a batch that makes no sense is refused before anything is done:', () => {
  /** Parsing 16 MiB of them would block the event loop for seconds. */
  const TINY_VALUES = `{"items":[${'{},'.repeat(600_000)}{}]}`;
  const GOOD = { op: 'put', key: 'k', value: 'v' };
  test.each<[string, unknown, string?]>([
    ['items.1', 'get'],
    ['items.1.op', { key: 'k' }],
    ['items.1.op', { op: 'toString', key: 'k' }],
    ['items.1.key', { op: 'get' }, 'bad-key'],
    ['items.1.key', { op: 'get', key: 7 }],
    ['items.1.key', { op: 'get', key: 'a/../b' }, 'bad-key'],
    ['items.1.key', { op: 'get', key: 'ü'.repeat(513) }],
    ['items.1.key', { op: 'get', key: '\ud800' }],
    ['items.1.value', { op: 'get', key: 'k', value: 'v' }],
    ['items.1.value', { op: 'put', key: 'k' }],
    ['items.1.value', { op: 'put', key: 'k', value: 'v', valueBase64: '' }],
    ['items.1.value', { op: 'put', key: 'k', value: { a: 1 } }],
    ['items.1.value', { op: 'put', key: 'k', value: '\udc00' }],
    ['items.1.value', { op: 'put', key: 'k', value: 'v'.repeat(101) }],
    ['items.1.valueBase64', { op: 'put', key: 'k', valueBase64: 'AP8' }],
    ['items.1.context', { op: 'delete', key: 'k', context: 'a b' }, 'bad-context'],
    ['items.1.contentType', { ...GOOD, contentType: 'a\r\nb: c' }, 'bad-header'],
    ['items.1.contentType', { ...GOOD, contentType: 'x'.repeat(257) }, 'bad-header'],
    ['items.1.idempotencyKey', { ...GOOD, idempotencyKey: '\u20ac'.repeat(22) }, 'bad-header'],
    ['items.1.meta', { ...GOOD, meta: ['a'] }],
    ['items.1.meta.a b', { ...GOOD, meta: { 'a b': 'c' } }, 'bad-header'],
    ['items.1.meta.a', { ...GOOD, meta: { A: '1', a: '2' } }, 'bad-header'],
    ['items.1.meta.a', { ...GOOD, meta: { a: 'x'.repeat(2048) } }, 'bad-header'],
    ['items.1.ttl', { ...GOOD, ttl: 'soon' }],
    ['items.1.expires', { ...GOOD, expires: 'soon' }],
    ['items.1.expires', { ...GOOD, expires: 'never', ttl: '1s' }],
    ['items.1.ttl', { op: 'delete', key: 'k', ttl: '1s' }],
  ])('%s of %j', async (field, item, code = 'bad-body') => {
    const http = await start(new MemoryNodeApi(), { valueBytes: 100 });
    const body = JSON.stringify({ items: [GOOD, item] });
    const response = await http.request('POST', '/v1/batch/b', [JSON_TYPE], body);
    expect(response.json()).toMatchObject({ status: 400, code, field, detail: expect.stringContaining(field) });
    expect((await http.request('GET', '/v1/kv/b/k')).status).toBe(404);
  });

  test.each([
    ['Idempotency-Key: 1', 400, 'bad-header'],
    ['Causal-Context: 0', 400, 'bad-header'],
    ['Quorate-Meta-By: ann', 400, 'bad-header'],
    ['If-Match: "1"', 409, 'conditional-unsupported'],
  ])('%s would be passed over', async (header, status, code) => {
    const http = await start();
    const response = await http.request('POST', '/v1/batch/b', [JSON_TYPE, header], JSON.stringify({ items: [GOOD] }));
    expect(response.json()).toMatchObject({ status, code });
    expect((await http.request('GET', '/v1/kv/b/k')).status).toBe(404);
  });

  test.each<[number, string, string, string | Buffer, string?]>([
    [400, 'bad-body', JSON_TYPE, '{"items":'],
    [400, 'bad-body', JSON_TYPE, Buffer.from([0x22, 0xff, 0x22])],
    [400, 'bad-body', JSON_TYPE, '[]'],
    [400, 'bad-body', JSON_TYPE, '{"items":[],"w":2}'],
    [400, 'bad-body', JSON_TYPE, JSON.stringify({ items: new Array(1001).fill(GOOD) })],
    [400, 'bad-body', MESSAGE_PACK, Buffer.from([0xdd, 0xff, 0xff, 0xff, 0xff])],
    [413, 'value-too-large', JSON_TYPE, TINY_VALUES],
    [413, 'value-too-large', MESSAGE_PACK, pack(JSON.parse(TINY_VALUES))],
    [415, 'unsupported-media-type', 'Content-Type: text/plain', '{}'],
    [400, 'bad-parameter', JSON_TYPE, '{"items":[]}', '?w=4'],
    [400, 'bad-parameter', JSON_TYPE, '{"items":[]}', '?r=1&pr=2'],
    [400, 'bad-parameter', JSON_TYPE, '{"items":[]}', '?dot=1.1.1'],
    [400, 'bad-parameter', JSON_TYPE, '{"items":[]}', '?ttl=soon'],
  ])('%i %s for %s %.20s', async (status, code, type, body, query = '') => {
    const http = await start();
    expect((await http.request('POST', `/v1/batch/b${query}`, [type], body)).json()).toMatchObject({ status, code });
  });
});

/** Responds in a later event-loop tick, and logs the requests. */
class LateStore extends MemoryNodeApi {
  readonly log: string[] = [];
  most = 0;
  private underWay = 0;

  override async get(request: GetRequest): Promise<GetResult> {
    await this.later(`get ${request.key}`);
    return super.get(request);
  }

  override async write(request: WriteRequest): Promise<WriteResult> {
    await this.later(`write ${request.key}`);
    return super.write(request);
  }

  private async later(what: string): Promise<void> {
    this.log.push(what);
    this.most = Math.max(this.most, ++this.underWay);
    await new Promise((resolve) => setImmediate(resolve));
    this.underWay--;
  }
}

/** Takes 1.5 s for each write. */
class SlowStore extends MemoryNodeApi {
  constructor(private readonly clock: ManualClock) {
    super();
  }

  override async write(request: WriteRequest): Promise<WriteResult> {
    const result = await super.write(request);
    this.clock.advance(1500);
    return result;
  }
}

class FailingStore extends MemoryNodeApi {
  override async get(request: GetRequest): Promise<GetResult> {
    if (request.key === 'fails') throw new StoreError('quorum-impossible', 'nobody');
    return super.get(request);
  }

  override async write(request: WriteRequest): Promise<WriteResult> {
    if (request.key === 'fails') throw new StoreError('quorum-not-met', 'too few', { outcome: 'unknown' });
    return super.write(request);
  }
}
