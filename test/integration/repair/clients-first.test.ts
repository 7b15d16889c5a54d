/** Background writers leave half of the memtable to clients (rule clients-first). */
import { describe, expect, it } from 'vitest';
import { fill } from '../../../src/core/causality/container.ts';
import { dotsOfSiblings } from '../../../src/core/causality/sibling-list.ts';
import { nodeId, objectKey } from '../../../src/core/ids.ts';
import { sleep } from '../../../src/platform/contracts/ports.ts';
import { InProcessCluster } from '../../support/in-process-cluster.ts';
import { requestMethod } from '../../support/messages.ts';
import { METHOD } from '../../support/methods.ts';
import { get, put, valuesOf } from '../../support/requests.ts';

const MEMTABLE_BYTES = 512 * 1024;
const CHECKPOINT_STEP_MS = 500;
const NO_SYNCS: InProcessCluster['loses'] = (_, __, message) => requestMethod(message) === METHOD.sync;

/** n3 has a small memtable. */
async function started(): Promise<InProcessCluster> {
  const cluster = new InProcessCluster({ partitions: 32 });
  cluster.configs.set('n3', { ...cluster.config, limits: { ...cluster.config.limits, memtableBytes: MEMTABLE_BYTES } });
  await cluster.start();
  return cluster;
}

/** With values of this size, they take three times what the memtable of n3 holds. */
const keysOf = (valueBytes: number): readonly string[] =>
  Array.from({ length: Math.ceil((3 * MEMTABLE_BYTES) / valueBytes) }, (_, i) => `k${i}`);

/** Writes through two coordinators, since one would leave no contexts. Returns the keys. */
async function load(cluster: InProcessCluster, valueBytes: number): Promise<readonly string[]> {
  const keys = keysOf(valueBytes);
  for (const [i, key] of keys.entries())
    await cluster.settle(cluster.node(`n${1 + (i % 2)}`).api.keys.write(put(key, 'v'.repeat(valueBytes))));
  return keys;
}

function slowCheckpoints(cluster: InProcessCluster): void {
  cluster.disk('n3').checkpointDelay = () => sleep(cluster.clock, CHECKPOINT_STEP_MS);
}

/** The largest share of its memtable that n3 uses until the work is done. */
async function peakUntil(cluster: InProcessCluster, isDone: () => boolean): Promise<number> {
  let peak = 0;
  await cluster.until(() => {
    peak = Math.max(peak, cluster.store('n3').stats().memtableBytes / MEMTABLE_BYTES);
    return isDone();
  }, 'the background work');
  return peak;
}

async function refill(cluster: InProcessCluster): Promise<void> {
  // After a restart, the others' dot logs no longer list the writes, so all keys are compared.
  for (const id of ['n1', 'n2']) {
    await cluster.crash(id);
    await cluster.start([id]);
  }
  await cluster.stop('n3');
  cluster.wipe('n3');
  slowCheckpoints(cluster);
  await cluster.launch('n3');
}

const isRefilled = (cluster: InProcessCluster): boolean => {
  const { api, replicas } = cluster.node('n3');
  return api.notReady() === undefined && replicas.unstrippedCount === 0;
};

describe('a node with a slow disk has room for its clients', () => {
  it('while it refills, and drops the contexts that this leaves', async () => {
    const cluster = await started();
    await load(cluster, 3000);
    await refill(cluster);
    expect(await peakUntil(cluster, () => isRefilled(cluster))).toBeLessThan(0.75);
  });

  it('while it gets hints', async () => {
    const cluster = await started();
    await cluster.stop('n3');
    await load(cluster, 8000);
    const hints = (): number => cluster.node('n1').hints.count + cluster.node('n2').hints.count;
    expect(hints()).toBeGreaterThan(100);
    cluster.loses = NO_SYNCS;
    slowCheckpoints(cluster);
    await cluster.launch('n3');
    expect(await peakUntil(cluster, () => hints() === 0)).toBeLessThan(0.75);
  });

  it('while reads repair it', async () => {
    const cluster = await started();
    cluster.loses = (from, to, message) =>
      NO_SYNCS(from, to, message) || (to === 'n3' && requestMethod(message) === METHOD.replicate);
    const keys = await load(cluster, 8000);
    slowCheckpoints(cluster);
    const { api, replicas } = cluster.node('n1');
    const due = keys.map((name) => {
      const [{ epoch, partition }, key] = [api.ringOf('b', name), objectKey('b', name)];
      const container = fill(replicas.of(partition).container(key), replicas.of(partition).causalClock);
      return { epoch, partition, key, container, dots: dotsOfSiblings(container.siblings) };
    });
    // n3 repairs itself, as after a read in which its own reply came late.
    for (const update of due) cluster.node('n3').readRepairs.repairLater([nodeId('n3')], update);
    const peak = await peakUntil(cluster, () => cluster.node('n3').readRepairs.stats().sent === keys.length);
    expect(peak).toBeGreaterThan(0.4);
    expect(peak).toBeLessThan(0.75);
  });

  it('while values expire beside large siblings', async () => {
    const cluster = await started();
    const { keys: api } = cluster.node('n1').api;
    const absent = await cluster.settle(Promise.all(keysOf(8000).map((key) => api.get(get(key)))));
    const keys = await load(cluster, 8000);
    for (const [i, key] of keys.entries())
      await cluster.settle(api.write(put(key, 'brief', { context: absent[i]?.context, ttlMs: 20_000 })));
    const siblings = valuesOf(await cluster.settle(cluster.node('n3').api.keys.get(get('k0'))));
    expect(siblings).toHaveLength(2);
    await cluster.pass(15_000);
    slowCheckpoints(cluster);
    const { expiry } = cluster.node('n3');
    expect(await peakUntil(cluster, () => expiry.dropped >= keys.length)).toBeLessThan(0.75);
  });
});

it('a refill writes large values only once', async () => {
  const cluster = await started();
  const keys = await load(cluster, 8000);
  await refill(cluster);
  await peakUntil(cluster, () => isRefilled(cluster));
  expect(cluster.store('n3').stats().logBytes).toBeLessThan(1.2 * 8000 * keys.length);
});
