import { afterEach, describe, expect, it } from 'vitest';
import { startHttp, type TestServer } from '../../../test/support/http-server.ts';
import { MemoryNodeApi } from '../../../test/support/memory-node-api.ts';
import { UNLIMITED } from '../../core/cluster/bucket-properties.ts';
import { StoreError } from '../../platform/contracts/errors.ts';
import type { WriteRequest, WriteResult } from '../../replication/coordinator/api.ts';
import { QuorateClient } from '../quorate-client.ts';
import { type Content, type ReadResult, withContent } from '../values/results.ts';
import { DELETE, updateKey } from './update-key.ts';
import { UpdateQueues } from './update-queues.ts';

/** Recognises writes by their keys, as the cluster does, and can lose its responses. */
class ForgetfulStore extends MemoryNodeApi {
  lostResponses = 0;
  readonly done = new Map<string, WriteRequest>();
  readonly asked: WriteRequest[] = [];

  override async write(request: WriteRequest): Promise<WriteResult> {
    this.asked.push(request);
    const name = request.idempotencyKey ?? '';
    const isRepeated = this.done.has(name);
    if (name !== '') this.done.set(name, request);
    const result = isRepeated ? await this.shown(request) : await super.write(request);
    if (this.lostResponses-- > 0) throw new StoreError('quorum-not-met', 'too few', { outcome: 'unknown' });
    return result;
  }

  private async shown(request: WriteRequest): Promise<WriteResult> {
    const { siblings, context, quorum } = await this.get(request);
    return { siblings, context, quorum, durable: 'os' };
  }
}

const edges: TestServer[] = [];
afterEach(async () => {
  await Promise.all(edges.splice(0).map(({ server }) => server.close()));
});

async function start() {
  const store = new ForgetfulStore();
  const http = await startHttp(store);
  edges.push(http);
  return { store, client: new QuorateClient([`127.0.0.1:${http.port}`]) };
}

const adding = (item: string) => (carts: readonly Content[]) => ({
  json: [...new Set([...carts.flatMap((cart) => cart.json() as string[]), item])],
});

describe('update', () => {
  it('writes what the function makes of nothing, of a value, and of siblings', async () => {
    const { client } = await start();
    const first = await client.update('carts', '42', adding('milk'), { meta: { by: 'ann' } });
    expect(first).toMatchObject({ kind: 'value', contentType: 'application/json', meta: { by: 'ann' } });
    const { context } = await client.get('carts', '42');
    await client.put('carts', '42', { json: ['milk', 'eggs'] }, { context });
    await client.put('carts', '42', { json: ['milk', 'bread'] }, { context });
    const last = await client.update('carts', '42', adding('tea'));
    expect(last.kind === 'value' && last.json()).toEqual(['milk', 'eggs', 'bread', 'tea']);
    expect(await client.get('carts', '42')).toMatchObject({ kind: 'value' });
  });

  it('calls the function again with what was written meanwhile', async () => {
    const { client } = await start();
    const seen: unknown[] = [];
    const last = await client.update('carts', '42', async (carts) => {
      seen.push(carts.map((cart) => cart.json()));
      if (seen.length === 1) await client.put('carts', '42', { json: ['eggs'] });
      return adding('milk')(carts);
    });
    // The last call checks that the function is idempotent.
    expect(seen).toEqual([[], [['eggs'], ['milk']], [['eggs', 'milk']]]);
    expect(last.kind === 'value' && last.json()).toEqual(['eggs', 'milk']);
  });

  it('leaves it at that if somebody else has merged what it wrote', async () => {
    const common = { context: 'C', facts: {} };
    const merged = withContent({ value: Buffer.from('["eggs","milk"]'), contentType: '', meta: {} }, 'carts/42');
    const reads: ReadResult[] = [
      { kind: 'missing', ...common },
      Object.assign(merged, { kind: 'value', ...common } as const),
    ];
    let writes = 0;
    const last = await updateKey(
      adding('milk'),
      {
        read: async () => reads.shift() ?? { kind: 'missing', ...common },
        write: async () => {
          writes++;
          return { kind: 'siblings', siblings: [], ...common };
        },
      },
      new UpdateQueues(),
      'carts/42',
    );
    expect([writes, last]).toEqual([1, merged]);
  });

  it('merges what was written through another owner in the same moment, which only the next read shows', async () => {
    const { client, store } = await start();
    const write = store.write.bind(store);
    const other = { bucket: 'carts', key: '42', timeoutMs: 1000, returnValue: false } as const;
    const change = { kind: 'put', value: Buffer.from('["eggs"]'), contentType: '', meta: [] } as const;
    let isFirst = true;
    store.write = async (request) => {
      const written = await write(request);
      if (isFirst) await write({ ...other, change, context: request.context ?? '' });
      isFirst = false;
      return written;
    };
    const last = await client.update('carts', '42', adding('milk'));
    expect(last.kind === 'value' && last.json()).toEqual(['milk', 'eggs']);
    expect(await client.get('carts', '42')).toMatchObject({ kind: 'value' });
  });

  it('deletes where the function returns DELETE, also what came meanwhile', async () => {
    const { client, store } = await start();
    expect(await client.update('b', 'k', () => DELETE)).toMatchObject({ kind: 'missing' });
    expect(store.asked).toMatchObject([{ change: { kind: 'delete' } }]);
    await client.put('b', 'k', 'old');
    let calls = 0;
    const deleted = await client.update('b', 'k', async (): Promise<typeof DELETE> => {
      if (calls++ === 0) await client.put('b', 'k', 'new');
      return DELETE;
    });
    expect([calls, deleted.kind]).toEqual([2, 'missing']);
  });

  it('sends a write of unknown outcome again under its name, and does not call the function for it', async () => {
    const { client, store } = await start();
    store.lostResponses = 2;
    let calls = 0;
    const written = await client.update('b', 'k', (values) => {
      calls++;
      return `${values.length}`;
    });
    expect([calls, written.kind === 'value' && written.text()]).toEqual([1, '0']);
    expect(new Set(store.asked.map(({ idempotencyKey }) => idempotencyKey)).size).toBe(1);
    expect(store.asked).toHaveLength(3);
  });

  it('says so if the outcome stays unknown, or others write each time', async () => {
    const { client, store } = await start();
    store.lostResponses = 3;
    const unknown = { code: 'quorum-not-met', outcome: 'unknown' };
    await expect(client.update('b', 'k', () => 'v')).rejects.toMatchObject(unknown);
    const busy = client.update('b', 'busy', async () => {
      await client.put('b', 'busy', 'other');
      return 'mine';
    });
    await expect(busy).rejects.toMatchObject({
      code: 'conflict',
      outcome: 'unknown',
      message: /during each of 10 attempts/,
    });
  });

  it('ends with sibling-limit if the key stays full', async () => {
    const { client, store } = await start();
    store.write = () => Promise.reject(new StoreError('sibling-limit', 'too many', { outcome: 'not_applied' }));
    const full = client.update('b', 'k', () => 'v', { attempts: 2 });
    await expect(full).rejects.toMatchObject({ code: 'sibling-limit', outcome: 'not_applied' });
  });

  it('ends with the error of the function, and writes nothing', async () => {
    const { client, store } = await start();
    const failing = client.update('b', 'k', () => {
      throw new Error('no cart');
    });
    await expect(failing).rejects.toThrow('no cart');
    expect(store.asked).toEqual([]);
  });
});

describe('ttl and idempotencyKey', () => {
  it.each([false, true])('go with each write, and reads tell when a value expires (batch: %s)', async (batch) => {
    const { store } = await start();
    const client = new QuorateClient([`127.0.0.1:${edges.at(-1)?.port}`], { batch });
    const together = [
      client.put('b', 'k', 'v', { ttl: '30d', idempotencyKey: 'a' }),
      client.put('b', 'forever', 'v'),
      client.delete('b', 'gone', { idempotencyKey: 'c' }),
    ];
    await Promise.all(together);
    const ofKey = new Map(store.asked.map(({ key, ttlMs, idempotencyKey }) => [key, [ttlMs, idempotencyKey]]));
    expect(Object.fromEntries(ofKey)).toEqual({
      ...{ k: [30 * 86_400_000, 'a'], forever: [undefined, undefined], gone: [undefined, 'c'] },
    });
    const [expiring, forever] = await Promise.all([client.get('b', 'k'), client.get('b', 'forever')]);
    const { expires = '' } = expiring.kind === 'value' ? expiring : {};
    expect(new Date(expires).toUTCString()).toBe(expires);
    expect(Date.parse(expires)).toBeGreaterThan(Date.now() + 29 * 86_400_000);
    expect(forever).not.toHaveProperty('expires');
    const [entry] = (await client.list('b', { prefix: 'k', values: true })).entries;
    expect(entry?.siblings[0]?.expires?.slice(0, 19)).toBe(new Date(expires).toISOString().slice(0, 19));
  });

  it.each([false, true])('may give way to the expiry of a read (batch: %s)', async (batch) => {
    const { store } = await start();
    const client = new QuorateClient([`127.0.0.1:${edges.at(-1)?.port}`], { batch });
    await client.put('b', 'k', 'v', { ttl: '30d' });
    const seen = await client.get('b', 'k');
    const { expires = '' } = seen.kind === 'value' ? seen : {};
    await client.put('b', 'kept', 'v', { expires });
    await client.put('b', 'never', 'v', { expires: 'never' });
    const operation = { increment: 1 };
    await client.batch('b', [
      { op: 'put', key: 'item', value: 'v', expires },
      { op: 'update', key: 'counter', type: 'counter', operation, expires },
    ]);
    // The new value gets its expiry time from the bucket.
    await client.put('b', 'whole', 'v', seen);
    const ofKey = new Map(store.asked.map(({ key, ttlMs }) => [key, ttlMs]));
    const end = Date.parse(expires);
    expect(end).toBeGreaterThan(Date.now());
    expect(['kept', 'item', 'counter', 'whole'].map((key) => ofKey.get(key))).toEqual([end, end, end, undefined]);
    expect(ofKey.get('never')).toBe(UNLIMITED);
    await expect(client.put('b', 'k', 'v', { expires, ttl: '1h' })).rejects.toMatchObject({ code: /^bad-/ });
  });

  it.each([false, true])('may give way to a Date, which must be valid (batch: %s)', async (batch) => {
    const { store } = await start();
    const client = new QuorateClient([`127.0.0.1:${edges.at(-1)?.port}`], { batch });
    const writesUntil = (expires: Date) => [
      () => client.put('b', 'put', 'v', { expires }),
      () => client.post('b', 'v', { expires }),
      () => client.update('b', 'updated', () => 'v', { expires }),
      async () => client.put('b', 'put', 'w', { ...(await client.get('b', 'put')), expires }),
      () => client.batch('b', [{ op: 'put', key: 'item', value: 'v', expires }]),
      () => client.merged('counter', 'b', 'counter').operate({ increment: 1 }, { expires }),
    ];
    for (const write of writesUntil(new Date('tomorrow')))
      await expect(write()).rejects.toMatchObject({
        code: 'bad-parameter',
        outcome: 'not_applied',
        message: expect.stringContaining('expires: expected a valid Date'),
      });
    expect(store.asked).toEqual([]);
    const end = new Date('2131-05-01T12:00:00.123Z');
    for (const write of writesUntil(end)) await write();
    expect(store.asked.map(({ ttlMs }) => ttlMs)).toEqual(Array(6).fill(end.getTime()));
  });

  it('is changed by a touch, which returns nothing for a missing key', async () => {
    const { client, store } = await start();
    expect(await client.touch('b', 'k', { ttl: '30m' })).toBeUndefined();
    await client.put('b', 'k', 'v');
    const expires = new Date('2131-05-01T12:00:00Z');
    expect(await client.touch('b', 'k', { expires, r: 'all', w: 2 })).toMatchObject({ context: '' });
    expect(store.asked.at(-1)).toMatchObject({ change: { kind: 'touch' }, r: 'all', w: 2 });
    expect(await client.get('b', 'k')).toMatchObject({ expires: expires.toUTCString() });
    await expect(client.touch('b', 'k', { ifMatch: undefined })).rejects.toThrow('expected an ETag');
  });

  it('of a batch are those of its items, and the ttl of the batch holds for the others', async () => {
    const { client, store } = await start();
    const items = [
      { op: 'put', key: 'own', value: 'v', ttl: '1h', idempotencyKey: 'a' },
      { op: 'put', key: 'other', value: 'v' },
    ] as const;
    await client.batch('b', items, { ttl: '1d' });
    expect(store.asked.map(({ ttlMs, idempotencyKey }) => [ttlMs, idempotencyKey])).toEqual([
      [3_600_000, 'a'],
      [86_400_000, undefined],
    ]);
  });
});
