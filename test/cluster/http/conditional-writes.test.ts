/** Writes that hold their conditions, on real processes that are killed, and cut off from each other. */
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { ClientError } from '../../../src/client/client-error.ts';
import { QuorateClient } from '../../../src/client/quorate-client.ts';
import { quorate } from '../../support/command-line.ts';
import { eventually } from '../../support/eventually.ts';
import { times } from '../../support/times.ts';
import { headerOf, jsonOf, type Sent, send } from '../support/http-request.ts';
import { RealCluster } from '../support/real-cluster.ts';

const NAMES = times({ all: 300, long: 1000 });
const CLIENTS = 8;

let cluster: RealCluster;
const clientAt = (first: number): QuorateClient => {
  const { ids } = cluster;
  return new QuorateClient(ids.map((_, i) => cluster.url(ids[(first + i) % ids.length] ?? 'n1')));
};

/** Repeats a request while it fails with an expected error. */
async function despite<T>(isExpected: (error: ClientError) => boolean, request: () => Promise<T>): Promise<T> {
  const attempt = async () => {
    try {
      return { result: await request() };
    } catch (error) {
      if (error instanceof ClientError && isExpected(error)) return undefined;
      throw error;
    }
  };
  return (await eventually(attempt, { what: `${request} succeeds` })).result;
}

beforeAll(async () => {
  cluster = await RealCluster.create({ isProxied: true, timeouts: { request: '3s' } });
  await cluster.start();
  await clientAt(0).bucket('names').configure({ conflict: 'refuse' });
});
afterAll(() => cluster.remove());

describe('a condition over HTTP', () => {
  const ask = (path: string, sent?: Sent, id = 'n1') => send(cluster.httpPort(id), path, sent);
  const put = (key: string, body: string, headers: Sent['headers'] = {}, query = '') =>
    ask(`/v1/kv/names/${key}${query}`, { method: 'PUT', body, headers });

  it('is 412 with the present ETag, and with the value if it is asked for', async () => {
    const created = await put('http', 'one', { 'If-None-Match': '*' });
    expect(created.status).toBe(204);
    expect(created.headers['causal-context']).toBeUndefined();
    const etag = headerOf(created, 'etag');
    const unmet = await put('http', 'two', { 'If-None-Match': '*' }, '?returnvalue=true');
    expect([unmet.status, headerOf(unmet, 'etag')]).toEqual([412, etag]);
    expect(jsonOf(unmet)).toMatchObject({
      ...{ code: 'precondition-failed', outcome: 'not_applied', present: { value: 'one' } },
    });
    expect(headerOf(await ask('/v1/kv/names/http', {}, 'n2'), 'etag')).toBe(etag);
    const changed = await put('http', 'two', { 'If-Match': etag });
    expect(changed.status).toBe(204);
    expect(Number(headerOf(changed, 'quorate-fence'))).toBeGreaterThan(Number(headerOf(created, 'quorate-fence')));
    expect((await put('http', 'three', { 'If-Match': etag })).status).toBe(412);
    const weak = await put('http', 'three', { 'If-Match': `W/${headerOf(changed, 'etag')}` });
    expect([weak.status, jsonOf(weak)]).toMatchObject([400, { detail: expect.stringContaining('a proxy') }]);
    const gone = await ask('/v1/kv/names/http', { method: 'DELETE', headers: { 'If-Match': '*' } });
    expect([gone.status, (await ask('/v1/kv/names/http', {}, 'n3')).status]).toEqual([204, 404]);
  });

  it('holds for the items of a batch', async () => {
    const item = { op: 'put', key: 'batch', value: 'v', ifNoneMatch: '*' };
    const body = JSON.stringify({ items: [item, item, { op: 'get', key: 'batch' }] });
    const headers = { 'Content-Type': 'application/json' };
    const { items } = jsonOf(await ask('/v1/batch/names', { method: 'POST', headers, body })) as { items: object[] };
    expect(items).toMatchObject([{ status: 204 }, { status: 412 }, { status: 200, value: 'v' }]);
    const [{ etag }, , read] = items as { etag?: string }[] as [{ etag?: string }, object, { etag?: string }];
    expect(etag).toBeDefined();
    expect(read.etag).toBe(etag);
  });

  it('is refused in other buckets, with the way to have it', async () => {
    const answer = await ask('/v1/kv/plain/k', { method: 'PUT', body: 'v', headers: { 'If-None-Match': '*' } });
    expect(answer.status).toBe(409);
    expect(jsonOf(answer).detail).toContain('"conflict":"linearizable"');
  });
});

describe('the client', () => {
  it('updates a key exactly once for each call', async () => {
    const clients = [0, 1, 2].map(clientAt);
    const add = (client: QuorateClient) =>
      client.update('names', 'sum', ([sum]) => ({ json: sum === undefined ? 1 : sum.json<number>() + 1 }));
    for (let round = 0; round < 5; round++) await Promise.all(clients.map(add));
    const read = await clientAt(0).get('names', 'sum');
    expect(read.kind === 'value' && read.json()).toBe(15);
  });
});

describe('names that eight clients claim while nodes are killed and cut off', () => {
  let claims = 0;
  const allClaims = CLIENTS * NAMES;

  it('have one owner each, who was told so', async () => {
    const owners = new Map<string, string[]>();
    const claim = async (index: number): Promise<void> => {
      const client = clientAt(index);
      for (let i = 0; i < NAMES; i++) {
        const name = `name-${(i + index * 7) % NAMES}`;
        if (await created(client, name, `client ${index}`))
          owners.set(name, [...(owners.get(name) ?? []), `client ${index}`]);
        claims++;
      }
    };
    const troubled = trouble();
    await Promise.all(Array.from({ length: CLIENTS }, (_, index) => claim(index)));
    await troubled;
    expect(owners.size).toBe(NAMES);
    const reader = clientAt(0);
    for (const [name, [owner, ...others]] of owners) {
      const read = await reader.get('names', name);
      expect([name, others, read.kind === 'value' && read.text()]).toEqual([name, [], owner]);
    }
  }, 600_000);

  /** Asks until it is known, under one name: so the claim counts once. */
  async function created(client: QuorateClient, name: string, owner: string): Promise<boolean> {
    const create = () => client.create('names', name, owner, { idempotencyKey: `${owner} ${name}` });
    return (await despite(() => true, create)) !== undefined;
  }

  function moreClaims(): Promise<boolean> {
    const wanted = Math.min(allClaims, claims + NAMES / 2);
    return eventually(async () => claims >= wanted, { what: `${wanted} claims are decided` });
  }

  async function isSuspected(id: string, by: string): Promise<boolean> {
    const { members } = await new QuorateClient([cluster.url(by)]).cluster();
    return members.some((member) => member.id === id && member.seenAs !== 'up');
  }

  async function trouble(): Promise<void> {
    for (let round = 0; claims < allClaims; round++) {
      const id = cluster.ids[round % cluster.ids.length] ?? 'n1';
      const others = cluster.ids.filter((other) => other !== id);
      await moreClaims();
      if (round % 2 === 0) {
        await cluster.kill([id]);
        await moreClaims();
        await cluster.start([id]);
      } else {
        cluster.network.cut([id], others, 'lost');
        await eventually(() => isSuspected(id, others[0] ?? ''));
        await moreClaims();
        cluster.network.heal();
        await eventually(async () => (await send(cluster.httpPort(id), '/readyz')).status === 200);
      }
    }
  }
});

describe('copies of what was agreed on', () => {
  const run = (...args: string[]) => cluster.run(args).finish();
  const textOf = async (first: number, key: string, bucket = 'names') => {
    const read = await clientAt(first).get(bucket, key);
    return read.kind === 'value' ? read.text() : read.kind;
  };
  /** A node that has just caught up has no vote for some seconds. */
  const patiently = <T>(ask: () => Promise<T>) => despite(({ code }) => code === 'quorum-impossible', ask);
  /** Until no node has anything to catch up on. */
  const allVote = async () => {
    for (const id of cluster.ids)
      await eventually(async () => {
        const { partitions } = jsonOf(await send(cluster.httpPort(id), '/v1/cluster/catch-up')) as { partitions?: [] };
        return partitions?.length === 0;
      });
  };

  it('are loaded into another such bucket', async () => {
    await clientAt(0).bucket('copied').configure({ conflict: 'refuse' });
    await clientAt(0).put('names', 'dumped', 'text', { meta: { by: 'ann' } });
    const dumped = await quorate(['dump', 'names', '--url', cluster.url('n2')]);
    for (const id of ['n1', 'n3']) {
      const loaded = await quorate(['load', 'copied', '--url', cluster.url(id)], dumped.stdout);
      expect(loaded).toMatchObject({ code: 0, stderr: '' });
    }
    expect(await textOf(1, 'dumped', 'copied')).toBe('text');
  });

  it('bring back a node, and the cluster', async () => {
    const copy = (id: string) => join(cluster.folder, `${id}.copy`);
    const backup = (id: string) => run('backup', copy(id), '--url', cluster.url(id));
    const etag = await clientAt(0).create('names', 'kept', 'old');
    expect(await backup('n2')).toMatchObject({ code: 0 });
    expect(await clientAt(0).put('names', 'kept', 'new', { ifMatch: etag?.etag })).toBeDefined();
    await cluster.kill(['n2']);
    cluster.wipe('n2');
    expect(await run('restore', copy('n2'), '--data', cluster.dataFolder('n2'))).toMatchObject({ code: 0 });
    await cluster.start(['n2']);
    await allVote();
    // A majority with the node that was restored.
    await cluster.kill(['n3']);
    expect(await patiently(() => textOf(1, 'kept'))).toBe('new');
    await cluster.start(['n3']);

    expect(await backup('n1')).toMatchObject({ code: 0 });
    await cluster.kill();
    for (const id of cluster.ids) cluster.wipe(id);
    expect(await run('restore', copy('n1'), '--new-cluster', cluster.folder)).toMatchObject({ code: 0 });
    await cluster.start();
    await allVote();
    expect(await patiently(() => textOf(1, 'kept'))).toBe('new');
    expect(await patiently(() => clientAt(2).create('names', 'kept', 'other'))).toBeUndefined();
    expect(await patiently(() => clientAt(2).create('names', 'later', 'v'))).toBeDefined();
  });
});
