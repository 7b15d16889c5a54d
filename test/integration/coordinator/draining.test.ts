/** Nodes that are about to stop, and hand over what the others need. */
import { beforeEach, describe, expect, it } from 'vitest';
import { nodeId } from '../../../src/core/ids.ts';
import { InProcessCluster } from '../../support/in-process-cluster.ts';
import { put } from '../../support/requests.ts';

let cluster: InProcessCluster;
const api = (id: string) => cluster.node(id).api;
const leaderAt = (id: string) => cluster.node(id).membership.leader;
const isLedByAnother = (leader: string) => () => {
  const others = cluster.ids.filter((id) => id !== leader && cluster.isRunning(id)).map(leaderAt);
  return others.every((each) => each !== undefined && each !== leader);
};

/** Less than the election timeout, after which a silent leader is replaced: at least 1.2 s. */
const QUICK_MS = 300;

beforeEach(async () => {
  cluster = new InProcessCluster({ nodes: 5, n: 3 });
  await cluster.start();
});

describe('a leader of the metadata group', () => {
  it('transfers leadership when it drains, keeps serving, and is not ready', async () => {
    const leader = leaderAt('n1') ?? '';
    expect(api(leader).drain(true)).toEqual({
      node: leader,
      draining: true,
      waitsFor: ['another node to lead the metadata group'],
    });
    await cluster.until(() => api(leader).draining().waitsFor.length === 0, 'the lead to be handed over', QUICK_MS);
    await cluster.until(isLedByAnother(leader), 'all to know the next leader', QUICK_MS);
    expect(api(leader).notReady()).toBe('the node is draining');
    await cluster.settle(api(leader).keys.write(put('k', 'v')));
    expect(api(leader).drain(false)).toEqual({ node: leader, draining: false, waitsFor: [] });
    expect(api(leader).notReady()).toBeUndefined();
  });

  it('transfers leadership before it stops, so that no node waits for a timeout', async () => {
    const leader = leaderAt('n1') ?? '';
    cluster.node(leader).drain();
    await cluster.settle(cluster.node(leader).settle(10_000), QUICK_MS);
    await cluster.stop(leader);
    expect(isLedByAnother(leader)()).toBe(true);
  });

  it('stops immediately if no node can take over, and soon if no node does', async () => {
    const leader = leaderAt('n1') ?? '';
    cluster.loses = (from) => from === leader;
    cluster.node(leader).drain();
    await cluster.settle(cluster.node(leader).settle(10_000), 1000 + QUICK_MS);
    const alone = new InProcessCluster({ nodes: 1 });
    await alone.start();
    expect(alone.node('n1').api.drain(true).waitsFor).toEqual([]);
    await alone.settle(alone.node('n1').settle(10_000), QUICK_MS);
  });
});

describe('a node that partitions need for their quorum', () => {
  it('waits for other nodes that could keep the quorum, so that two nodes drain one at a time', async () => {
    const three = new InProcessCluster({ nodes: 3, n: 3, partitions: 8 });
    await three.start();
    const { api: n2 } = three.node('n2');
    await three.crash('n3');
    await three.until(() => n2.cluster().members[2]?.seenAs === 'down', 'n3 to be missed');
    n2.drain(true);
    await three.until(() => three.node('n2').membership.leader !== 'n2', 'another leader');
    expect(n2.draining().waitsFor).toEqual([
      'n3 to be back: without n2, 8 partitions have no quorum until then',
      'n3 to be back: without n2, the metadata group has no majority until then',
    ]);
    await three.start(['n3']);
    await three.until(() => n2.draining().waitsFor.length === 0, 'n3 to be seen');
    const { api: n1 } = three.node('n1');
    await three.until(
      () => n1.drain(true).waitsFor.some((reason) => reason.startsWith('n2 to be back')),
      'n2 to drain',
    );
  });

  it('reports that there are too few owners, and does not wait', async () => {
    const two = new InProcessCluster({ nodes: 2, n: 2, partitions: 8 });
    await two.start();
    await two.until(() => two.node('n2').api.drain(true).waitsFor.length === 0, 'the lead to be handed over');
    expect(two.node('n2').api.draining().withoutQuorum).toBe(8);
  });
});

describe('the processes of a machine that holds two replicas', () => {
  it('drain together without waiting for each other, and count each partition once', async () => {
    const two = new InProcessCluster({ nodes: 3, n: 3, partitions: 8 });
    const ids = ['a', 'a.2', 'b'].map(nodeId);
    const nodes = two.config.nodes.map((node, i) => ({ ...node, id: ids[i] ?? node.id }));
    for (const id of ids) two.configs.set(id, { ...two.config, nodes });
    await two.start(ids);
    const drain = () => ['a', 'a.2'].map((id) => two.node(id).api.drain(true));
    drain();
    await two.pass(100);
    await two.until(() => drain().every(({ waitsFor }) => waitsFor.length === 0), 'both to be drained');
    expect(drain().reduce((sum, { withoutQuorum = 0 }) => sum + withoutQuorum, 0)).toBe(8);
  });
});

describe('a node with hints', () => {
  it('names the owners that it waits for, until they have received the hints', async () => {
    const owned = Array.from({ length: 100 }, (_, i) => `key-${i}`).find((key) =>
      api('n1')
        .ringOf('b', key)
        .owners.every((id) => id !== 'n1'),
    );
    const [, , away = ''] = api('n1').ringOf('b', owned ?? '').owners;
    await cluster.crash(away);
    await cluster.pass(1);
    await cluster.settle(api('n1').keys.write(put(owned ?? '', 'v', { w: 3 })));
    await cluster.pass(2500);
    const keeper = cluster.ids.find((id) => cluster.isRunning(id) && cluster.node(id).hints.count > 0) ?? '';
    api(keeper).drain(true);
    await cluster.pass(QUICK_MS);
    expect(api(keeper).draining().waitsFor).toContain(`${away}, which is down, to accept 1 hint`);
    await cluster.start([away]);
    await cluster.until(() => api(keeper).draining().waitsFor.length === 0, 'the hint to be delivered');
  });
});
