/** Rule fallback-machine-spread: fallbacks on machines that run several nodes. */
import { describe, expect, it } from 'vitest';
import type { WriteRequest } from '../../../src/replication/coordinator/api.ts';
import { InProcessCluster } from '../../support/in-process-cluster.ts';
import { memberOf } from '../../support/newcomers.ts';
import { errorOf, get, put, remove } from '../../support/requests.ts';

const KEYS = Array.from({ length: 24 }, (_, i) => `key-${i}`);
let cluster: InProcessCluster;
let machines: string;

const machineOf = (id: string): string => machines.charAt(Number(id.slice(1)) - 1);
const api = () => cluster.node('n1').api;
const ownerOn = (machine: string, key: string): string =>
  api()
    .ringOf('b', key)
    .owners.find((id) => machineOf(id) === machine) ?? '';

/** `layout` has the machine of each node: `aabb` is two machines with two nodes each. */
async function start(layout: string): Promise<void> {
  machines = layout;
  cluster = new InProcessCluster({ nodes: layout.length, partitions: 16, sloppy: true });
  const nodes = cluster.config.nodes.map((node) => ({ ...node, zone: 'z', machine: machineOf(node.id) }));
  for (const id of cluster.ids) cluster.configs.set(id, { ...cluster.config, nodes });
  await cluster.start();
  await cluster.until(() => cluster.ids.every((id) => memberOf(cluster, id)?.machine), 'the machines to be known');
  await cluster.pass(500);
}

async function lose(...lost: readonly string[]): Promise<void> {
  for (const id of cluster.ids) if (lost.includes(machineOf(id))) await cluster.crash(id);
  await cluster.pass(1);
}

/** The machines that had the write when it was acknowledged. */
async function machinesOf(request: WriteRequest): Promise<string> {
  const { quorum } = await cluster.settle(api().keys.write(request));
  return [...new Set(quorum.timings.map(({ node }) => machineOf(node)))].sort().join('');
}

describe('three machines with two nodes each', () => {
  it('acknowledge puts and deletes on both remaining machines', async () => {
    await start('aabbcc');
    await lose('c');
    for (const key of KEYS) {
      expect(await machinesOf(put(key, 'v'))).toBe('ab');
      expect(await machinesOf(remove(key))).toBe('ab');
    }
  });

  it('reject a quorum on a single machine, store nothing, and report it in their health', async () => {
    await start('aabbcc');
    await lose('b', 'c');
    for (const key of KEYS) {
      const error = await cluster.settle(errorOf(api().keys.write(put(key, 'v'))));
      expect(error).toMatchObject({ code: 'quorum-impossible', details: { outcome: 'not_applied' } });
      expect(await machinesOf(put(key, 'v', { w: 1 }))).toBe('a');
      expect(await cluster.settle(errorOf(api().keys.get(get(key))))).toMatchObject({ code: 'quorum-impossible' });
    }
    expect(api().health().summary).toContain('reads and writes fail with the default quorums');
  });

  it('use no fallback on the machine of an owner if the other owners fail during the write', async () => {
    await start('aabbcc');
    const key = KEYS.find((one) => api().ringOf('b', one).owners[0] === 'n1') ?? '';
    const { context } = await cluster.settle(api().keys.get(get(key)));
    for (const id of ['n3', 'n4', 'n5', 'n6']) cluster.pause(id);
    const failed = errorOf(api().keys.write(put(key, 'v', { context })));
    await cluster.pass(20);
    await lose('b', 'c');
    expect(await cluster.settle(failed)).toMatchObject({ code: 'quorum-not-met', details: { acked: ['n1'] } });
  });

  it('replace an owner with the other node of its machine, and reject w=all without that machine', async () => {
    await start('aabbcc');
    const owner = ownerOn('c', 'k');
    await cluster.crash(owner);
    await cluster.pass(1);
    expect(await machinesOf(put('k', 'v', { w: 'all' }))).toBe('abc');
    await cluster.crash(owner === 'n5' ? 'n6' : 'n5');
    await cluster.pass(1);
    const error = await cluster.settle(errorOf(api().keys.write(put('k', 'v', { w: 'all' }))));
    expect(error).toMatchObject({ code: 'quorum-impossible' });
  });
});

describe('other layouts', () => {
  it('four machines accept writes while two are lost', async () => {
    await start('aabbccdd');
    await lose('c', 'd');
    for (const key of KEYS) expect(await machinesOf(put(key, 'v'))).toBe('ab');
  });

  it('two machines accept writes while one is lost, since a majority of the owners may share a machine', async () => {
    await start('aabb');
    await lose('b');
    for (const key of KEYS) expect(await machinesOf(put(key, 'v'))).toBe('a');
  });
});
