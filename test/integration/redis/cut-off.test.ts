import { expect, it } from 'vitest';
import { connectRedis } from '../../support/cluster-redis.ts';
import { InProcessCluster } from '../../support/in-process-cluster.ts';

const MASTER = ['SENTINEL', 'get-master-addr-by-name', 'mymaster'];

async function started(nodes: number) {
  const cluster = new InProcessCluster({ nodes, n: 3, partitions: 32 });
  await cluster.start();
  await cluster.pass(1000);
  const offeredBy = (id: string) =>
    cluster
      .node(id)
      .api.clientNodes()
      .flatMap((node) => (node.isReady ? node.id : []));
  return { cluster, offeredBy };
}

it.each(['n1', 'n2', 'n3'])('%s names no other master while it is cut off, and stays ready', async (id) => {
  const { cluster, offeredBy } = await started(3);
  const redis = connectRedis(cluster, id);
  const master = await redis(...MASTER);
  // The two peers fall silent one heartbeat apart.
  const first = cluster.ids.find((other) => other !== id);
  cluster.loses = (from, to) => from === first && to === id;
  await cluster.pass(300);
  cluster.loses = (from, to) => from === id || to === id;
  for (let step = 0; step < 40; step++) {
    await cluster.pass(50);
    expect([cluster.ids, []]).toContainEqual(offeredBy(id));
  }
  for (const words of [MASTER, ['SENTINEL', 'MASTERS'], ...['SLOTS', 'SHARDS', 'NODES'].map((one) => ['CLUSTER', one])])
    expect(await redis(...words)).toMatch(/^-LOADING /);
  expect(await redis('CLUSTER', 'INFO')).toContain('cluster_state:fail');
  expect(await redis('CLUSTER', 'KEYSLOT', 'foo')).toBe(':12182\r\n');
  expect(cluster.node(id).api.notReady()).toBeUndefined();
  cluster.loses = () => false;
  await cluster.pass(2000);
  expect(await redis(...MASTER)).toBe(master);
});

it('only the larger side of a split names nodes', async () => {
  const { cluster, offeredBy } = await started(5);
  for (const one of ['n1', 'n2']) for (const other of ['n3', 'n4', 'n5']) cluster.cut(one, other);
  await cluster.pass(2000);
  expect(['n1', 'n2', 'n3'].map(offeredBy)).toEqual([[], [], ['n3', 'n4', 'n5']]);
});

it('a node that reaches all others does not name one that is cut off from most', async () => {
  const { cluster, offeredBy } = await started(5);
  for (const other of ['n3', 'n4', 'n5']) cluster.cut('n1', other);
  await cluster.pass(2000);
  expect(offeredBy('n2')).toEqual(['n2', 'n3', 'n4', 'n5']);
});
