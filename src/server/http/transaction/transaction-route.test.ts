/** What the route checks before the store sees a transaction. test/cluster/http/transactions.test.ts has real nodes. */
import { afterEach, beforeEach, describe, expect, test } from 'vitest';
import { startHttp, type TestServer } from '../../../../test/support/http-server.ts';
import { MemoryNodeApi } from '../../../../test/support/memory-node-api.ts';
import { parseScope } from '../../../core/access/access-rules.ts';
import type { ClusterAccess } from '../../../core/cluster/access.ts';
import { systemRandom } from '../../../platform/system/system-random.ts';
import type * as api from '../../../replication/coordinator/api.ts';
import { newToken } from '../../serving/guard.ts';

/** Notes all that it is asked. It serves items one by one, which is enough without concurrent requests. */
class NotingStore extends MemoryNodeApi {
  readonly asked: object[] = [];
  meanwhile = (): void => {};

  override get(request: api.GetRequest): Promise<api.GetResult> {
    this.asked.push(request);
    return super.get(request);
  }

  override async transact(request: api.TransactionRequest): Promise<api.TransactionResult> {
    this.asked.push(request);
    this.meanwhile();
    const dot = { actor: 1, counter: 1 } as api.SiblingView['dot'];
    const written = { dot, value: Buffer.alloc(0), contentType: '', meta: [], timestampMs: 1, fencingToken: 7 };
    const resultOf = ({ change }: api.TransactionItem): api.ItemResult =>
      change === undefined
        ? { kind: 'checked' }
        : { kind: 'written', written, sum: change.kind === 'operate' ? 42 : undefined };
    return { items: request.items.map(resultOf) };
  }

  override getTogether({ keys, timeoutMs }: api.GetTogetherRequest): Promise<readonly api.GetResult[]> {
    this.meanwhile();
    return Promise.all(keys.map((one) => this.get({ ...one, timeoutMs })));
  }
}

const MIB = 1024 * 1024;
const { token, ...kept } = newToken((length) => systemRandom().bytes(length));
const rules = { read: [parseScope('r')], write: [parseScope('b')], metrics: true, admin: true };

let store: NotingStore;
let http: TestServer;
let access: ClusterAccess;

beforeEach(async () => {
  store = new NotingStore();
  access = { isClosed: true, tokens: [{ ...kept, name: 'web', rules }] };
  http = await startHttp(store, {}, { access: { operatorTokens: [], state: () => access } });
});
afterEach(() => http.server.close());

const AS_WEB = `Authorization: Bearer ${token}`;

async function send(items: unknown, { query = '', headers = ['Content-Type: application/json'] } = {}) {
  const response = await http.request(
    'POST',
    `/v1/transaction${query}`,
    [AS_WEB, ...headers],
    JSON.stringify({ items }),
  );
  return { status: response.status, ...Object(response.json()) };
}

const put = (key: string, more: object = {}) => ({ bucket: 'b', key, op: 'put', value: 'v', ...more });
const get = (key: string, bucket = 'b') => ({ bucket, key, op: 'get' });
const increment = { bucket: 'b', key: 'n', op: 'update', type: 'counter', operation: { increment: -2, min: 0 } };

test('the store gets each item with its condition and expiry, and the name of the transaction', async () => {
  const items = [
    put('a', { ifNoneMatch: '*', ttl: '1m' }),
    { ...increment, ifMatch: '*', keepttl: true },
    { bucket: 'r', key: 'a', op: 'check', ifMatch: '*' },
  ];
  const headers = ['Content-Type: application/json', 'Idempotency-Key: order 7', 'Idempotency-Age: 0'];
  expect(await send(items, { headers, query: '?timeout=5s' })).toEqual({
    status: 200,
    items: [
      { status: 204, etag: expect.any(String), fence: 7 },
      { status: 200, etag: expect.any(String), fence: 7, sum: 42 },
      { status: 204 },
    ],
  });
  expect(store.asked).toMatchObject([
    {
      idempotencyKey: 'order 7',
      ageMs: 0,
      items: [
        { bucket: 'b', key: 'a', change: { kind: 'put' }, condition: { kind: 'absent' }, ttlMs: 60_000 },
        { change: { kind: 'operate', bounds: { min: 0 }, keepsTtl: true }, condition: { kind: 'present' } },
        { bucket: 'r', change: undefined, condition: { kind: 'present' } },
      ],
    },
  ]);
});

test('a transaction without items has no results', async () => {
  expect([await send([]), store.asked]).toEqual([{ status: 200, items: [] }, []]);
});

describe('the store is not asked', () => {
  afterEach(() => expect(store.asked).toEqual([]));

  test.each([
    [put('first'), 'bad-body', 'items.1.key', 'item 0 has the same key'],
    [put('k', { idempotencyKey: 'a' }), 'bad-body', 'items.1.idempotencyKey', 'names the whole transaction'],
    [put('k', { r: 1 }), 'bad-body', 'items.1.r', 'always needs majorities'],
    [put('k', { w: 1 }), 'bad-body', 'items.1.w', 'no such field'],
    [put('k', { context: 'AQ' }), 'bad-body', 'items.1.context', 'send ifMatch'],
    [put('k', { bucket: undefined }), 'bad-bucket', 'items.1.bucket', 'a bucket is'],
    [put('k', { bucket: '#transactions' }), 'bad-bucket', 'items.1.bucket', 'a bucket is'],
    [put('k'.repeat(1025)), 'bad-key', 'items.1.key', '1024'],
    [put('k', { ifMatch: '*', ifNoneMatch: '*' }), 'bad-body', 'items.1.ifNoneMatch', 'not both'],
    [get('k'), 'bad-body', 'items.1.op', 'only gets, or none'],
    [{ bucket: 'b', key: 'k', op: 'check' }, 'bad-body', 'items.1', 'needs ifMatch or ifNoneMatch'],
    [{ ...increment, type: 'set', operation: { add: ['a'] } }, 'bad-body', 'items.1.type', 'expected counter'],
    [{ bucket: 'b', key: 'k', op: 'patch', patch: '{}' }, 'bad-body', 'items.1.patch', 'list'],
    [null, 'bad-body', 'items.1', 'expected an object'],
  ])('if an item is invalid: %#', async (item, code, field, detail) => {
    expect(await send([put('first'), item])).toMatchObject({
      ...{ status: 400, code, field, item: 1, outcome: 'not_applied' },
      detail: expect.stringContaining(detail),
    });
  });

  test('beyond the limits', async () => {
    const puts = (length: number, value = 'v') => Array.from({ length }, (_, i) => put(`${i}`, { value }));
    expect(await send(puts(101))).toMatchObject({ status: 400, detail: 'items: expected a list of at most 100' });
    expect(await send(puts(5, 'v'.repeat(MIB)))).toMatchObject({ status: 413, field: 'items' });
  });

  test.each([
    [{ query: '?w=1' }, 'bad-parameter'],
    [{ headers: ['Content-Type: application/json', 'If-Match: *'] }, 'bad-header'],
    [{ headers: ['Content-Type: application/json', `Idempotency-Key: ${'k'.repeat(65)}`] }, 'bad-header'],
    [{ headers: ['Content-Type: application/x-ndjson'] }, 'unsupported-media-type'],
  ])('with %j', async (request, code) => {
    expect(await send([put('k')], request)).toMatchObject({ code, outcome: 'not_applied' });
  });

  test.each([
    [[put('large', { value: 'v'.repeat(MIB + 1) }), put('k', { bucket: 'r' })]],
    [[put('k'), { bucket: 'other', key: 'k', op: 'check', ifMatch: '*' }]],
    [[get('k', 'r'), get('k', 'other')]],
  ])('if the token lacks the right for one item: %#', async (items) => {
    expect(await send(items)).toMatchObject({ status: 403, code: 'forbidden', item: 1 });
  });
});

test("a value above its bucket's limit names its item", async () => {
  const refusal = await send([put('a'), put('b', { value: 'v'.repeat(MIB + 1) })]);
  expect(refusal).toMatchObject({ status: 413, item: 1, field: 'items.1.value' });
  expect(store.asked).toMatchObject([{ key: 'b' }]);
});

test('a token that is removed meanwhile gets no value, but learns that its writes were applied', async () => {
  const valid = access;
  store.meanwhile = () => {
    access = { ...access, tokens: [] };
  };
  expect(await send([get('k')])).toMatchObject({ status: 401 });
  access = valid;
  expect(await send([increment])).toEqual({ status: 200, items: [{ status: 204, lost: true }] });
});

test('metrics, the busiest keys and the slowest requests have transactions', async () => {
  await send([put('a'), { bucket: 'r', key: 'c', op: 'check', ifMatch: '*' }]);
  await send([get('a')]);
  const view = (path: string) => http.request('GET', path, [AS_WEB]);
  const { text } = await view('/metrics');
  expect(text.match(/^quorate_http_transactions_total.* 1$/gm)?.join()).toMatch(/"applied".*"read"/);
  const positive = expect.toSatisfy((rate: number) => rate > 0);
  expect(Object((await view('/v1/cluster/top')).json()).keys).toMatchObject([
    { bucket: 'b', key: 'a', writesPerS: positive, readsPerS: positive },
    { bucket: 'r', key: 'c', writesPerS: 0, readsPerS: positive },
  ]);
  expect(store.slowBulk.lastHour()).toContainEqual(expect.objectContaining({ kind: 'transaction', items: 2 }));
});
