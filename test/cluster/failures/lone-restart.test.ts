/** Two of three nodes are down, and the third one restarts: every kind of client is told why it cannot write. */
import { afterAll, beforeAll, expect, it } from 'vitest';
import { QuorateClient } from '../../../src/client/quorate-client.ts';
import { quorate } from '../../support/command-line.ts';
import { eventually } from '../../support/eventually.ts';
import { TestClient } from '../../support/redis-server.ts';
import { jsonOf, send } from '../support/http-request.ts';
import { RealCluster } from '../support/real-cluster.ts';

const REASON = /has not reached a majority of the metadata group since its start.*even with w=1/;

let cluster: RealCluster;
const ask = (path: string, method = 'GET') => send(cluster.httpPort('n1'), path, { method });

async function askRedis(...commands: readonly string[]): Promise<string> {
  const redis = new TestClient(cluster.httpPort('n1'));
  return redis.ask(...commands).finally(() => redis.close());
}

beforeAll(async () => {
  cluster = await RealCluster.create();
  await cluster.start();
  await ask('/v1/kv/b/k?w=all', 'PUT');
  await askRedis('SET k v');
  await cluster.kill();
  cluster.launch('n1');
  await eventually(async () => (await ask('/v1/kv/b/k?r=1').catch(() => undefined))?.status === 200);
});
afterAll(() => cluster.remove());

it.each(['PUT', 'DELETE'])('HTTP: %s', async (method) => {
  const detail = expect.stringMatching(REASON);
  const problem = { status: 503, code: 'not-ready', outcome: 'not_applied', detail };
  expect(jsonOf(await ask('/v1/kv/b/k?w=1', method))).toMatchObject(problem);
});

it('the Node client', async () => {
  const client = new QuorateClient(cluster.ids.map((id) => cluster.url(id)));
  await expect(client.put('b', 'k', 'v', { w: 1, timeoutMs: 1000 })).rejects.toThrow(REASON);
});

it('the command line', async () => {
  const { stderr } = await quorate(['put', 'b', 'k', 'v', '--w', '1', '--timeout', '1s', '--url', cluster.url('n1')]);
  expect(stderr).toMatch(REASON);
});

it('Redis', async () => {
  const [written, read, ping] = await Promise.all(['SET k v', 'GET k', 'PING'].map((command) => askRedis(command)));
  expect(written).toMatch(REASON);
  expect([written, read, ping]).toEqual(Array(3).fill(expect.stringMatching(/^-LOADING /)));
});

it('writes succeed once a second node is back', async () => {
  await cluster.start(['n2']);
  await eventually(async () => (await ask('/v1/kv/b/k?w=1', 'PUT')).status === 204);
  expect(await askRedis('PING')).toBe('+PONG\r\n');
});
