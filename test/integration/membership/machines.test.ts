/** The machines of the nodes in the cluster state. */
import { beforeEach, describe, expect, it } from 'vitest';
import { nodeId } from '../../../src/core/ids.ts';
import { InProcessCluster } from '../../support/in-process-cluster.ts';
import { memberOf, writeFile } from '../../support/newcomers.ts';

let cluster: InProcessCluster;
const machineOf = (id: string) => memberOf(cluster, id)?.machine;
const knows = (id: string, machine: string | undefined) =>
  cluster.until(() => machineOf(id) === machine, `${id} to run on ${machine}`);
const stateAt = (id: string) => {
  const state = cluster.node(id).membership.view?.state;
  if (state === undefined) throw new Error(`${id} does not know the cluster`);
  return state;
};

/** As with containers, each node knows its own machine only, and all are in one zone. */
function setMachine(id: string, machine: string | undefined): void {
  const nodes = cluster.config.nodes.map(({ machine: _, ...node }) => {
    return { ...node, zone: 'z', ...(node.id === id && machine !== undefined && { machine }) };
  });
  cluster.configs.set(id, { ...cluster.config, nodes });
}

beforeEach(async () => {
  cluster = new InProcessCluster({ nodes: 5, partitions: 32 });
  for (const [i, id] of cluster.ids.entries()) setMachine(id, ['a', 'a', 'a', 'b', 'c'][i]);
  await cluster.start();
});

describe('the machines that nodes name', () => {
  it('are told apart from the beginning, and on record once they have started', async () => {
    for (const { owners } of stateAt('n1').ownership) expect(owners).toEqual(expect.arrayContaining([4, 5]));
    for (const [i, id] of cluster.ids.entries()) await knows(id, ['a', 'a', 'a', 'b', 'c'][i]);
  });

  it('follow a node that starts elsewhere', async () => {
    await knows('n2', 'a');
    const { epoch } = stateAt('n1');
    await cluster.stop('n2');
    setMachine('n2', 'd');
    await cluster.start(['n2']);
    await knows('n2', 'd');
    expect(stateAt('n1').epoch).toBeGreaterThan(epoch);
    await cluster.stop('n2');
    setMachine('n2', undefined);
    await cluster.start(['n2']);
    await knows('n2', undefined);
  });

  it('are told of nodes that wait to be admitted', async () => {
    await knows('n5', 'c');
    writeFile(cluster, 'n6', ['n1'], { machine: 'b' });
    await cluster.launch('n6');
    await cluster.until(() => stateAt('n1').waiting.length > 0, 'n6 to wait');
    expect(stateAt('n1').waiting).toMatchObject([{ id: 'n6', machine: 'b' }]);
  });

  it('are told of them also while a node that was admitted has yet to start', async () => {
    await knows('n5', 'c');
    writeFile(cluster, 'n6', ['n1'], { machine: 'b' });
    await cluster.launch('n6');
    await cluster.until(() => stateAt('n1').waiting[0]?.machine === 'b', 'n6 to wait');
    await cluster.stop('n6');
    const { changes } = cluster.node('n1').api;
    await cluster.settle(changes.stage({ kind: 'join', id: nodeId('n6') }, 5000));
    await cluster.settle(changes.apply(stateAt('n1').epoch, 5000, true));

    writeFile(cluster, 'n7', ['n1'], { machine: 'c' });
    await cluster.launch('n7');
    await cluster.until(() => stateAt('n1').waiting.length > 0, 'n7 to wait');
    expect(memberOf(cluster, 'n6')?.grant).toBe(0);
    expect(stateAt('n1').waiting).toMatchObject([{ id: 'n7', machine: 'c' }]);
  });
});
