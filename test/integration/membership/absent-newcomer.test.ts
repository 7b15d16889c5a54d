import { expect, it } from 'vitest';
import { nodeId } from '../../../src/core/ids.ts';
import { sleep } from '../../../src/platform/contracts/ports.ts';
import { LATEST_START } from '../../../src/replication/membership/joining/stale-folder-check.ts';
import { InProcessCluster } from '../../support/in-process-cluster.ts';
import { requestMethod } from '../../support/messages.ts';
import { change, memberOf, writeFile } from '../../support/newcomers.ts';

it.each(['before it was started', 'while it fetches its copies'])(
  'a newcomer that is lost %s does not hold up the next one',
  async (when) => {
    const cluster = new InProcessCluster({ nodes: 3, n: 2 });
    await cluster.start();
    const letIn = async (id: string) => {
      writeFile(cluster, id);
      await cluster.launch(id);
      await cluster.until(() => cluster.node(id).membership.admission !== undefined, `${id} to wait`);
      if (id === 'n4' && when.startsWith('before')) await cluster.crash(id);
      const { changes } = cluster.node('n1').api;
      await cluster.settle(changes.stage({ kind: 'join', id: nodeId(id) }, 5000));
      const { epoch } = await cluster.settle(changes.plan());
      await cluster.settle(changes.apply(epoch, 5000));
    };
    await letIn('n4');
    if (cluster.isRunning('n4')) {
      await cluster.until(() => (memberOf(cluster, 'n4')?.grant ?? 0) > 0, 'n4 to have started');
      await cluster.crash('n4');
    }
    await letIn('n5');
    await cluster.until(() => memberOf(cluster, 'n5')?.state === 'active', 'n5 to have joined');
    expect(
      cluster
        .node('n1')
        .api.ring()
        .partitions.filter(({ owners }) => owners.includes(nodeId('n5'))),
    ).not.toEqual([]);
  },
);

it('a newcomer that is stopped while it waits for the members reports no error', async () => {
  const cluster = new InProcessCluster();
  await cluster.start();
  await cluster.crash('n3');
  writeFile(cluster, 'n4');
  await cluster.launch('n4');
  const { membership } = cluster.node('n4');
  await cluster.until(() => membership.admission !== undefined, 'n4 to wait');
  await change(cluster, 'n1', { kind: 'join', id: nodeId('n4') });
  await cluster.until(() => membership.metadata?.currentState !== undefined, 'n4 to know the cluster');
  expect(memberOf(cluster, 'n4')?.grant).toBe(0);
  await cluster.stop('n4');
  await cluster.settle(sleep(cluster.clock, 1000));
  expect(cluster.fatal).toEqual(new Map());
});

it('a member that starts during an admission reaches the newcomer', async () => {
  const cluster = new InProcessCluster({ nodes: 5 });
  await cluster.start();
  await cluster.stop('n5');
  // With its grant in hand, n5 waits some seconds for the reply of n4.
  cluster.loses = (from, to, message) => from === 'n5' && to === 'n4' && requestMethod(message) === LATEST_START.id;
  const grant = memberOf(cluster, 'n5')?.grant;
  await cluster.launch('n5');
  await cluster.until(() => memberOf(cluster, 'n5')?.grant !== grant, 'n5 to get its grant');
  await cluster.pass(200);
  writeFile(cluster, 'n6');
  await cluster.launch('n6');
  await cluster.until(() => cluster.node('n6').membership.admission !== undefined, 'n6 to wait');
  await change(cluster, 'n1', { kind: 'join', id: nodeId('n6') });
  await cluster.until(() => memberOf(cluster, 'n6', 'n5') !== undefined, 'n5 to know n6');
  const { membership } = cluster.node('n5');
  expect(membership.servingState.actor).toBeUndefined();
  await cluster.until(() => membership.servingState.actor !== undefined, 'n5 to coordinate writes');
  await cluster.pass(5000);
  expect(cluster.node('n6').membership.detector.isUp(nodeId('n5'), cluster.clock.monotonicMs())).toBe(true);
});
