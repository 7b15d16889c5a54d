/** Who causes the load. Real nodes. */
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import type { TopView } from '../../../src/admin/top/top-view.ts';
import { describeTop } from '../../../src/cli/admin/top-command.ts';
import { QuorateClient } from '../../../src/client/quorate-client.ts';
import { newSecret } from '../../../src/platform/system/cluster-secret.ts';
import { quorate } from '../../support/command-line.ts';
import { TestClient } from '../../support/redis-server.ts';
import { RealCluster } from '../support/real-cluster.ts';

let cluster: RealCluster;

const run = async (...args: readonly string[]): Promise<string> =>
  String((await quorate(['top', '--url', cluster.url('n1'), ...args])).stdout);
const top = async (...args: readonly string[]): Promise<TopView> => JSON.parse(await run('--json', ...args));
const countsOf = ({ seconds }: TopView, row: TopView['total'] | undefined) =>
  [row?.readsPerS, row?.writesPerS, row?.errorsPerS].map((perS = 0) => Math.round(perS * seconds));

describe('on five nodes', () => {
  const PER_NODE = 500;
  const keys = (node: number): string[] =>
    Array.from({ length: PER_NODE }, (_, i) => (i % 50 === 0 ? 'hot' : String(((node * PER_NODE + i) * 7919) % 1e6)));

  beforeAll(async () => {
    cluster = await RealCluster.create({ nodes: 5 });
    await cluster.start();
  });
  afterAll(() => cluster.remove());

  it.each<readonly [string, (id: string, keys: readonly string[]) => Promise<unknown>]>([
    [
      'single',
      async (id, all) => {
        for (const key of all) await (await fetch(`${cluster.url(id)}/v1/kv/single/${key}`)).text();
      },
    ],
    [
      'batch',
      (id, all) =>
        new QuorateClient([cluster.url(id)]).batch(
          'batch',
          all.map((key) => ({ op: 'get', key })),
        ),
    ],
    [
      'redis',
      async (id, [first = '', ...others]) => {
        const redis = new TestClient(cluster.httpPort(id));
        await redis.ask(`GET ${first}`, ['MGET', ...others]).finally(() => redis.close());
      },
    ],
  ])('%s: a key with a fiftieth of the reads is first, and each read counts once', async (bucket, read) => {
    await Promise.all(cluster.ids.map((id, node) => read(id, keys(node))));
    const view = await top('--bucket', bucket);
    // The test's Redis client ends with one.
    const ownCommands = Number(bucket === 'redis');
    expect([view.keys[0]?.key, countsOf(view, view.keys[0])]).toEqual(['hot', [50, 0, 0]]);
    expect(
      countsOf(
        view,
        view.buckets.find((row) => row.bucket === bucket),
      ),
    ).toEqual([5 * (PER_NODE + ownCommands), 0, 0]);
  });

  it('counts listings and refused requests, and prints no control character', async () => {
    const ask = async (method: string, path: string) =>
      (await fetch(`${cluster.url('n2')}/v1/${path}`, { method })).text();
    await ask('GET', 'kv/other?prefix=room%2F7');
    await ask('PUT', 'kv/other/room/%1B%5B2J%0A?w=9');
    await ask('GET', 'types/set/other/room/members');
    await ask('POST', 'batch/other');
    const view = await top('--bucket', 'other');
    expect(
      countsOf(
        view,
        view.buckets.find(({ bucket }) => bucket === 'other'),
      ),
    ).toEqual([2, 2, 2]);
    expect([view.prefixes[0]?.prefix, countsOf(view, view.prefixes[0])]).toEqual(['room/', [2, 1, 1]]);
    const text = await run('--bucket', 'other');
    expect([text.includes('room/\\u001b[2J\\u000a\n'), /[^\P{Cc}\n]/u.test(text)]).toEqual([true, false]);
  });

  it('names a node that does not respond, shows the others, and fits a small terminal', async () => {
    await cluster.kill(['n5']);
    expect(await run()).toMatch(
      /^last \d+ s: .*\nwithout the requests to n5: .*\n\n.*BUCKET\n[\s\S]*KEY\n[\s\S]*CLIENT\n.*127\.0\.0\.1\n$/,
    );
    const lines = describeTop(await top(), undefined, { rows: 20, columns: 80 }).split('\n');
    expect([lines.length <= 20, lines.every(({ length }) => length <= 80)]).toEqual([true, true]);
  });
});

it('names clients by their tokens, and shows a token only the keys that it may read', async ({ onTestFinished }) => {
  cluster = await RealCluster.create({ nodes: 1, n: 1 });
  onTestFinished(() => cluster.remove());
  cluster.setSecret(newSecret());
  await cluster.start();
  const ask = (path: string, headers: Readonly<Record<string, string>>, body?: object) =>
    fetch(`${cluster.url('n1')}/v1/${path}`, {
      headers: { ...headers, 'Content-Type': 'application/json' },
      ...(body && { method: 'POST', body: JSON.stringify(body) }),
    });
  const bearerOf = async (rights: object) => {
    const { token } = (await (await ask('tokens', cluster.headers, rights)).json()) as { token: string };
    return { Authorization: `Bearer ${token}` };
  };
  const web = await bearerOf({ name: 'web', read: ['b'] });
  const admin = await bearerOf({ name: 'admin', admin: true, read: ['b/open/'] });
  for (const path of ['b/open/1', 'b/session:1', 'forbidden/k']) await (await ask(`kv/${path}`, web)).text();
  const view = (await (await ask('cluster/top?bucket=b', admin)).json()) as TopView;
  expect(view).toMatchObject({
    keys: [{ key: 'open/1' }],
    prefixes: [{ prefix: 'open/' }],
    clients: [{ client: 'web' }],
  });
  expect(countsOf(view, view.clients[0])).toEqual([3, 0, 1]);
  expect(await (await ask('cluster/top', admin)).text()).not.toMatch(/session|"k"/);
  expect((await ask('cluster/top', web)).status).toBe(403);
});
