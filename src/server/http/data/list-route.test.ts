import { unpack } from 'msgpackr';
import { afterAll, beforeAll, beforeEach, describe, expect, test } from 'vitest';
import { startHttp, type TestServer } from '../../../../test/support/http-server.ts';
import { MemoryNodeApi } from '../../../../test/support/memory-node-api.ts';
import { StoreError } from '../../../platform/contracts/errors.ts';
import type { ListKeysRequest, ListKeysResult } from '../../../replication/coordinator/api.ts';

/** Records the requests, and serves no more than `pages` listings. */
class ListedStore extends MemoryNodeApi {
  query: ListKeysRequest[] = [];
  pages = Number.POSITIVE_INFINITY;

  override async list(request: ListKeysRequest): Promise<ListKeysResult> {
    this.query.push(request);
    if (this.query.length > this.pages) throw new StoreError('quorum-impossible', 'nobody answers');
    return super.list(request);
  }
}

const store = new ListedStore();
const KEYS = Array.from({ length: 2500 }, (_, i) => `k${String(i).padStart(4, '0')}`);
let http: TestServer;

beforeAll(async () => {
  http = await startHttp(store, { requestTimeoutMs: 1234 });
  const change = { kind: 'put', value: Buffer.from('ü'), contentType: 'text/plain', meta: [] } as const;
  for (const key of KEYS)
    await store.write({ bucket: 'b', key, timeoutMs: 1, change, context: undefined, returnValue: false });
});
beforeEach(() => {
  store.query = [];
  store.pages = Number.POSITIVE_INFINITY;
});
afterAll(() => http.server.close());

async function lines(query = ''): Promise<readonly unknown[]> {
  const url = `http://127.0.0.1:${http.port}/v1/kv/b${query}`;
  const response = await fetch(url, { headers: { accept: 'application/x-ndjson' } });
  expect([response.status, response.headers.get('content-type')]).toEqual([200, 'application/x-ndjson']);
  const text = await response.text();
  expect(text.endsWith('\n')).toBe(true);
  return text
    .trimEnd()
    .split('\n')
    .map((line) => JSON.parse(line));
}

describe('a listing as JSON', () => {
  test('has 1,000 keys and says where to go on', async () => {
    const response = await http.request('GET', '/v1/kv/b');
    expect(response.json()).toEqual({ keys: KEYS.slice(0, 1000), cursor: 'k0999', complete: true });
    expect(response.headers).toMatchObject({ 'content-type': 'application/json', vary: 'Accept' });
    const { body, headers } = await http.request('HEAD', '/v1/kv/b');
    expect([body.length, headers['content-length']]).toEqual([0, String(response.body.length)]);
  });

  test('passes on what was asked for', async () => {
    const query =
      '?prefix=a%2Fb&start=a+%2B&end=%C3%A9&reverse=true&limit=7&cursor=xyz&values=true&partition=3&timeout=1s';
    expect((await http.request('GET', `/v1/kv/b${query}`)).json()).toEqual({ items: [], cursor: null, complete: true });
    const bounds = { prefix: 'a/b', start: 'a +', end: 'é', reverse: true };
    expect(store.query).toEqual([
      { bucket: 'b', ...bounds, limit: 7, cursor: 'xyz', values: true, partition: 3, timeoutMs: 1000 },
    ]);
  });

  test('passes on an order and a span of partitions', async () => {
    await http.request('GET', '/v1/kv/b?order=partition&partition=3&partitions=20');
    expect(store.query).toMatchObject([{ order: 'partition', partition: 3, partitionCount: 20 }]);
  });

  test('has siblings in the form of a 300 answer', async () => {
    expect((await http.request('GET', '/v1/kv/b?values=true&limit=1')).json()).toMatchObject({
      items: [{ key: 'k0000', context: '1', siblings: [{ contentType: 'text/plain', value: 'ü', meta: {} }] }],
      cursor: 'k0000',
    });
  });
});

describe('a listing as lines', () => {
  test('keeps its direction from page to page', async () => {
    const keys = KEYS.toReversed().map((key) => ({ key }));
    expect(await lines('?reverse=true')).toEqual([...keys, { cursor: null, complete: true }]);
  });

  test('has all keys, page by page, and its end', async () => {
    expect(await lines()).toEqual([...KEYS.map((key) => ({ key })), { cursor: null, complete: true }]);
    expect(store.query.map(({ cursor }) => cursor)).toEqual([undefined, 'k0999', 'k1999']);
  });

  test('ends at its limit', async () => {
    expect(await lines('?limit=2')).toEqual([{ key: 'k0000' }, { key: 'k0001' }, { cursor: 'k0001', complete: true }]);
  });

  test('says where to go on once nobody answers any more', async () => {
    store.pages = 2;
    expect((await lines()).at(-1)).toEqual({ cursor: 'k1999', complete: false });
  });

  test('is a problem document if nobody answers at all', async () => {
    store.pages = 0;
    const response = await http.request('GET', '/v1/kv/b', ['Accept: application/x-ndjson']);
    expect([response.status, response.json()]).toMatchObject([503, { code: 'quorum-impossible' }]);
  });

  test('stops when its client goes away', async () => {
    const gone = new AbortController();
    const url = `http://127.0.0.1:${http.port}/v1/kv/b?values=true`;
    const response = await fetch(url, { headers: { accept: 'application/x-ndjson' }, signal: gone.signal });
    expect(response.status).toBe(200);
    gone.abort();
    expect(await http.stillServes()).toBe(true);
  });
});

test.each([
  ['limit=0', 'limit'],
  ['limit=1001', 'limit'],
  ['limit=1e2', 'limit'],
  ['values=yes', 'values'],
  ['end=', 'end'],
  ['prefix=%FF', 'prefix'],
  [`start=${'x'.repeat(1025)}`, 'start'],
  ['prefix=a&prefix=b', 'prefix'],
  ['timeout=0s', 'timeout'],
  ['r=0', 'r'],
  ['order=random', 'order'],
  ['partition=1&partitions=0', 'partitions'],
  ['explain=1', 'explain'],
])('?%s is refused', async (query, field) => {
  const response = await http.request('GET', `/v1/kv/b?${query}`);
  expect([response.status, response.json()]).toMatchObject([400, { code: 'bad-parameter', field }]);
});

test('a listing in another form, with a body or of a bad bucket is refused', async () => {
  const ask = async (path: string, headers: readonly string[], body?: string) =>
    (await http.request('GET', path, headers, body)).json();
  expect(await ask('/v1/kv/b', ['Accept: text/html'])).toMatchObject({ code: 'not-acceptable', field: 'Accept' });
  expect(await ask('/v1/kv/b', [], 'x')).toMatchObject({ code: 'bad-body' });
  expect(await ask('/v1/kv/b', ['If-Match: "x"'])).toMatchObject({ code: 'not-supported', field: 'If-Match' });
  expect(await ask('/v1/kv/b%20', [])).toMatchObject({ code: 'bad-bucket' });
});

test('a page in MessagePack has the same fields as in JSON, with binary values', async () => {
  const page = (accept: string) => http.request('GET', '/v1/kv/b?values=true&limit=2', [`Accept: ${accept}`]);
  const [json, packed] = [await page('application/json'), await page('application/msgpack')];
  expect(packed.headers['content-type']).toBe('application/msgpack');
  const withBytes = (name: string, value: unknown) => (name === 'value' ? Buffer.from(String(value)) : value);
  expect(unpack(packed.body)).toStrictEqual(JSON.parse(json.text, withBytes));
});
