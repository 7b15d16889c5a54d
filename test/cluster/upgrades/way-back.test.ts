import { execFileSync } from 'node:child_process';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { eventually } from '../../support/eventually.ts';
import { releasedData, releasedProgram } from '../../support/releases.ts';
import { headerOf, jsonOf, type Sent, send } from '../support/http-request.ts';
import { RealCluster } from '../support/real-cluster.ts';

const released = await releasedProgram();
const JSON_TYPE = { 'Content-Type': 'application/json' };
const BUCKETS = { plain: {}, named: {}, 'chat~room': {}, last: { conflict: 'lww' }, locks: { conflict: 'refuse' } };

/** The sum that an increment with this name returns. */
async function draw(cluster: RealCluster, id: string, name: string, key = 'locks/tickets'): Promise<number> {
  const sent = { method: 'POST', headers: { ...JSON_TYPE, 'Idempotency-Key': name }, body: '{"increment":1}' };
  const { status, body } = await send(cluster.httpPort(id), `/v1/types/counter/${key}?returnvalue=true`, sent);
  expect(status, String(body)).toBe(200);
  return Number(String(body));
}

describe('a node that returns to the release before', () => {
  let cluster: RealCluster;
  const rounds: string[] = [];
  beforeAll(async () => {
    cluster = await RealCluster.create({ timeouts: { drainNotice: '0ms' } });
    await Promise.all(cluster.ids.map((id) => launch(id, released)));
    for (const [bucket, properties] of Object.entries(BUCKETS))
      await ask('n1', `buckets/${bucket}`, { method: 'PUT', headers: JSON_TYPE, body: JSON.stringify(properties) });
  });
  afterAll(() => cluster.remove());

  const launch = (id: string, main?: string) =>
    cluster.says(cluster.launch(id, cluster.file, main), new RegExp(`^ready ${id} `, 'm'));
  const ask = async (id: string, path: string, sent?: Sent) => {
    const answer = await send(cluster.httpPort(id), `/v1/${path}`, sent);
    if (answer.status >= 400 && answer.status !== 404) throw new Error(`${path}: ${answer.status} ${answer.body}`);
    return answer;
  };
  /** `main` left out: this release. */
  const restart = async (id: string, main?: string): Promise<void> => {
    await cluster.kill([id], 'SIGTERM');
    await launch(id, main);
    await eventually(async () => (await send(cluster.httpPort(id), '/readyz')).status === 200);
  };

  /** Writes data of every kind through all nodes, each key several times. */
  const write = async (round: string): Promise<void> => {
    rounds.push(round);
    for (const [at, id] of cluster.ids.entries()) {
      const put = (path: string, body: string, headers: Sent['headers'] = {}) =>
        ask(id, `kv/${path}`, { method: 'PUT', body, headers });
      const named = (name: string) => ({ 'Idempotency-Key': `${round} ${id} ${name}` });
      for (const bucket of Object.keys(BUCKETS)) {
        for (let i = 0; i < 12; i++)
          await put(`${bucket}/${i % 4}`, `${round} ${id} ${i}`, bucket === 'plain' ? {} : named(`${i}`));
        await put(`${bucket}/${round}-gone`, 'once', named('once'));
        await ask(id, `kv/${bucket}/${round}-gone`, { method: 'DELETE', headers: named('gone') });
        await put(`${bucket}/${round}-ending?ttl=1h`, id);
      }
      const context = headerOf(await ask(id, 'kv/named/nothing'), 'causal-context');
      await put(`named/${round}-twins`, id, { ...named('twins'), 'Causal-Context': context }).catch(() => undefined);
      const operate = (path: string, operation: object, name: string) =>
        ask(id, `types/${path}`, {
          method: 'POST',
          headers: { ...JSON_TYPE, ...named(name) },
          body: JSON.stringify(operation),
        });
      await operate('counter/plain/sum', { increment: at + 1 }, 'sum');
      await operate('set/plain/set', { add: [`${round} ${id}`, 'all'] }, 'set');
      await operate('set/plain/set', { remove: ['all'] }, 'removed');
      await operate('map/plain/map', { update: { count: { increment: 1 }, last: id } }, 'map');
    }
  };

  /** All that the node itself has: `r=1` asks it alone. */
  const contents = async (id: string) => {
    const perRound = rounds.flatMap((round) => ['gone', 'ending', 'twins'].map((name) => `${round}-${name}`));
    const keys = ['0', '1', '2', '3', 'sum', 'set', 'map', ...perRound];
    const found: Record<string, unknown> = {};
    for (const path of Object.keys(BUCKETS).flatMap((bucket) => keys.map((key) => `${bucket}/${key}`))) {
      const answer = await ask(id, `kv/${path}${path.startsWith('locks') ? '' : '?r=1'}`);
      const { expires, etag } = answer.headers;
      found[path] = [
        answer.status,
        // Releases word their errors differently.
        answer.status === 300 ? jsonOf(answer).siblings : answer.status === 200 && String(answer.body),
        expires,
        etag,
      ];
    }
    return found;
  };

  it('has its data and all that was written since, and can be upgraded again', async () => {
    await write('old');
    await restart('n1');
    await restart('n2');
    await write('mixed');
    const before = await contents('n1');
    await restart('n1', released);
    expect(await contents('n1')).toEqual(before);
    await write('back');
    await restart('n1');
    expect(await contents('n1')).toEqual(await contents('n3'));
  });

  it('has all that it has acknowledged if it was killed under batches', async () => {
    const batch = async (query: string, items: readonly object[]) => {
      const sent = { method: 'POST', headers: JSON_TYPE, body: JSON.stringify({ items }) };
      return jsonOf(await ask('n1', `batch/bulk?${query}`, sent)).items as { status: number; value?: string }[];
    };
    const keysOf = (round: number) => Array.from({ length: 500 }, (_, i) => `${round}-${i}`);
    const putRound = (round: number) =>
      batch(
        'w=all',
        keysOf(round).map((key, i) => ({ op: 'put', key, value: key, ...(i % 2 === 0 && { ttl: '1h' }) })),
      );
    const acknowledged: number[] = [];
    let next = 0;
    const load = Promise.allSettled(
      [1, 2, 3].map(async () => {
        for (;;) {
          const round = next++;
          if ((await putRound(round)).every(({ status }) => status === 204)) acknowledged.push(round);
        }
      }),
    );
    await eventually(async () => acknowledged.length >= 20);
    await cluster.kill(cluster.ids, 'SIGKILL');
    await load;

    // Alone, it cannot fetch what it has lost.
    cluster.launch('n1', cluster.file, released);
    const gets = (round: number) => keysOf(round).map((key) => ({ op: 'get', key }));
    const valuesOf = async (round: number) => (await batch('r=1', gets(round))).map(({ value }) => value);
    await expect.poll(() => valuesOf(acknowledged[0] ?? 0), { timeout: 60_000 }).toEqual(keysOf(acknowledged[0] ?? 0));
    for (const round of acknowledged) expect(await valuesOf(round)).toEqual(keysOf(round));
    await Promise.all([launch('n2'), launch('n3', released)]);
    await restart('n1');
  });

  it('fetches its data from upgraded nodes if it has lost its folder', async () => {
    const before = await contents('n1');
    await cluster.kill(['n1'], 'SIGTERM');
    cluster.wipe('n1');
    await launch('n1', released);
    await expect.poll(() => contents('n1'), { timeout: 60_000 }).toEqual(before);
  });

  it('can do so until the last upgrade, and increments keep their sums throughout', async () => {
    await restart('n1');
    expect([await draw(cluster, 'n3', 'a'), await draw(cluster, 'n1', 'b'), await draw(cluster, 'n2', 'a')]).toEqual([
      1, 2, 1,
    ]);
    await write('new');
    expect([await draw(cluster, 'n1', 'c'), await draw(cluster, 'n2', 'd')]).toEqual([3, 4]);
    const before = await contents('n1');
    await restart('n1', released);
    expect(await contents('n1')).toEqual(before);
    expect([await draw(cluster, 'n1', 'c'), await draw(cluster, 'n1', 'a')]).toEqual([3, 1]);
  });

  it('reads and overwrites a key with many receipts of retries', async () => {
    const retry = (id: string, body: string) =>
      ask(id, 'kv/named/busy?w=all', {
        method: 'PUT',
        body,
        headers: { 'Idempotency-Key': body, 'Idempotency-Age': '5' },
      });
    const shown = async () => String((await ask('n1', 'kv/named/busy?r=all')).body);
    await restart('n1');
    for (let i = 0; i < 40; i++) await retry('n2', `v${i}`);
    await restart('n1', released);
    await retry('n1', 'v0');
    expect(await shown()).toBe('v39');
    await retry('n1', 'last');
    expect(await shown()).toBe('last');
  });

  it('is refused after the last upgrade, with the release that it needs, and keeps its data', async () => {
    await restart('n1');
    await restart('n3');
    await write('last');
    const before = await contents('n1');
    await cluster.kill(['n1'], 'SIGTERM');
    await cluster.says(cluster.launch('n1', cluster.file, released), /install release 0\.16\.0 or a later one/);
    await launch('n1');
    await expect.poll(() => contents('n1'), { timeout: 60_000 }).toEqual(before);
  });
});

describe('a cluster whose upgrade to the release before is unfinished', () => {
  let cluster: RealCluster;
  beforeAll(async () => {
    cluster = await RealCluster.create({ name: 'rig', timeouts: { drainNotice: '0ms' } });
    execFileSync('tar', ['-xzf', new Map(releasedData()).get('0.14.0') ?? '', '-C', cluster.folder]);
    await cluster.start(['n1', 'n2'], released);
  });
  afterAll(() => cluster.remove());

  it('lets a node with this release write only once that is finished, and lets it return', async () => {
    // The archive has this linearizable bucket.
    const drawn = async (...calls: readonly (readonly [id: string, name: string])[]) => {
      const sums: number[] = [];
      for (const [id, name] of calls) sums.push(await draw(cluster, id, name, 'stock~shop/s0/drawn'));
      return sums;
    };
    expect(await drawn(['n1', 'a'], ['n2', 'b'], ['n1', 'a'])).toEqual([1, 2, 1]);
    await cluster.kill(['n1'], 'SIGTERM');
    const early = cluster.launch('n1');
    await cluster.says(early, /coordinates no writes yet: n3 last ran a release before 0\.15\.0/);

    await cluster.start(['n3'], released);
    await cluster.says(early, /^ready n1 /m);
    expect(await drawn(['n1', 'c'], ['n3', 'd'], ['n2', 'c'], ['n1', 'a'])).toEqual([3, 4, 3, 1]);
    await cluster.kill(['n1'], 'SIGTERM');
    await cluster.start(['n1'], released);
    expect(await drawn(['n1', 'e'], ['n1', 'c'])).toEqual([5, 3]);
  });
});
