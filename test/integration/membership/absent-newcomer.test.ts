import { expect, it } from 'vitest';
import { nodeId } from '../../../src/core/ids.ts';
import { InProcessCluster } from '../../support/in-process-cluster.ts';
import { memberOf, writeFile } from '../../support/newcomers.ts';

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
