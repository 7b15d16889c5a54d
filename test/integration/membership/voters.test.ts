/** The voters of the metadata group, while nodes join and leave. */
import { describe, expect, it } from 'vitest';
import type { StagedChange } from '../../../src/core/cluster/cluster-state.ts';
import { nodeId } from '../../../src/core/ids.ts';
import { InProcessCluster } from '../../support/in-process-cluster.ts';
import { memberOf, writeFile } from '../../support/newcomers.ts';

const CHANGE_MS = 5000;

/** Four nodes, three of which vote. */
async function fourNodes(): Promise<InProcessCluster> {
  const cluster = new InProcessCluster({ nodes: 4, n: 2 });
  await cluster.start();
  await cluster.until(() => votersAt(cluster, 'n1').length === 3, 'three to vote');
  return cluster;
}

/** Plans the change and applies it, at the node `at`. */
async function apply(cluster: InProcessCluster, at: string, change: StagedChange): Promise<void> {
  const { changes } = cluster.node(at).api;
  await cluster.settle(changes.stage(change, CHANGE_MS));
  const { epoch } = await cluster.settle(changes.plan());
  await cluster.settle(changes.apply(epoch, CHANGE_MS));
}

function votersAt(cluster: InProcessCluster, id: string): readonly string[] {
  const { members = [], metadata } = cluster.node(id).membership.view?.state ?? {};
  return members.filter(({ raft }) => metadata?.voters.includes(raft)).map((member) => member.id);
}

const vote = (cluster: InProcessCluster, at: string, expected: readonly string[]) =>
  cluster.until(() => String(votersAt(cluster, at)) === String(expected), `${expected} to vote`);

/** Transfers the leadership to `id`, which is a voter. */
async function lead(cluster: InProcessCluster, id: string): Promise<void> {
  while (cluster.node(id).membership.leader !== id) {
    const raft = memberOf(cluster, id)?.raft;
    if (raft !== undefined)
      for (const other of cluster.ids) cluster.node(other).membership.metadata?.transferLeadership([raft]);
    await cluster.pass(50);
  }
}

describe('the voters of the metadata group', () => {
  it('get another one for one that is given up', async () => {
    const cluster = await fourNodes();
    const lost = votersAt(cluster, 'n1').at(-1) ?? '';
    await cluster.crash(lost);
    const left = cluster.ids.filter((id) => id !== lost);
    const [at = '', by = ''] = left;
    const isSeen = () =>
      cluster
        .node(at)
        .api.cluster()
        .members.some(({ seenAs }) => seenAs === 'down');
    await cluster.until(isSeen, 'the loss to be seen');
    await apply(cluster, at, { kind: 'replace', dead: nodeId(lost), with: nodeId(by) });
    await vote(cluster, at, left);
  });

  it('are replaced before they leave; a leader hands over first, so that the group is never without one', async () => {
    const cluster = await fourNodes();
    const [leaving = ''] = votersAt(cluster, 'n1');
    const left = cluster.ids.filter((id) => id !== leaving);
    const [at = ''] = left;
    await lead(cluster, leaving);
    await apply(cluster, at, { kind: 'leave', id: nodeId(leaving) });
    let ledMs = cluster.clock.monotonicMs();
    let longestMs = 0;
    await cluster.until(() => {
      const nowMs = cluster.clock.monotonicMs();
      if (cluster.ids.some((id) => cluster.node(id).membership.leader === id)) ledMs = nowMs;
      longestMs = Math.max(longestMs, nowMs - ledMs);
      return cluster.fatal.has(leaving);
    }, `${leaving} to end`);
    expect(cluster.fatal.get(leaving)).toMatchObject({ exitCode: 0 });
    expect(votersAt(cluster, at)).toEqual(left);
    // An election takes at least a timeout of 1.2 s.
    expect(longestMs).toBeLessThan(100);
  });

  it('go only when others vote: a single node can be replaced by another one', async () => {
    const cluster = new InProcessCluster({ nodes: 1 });
    await cluster.start();
    writeFile(cluster, 'n2');
    await cluster.launch('n2');
    await cluster.until(() => cluster.node('n2').membership.admission !== undefined, 'n2 to wait');
    await apply(cluster, 'n1', { kind: 'join', id: nodeId('n2') });
    await cluster.until(() => memberOf(cluster, 'n2')?.state === 'active', 'n2 to have its part');
    await apply(cluster, 'n2', { kind: 'leave', id: nodeId('n1') });
    await cluster.until(() => cluster.fatal.has('n1'), 'n1 to end');
    expect(cluster.fatal.get('n1')).toMatchObject({ exitCode: 0 });
    await vote(cluster, 'n2', ['n2']);
    await cluster.settle(cluster.node('n2').api.putSettings({ r: 1 }, CHANGE_MS));
  });
});
