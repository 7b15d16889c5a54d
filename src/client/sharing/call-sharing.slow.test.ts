import { AsyncLocalStorage } from 'node:async_hooks';
import http, { type ClientRequest, type RequestOptions } from 'node:http';
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { type CannedAnswer, CannedServer, FACTS, problem } from '../../../test/support/canned-server.ts';
import { startHttp } from '../../../test/support/http-server.ts';
import { MemoryNodeApi } from '../../../test/support/memory-node-api.ts';
import { parseScope } from '../../core/access/access-rules.ts';
import { nodeId } from '../../core/ids.ts';
import { StoreError } from '../../platform/contracts/errors.ts';
import { systemRandom } from '../../platform/system/system-random.ts';
import type { GetRequest, GetResult, WriteRequest, WriteResult } from '../../replication/coordinator/api.ts';
import { newToken } from '../../server/serving/guard.ts';
import type { ClientOptions } from '../calls/call-options.ts';
import type { ClientError } from '../client-error.ts';
import { QuorateClient } from '../quorate-client.ts';

const NODES = { required: 2, acked: [nodeId('n1')], owners: [nodeId('n1'), nodeId('n2')], epoch: 3 };

/** Fails the keys that say so, and holds the key `slow` until it is released. */
class ScriptedStore extends MemoryNodeApi {
  readonly gets: string[] = [];
  readonly writes: WriteRequest[] = [];
  isCutOff = false;
  release = (): void => {};
  private readonly released = new Promise<void>((resolve) => {
    this.release = resolve;
  });

  override async get(request: GetRequest): Promise<GetResult> {
    this.gets.push(request.key);
    if (request.key === 'slow') await this.released;
    if (request.key === 'refused' || this.isCutOff) throw new StoreError('quorum-impossible', 'too few', NODES);
    if (request.key === 'late') throw new StoreError('deadline-exceeded', 'too late');
    return super.get(request);
  }

  override async write(request: WriteRequest): Promise<WriteResult> {
    this.writes.push(request);
    if (request.key === 'slow') await this.released;
    if (request.key === 'refused' || this.isCutOff)
      throw new StoreError('quorum-impossible', 'too few', { ...NODES, outcome: 'not_applied' });
    if (request.key === 'unknown') throw new StoreError('quorum-not-met', 'late', { ...NODES, outcome: 'unknown' });
    if (request.key === 'taken') throw new StoreError('precondition-failed', 'it exists', { outcome: 'not_applied' });
    return super.write(request);
  }

  writesOf(key: string): readonly WriteRequest[] {
    return this.writes.filter((write) => write.key === key);
  }
}

/** Calls `listener` for each HTTP request that this process sends during the test. */
function onRequest(listener: (request: ClientRequest) => void): void {
  const { request } = http;
  const observed = (options: RequestOptions): ClientRequest => {
    const sent = request(options);
    listener(sent);
    return sent;
  };
  Object.assign(http, { request: observed });
  onTestFinished(() => void Object.assign(http, { request }));
}

async function startNode(limits: Parameters<typeof startHttp>[1] = {}, more: Parameters<typeof startHttp>[2] = {}) {
  const store = new ScriptedStore();
  const { server, port } = await startHttp(store, limits, more);
  onTestFinished(() => {
    store.release();
    return server.close();
  });
  return { store, url: `127.0.0.1:${port}` };
}

/** A client that has heard its first node's announcement. `sent` returns the requests since its last call. */
async function connect(urls: readonly string[], options: ClientOptions = {}) {
  const client = new QuorateClient(urls, options);
  await client.get('b', 'a/first');
  const requests: string[] = [];
  onRequest(({ method, path }) => {
    if (/^\/v1\/(kv|batch)\//.test(path)) requests.push(path.includes('shared=true') ? 'shared' : method);
  });
  return { client, sent: () => requests.splice(0).sort() };
}

async function start(options: ClientOptions = {}) {
  const { store, url } = await startNode();
  return { store, url, ...(await connect([url], options)) };
}

const keys = (count: number): string[] => Array.from({ length: count }, (_, i) => `k${i}`);
const errorOf = (call: Promise<unknown>): Promise<ClientError> =>
  call.then(
    () => expect.unreachable(),
    (error) => error,
  );

describe('the calls of one tick', () => {
  it('share requests of up to 32, and each gets its own result', async () => {
    const { client, sent } = await start();
    await Promise.all(keys(65).map((key) => client.put('b', key, `value of ${key}`)));
    expect(sent()).toEqual(['PUT', 'shared', 'shared']);
    await Promise.all([client.delete('b', 'k0'), client.put('b', 'k1', 'new')]);
    const reads = await Promise.all(keys(4).map((key) => client.get('b', key)));
    expect(reads.map((read) => read.kind === 'value' && read.text())).toEqual([
      false,
      'new',
      'value of k2',
      'value of k3',
    ]);
    expect(sent()).toEqual(['shared', 'shared']);
  });

  type Calls = (client: QuorateClient) => readonly Promise<unknown>[];
  const get = (client: QuorateClient) => client.get('b', 'x');
  const put = (client: QuorateClient) => client.put('b', 'x', 'v');

  const cases: readonly (readonly [string, Calls, readonly string[], ClientOptions?])[] = [
    ['a lone call', (c) => [get(c)], ['GET']],
    ['with `batch: false`', (c) => [get(c), c.get('b', 'y')], ['GET', 'GET'], { batch: false }],
    ['a get and a put', (c) => [get(c), c.put('b', 'y', 'v')], ['GET', 'PUT']],
    ['a plain and a keyed write', (c) => [put(c), c.put('b', 'y', 'v', { idempotencyKey: 'i' })], ['PUT', 'PUT']],
    ['two calls for one key', (c) => [put(c), put(c)], ['PUT', 'PUT']],
    ['other buckets', (c) => [get(c), c.get('other', 'y')], ['GET', 'GET']],
    ['other quorums', (c) => [get(c), c.get('b', 'y', { r: 1 })], ['GET', 'GET']],
    ['other timeouts', (c) => [put(c), c.delete('b', 'y', { timeoutMs: 900 })], ['DELETE', 'PUT']],
    ['a get with `dot`', (c) => [get(c), c.get('b', 'y', { dot: '1.1.1' })], ['GET', 'GET']],
    ['calls with `degrade`', (c) => ['x', 'y'].map((key) => c.get('b', key, { degrade: true })), ['GET', 'GET']],
    ['a write with a signal', (c) => [put(c), c.delete('b', 'y', new AbortController())], ['DELETE', 'PUT']],
    ['a Blob', (c) => [put(c), c.put('b', 'y', new Blob(['v']))], ['PUT', 'PUT']],
    ['values over 32 KiB', (c) => ['x', 'y'].map((key) => c.put('b', key, 'v'.repeat(33_000))), ['PUT', 'PUT']],
    [
      'writes that would end before their node does',
      (c) => [put(c), c.delete('b', 'y')],
      ['DELETE', 'PUT'],
      { deadlineMs: 2500 },
    ],
  ];

  it.each(cases.map(([name, calls, expected, options = {}]) => ({ name, calls, expected, options })))(
    'do not share: $name',
    async ({ calls, expected, options }) => {
      const { client, sent } = await start(options);
      await Promise.all(calls(client));
      expect(sent()).toEqual(expected);
    },
  );

  it('share beside a large value, and beside further calls for their keys', async () => {
    const { client, sent } = await start();
    const large = () => client.put('b', 'large', 'v'.repeat(200_000));
    await Promise.all([put(client), large(), put(client), client.delete('b', 'y'), client.delete('b', 'y')]);
    expect(sent()).toEqual(['PUT', 'shared', 'shared']);
  });

  it('share requests of up to 128 KiB', async () => {
    const { client, sent } = await start();
    await Promise.all(keys(5).map((key) => client.put('b', key, 'v'.repeat(30_000))));
    expect(sent()).toEqual(['PUT', 'shared']);
  });

  it('stay within the limit of the body, however long their keys and metadata are', async () => {
    const { client, sent } = await start();
    const meta = { note: '€'.repeat(600) };
    await Promise.all(keys(32).map((key) => client.put('b', '€'.repeat(300) + key, 'v'.repeat(3000), { meta })));
    expect(new Set(sent())).toEqual(new Set(['shared']));
  });

  it('are sent in the asynchronous context of their caller if they go alone', async () => {
    const { client } = await start();
    const storage = new AsyncLocalStorage<string>();
    const seen: unknown[] = [];
    onRequest(() => seen.push(storage.getStore()));
    await Promise.all(['one', 'two'].map((bucket) => storage.run(bucket, () => client.get(bucket, 'k'))));
    expect(seen).toEqual(['one', 'two']);
  });
});

describe('a call that shares fails as it would alone, and its companions succeed', () => {
  it.each<readonly [string, (client: QuorateClient) => Promise<unknown>, 'get' | 'put']>([
    ['a get without a quorum', (client) => client.get('b', 'refused'), 'get'],
    ['a put without a quorum', (client) => client.put('b', 'refused', 'v'), 'put'],
    ['a delete whose outcome is unknown', (client) => client.delete('b', 'unknown'), 'put'],
    ['a key that is too long', (client) => client.get('b', 'k'.repeat(2000)), 'get'],
    ['an invalid ttl', (client) => client.put('b', 'k', 'v', { ttl: 'soon' as never }), 'put'],
    ['an invalid header', (client) => client.put('b', 'k', 'v', { meta: { a: 'x\ny' } }), 'put'],
    [
      'metadata that cannot be encoded',
      (client) => client.put('b', 'k', 'v', { meta: { a: Symbol() as never } }),
      'put',
    ],
    ['a value above the limit', (client) => client.put('b', 'k', 'v'.repeat(2000)), 'put'],
  ])('%s', async (_, call, kind) => {
    const { url } = await startNode({ valueBytes: 1000 });
    const { client } = await connect([url]);
    const companion = () => (kind === 'get' ? client.get('b', 'other') : client.put('b', 'other', 'v'));
    const [shared] = await Promise.all([errorOf(call(client)), companion()]);
    const alone = await errorOf(call(new QuorateClient([url], { batch: false })));
    expect([shared.problem, shared.message]).toEqual([alone.problem, alone.message]);
  });

  it('a key outside the prefix of its token', async () => {
    const { token, ...kept } = newToken((length) => systemRandom().bytes(length));
    const rules = { read: [], write: [parseScope('b/a/')], metrics: false, admin: false };
    const state = () => ({ isClosed: true, tokens: [{ ...kept, name: 'web', rules }] });
    const { url } = await startNode({}, { access: { operatorTokens: [], state } });
    const { client, sent } = await connect([`http://${url}`], { token });
    const [shared] = await Promise.all([errorOf(client.put('b', 'z', 'v')), client.put('b', 'a/1', 'v')]);
    expect([shared.code, sent()]).toEqual(['forbidden', ['shared']]);
    expect(shared.problem).toEqual((await errorOf(client.put('b', 'z', 'v'))).problem);
  });
});

describe('a get', () => {
  it('is not held up by a slow key, which goes on alone', async () => {
    const { client, store, sent } = await start();
    const slow = client.get('b', 'slow');
    await Promise.all(keys(3).map((key) => client.get('b', key)));
    store.release();
    expect((await slow).kind).toBe('missing');
    expect(sent()).toEqual(['GET', 'shared']);
  });

  it.each(['late', 'refused'])('that is %s reaches its node as often as it would alone', async (key) => {
    const { client, store, url } = await start();
    await Promise.all([errorOf(client.get('b', key)), client.get('b', 'k')]);
    const shared = store.gets.splice(0).filter((one) => one === key);
    await errorOf(new QuorateClient([url], { batch: false }).get('b', key));
    expect(shared).toEqual(store.gets);
  });

  it('does not wait for a large value beside it', async () => {
    const { client, sent } = await start();
    await client.put('b', 'large', 'v'.repeat(200_000));
    await Promise.all(['large', 'k'].map((key) => client.get('b', key)));
    expect(sent()).toEqual(['GET', 'PUT', 'shared']);
  });

  it('has its own signal', async () => {
    const { client, sent } = await start();
    const [early, late] = [AbortSignal.abort(), new AbortController()];
    const aborted = [client.get('b', 'k', { signal: early }), client.get('b', 'slow', late)].map(errorOf);
    await client.get('b', 'other', new AbortController());
    late.abort();
    expect((await Promise.all(aborted)).map(({ name }) => name)).toEqual(['AbortError', 'AbortError']);
    expect(sent()).toContain('shared');
  });

  it('has only the rest of its time when it goes on alone', async () => {
    const { client } = await start({ deadlineMs: 300 });
    const [error] = await Promise.all([errorOf(client.get('b', 'slow')), client.get('b', 'k')]);
    expect(error.problem).toMatchObject({ code: 'no-answer', detail: expect.stringContaining('within 300 ms') });
  });

  it('returns values that do not fit into one response, and stops sharing while they are large', async () => {
    const { client, sent } = await start();
    for (const key of keys(20)) await client.put('b', key, Buffer.alloc(1_000_000, key));
    const readAll = async () => {
      sent();
      const reads = await Promise.all(keys(20).map((key) => client.get('b', key)));
      expect(reads.map((read) => read.kind === 'value' && read.value.length)).toEqual(keys(20).map(() => 1_000_000));
      return sent();
    };
    expect(await readAll()).toEqual([...Array(20).fill('GET'), 'shared']);
    expect(await readAll()).toEqual(Array(20).fill('GET'));
  });
});

describe('a write', () => {
  it.each([{}, { retryWrites: true }])('waits for a slow companion, and neither is repeated: %o', async (options) => {
    const { client, store, sent } = await start(options);
    const writes = Promise.all(['slow', 'k'].map((key) => client.put('b', key, 'v')));
    const probes: unknown[] = [];
    onRequest(({ path }) => path === '/healthz' && probes.push(path));
    // By then, the client has wondered twice whether the node hangs.
    await expect.poll(() => probes.length, { timeout: 20_000 }).toBeGreaterThan(1);
    store.release();
    await writes;
    expect([store.writes.length, sent()]).toEqual([2, ['shared']]);
  });

  it('keeps every byte of its metadata, content type and idempotency key', async () => {
    const { client, store } = await start();
    const options = { meta: { word: 'voilà' }, contentType: 'text/plain; name=加', idempotencyKey: ' voilà' };
    await Promise.all([client.put('b', 'k', 'v', options), client.put('b', 'x', 'v', { idempotencyKey: 'i' })]);
    await client.put('b', 'k', 'v', options);
    const [shared, alone] = store.writesOf('k').map(({ change, idempotencyKey }) => ({ change, idempotencyKey }));
    expect(shared).toEqual(alone);
  });

  it('without a key is among at most 64 that a node has at a time', async () => {
    const { client, store } = await start();
    const counts: number[] = [];
    const slow = (bucket: string) => ['slow', ...keys(19)].map((key) => client.put(bucket, key, 'v'));
    const writes = Promise.all(['one', 'two', 'three', 'four'].flatMap(slow));
    onRequest(({ path }) => path === '/healthz' && counts.push(store.writes.length));
    await expect.poll(() => counts.at(-1), { timeout: 20_000 }).toBe(60);
    store.release();
    await writes;
  });

  it('whose outcome is unknown is not repeated without an idempotency key', async () => {
    const { client, store } = await start();
    await Promise.all([errorOf(client.put('b', 'unknown', 'v')), client.put('b', 'k', 'v')]);
    expect(store.writesOf('unknown')).toHaveLength(1);
  });

  it('with a key is retried alone, with that key and its age', async () => {
    const { client, store, sent } = await start({ retryWrites: true });
    await Promise.all([errorOf(client.put('b', 'unknown', 'v')), client.put('b', 'k', 'v')]);
    const attempts = store.writesOf('unknown');
    expect(new Set(attempts.map(({ idempotencyKey }) => idempotencyKey)).size).toBe(1);
    expect(attempts.map(({ ageMs }) => Math.sign(ageMs ?? -1))).toEqual([0, 1, 1]);
    expect(sent()).toEqual(['PUT', 'PUT', 'shared']);
  });
});

describe('among several nodes', () => {
  it('calls that one node cannot serve go to the next, which later calls ask first', async () => {
    const [first, second] = [await startNode(), await startNode()];
    const { client } = await connect([first.url, second.url]);
    first.store.isCutOff = true;
    await Promise.all(keys(3).map((key) => client.put('b', key, 'v')));
    const reads = await Promise.all(keys(3).map((key) => client.get('b', key)));
    expect(reads.map(({ kind }) => kind)).toEqual(['value', 'value', 'value']);
    expect([first.store.writes.length, first.store.gets, second.store.writes.length]).toEqual([3, ['a/first'], 3]);
  });

  async function cannedNode(answerShared: CannedAnswer, headers: object = { 'quorate-sharing': 'timeout=2000' }) {
    const server = await CannedServer.start(({ method, target }) => {
      if (target.startsWith('/v1/batch/')) return answerShared;
      return { status: method === 'GET' ? 200 : 204, headers: { ...FACTS, ...headers } };
    });
    onTestFinished(() => server.stop());
    return server.address;
  }
  const putBoth = (client: QuorateClient) => Promise.allSettled(keys(2).map((key) => client.put('b', key, 'v')));

  it('nothing is shared with a node that does not announce it', async () => {
    const { client, sent } = await connect([await cannedNode('cut', {})]);
    await Promise.all([putBoth(client), ...keys(2).map((key) => client.get('b', key))]);
    expect(sent()).toEqual(['GET', 'GET', 'PUT', 'PUT']);
  });

  it('calls go alone if their shared request is refused as a whole', async () => {
    const refusal = problem(400, 'bad-body', 'Bad body', 'an invalid item', { outcome: 'not_applied' });
    const { client, sent } = await connect([await cannedNode(refusal)]);
    expect(await putBoth(client)).toMatchObject([{ status: 'fulfilled' }, { status: 'fulfilled' }]);
    expect(sent()).toEqual(['PUT', 'PUT', 'shared']);
  });

  it('calls share under fake timers', async () => {
    const written = { status: 204, context: 'C' };
    const { client, sent } = await connect([
      await cannedNode({ status: 200, body: JSON.stringify({ items: [written, written] }) }),
    ]);
    vi.useFakeTimers();
    onTestFinished(() => void vi.useRealTimers());
    expect(await putBoth(client)).toMatchObject([{ status: 'fulfilled' }, { status: 'fulfilled' }]);
    expect(sent()).toEqual(['shared']);
  });

  it('after a lost response, plain writes are unknown, and keyed ones fail over', async () => {
    const { store, url } = await startNode();
    const urls = [await cannedNode('cut'), url];
    const unknown = { reason: { code: 'no-answer', outcome: 'unknown' } };
    expect(await putBoth((await connect(urls)).client)).toMatchObject([unknown, unknown]);
    expect(store.writes).toEqual([]);
    await putBoth((await connect(urls, { retryWrites: true })).client);
    expect(store.writes.map(({ ageMs = 0 }) => ageMs > 0)).toEqual([true, true]);
  });

  it('a keyed write that the second node refuses stays unknown', async () => {
    const { url } = await startNode();
    const { client } = await connect([await cannedNode('cut'), url], { retryWrites: true });
    const [error] = await Promise.all([errorOf(client.put('b', 'taken', 'v')), client.put('b', 'x', 'v')]);
    expect(error.problem).toMatchObject({ code: 'no-answer', outcome: 'unknown' });
  });

  it.each([{}, { batch: true }])('`create` does not take that refusal for a value: %o', async (options) => {
    const { store, url } = await startNode();
    await store.putBucket('b', { conflict: 'refuse' });
    const { client } = await connect([await cannedNode('cut'), url], options);
    const [error] = await Promise.all([errorOf(client.create('b', 'taken', 'v')), client.create('b', 'x', 'v')]);
    expect(error.outcome).toBe('unknown');
  });

  it('a proxy that refuses a shared request gets no further one', async () => {
    const { client, sent } = await connect([await cannedNode({ status: 403 })]);
    for (let round = 0; round < 2; round++) await Promise.all(keys(2).map((key) => client.get('b', key)));
    await putBoth(client);
    expect(sent()).toEqual(['GET', 'GET', 'GET', 'GET', 'PUT', 'PUT', 'shared']);
  });

  it('a get has no outcome, even if its whole request is rejected', async () => {
    const overloaded = problem(429, 'overloaded', 'Overloaded', 'busy', { outcome: 'not_applied' });
    const { client } = await connect([await cannedNode(overloaded)]);
    const [error] = await Promise.all(keys(2).map((key) => errorOf(client.get('b', key))));
    expect([error?.code, error?.outcome]).toEqual(['overloaded', undefined]);
  });
});
