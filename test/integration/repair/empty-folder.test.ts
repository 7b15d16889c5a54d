import { describe, expect, it } from 'vitest';
import type { Partition } from '../../../src/core/ids.ts';
import { InProcessCluster } from '../../support/in-process-cluster.ts';
import { get, put, valuesOf } from '../../support/requests.ts';

const PARTITIONS = 16;
const KEYS = 400;

let cluster: InProcessCluster;
const keys = Array.from({ length: KEYS }, (_, i) => `k${i}`);
const partitionOf = (key: string): Partition => cluster.node('n1').api.ringOf('b', key).partition;
/** The partitions that n3 does not serve yet. */
const open = (): readonly Partition[] =>
  cluster
    .node('n3')
    .api.catchUp()
    .partitions.map(({ partition }) => partition);
const waitingFor = (id: string) =>
  cluster
    .node('n3')
    .api.catchUp()
    .partitions.filter(({ waitsFor }) => waitsFor.some((owner) => owner === id));
const isMember = () => cluster.node('n3').membership.view !== undefined;
const hasIncarnation = () => cluster.node('n3').membership.servingState.actor !== undefined;

/** n3 is down, and its folder is lost. */
async function begin(nodes: number, partitions = PARTITIONS): Promise<void> {
  cluster = new InProcessCluster({ nodes, partitions });
  await cluster.start();
  const writes = keys.map((key) => cluster.node('n1').api.keys.write(put(key, key, { w: 'all' })));
  await cluster.settle(Promise.all(writes));
  await cluster.crash('n3');
  cluster.wipe('n3');
}

describe('a node that returns with an empty folder', () => {
  it('serves each partition as soon as it has that one', async () => {
    await begin(3);
    await cluster.launch('n3');
    await cluster.until(() => isMember() && hasIncarnation() && open().length < PARTITIONS, 'n3 to serve a partition');
    const counts = new Set<number>();
    await cluster.until(() => {
      counts.add(open().length);
      return open().length === 0;
    }, 'n3 to serve all');
    expect(counts.size).toBeGreaterThan(PARTITIONS / 2);
  });

  it('answers for those that it has although another owner falls silent', async () => {
    await begin(3);
    await cluster.launch('n3');
    await cluster.until(
      () => isMember() && hasIncarnation() && open().length < PARTITIONS / 2,
      'n3 to serve half of them',
    );
    await cluster.crash('n2');
    const left = open();
    const key = keys.find((one) => !left.includes(partitionOf(one))) ?? '';
    expect(valuesOf(await cluster.settle(cluster.node('n1').api.keys.get(get(key))))).toEqual([key]);
  });

  it('asks an owner that can be reached again before it has fetched everything from the others', async () => {
    await begin(5, 256);
    cluster.cut('n3', 'n5');
    await cluster.launch('n3');
    const owned = () => cluster.node('n3').membership.view?.partitionsOf('n3' as never).length ?? 0;
    await cluster.until(() => isMember() && hasIncarnation() && open().length < owned(), 'n3 to serve a partition');
    const waiting = waitingFor('n5');
    cluster.mend('n3', 'n5');
    await cluster.until(() => waitingFor('n5').length < waiting.length, 'n3 to have asked n5');
    expect(open().length).toBeGreaterThan(0);
    await cluster.until(() => open().length === 0, 'n3 to serve all');
  });
});
