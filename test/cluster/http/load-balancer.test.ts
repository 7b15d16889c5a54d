/** What the manual tells load balancers to do: the health check, and the configuration of nginx. */
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, it } from 'vitest';
import { QuorateClient } from '../../../src/client/quorate-client.ts';
import { FEED_HEAD_BYTES_MAX } from '../../../src/server/http/http-limits.ts';
import { eventually } from '../../support/eventually.ts';
import { send } from '../support/http-request.ts';
import { hasNginx, startDocumentedNginx } from '../support/nginx.ts';
import { RealCluster } from '../support/real-cluster.ts';

let cluster: RealCluster;

beforeEach(async () => {
  cluster = await RealCluster.create({ isProxied: true, timeouts: { drainNotice: '0ms' } });
  await cluster.start();
  await send(cluster.httpPort('n1'), '/v1/kv/b/k?w=all', { method: 'PUT', body: 'v' });
});
afterEach(async () => {
  await cluster.remove();
});

const statusOf = async (port: number, path: string) => (await send(port, path).catch(() => undefined))?.status;

const startNginx = (): Promise<number> => startDocumentedNginx(cluster.ids.map((id) => cluster.httpPort(id)));

/** The statuses of the reads that are sent, one after another, until `work` ends. */
async function readsDuring(port: number, work: Promise<unknown>): Promise<readonly unknown[]> {
  let isDone = false;
  const statuses = new Set<unknown>();
  const reading = (async () => {
    while (!isDone) statuses.add(await statusOf(port, '/v1/kv/b/k'));
  })();
  await work.finally(() => {
    isDone = true;
  });
  await reading;
  return [...statuses];
}

it.skipIf(!hasNginx)(
  'behind nginx, no read fails during a rolling restart, or at a node that is not ready',
  async () => {
    const port = await startNginx();
    for (const id of cluster.ids) {
      const restarted = cluster.kill([id], 'SIGTERM').then(() => cluster.start([id]));
      expect(await readsDuring(port, restarted)).toEqual([200]);
    }
    const nodes = new Set<unknown>();
    for (let i = 0; i < 30; i++) nodes.add((await send(port, '/v1/kv/b/k')).headers['quorate-node']);
    expect([...nodes].sort()).toEqual(cluster.ids);

    await cluster.kill(['n1']);
    cluster.network.refuse(['n1'], ['n2', 'n3']);
    cluster.launch('n1');
    await eventually(async () => (await statusOf(cluster.httpPort('n1'), '/v1/kv/b/k')) === 503);
    for (let i = 0; i < 6; i++) expect(await statusOf(port, '/v1/kv/b/k')).toBe(200);
  },
);

it.skipIf(!hasNginx)('nginx passes all metadata, and the longest headers', async () => {
  const port = await startNginx();
  const client = new QuorateClient([`http://127.0.0.1:${port}`]);
  const names = ['user_id', 'app.version', ...Array.from({ length: 700 }, (_, i) => i.toString(36))];
  const meta = Object.fromEntries(names.map((name) => [name, '']));
  await client.put('b', 'described', 'v', { meta });
  expect(await client.get('b', 'described')).toMatchObject({ meta });
  const long = await send(port, `/v1/changes/b?since=${'a'.repeat(FEED_HEAD_BYTES_MAX - 1000)}`);
  expect(long.headers['quorate-node']).toBeDefined();
});

it.skipIf(!hasNginx)('nginx keeps keys apart that differ only in slashes or escapes', async () => {
  const port = await startNginx();
  const paths = ['a', '/a', '%2F%2Fa', 'a/', 'a/b', 'a//b', 'a%252Fb', 'a%3Fb', 'a+b', 'a%20b'];
  for (const path of paths) await send(port, `/v1/kv/b/${path}`, { method: 'PUT', body: path });
  const direct = new QuorateClient([cluster.url('n1')]);
  for (const path of paths) {
    const read = await direct.get('b', decodeURIComponent(path));
    expect(read.kind === 'value' && read.text()).toBe(path);
  }
});

it('a node that is cut off fails the check of its quorum, and a client reads from the others', async () => {
  const statuses = (path: string) => Promise.all(cluster.ids.map((id) => statusOf(cluster.httpPort(id), path)));
  cluster.network.cut(['n1'], ['n2', 'n3'], 'held');
  await expect.poll(() => statuses('/readyz?quorum=true'), { timeout: 20_000 }).toEqual([503, 200, 200]);
  for (const path of ['/readyz', '/readyz?quorum=false']) expect(await statuses(path)).toEqual([200, 200, 200]);

  const client = new QuorateClient(cluster.ids.map((id) => cluster.url(id)));
  expect(await client.get('b', 'k', { timeoutMs: 2000 })).toMatchObject({ kind: 'value' });

  cluster.network.heal();
  await expect.poll(() => statuses('/readyz?quorum=true'), { timeout: 20_000 }).toEqual([200, 200, 200]);
});

it.skipIf(!hasNginx)('a command for one node refuses the address of nginx, and changes nothing', async () => {
  const url = `127.0.0.1:${await startNginx()}`;
  const folder = join(cluster.folder, 'backup');
  for (const args of [['drain'], ['drain', '--cancel'], ['backup', folder], ['catch-up', '--except', 'n3']]) {
    const result = await cluster.run([...args, '--url', url]).finish();
    expect(result).toMatchObject({ code: 2, stderr: expect.stringContaining('leads to several nodes (n1, n2, n3)') });
  }
  for (const id of cluster.ids) expect(await statusOf(cluster.httpPort(id), '/readyz')).toBe(200);
  expect(existsSync(folder)).toBe(false);
});
