/** The metadata group replaces dead voters by live learners (rule replace-dead-voters). */
import { describe, expect, it } from 'vitest';
import { nodeId } from '../../../src/core/ids.ts';
import { InProcessCluster } from '../../support/in-process-cluster.ts';

const OUTAGE_MS = 10_000;

async function started(nodes: number, zones = 1): Promise<InProcessCluster> {
  const cluster = new InProcessCluster({ nodes, zones, n: 3, partitions: 4 });
  await cluster.start();
  await cluster.pass(2000);
  return cluster;
}

const votersAt = (cluster: InProcessCluster, id: string) => cluster.node(id).membership.metadata?.voters.toSorted();
const change = (cluster: InProcessCluster, at: string) =>
  cluster.settle(cluster.node(at).api.putSettings({ w: 'all' }, 5000));

describe('a dead voter', () => {
  it('is replaced, so that the cluster can be changed after three leaders of seven nodes have died in turn', async () => {
    const cluster = await started(7);
    const running = () => cluster.ids.filter((id) => cluster.isRunning(id));
    for (let deaths = 0; deaths < 3; deaths++) {
      await cluster.crash(running().find((id) => cluster.node(id).membership.leader === id) ?? '');
      await cluster.pass(OUTAGE_MS);
    }
    const [at = ''] = running();
    await change(cluster, at);
    expect(votersAt(cluster, at)).toHaveLength(5);
    expect(votersAt(cluster, at)).toEqual(expect.arrayContaining(running()));
  });

  it('keeps its vote through quick restarts, and through a pause of all nodes', async () => {
    const cluster = await started(4);
    for (let restarts = 0; restarts < 3; restarts++) {
      await cluster.crash('n3');
      await cluster.pass(5000);
      await cluster.start(['n3']);
    }
    for (const id of cluster.ids) cluster.pause(id);
    await cluster.pass(OUTAGE_MS);
    for (const id of ['n1', 'n2', 'n4']) cluster.resume(id);
    await cluster.pass(3000);
    expect(votersAt(cluster, 'n1')).toEqual(['n1', 'n2', 'n3']);
  });

  it('keeps its vote if another zone would get the majority, so that its return outweighs the loss of that zone', async () => {
    const cluster = await started(4, 3);
    await cluster.crash('n3');
    await cluster.pass(OUTAGE_MS);
    expect(votersAt(cluster, 'n2')).toEqual(['n1', 'n2', 'n3']);
    for (const id of ['n1', 'n4']) await cluster.crash(id);
    await cluster.start(['n3']);
    await change(cluster, 'n3');
  });

  it('gets its vote back if its zone has no other', async () => {
    const cluster = await started(6, 5);
    cluster.pause('n3');
    await cluster.pass(OUTAGE_MS);
    expect(votersAt(cluster, 'n2')).toEqual(['n1', 'n2', 'n4', 'n5', 'n6']);
    cluster.resume('n3');
    await cluster.pass(3000);
    expect(votersAt(cluster, 'n2')).toEqual(['n1', 'n2', 'n3', 'n4', 'n5']);
  });

  it.each(['latest', 'old', 'empty'])('returns as a learner with its %s folder, and can vote again', async (folder) => {
    const cluster = await started(4);
    await cluster.stop('n3');
    const copy = cluster.disk('n3').copy();
    await cluster.start(['n3']);
    await cluster.crash('n3');
    await cluster.pass(OUTAGE_MS);
    if (folder === 'old') cluster.restore('n3', copy);
    if (folder === 'empty') cluster.wipe('n3');
    await cluster.start(['n3']);
    expect(votersAt(cluster, 'n3')).toEqual(['n1', 'n2', 'n4']);
    await cluster.crash('n1');
    await cluster.pass(OUTAGE_MS);
    await cluster.crash('n2');
    await change(cluster, 'n3');
  });
});

it('health warns while one zone has a majority of the votes that could be spread', async () => {
  const cluster = await started(4, 3);
  const { api } = cluster.node('n1');
  const zoneOf = (id: string) => cluster.config.nodes.find((node) => node.id === id)?.zone ?? '';
  await cluster.crash('n4');
  for (const [id, like] of [
    ['n2', 'n1'],
    ['n4', 'n2'],
  ] as const)
    await cluster.settle(api.changes.stage({ kind: 'zone', id: nodeId(id), zone: zoneOf(like) }, 5000));
  await cluster.settle(api.changes.apply((await cluster.settle(api.changes.plan())).epoch, 5000));
  expect(api.health().summary).toContain(`The zone ${zoneOf('n1')} has 2 of the 3 votes`);
  await cluster.start(['n4']);
  await cluster.pass(3000);
  expect(api.health().summary).not.toContain('votes');
});

it('health does not warn of a majority that one of two zones must have', async () => {
  expect((await started(6, 2)).node('n1').api.health().summary).toBe('All is well.');
});
