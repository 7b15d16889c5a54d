/** The Node client's option `degrade`, on real nodes that are killed, paused and cut off. */
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, it, onTestFinished } from 'vitest';
import type { ClientOptions } from '../../../src/client/calls/call-options.ts';
import { ClientError } from '../../../src/client/client-error.ts';
import { QuorateClient } from '../../../src/client/quorate-client.ts';
import { valuesOf } from '../../../src/client/update/update-key.ts';
import { eventually } from '../../support/eventually.ts';
import { type ClusterOptions, RealCluster } from '../support/real-cluster.ts';

const DEGRADE = { degrade: true } as const;
/** The options of the manual's cart. */
const CART = { ...DEGRADE, sloppy: true } as const;

/** Behind proxies, the members' addresses are not those of their HTTP ports, which `ringAware` needs. */
const UNPROXIED = { isProxied: false, timeouts: { request: '2s' } };

async function started(options: ClusterOptions = {}) {
  const cluster = await RealCluster.create({ isProxied: true, ...options });
  onTestFinished(() => cluster.remove());
  await cluster.start();
  const urls = cluster.ids.map((id) => cluster.url(id));
  return { cluster, urls, client: new QuorateClient(urls, { retryWrites: true }) };
}

/** Waits until the node sees exactly these members up. */
const untilSees = (cluster: RealCluster, id: string, up: readonly string[]) =>
  expect
    .poll(async () => {
      const { members } = await new QuorateClient([cluster.url(id)]).cluster();
      return members.filter(({ seenAs }) => seenAs === 'up').map((member) => member.id);
    })
    .toEqual(up);

/** How many of the node's reads and writes have timed out. */
async function timeoutsAt(url: string): Promise<number> {
  const metrics = await (await fetch(`${url}/metrics`)).text();
  const counts = metrics.matchAll(
    /^quorate_http_data_errors_total\{.*(?:deadline-exceeded|quorum-not-met).*\} (\d+)$/gm,
  );
  return [...counts].reduce((sum, [, count]) => sum + Number(count), 0);
}

describe('additions of several callers, while nodes freeze and die in the middle of their calls, each count once', () => {
  const CALLERS = 8;
  /** How many additions each state of the cluster must see. */
  const PER_PHASE = 40;

  it.each<readonly [string, number, ClientOptions]>([
    ['three nodes', 3, {}],
    ['five nodes in three zones, `ringAware` and `batch`', 5, { ringAware: true, batch: true }],
  ])('%s', async (_name, nodes, clientOptions) => {
    const { cluster, urls, client } = await started({ ...UNPROXIED, nodes });
    const [survivor = '', ...others] = cluster.ids.toReversed();
    const acknowledged: string[] = [];
    const unknown: string[] = [];
    const errors: string[] = [];
    let [begun, degraded, isOver] = [0, 0, false];
    const callers = Array.from({ length: CALLERS }, async (_, i) => {
      const own = new QuorateClient([...urls.slice(i % 3), ...urls.slice(0, i % 3)], clientOptions);
      while (!isOver) {
        const item = `item ${begun++}`;
        const fields = { [item]: { increment: 1 }, total: { increment: 1 } };
        try {
          await own.map('carts', `cart ${begun % 16}`).update(fields, { ...CART, onDegraded: () => degraded++ });
          acknowledged.push(item);
        } catch (error) {
          if (!(error instanceof ClientError)) throw error;
          errors.push(error.message);
          if (error.outcome === 'unknown') unknown.push(item);
        }
      }
    });
    const goesOn = async (count: () => number): Promise<void> => {
      const enough = count() + PER_PHASE;
      await eventually(async () => count() >= enough, { what: `additions succeed: ${errors.at(-1)}` });
    };
    const recovers = async (): Promise<void> => {
      await untilSees(cluster, survivor, cluster.ids);
      await eventually(async () => {
        const before = degraded;
        await goesOn(() => acknowledged.length);
        return degraded === before;
      });
    };
    try {
      await goesOn(() => acknowledged.length);
      expect(degraded).toBe(0);
      for (const id of others) cluster.freeze(id);
      await goesOn(() => degraded);
      for (const id of others) cluster.thaw(id);
      await recovers();
      await cluster.kill(others);
      await goesOn(() => degraded);
      await cluster.start(others);
      await recovers();
    } finally {
      isOver = true;
      await Promise.all(callers);
    }

    // Hints that wait for an owner are the only copies of some additions.
    const read = (i: number) => client.map<Record<string, number>>('carts', `cart ${i}`).get({ r: 'all', pr: 'all' });
    const readAll = () => Promise.all(Array.from({ length: 16 }, (_, i) => read(i)));
    const itemsIn = (carts: readonly object[]) => carts.flatMap(Object.entries).filter(([name]) => name !== 'total');
    await expect
      .poll(async () => Object.fromEntries(itemsIn(await readAll()).filter(([name]) => !unknown.includes(name))))
      .toEqual(Object.fromEntries(acknowledged.map((item) => [item, 1])));
    for (const cart of await readAll()) expect(cart.total).toBe(itemsIn([cart]).length);
  });
});

it('every kind of call is degraded beside two frozen nodes, and only the first ones wait for a timeout', async () => {
  const { cluster, urls, client } = await started();
  await client.bucket('stock').configure({ conflict: 'linearizable' });
  await client.bucket('loose').configure({ r: 1 });
  await client.put('stock', 'tea', '1', { w: 3 });
  await client.put('carts', 'warm', 'v', { w: 3 });
  await client.touch('carts', 'warm', { ttl: '1h' });
  for (const id of ['n1', 'n2']) cluster.freeze(id);
  await untilSees(cluster, 'n3', ['n3']);

  let reports = 0;
  const options = { ...DEGRADE, onDegraded: () => reports++ };
  const degraded = { facts: { degraded: true, node: 'n3' } };
  const callAll = async (key: string): Promise<void> => {
    expect(await client.put('carts', key, 'a', options)).toMatchObject(degraded);
    expect(await client.touch('carts', key, { ...options, ttl: '1h' })).toMatchObject(degraded);
    const updated = await client.update('carts', key, ([value]) => `${value?.text()}b`, { ...options, keep: true });
    expect([updated.text(), updated.facts.degraded]).toEqual(['ab', true]);
    expect(await client.delete('carts', key, options)).toMatchObject(degraded);
    expect(await client.get('carts', key, options)).toMatchObject({ kind: 'missing', ...degraded });
    expect(await client.post('carts', 'v', options)).toMatchObject(degraded);
    expect(await client.counter('counts', key).increment(2, options)).toBe(2);
    await client.set('carts', `${key} set`).add('x', options);
    expect(await client.set('carts', `${key} set`).get(options)).toEqual(new Set(['x']));
  };
  await callAll('first');
  const timeouts = await timeoutsAt(cluster.url('n3'));
  await callAll('second');
  expect([reports, await timeoutsAt(cluster.url('n3'))]).toEqual([18, timeouts]);
  expect(timeouts).toBeGreaterThan(0);

  // Its usual quorum is one. A busy machine may make it miss that at first.
  await expect.poll(async () => (await client.get('loose', 'k', DEGRADE)).facts.degraded).toBeUndefined();
  const impossible = { code: 'quorum-impossible' };
  await Promise.all([
    expect(client.get('stock', 'tea', options)).rejects.toMatchObject(impossible),
    expect(client.get('stock', 'missing', options)).rejects.toMatchObject(impossible),
    expect(client.put('stock', 'tea', '2', options)).rejects.toMatchObject(impossible),
    expect(new QuorateClient(urls).delete('stock', 'tea', options)).rejects.toMatchObject(impossible),
    expect(client.counter('stock', 'tea').get(options)).rejects.toMatchObject(impossible),
    expect(client.put('carts', 'checkout', 'v')).rejects.toMatchObject(impossible),
  ]);
  expect(reports).toBe(18);
});

it('no call is degraded beside a node that is cut off, and all stay at one node once all are', async () => {
  const { cluster, urls, client } = await started();
  cluster.network.cut(['n1'], ['n2', 'n3'], 'lost');
  const written = await client.put('carts', 'k', 'a', DEGRADE);
  const read = await new QuorateClient(urls).get('carts', 'k', DEGRADE);
  expect([written.facts.degraded, read.facts.degraded, read.kind]).toEqual([undefined, undefined, 'value']);

  cluster.network.cut(['n2'], ['n3'], 'lost');
  const nodes = new Set<string | undefined>();
  const options = { ...DEGRADE, onDegraded: ({ node }: { node?: string }) => nodes.add(node) };
  for (let i = 1; i <= 6; i++) expect(await client.counter('counts', 'k').increment(1, options)).toBe(i);
  expect(await client.counter('counts', 'k').get(options)).toBe(6);
  expect(nodes.size).toBe(1);
});

it('a call for one replica leaves the node of the degraded calls once the others have a majority', async () => {
  const { cluster, client } = await started();
  for (const id of cluster.ids) cluster.network.refuse([id], cluster.ids.slice(cluster.ids.indexOf(id) + 1));
  for (const id of cluster.ids) await untilSees(cluster, id, [id]);
  const home = (await client.put('carts', 'k', 'a', DEGRADE)).facts.node ?? '';
  const nodeOfRead = async () => (await client.get('carts', 'k', { ...DEGRADE, r: 1 })).facts.node;
  expect(await nodeOfRead()).toBe(home);

  const others = cluster.ids.filter((id) => id !== home);
  cluster.network.heal();
  cluster.network.refuse([home], others);
  for (const id of others) await untilSees(cluster, id, others);
  // After 30 s, the client would leave that node anyway.
  await expect.poll(nodeOfRead, { timeout: 20_000 }).not.toBe(home);
});

it('of five nodes with two frozen, only keys of a strict bucket with both as owners are degraded', async () => {
  const { cluster, urls, client } = await started({ nodes: 5 });
  await client.bucket('sloppy').configure({ sloppy: true });
  const keys = Array.from({ length: 40 }, (_, i) => `k${i}`);
  const owners = await Promise.all(keys.map(async (key) => (await client.placement('strict', key)).owners));
  const lacking = keys.filter((_, i) => ['n2', 'n3'].every((id) => owners[i]?.some((owner) => owner === id)));
  expect(lacking.length).toBeGreaterThan(2);
  for (const id of ['n2', 'n3']) cluster.freeze(id);
  for (const id of ['n1', 'n4', 'n5']) await untilSees(cluster, id, ['n1', 'n4', 'n5']);

  const degradedIn = async (bucket: string): Promise<readonly string[]> => {
    const found: string[] = [];
    for (const key of keys) {
      const written = await client.put(bucket, key, key, DEGRADE);
      const read = await client.get(bucket, key, DEGRADE);
      expect([read.kind, read.facts.degraded]).toEqual(['value', written.facts.degraded]);
      if (read.facts.degraded) found.push(key);
    }
    return found;
  };
  expect(await degradedIn('strict')).toEqual(lacking);
  expect(await degradedIn('sloppy')).toEqual([]);
  const timeouts = await Promise.all([urls[0], urls[3], urls[4]].map((url) => timeoutsAt(url ?? '')));
  expect(timeouts.reduce((sum, count) => sum + count)).toBe(1);
});

it('a program reads its own writes while five nodes are all cut off, whichever of them own a key', async () => {
  const { cluster, client } = await started({ nodes: 5 });
  for (const id of cluster.ids) cluster.network.refuse([id], cluster.ids.slice(cluster.ids.indexOf(id) + 1));
  for (const id of cluster.ids) await untilSees(cluster, id, [id]);
  const keys = Array.from({ length: 20 }, (_, i) => `k${i}`);
  for (const key of keys) {
    expect((await client.get('carts', key, DEGRADE)).kind).toBe('missing');
    await client.put('carts', key, key, DEGRADE);
  }
  for (const key of keys) expect((await client.get('carts', key, DEGRADE)).kind).toBe('value');
});

it('the last of five nodes takes writes of keys that it does not own only with `sloppy`', async () => {
  const { cluster, client } = await started({ nodes: 5 });
  const keys = Array.from({ length: 20 }, (_, i) => `k${i}`);
  const placements = await Promise.all(keys.map((key) => client.placement('carts', key)));
  const key = keys.find((_, i) => placements[i]?.owners.every((id) => id !== 'n1')) ?? '';
  await cluster.kill(cluster.ids.slice(1));
  await untilSees(cluster, 'n1', ['n1']);
  await expect(client.put('carts', key, 'a', DEGRADE)).rejects.toMatchObject({ outcome: 'not_applied' });
  expect((await client.put('carts', key, 'b', CART)).facts.degraded).toBe(true);
  expect(valuesOf(await client.get('carts', key, CART)).map((value) => value.text())).toEqual(['b']);
});

it('reads with `local_quorum` wait for one timeout only, if an owner in their zone is frozen', async () => {
  const { cluster, urls, client } = await started({ ...UNPROXIED, nodes: 6, n: 6 });
  await client.put('carts', 'k', 'v', { w: 'all' });
  cluster.freeze('n4');
  await untilSees(cluster, 'n1', ['n1', 'n2', 'n3', 'n5', 'n6']);
  const local = new QuorateClient(urls.slice(0, 1));
  for (let i = 0; i < 3; i++)
    expect((await local.get('carts', 'k', { ...DEGRADE, r: 'local_quorum' })).facts.degraded).toBe(true);
  expect(await timeoutsAt(cluster.url('n1'))).toBe(1);
});

it('a program with a token degrades over TLS', async () => {
  const cluster = await RealCluster.create({ timeouts: { request: '2s' } });
  onTestFinished(() => cluster.remove());
  writeFileSync(join(cluster.folder, 'cluster.secret'), 'x'.repeat(43), { mode: 0o600 });
  writeFileSync(cluster.file, `${readFileSync(cluster.file, 'utf8')}secret: cluster.secret\n`);
  await Promise.all(cluster.ids.map((id) => cluster.says(cluster.launch(id), /^ready /m)));
  const output = async (...args: string[]) =>
    (await cluster.end(cluster.run([...args, '--config', cluster.file]))).stdout.toString();
  const [token] = /qt_\S+/.exec(await output('token', 'add', 'web', '--write', 'carts')) ?? [];
  const urls = cluster.ids.map((id) => cluster.url(id).replace('http:', 'https:'));
  const client = new QuorateClient(urls, { token, ca: await output('ca'), retryWrites: true });
  await eventually(async () => (await client.put('carts', 'k', 'a', { w: 3 }).catch(() => undefined)) !== undefined);
  for (const id of ['n1', 'n2']) cluster.freeze(id);
  expect((await client.put('carts', 'k', 'b', DEGRADE)).facts.degraded).toBe(true);
  const read = await client.get('carts', 'k', DEGRADE);
  // After an unknown outcome, a put without a majority replaces nothing.
  const values = valuesOf(read).map((value) => value.text());
  expect([values.filter((value) => value !== 'a'), read.facts.degraded]).toEqual([['b'], true]);
});
