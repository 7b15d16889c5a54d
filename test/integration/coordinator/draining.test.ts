/** Nodes that are about to stop, and hand over what the others need. */
import { beforeEach, describe, expect, it } from 'vitest';
import { nodeId } from '../../../src/core/ids.ts';
import { messageKind } from '../../simulator/trace.ts';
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

describe('a node whose neighbours do not reach each other', () => {
  /** Longer than a node needs to report a silent peer. */
  const REPORTED_MS = 4000;
  const losesFrom = (sender: string, receiver: string) => (from: string, to: string) =>
    from === sender && to === receiver;

  /** What the nodes wait for, once they have drained together for a while. */
  async function waitsOf(nodes: InProcessCluster, ...ids: readonly string[]): Promise<readonly string[]> {
    for (const id of ids) nodes.node(id).api.drain(true);
    await nodes.pass(QUICK_MS);
    return ids.flatMap((id) =>
      nodes
        .node(id)
        .api.draining()
        .waitsFor.filter((reason) => !reason.includes('to lead')),
    );
  }

  it('waits until they do, even if one of them has only just started', async () => {
    const three = new InProcessCluster();
    await three.start();
    await three.stop('n1');
    await three.until(() => ['n2', 'n3'].includes(three.node('n2').membership.leader ?? ''), 'another leader');
    if (three.node('n2').membership.leader === 'n3') three.node('n3').membership.transferLeadership();
    await three.until(() => three.node('n2').membership.leader === 'n2', 'n2 to lead');
    // Replies pass, or n1 would wait for n3 to confirm its folder, and so would not have only just started.
    three.loses = (from, to, message) => from === 'n3' && to === 'n1' && messageKind(message)?.envelope !== 'reply';
    await three.launch('n1');
    await three.until(() => three.node('n1').membership.servingState.mayCoordinate, 'n1 to serve', 2000);
    expect(await waitsOf(three, 'n2')).toEqual([
      'n3 to reach n1: without n2, 8 partitions have no quorum on some nodes until then',
    ]);
    three.loses = () => false;
    await three.until(() => three.node('n2').api.drain(true).waitsFor.length === 0, 'n3 to reach n1');
  });

  it('waits for a link that only the metadata group needs', async () => {
    const three = new InProcessCluster({ n: 1 });
    await three.start();
    three.loses = losesFrom('n3', 'n1');
    await three.pass(REPORTED_MS);
    expect(await waitsOf(three, 'n2')).toEqual([
      'n3 to reach n1: without n2, the metadata group has no majority on some nodes until then',
    ]);
  });

  it('waits for a link that the quorums need only without all processes of its machine', async () => {
    const five = new InProcessCluster({ nodes: 5, n: 5 });
    const ids = ['a', 'a.2', 'b', 'c', 'd'].map(nodeId);
    const nodes = five.config.nodes.map((node, i) => ({ ...node, id: ids[i] ?? node.id }));
    for (const id of ids) five.configs.set(id, { ...five.config, nodes });
    await five.start(ids);
    five.loses = losesFrom('b', 'c');
    await five.pass(REPORTED_MS);
    expect(await waitsOf(five, 'a')).toEqual([]);
    expect(await waitsOf(five, 'a', 'a.2')).toEqual(
      ['a', 'a.2'].map((id) => `b to reach c: without ${id}, 8 partitions have no quorum on some nodes until then`),
    );
  });

  it('does not wait for the links of a dead node that no quorum needs', async () => {
    const five = new InProcessCluster({ nodes: 5, n: 5 });
    await five.start();
    await five.crash('n5');
    await five.pass(REPORTED_MS);
    expect(await waitsOf(five, 'n1')).toEqual([]);
  });

  it('does not wait for links to itself, or between nodes that drain too', async () => {
    cluster.loses = losesFrom('n1', 'n2');
    await cluster.pass(REPORTED_MS);
    expect(await waitsOf(cluster, 'n1')).toEqual([]);
    expect(String(await waitsOf(cluster, ...cluster.ids))).not.toContain('to reach');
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
    await cluster.settle(api('n1').keys.write(put(owned ?? '', 'v')));
    await cluster.pass(2500);
    const keeper = cluster.ids.find((id) => cluster.isRunning(id) && cluster.node(id).hints.count > 0) ?? '';
    api(keeper).drain(true);
    await cluster.pass(QUICK_MS);
    expect(api(keeper).draining().waitsFor).toContain(`${away}, which is down, to accept 1 hint`);
    await cluster.start([away]);
    await cluster.until(() => api(keeper).draining().waitsFor.length === 0, 'the hint to be delivered');
  });
});
