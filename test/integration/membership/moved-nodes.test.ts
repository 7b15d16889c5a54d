/** Addresses come from the cluster state, and from cluster.yaml only as a fallback. */
import { describe, expect, it } from 'vitest';
import type { NodeConfig } from '../../../src/platform/config/cluster-config.ts';
import { InProcessCluster } from '../../support/in-process-cluster.ts';
import { memberOf, nodeIn, writeFile } from '../../support/newcomers.ts';
import { get, put, valuesOf } from '../../support/requests.ts';

const MOVED = 1000;
const movedPort = (id: string): number => 9080 + Number(id.slice(1)) + MOVED;
const allSee = (cluster: InProcessCluster, ids = cluster.ids) =>
  cluster.until(
    () =>
      ids.every((id) =>
        ids.every((other) => {
          const { rpc } = memberOf(cluster, other, id) ?? {};
          const seen = cluster
            .node(id)
            .api.cluster()
            .members.find((member) => member.id === other)?.seenAs;
          return rpc === nodeIn(cluster.configs.get(other) ?? cluster.config, other).rpc && seen === 'up';
        }),
      ),
    'all to see each other where they are',
  );

describe('a member that comes back elsewhere', () => {
  it('is found by the others, whose files name its old address', async () => {
    const cluster = new InProcessCluster();
    await cluster.start();
    await cluster.stop('n3');
    writeFile(cluster, 'n3', ['n1'], { rpc: movedPort('n3') });
    await cluster.start(['n3']);
    await allSee(cluster);
    await cluster.settle(cluster.node('n1').api.keys.write(put('k', 'v', { w: 'all' })));
  });

  it('finds all members through one that it knows by another name', async () => {
    const cluster = new InProcessCluster({ nodes: 5 });
    await cluster.start();
    await cluster.stop('n3');
    writeFile(cluster, 'n3', ['n2'], { rpc: movedPort('n3') });
    const file = cluster.configs.get('n3') ?? cluster.config;
    cluster.configs.set('n3', { ...file, join: file.join.map(({ port }) => ({ host: 'localhost', port })) });
    await cluster.start(['n3']);
    await allSee(cluster);
  });
});

describe('members whose new files have none of the recorded addresses', () => {
  it.each<readonly [string, (node: NodeConfig) => Partial<NodeConfig>]>([
    ['move machine by machine', ({ id }) => ({ rpc: movedPort(id) })],
    ['change from addresses to names, node by node', () => ({ host: 'localhost' })],
  ])('%s', async (_name, change) => {
    const cluster = new InProcessCluster();
    await cluster.start();
    const nodes = cluster.config.nodes.map((node) => ({ ...node, ...change(node) }));
    for (const id of cluster.ids) {
      await cluster.stop(id);
      cluster.configs.set(id, { ...cluster.config, nodes });
      await cluster.launch(id);
      await cluster.pass(8000);
      await cluster.settle(cluster.node('n2').api.keys.write(put(id, 'v')));
    }
    await allSee(cluster);
    expect(cluster.ids.map((id) => memberOf(cluster, id, 'n1'))).toMatchObject(nodes.map(change));
    for (const key of cluster.ids)
      expect(valuesOf(await cluster.settle(cluster.node('n1').api.keys.get(get(key))))).toEqual(['v']);
  });
});

describe('members that have all moved at once', () => {
  it('find each other by their files', async () => {
    const cluster = new InProcessCluster();
    await cluster.start();
    await cluster.settle(cluster.node('n1').api.keys.write(put('k', 'v', { w: 'all' })));
    for (const id of cluster.ids) await cluster.stop(id);
    const nodes = cluster.config.nodes.map((node) => ({ ...node, rpc: movedPort(node.id) }));
    for (const id of cluster.ids) cluster.configs.set(id, { ...cluster.config, nodes });
    await cluster.start();
    await allSee(cluster);
    expect(valuesOf(await cluster.settle(cluster.node('n2').api.keys.get(get('k'))))).toEqual(['v']);
  });

  it('find each other if each file leads to one other node only, even one that cannot lead them', async () => {
    const cluster = new InProcessCluster({ nodes: 5 });
    await cluster.start();
    await cluster.stop('n1');
    // The log entries that n1 lacks keep it from becoming the leader.
    await cluster.settle(cluster.node('n2').membership.proposals.changeBucket('b', { properties: { r: 1 } }, 5000));
    for (const id of cluster.ids.slice(1)) await cluster.stop(id);
    for (const id of cluster.ids) writeFile(cluster, id, [], { rpc: movedPort(id) });
    for (const id of cluster.ids.slice(1)) writeFile(cluster, id, ['n1'], { rpc: movedPort(id) });
    await cluster.start();
    await allSee(cluster);
  });
});
