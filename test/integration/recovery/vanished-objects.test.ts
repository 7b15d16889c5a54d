/** Whole nodes in this process, one of which finds objects missing from its disk at the start. */
import { describe, expect, it } from 'vitest';
import { runCount } from '../../../src/core/causality/dot-set.ts';
import { objectKey, type Partition, partition } from '../../../src/core/ids.ts';
import { OBJECTS_VANISHED } from '../../../src/replication/membership/membership.ts';
import { marksKey, objectStateKey } from '../../../src/storage/state/state-format.ts';
import { InProcessCluster } from '../../support/in-process-cluster.ts';
import { get, put, valuesOf } from '../../support/requests.ts';

const only: Partition = partition(0);

describe('an object that has vanished from an owner’s disk', () => {
  it('is returned and kept by all owners, whichever is asked first', async () => {
    const cluster = await filled(3);
    await startWithout(cluster, 'n2', 'k5');
    for (const r of [2, 1]) expect(await read(cluster, 'n2', 'k5', r)).toEqual(['v5']);
    await cluster.until(() => isWhole(cluster, 'n2'), 'n2 to have caught up');
    expect(await read(cluster, 'n2', 'k5', 3)).toEqual(['v5']);
    await cluster.pass(5000);
    for (const id of cluster.ids) expect(stored(cluster, id, 'k5')).toEqual(stored(cluster, 'n1', 'k5'));
    expect(stored(cluster, 'n2', 'k5')).toBeDefined();
    expect(cluster.log.filter((line) => line.includes(OBJECTS_VANISHED))).toHaveLength(1);
  });

  it('does not undo overwrites of other keys on that disk', async () => {
    const cluster = await filled(3);
    await cluster.stop('n3');
    await write(cluster, 'n2', 'k1', 'newer', 2);
    await cluster.stop('n1');
    await vanish(cluster, 'n2', 'k5');
    // Two nodes that wait for the third are not ready, since there is no quorum.
    for (const node of ['n3', 'n2']) await cluster.launch(node);
    await cluster.until(() => textOf(cluster, 'n3', 'k1').includes('newer'), 'n3 to hear of the write');
    expect(await read(cluster, 'n3', 'k1', 1)).toEqual(['newer']);
  });

  it('does not affect the other keys of a single-node cluster', async () => {
    const cluster = await filled(1);
    await startWithout(cluster, 'n1', 'k5');
    expect(await read(cluster, 'n1', 'k5', 1)).toEqual([]);
    for (const key of ['k1', 'k4', 'k6', 'k11'])
      expect(await read(cluster, 'n1', key, 1)).toEqual([key.replace('k', 'v')]);
    await write(cluster, 'n1', 'k5', 'again', 1);
    await startAgain(cluster, 'n1');
    expect(await read(cluster, 'n1', 'k5', 1)).toEqual(['again']);
    expect(cluster.log.filter((line) => line.includes(OBJECTS_VANISHED))).toHaveLength(1);
  });
});

describe('an object that has vanished from its only owner’s disk', () => {
  it('leaves a clock that still retires previous incarnations, and no key with its own context', async () => {
    const cluster = await filled(1);
    for (const key of ['k1', 'k4']) await write(cluster, 'n1', key, 'newer', 1);
    const isRetired = () => (cluster.node('n1').membership.view?.state.retirements.size ?? 0) > 0;
    await startAgain(cluster, 'n1');
    await cluster.until(isRetired, 'its first start to be retired');
    await startWithout(cluster, 'n1', 'k5');
    await cluster.until(isRetired, 'its second start to be retired');
    await cluster.pass(5000);
    expect(runCount(cluster.store('n1').causalClock(only))).toBe(1);
    expect(cluster.node('n1').replicas.unstrippedCount).toBe(0);
  });
});

/** Twelve keys in one partition, on every node's disk. */
async function filled(nodes: number): Promise<InProcessCluster> {
  const cluster = new InProcessCluster({ nodes, partitions: 1 });
  await cluster.start();
  for (let i = 0; i < 12; i++) await write(cluster, `n${1 + (i % nodes)}`, `k${i}`, `v${i}`, nodes);
  return cluster;
}

async function write(cluster: InProcessCluster, at: string, key: string, value: string, w: number): Promise<void> {
  await cluster.settle(cluster.node(at).api.keys.write(put(key, value, { w })));
}

async function read(cluster: InProcessCluster, at: string, key: string, r: number): Promise<readonly string[]> {
  return valuesOf(await cluster.settle(cluster.node(at).api.keys.get(get(key, { r, timeoutMs: 30_000 }))));
}

/** Stops the node, removes the object from its disk, and starts this node or all of those named. */
async function startWithout(cluster: InProcessCluster, id: string, key: string): Promise<void> {
  await vanish(cluster, id, key);
  await cluster.start([id]);
}

/** The fingerprints and another object go too. Otherwise it would be identified, and restored like a damaged record. */
async function vanish(cluster: InProcessCluster, id: string, key: string): Promise<void> {
  await cluster.stop(id);
  cluster.disk(id).state.spoil(marksKey(only, 0), undefined);
  for (const one of [key, 'k7']) cluster.disk(id).state.spoil(objectStateKey(only, objectKey('b', one)), undefined);
}

async function startAgain(cluster: InProcessCluster, id: string): Promise<void> {
  await cluster.stop(id);
  await cluster.start([id]);
}

const isWhole = (cluster: InProcessCluster, id: string): boolean =>
  cluster.node(id).membership.servingState.mayCoordinate;

const stored = (cluster: InProcessCluster, id: string, key: string): Uint8Array | undefined =>
  cluster.store(id).read(only, objectKey('b', key));

const textOf = (cluster: InProcessCluster, id: string, key: string): string =>
  Buffer.from(stored(cluster, id, key) ?? []).toString('latin1');
