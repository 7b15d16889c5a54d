/**
 * Legacy: a new folder of release 0.6.0 keeps format 4, and its node the write protocol of 0.5.0, until every member
 * has started. Here n4 is admitted but never starts, and then n1 gets a new folder.
 */
import { afterAll, beforeAll, expect, it } from 'vitest';
import { releasedProgram } from '../../support/releases.ts';
import { jsonOf, send } from '../support/http-request.ts';
import { RealCluster } from '../support/real-cluster.ts';

const released = await releasedProgram();
let cluster: RealCluster;

const put = (id: string, path: string, body: string) =>
  send(cluster.httpPort(id), `/v1/kv/${path}`, { method: 'PUT', body });
const read = async (id: string, path: string) => String((await send(cluster.httpPort(id), `/v1/kv/${path}`)).body);
const launch = (id: string, main?: string) => cluster.says(cluster.launch(id, undefined, main), /^ready /m);

async function restart(id: string, main?: string): Promise<void> {
  await cluster.kill([id], 'SIGTERM');
  await launch(id, main);
}

async function quorate(...args: readonly string[]): Promise<void> {
  const { code, stderr } = await cluster.end(cluster.run([...args, '--config', cluster.file], released));
  expect(code, stderr).toBe(0);
}

beforeAll(async () => {
  cluster = await RealCluster.create({ nodes: 4, founders: 3, timeouts: { drainNotice: '0ms' } });
  await cluster.start(['n1', 'n2', 'n3'], released);
  const linearizable = {
    method: 'PUT',
    headers: { 'Content-Type': 'application/json' },
    body: '{"conflict":"refuse"}',
  };
  expect((await send(cluster.httpPort('n1'), '/v1/buckets/locks', linearizable)).status).toBe(204);
  await cluster.says(cluster.launch('n4', undefined, released), /^waiting n4 /m);
  await quorate('join', 'n4');
  cluster.freeze('n4');
  await quorate('plan');
  await quorate('apply');
  await cluster.kill(['n4', 'n1']);
  cluster.wipe('n1');
  await launch('n1', released);
});
afterAll(() => cluster.remove());

it('a node with such a folder accepts no writes after its upgrade, says why, and can return', async () => {
  await cluster.kill(['n1'], 'SIGTERM');
  cluster.launch('n1');
  const health = async () => String((await send(cluster.httpPort('n1'), '/v1/cluster/health')).body);
  await expect.poll(health).toContain('n4 has never started');
  expect(jsonOf(await put('n1', 'b/k', 'rejected'))).toMatchObject({ code: 'not-ready', outcome: 'not_applied' });
  await restart('n1', released);
  await expect.poll(async () => (await put('n1', 'b/k', 'old')).status).toBe(204);
});

it('upgraded nodes reject its writes with the reason, until the last member has started', async () => {
  for (const id of ['n2', 'n3']) await restart(id);
  await expect
    .poll(async () => String((await put('n1', 'b/k', 'rejected')).body))
    .toContain('unsupported write protocol');
  // Upgraded proposers reject a write without an origin, which must not reach their rounds.
  for (let i = 0; i < 10; i++) await put('n1', `locks/${i}`, 'unfenced');
  expect(['n2', 'n3'].map((id) => cluster.process(id).isRunning)).toEqual([true, true]);

  await launch('n4', released);
  await expect.poll(async () => (await put('n1', 'b/other', 'new')).status).toBe(204);
  await restart('n1');
  await expect.poll(() => read('n1', 'b/other')).toBe('new');
});
