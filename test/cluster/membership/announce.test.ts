/** Nodes behind forwarded ports, as in containers, from their upgrade on. */
import { once } from 'node:events';
import { readFileSync, writeFileSync } from 'node:fs';
import { type AddressInfo, connect, createServer, type Server } from 'node:net';
import { join } from 'node:path';
import { connect as connectTls } from 'node:tls';
import { pathToFileURL } from 'node:url';
import { afterAll, beforeAll, expect, it } from 'vitest';
import type { ClusterView } from '../../../src/admin/api.ts';
import { fetchRing } from '../../../src/client/routing/ring-router.ts';
import { newSecret } from '../../../src/platform/system/cluster-secret.ts';
import { TestClient } from '../../support/redis-server.ts';
import { releasedProgram } from '../../support/releases.ts';
import { jsonOf, send } from '../support/http-request.ts';
import { RealCluster } from '../support/real-cluster.ts';

const OUTSIDE = '127.0.0.9';
const released = await releasedProgram();
let cluster: RealCluster;
let forwarders: readonly Server[];
let outside: readonly string[];

beforeAll(async () => {
  cluster = await RealCluster.create({ timeouts: { drainNotice: '0ms' } });
  forwarders = cluster.ids.map((id) =>
    createServer((client) => {
      const node = connect(cluster.httpPort(id), '127.0.0.1').on('error', () => client.destroy());
      client.on('error', () => node.destroy());
      client.pipe(node).pipe(client);
    }).listen(0, OUTSIDE),
  );
  await Promise.all(forwarders.map((forwarder) => once(forwarder, 'listening')));
  outside = forwarders.map((forwarder) => `${OUTSIDE}:${(forwarder.address() as AddressInfo).port}`);
  await cluster.start(cluster.ids, released);
  for (const [index, id] of cluster.ids.entries()) edit(`data: ${id}`, `announce: '${outside[index]}', data: ${id}`);
});
afterAll(async () => {
  await cluster.remove();
  for (const forwarder of forwarders) forwarder.close();
});

const edit = (from: string, to: string): void =>
  writeFileSync(cluster.file, readFileSync(cluster.file, 'utf8').replace(from, to));
const inside = (): readonly string[] => cluster.ids.map((id) => `127.0.0.1:${cluster.httpPort(id)}`);

async function restart(id: string): Promise<void> {
  await cluster.kill([id], 'SIGTERM');
  await cluster.start([id]);
}

async function forRedis(): Promise<readonly string[] | null> {
  const client = new TestClient(cluster.httpPort('n1'));
  return (await client.ask('CLUSTER NODES').finally(() => client.close())).match(/[\d.]+:\d+(?=@)/g);
}

it('takes effect with the restart of each node', async () => {
  for (const id of ['n1', 'n2']) await restart(id);
  await expect.poll(forRedis).toEqual([outside[0], outside[1], inside()[2]]);
  expect(cluster.process('n3').isRunning).toBe(true);
  await restart('n3');
  await expect.poll(forRedis).toEqual(outside);
});

it('sends HTTP clients of this release and the one before to the announced addresses', async () => {
  const earlier = await import(pathToFileURL(join(released, '../client/routing/ring-router.js')).href);
  for (const fetch of [fetchRing, earlier.fetchRing as typeof fetchRing]) {
    const urls = async () => (await fetch([`http://${outside[0]}`], undefined, true)).urls;
    await expect.poll(urls).toEqual(outside.map((address) => `http://${address}`));
  }
});

it('sends a client that names the node by its host to the other hosts', async () => {
  const { members } = jsonOf(await send(cluster.httpPort('n1'), '/v1/cluster')) as unknown as ClusterView;
  expect(members.map(({ host, http }) => `${host}:${http}`)).toEqual(inside());
});

it('is shown by `quorate status` beside the host', async () => {
  const { stdout } = await cluster.end(cluster.run(['status', '--url', `http://${outside[0]}`]));
  expect(String(stdout)).toMatch(new RegExp(`^n2 .* 127.0.0.1 +${cluster.httpPort('n2')} +\\d+ +${outside[1]} `, 'm'));
});

it('is removed by a restart', async () => {
  edit(`announce: '${outside[1]}', `, '');
  await restart('n2');
  await expect.poll(forRedis).toEqual([outside[0], inside()[1], outside[2]]);
});

it('is in the certificate of the node', async () => {
  await cluster.kill();
  cluster.setSecret(newSecret());
  edit('tls: off\n', '');
  await Promise.all(cluster.ids.map((id) => cluster.says(cluster.launch(id), /^ready /m)));
  const { stdout: ca } = await cluster.end(cluster.run(['ca', '--config', cluster.file]));
  const socket = connectTls({ host: OUTSIDE, port: Number(outside[0]?.split(':')[1]), ca });
  await once(socket, 'secureConnect');
  expect(socket.authorized).toBe(true);
  socket.destroy();
});
