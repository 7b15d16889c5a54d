/** The names at which a node without a secret serves programs. */
import { expect, it, onTestFinished } from 'vitest';
import { send } from '../support/http-request.ts';
import { RealCluster } from '../support/real-cluster.ts';

it.each([
  ['only its own names', '', 403],
  ['any name with `insecure`', 'insecure: true', 200],
])('a node on loopback serves %s', async (_, setting, foreign) => {
  const cluster = await RealCluster.create({ nodes: 1, settings: `hosts: [store.example]\n${setting}` });
  onTestFinished(() => cluster.remove());
  await cluster.start();
  const statusAt = async (host: string) =>
    (await send(cluster.httpPort('n1'), '/v1/cluster', { headers: { host, 'user-agent': 'a program' } })).status;
  const hosts = ['localhost', '127.0.0.1:8081', 'store.example', 'other.example'];
  expect(await Promise.all(hosts.map(statusAt))).toEqual([200, 200, 200, foreign]);
});
