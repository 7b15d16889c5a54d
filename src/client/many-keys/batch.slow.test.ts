import { afterEach, describe, expect, it } from 'vitest';
import { CannedServer, closedAddress } from '../../../test/support/canned-server.ts';
import { startHttp, type TestServer } from '../../../test/support/http-server.ts';
import { MemoryNodeApi } from '../../../test/support/memory-node-api.ts';
import { StoreError } from '../../platform/contracts/errors.ts';
import { packDocument } from '../../platform/encoding/message-pack.ts';
import type { GetRequest, GetResult, WriteRequest, WriteResult as Written } from '../../replication/coordinator/api.ts';
import { ClientError } from '../client-error.ts';
import { QuorateClient } from '../quorate-client.ts';
import { type BatchItem, throwIfFailed } from './batch.ts';

const REFUSED = {
  outcome: 'not_applied',
  failed: [{ node: 'n2', code: 'unreachable', reason: 'down' }],
  pending: ['n3'],
} as const;

/** Records the requests, and refuses some keys. */
class FussyStore extends MemoryNodeApi {
  readonly log: string[] = [];
  rejections = 0;

  override async get(request: GetRequest): Promise<GetResult> {
    this.log.push(`get ${request.key} r=${request.r}`);
    if (request.key === 'flaky' && this.rejections++ === 0) throw new StoreError('quorum-impossible', 'nobody');
    return super.get(request);
  }

  override async write(request: WriteRequest): Promise<Written> {
    this.log.push(`write ${request.key} w=${request.w}`);
    if (request.key === 'refused') throw new StoreError('quorum-impossible', 'too few', REFUSED);
    if (request.key === 'unknown') throw new StoreError('quorum-not-met', 'too few', { outcome: 'unknown' });
    return super.write(request);
  }
}

const edges: TestServer[] = [];
afterEach(async () => {
  await Promise.all(edges.splice(0).map(({ server }) => server.close()));
});

async function start(limits: Parameters<typeof startHttp>[1] = {}) {
  const store = new FussyStore();
  const http = await startHttp(store, limits);
  edges.push(http);
  const url = `127.0.0.1:${http.port}`;
  const posts = async (): Promise<number> =>
    Number(
      /requests_total\{method="POST",status="200"\} (\d+)/.exec((await http.request('GET', '/metrics')).text)?.[1] ?? 0,
    );
  return { store, url, posts, client: new QuorateClient([url]), gathering: new QuorateClient([url], { batch: true }) };
}

describe('throwIfFailed', () => {
  const put = (key: string): BatchItem => ({ op: 'put', key, value: 'v' });

  it('returns results without failures, of which a missing key is none', async () => {
    const { client } = await start();
    const results = await client.batch('b', [put('k'), { op: 'get', key: 'missing' }]);
    expect(throwIfFailed(results)).toEqual(results);
  });

  it('counts the failures, and has the code and the nodes of the first', async () => {
    const { client } = await start();
    const failing = client.batch('b', ['k', 'refused', 'unknown'].map(put)).then(throwIfFailed);
    await expect(failing).rejects.toMatchObject({ code: 'quorum-impossible', cause: { outcome: 'not_applied' } });
    await expect(failing).rejects.toThrow(
      /^2 of 3 items failed, 1 written. The first failure concerns only the item at index 1: too few .* n2: down; n3: no resp/,
    );
  });

  it('says that the text of a failure holds only for its item', () => {
    const detail = 'the owners have not agreed in time; nothing was changed';
    const error = new ClientError({ code: 'quorum-not-met', title: 'Failed', detail, outcome: 'not_applied' });
    const written = { kind: 'written', context: '', facts: {} } as const;
    expect(() => throwIfFailed([written, written, { kind: 'failed', error }])).toThrow(
      `1 of 3 items failed, 2 written. The first failure concerns only the item at index 2: ${detail} (`,
    );
  });

  it.each([
    [[put('refused'), { op: 'get', key: 'k' }], 'not_applied'],
    [[put('refused'), put('k')], 'unknown'],
    [[put('refused'), put('unknown')], 'unknown'],
    [[{ op: 'get', key: 'flaky' }, put('k')], 'unknown'],
    [[{ op: 'get', key: 'flaky' }], undefined],
  ] as const)('reports the outcome of the whole batch: %j is %s', async (items, outcome) => {
    const { client } = await start();
    await expect(client.batch('b', items).then(throwIfFailed)).rejects.toMatchObject({ outcome });
  });
});

describe('batch', () => {
  it.each([
    [[{ op: 'PUT', key: 'k', value: 'v' }], 'op: expected get, put, delete, update, patch, merge, not PUT'],
    [[{ op: 'put', key: 'k', value: 'v', tll: '1h' }], 'there is no option "tll": did you mean "ttl"?'],
    [[null], 'expected an object, not null'],
    [{ op: 'get', key: 'k' }, 'expected a list of items, not object'],
  ])('refuses %j', async (items, detail) => {
    const { client, store } = await start();
    await expect(client.batch('b', items as [])).rejects.toMatchObject({ problem: { code: 'bad-parameter', detail } });
    expect(store.log).toEqual([]);
  });

  it('has a result for each item, as calls of their own have', async () => {
    const { client } = await start();
    const version = { contentType: 'text/plain', meta: { by: 'änn' } };
    const written = await client.batch('b', [
      { op: 'put', key: 'text', value: 'é', ...version },
      { op: 'put', key: 'document', value: { json: [1] } },
      { op: 'put', key: 'blob', value: new Blob(['x'], { type: 'image/png' }) },
      { op: 'put', key: 'number', value: 7 },
      { op: 'put', key: 'unknown', value: '' },
      { op: 'delete', key: 'gone' },
    ]);
    expect(written.map(({ kind }) => kind)).toEqual(['written', 'written', 'written', 'written', 'failed', 'written']);
    expect(written[4]).toMatchObject({ error: { name: 'ClientError', code: 'quorum-not-met', outcome: 'unknown' } });

    const keys = ['text', 'document', 'blob', 'number', 'gone'];
    const read = await client.batch(
      'b',
      keys.map((key) => ({ op: 'get', key })),
      { r: 1 },
    );
    expect(read[0]).toMatchObject({ kind: 'value', ...version, facts: { node: 'n1', epoch: 1 } });
    for (const [index, key] of keys.entries()) {
      const { facts: _, ...alone } = await client.get('b', key);
      expect(read[index]).toMatchObject(alone);
    }
  });

  it('rejects as a whole if an item makes no sense', async () => {
    const { client, store } = await start({ valueBytes: 10 });
    const items = ['short', 'far too long'].map((value) => ({ op: 'put', key: 'k', value }) as const);
    await expect(client.batch('b', items)).rejects.toMatchObject({ code: 'bad-body', message: /items\.1\.value/ });
    await expect(client.batch('b', [{ op: 'get', key: '..' }])).rejects.toMatchObject({ code: 'bad-key' });
    // The key is read because an oversized value may replace a larger one.
    expect(store.log).toEqual(['get k r=undefined']);
  });

  it('of reads alone goes on to the next node', async () => {
    const { url } = await start();
    const client = new QuorateClient([await closedAddress(), url]);
    expect(await client.batch('b', [{ op: 'get', key: 'k' }])).toMatchObject([{ kind: 'missing' }]);
  });
});

describe('with the option batch, calls of one turn', () => {
  it('go out together, and have the results that they have alone', async () => {
    const { gathering, client, posts } = await start();
    const keys = Array.from({ length: 100 }, (_, i) => `key-${i}`);
    const written = await Promise.all(keys.map((key) => gathering.put('b', key, key, { contentType: 'text/plain' })));
    expect(written[0]).toEqual({ context: expect.any(String), facts: expect.any(Object) });
    const read = await Promise.all(keys.map((key) => gathering.get('b', key)));
    expect(read.map((one) => one.kind === 'value' && one.text())).toEqual(keys);
    const { facts: _, ...alone } = await client.get('b', 'key-0');
    expect(read[0]).toMatchObject(alone);
    expect(await posts()).toBe(2);
  });

  it('run in order for one key, whatever their options', async () => {
    const { gathering, store } = await start();
    const calls = [
      gathering.put('b', 'k', '1', { w: 1 }),
      gathering.get('b', 'k', { r: 1 }),
      gathering.put('b', 'k', '2', { w: 2 }),
      gathering.put('b', 'other', '', { w: 1 }),
      gathering.get('b', 'k', { r: 2 }),
      gathering.delete('b', 'k', { w: 1 }),
    ];
    await new Promise((resolve) => setImmediate(resolve));
    const later = await gathering.get('b', 'k', { r: 3 });
    const [, first, , , second] = await Promise.all(calls);
    expect([first, second, later]).toMatchObject([
      { value: new Uint8Array(Buffer.from('1')) },
      { value: new Uint8Array(Buffer.from('2')) },
      { kind: 'missing' },
    ]);
    const ofKey = store.log.filter((line) => line.includes(' k '));
    expect(ofKey).toEqual(['write k w=1', 'get k r=1', 'write k w=2', 'get k r=2', 'write k w=1', 'get k r=3']);
  });

  it('run in order also where the bytes of a value come later, as of a Blob', async () => {
    const { gathering } = await start();
    await Promise.all([
      gathering.put('b', 'k', '1'),
      gathering.get('b', 'other'),
      gathering.put('b', 'k', new Blob(['2'], { type: 'text/css' })),
      gathering.put('b', 'other', new Blob(['3'])),
      gathering.put('b', 'other', '4'),
    ]);
    const read = await Promise.all(['k', 'other'].map((key) => gathering.get('b', key)));
    expect(read.map((one) => one.kind === 'value' && [one.text(), one.contentType])).toEqual([
      ['2', 'text/css'],
      ['4', 'application/octet-stream'],
    ]);
  });

  it('fail each for itself', async () => {
    const { gathering, store } = await start({ valueBytes: 10 });
    const outcomes = await Promise.allSettled([
      gathering.put('b', 'good', 'v'),
      gathering.put('b', 'unknown', 'v'),
      gathering.put('b', '..', 'v'),
      gathering.put('b', 'flawed', 'far too long'),
    ]);
    expect(outcomes).toMatchObject([
      { status: 'fulfilled' },
      { reason: { name: 'ClientError', code: 'quorum-not-met', outcome: 'unknown' } },
      { reason: { name: 'ClientError', code: 'bad-key' } },
      { reason: { name: 'ClientError', code: 'value-too-large' } },
    ]);
    expect(store.log.filter((line) => line.startsWith('write')).sort()).toEqual([
      'write good w=undefined',
      'write unknown w=undefined',
    ]);
  });

  it('are made again where the outcome is unknown and they have a name', async () => {
    const { gathering, store } = await start();
    const puts = ['good', 'unknown'].map((key) => gathering.put('b', key, 'v', { idempotencyKey: key }));
    expect(await Promise.allSettled(puts)).toMatchObject([{ status: 'fulfilled' }, { reason: { outcome: 'unknown' } }]);
    expect(store.log.toSorted()).toEqual(['write good w=undefined', ...Array(3).fill('write unknown w=undefined')]);
  });

  it('are made again alone where only the node was at fault', async () => {
    const { gathering, store } = await start();
    const read = await Promise.all([gathering.get('b', 'flaky'), gathering.get('b', 'k')]);
    expect(read).toMatchObject([{ kind: 'missing' }, { kind: 'missing' }]);
    expect(store.rejections).toBe(2);
  });

  it('have the names of their values, in buckets that refuse conflicts', async () => {
    const written = { status: 204, etag: '"1.7"', fence: 7 };
    const canned = await CannedServer.start(() => ({ status: 200, body: packDocument({ items: [written, written] }) }));
    const client = new QuorateClient([canned.address], { batch: true });
    const results = await Promise.all(['k', 'l'].map((key) => client.put('b', key, '')));
    await canned.stop();
    expect(results).toEqual(Array(2).fill({ context: 'etag:~1.7~', etag: '"1.7"', fence: 7, facts: {} }));
  });

  it('say that no node can be reached', async () => {
    const client = new QuorateClient([await closedAddress()], { batch: true });
    const outcomes = await Promise.allSettled([client.get('b', 'k'), client.put('b', 'k', '')]);
    expect(outcomes).toMatchObject([{ reason: { code: 'unreachable' } }, { reason: { code: 'unreachable' } }]);
  });
});

describe('deletePrefix', () => {
  const fill = (client: QuorateClient, keys: readonly string[]) =>
    Promise.all(keys.map((key) => client.put('b', key, '')));

  it('deletes more than a page in batches, and no other key', async () => {
    const { client, gathering, posts } = await start();
    await fill(gathering, ['a', 'b', ...Array.from({ length: 1200 }, (_, i) => `a/${i}`)]);
    const before = await posts();
    expect(await client.deletePrefix('b', 'a/')).toBe(1200);
    expect((await posts()) - before).toBeLessThan(300);
    expect((await client.list('b')).keys).toEqual(['a', 'b']);
  });

  it.each([
    ['quorum-not-met', 2, []],
    ['forbidden', expect.objectContaining({ code: 'forbidden', outcome: 'unknown' }), ['k1']],
  ] as const)('retries a delete after %s only if that may pass', async (code, result, left) => {
    const { client, store } = await start();
    await fill(client, ['k1', 'k2']);
    const write = store.write.bind(store);
    store.write = () => {
      store.write = write;
      return Promise.reject(new StoreError(code, 'not now', { outcome: 'not_applied' }));
    };
    expect(await client.deletePrefix('b', 'k').catch((error) => error)).toEqual(result);
    expect((await client.list('b')).keys).toEqual(left);
  });

  it.each([
    ['', {}, 'bad-parameter'],
    [undefined, {}, 'bad-parameter'],
    ['k', { ifMatch: '"1"' }, 'bad-parameter'],
    ['k', { signal: AbortSignal.abort() }, 'aborted'],
  ])('deletes nothing for the prefix %j with %j', async (prefix, options, code) => {
    const { client } = await start();
    await fill(client, ['k']);
    await expect(client.deletePrefix('b', prefix as string, options as object)).rejects.toMatchObject({
      code,
      outcome: 'not_applied',
    });
    expect((await client.list('b')).keys).toEqual(['k']);
  });
});
