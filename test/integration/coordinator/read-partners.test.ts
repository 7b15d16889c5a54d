import { expect, it } from 'vitest';
import { InProcessCluster } from '../../support/in-process-cluster.ts';
import { get } from '../../support/requests.ts';

/** For each node, the nodes that have served its quorum reads of 256 keys. */
async function servers(nodes: number, zones: number): Promise<readonly (readonly string[])[]> {
  const cluster = new InProcessCluster({ nodes, zones, partitions: 256 });
  await cluster.start();
  await cluster.pass(1500);
  const readsAt = async (id: string): Promise<readonly string[]> => {
    const reads = Array.from({ length: 256 }, (_, at) => cluster.node(id).api.keys.get(get(`${id} ${at}`)));
    return (await Promise.all(reads)).flatMap(({ quorum }) => quorum.timings.map(({ node }) => node));
  };
  return cluster.settle(Promise.all(cluster.ids.map(readsAt)));
}

it('each of three nodes reads from the next one, whatever the partition', async () => {
  expect((await servers(3, 3)).map((all) => [...new Set(all)].toSorted().join())).toEqual(['n1,n2', 'n2,n3', 'n1,n3']);
});

it.each([
  [5, 1],
  [9, 3],
  [9, 9],
])('of %i nodes in %i zones, none serves much more than its share of the reads', async (nodes, zones) => {
  const all = (await servers(nodes, zones)).flat();
  const shares = [...new Set(all)].map((id) => (nodes * all.filter((one) => one === id).length) / all.length);
  expect(Math.max(...shares)).toBeLessThan(1.15);
});
