/** One owner sends the values of a page, and the others only the dots (rule witnesses-match). */
import { expect, it, vi } from 'vitest';
import { nodeId, objectKey } from '../../../src/core/ids.ts';
import { INDEX_LIMITS } from '../../../src/features/listings/index/key-indexes.ts';
import type { ListKeysRequest, WriteRequest } from '../../../src/replication/coordinator/api.ts';
import { InProcessCluster } from '../../support/in-process-cluster.ts';
import { isReply, requestMethod } from '../../support/messages.ts';
import { METHOD } from '../../support/methods.ts';
import { put, remove, valuesOf } from '../../support/requests.ts';

const KEYS = Array.from({ length: 20 }, (_, i) => `k${10 + i}`);
const SMALL = 'small'.repeat(200);
const REPAIRS: readonly unknown[] = [METHOD.sync, METHOD.missing, METHOD.compare, METHOD.hint, METHOD.hintAll];

async function start(cluster: InProcessCluster, conflict: 'siblings' | 'refuse' = 'siblings') {
  await cluster.start();
  await cluster.settle(cluster.node('n1').api.putBucket('b', { conflict }, 2000));
  const send = (writes: readonly WriteRequest[], node = 'n1') =>
    cluster.settle(Promise.all(cluster.node(node).api.keys.writeAll(writes)));
  async function list(node: string, more: Partial<ListKeysRequest> = {}) {
    const request = { bucket: 'b', limit: 50, values: true, timeoutMs: 2000, ...more };
    const { entries, isComplete } = await cluster.settle(cluster.node(node).api.keys.list(request));
    return { isComplete, found: Object.fromEntries(entries.map(({ key, found }) => [key, found && valuesOf(found)])) };
  }
  await send(KEYS.map((key) => put(key, SMALL)));
  for (const id of cluster.ids) await list(id);
  await cluster.pass(3000);
  return { send, list };
}

const clusterOf = (nodes: number) =>
  new InProcessCluster({ nodes, partitions: 16, indexLimits: { ...INDEX_LIMITS, listingsMin: 1 } });
const whole = (found: object = {}) => ({
  isComplete: true,
  found: { ...Object.fromEntries(KEYS.map((key) => [key, [SMALL]])), ...found },
});

/** Counts the values in the replies between nodes, and the reads of single keys, from now on. */
function watch(cluster: InProcessCluster, node: string) {
  const reads = vi.spyOn(cluster.node(node).api.keys, 'get');
  let values = 0;
  const { loses } = cluster;
  cluster.loses = (from, to, message) => {
    if (isReply(message)) values += Buffer.from(message).toString('latin1').split(SMALL).length - 1;
    return loses(from, to, message);
  };
  return () => ({ values, reads: reads.mock.calls.map(([{ key }]) => key) });
}

it.each([
  [3, 'siblings'],
  [3, 'refuse'],
  [5, 'siblings'],
  [5, 'refuse'],
] as const)('of %i nodes (%s), only one sends a value, and none if the coordinator has it', async (nodes, conflict) => {
  const cluster = clusterOf(nodes);
  const { list } = await start(cluster, conflict);
  const { api } = cluster.node('n1');
  const foreign = KEYS.filter((key) => !api.ringOf('b', key).owners.includes(nodeId('n1')));
  const seen = watch(cluster, 'n1');
  expect(await list('n1')).toEqual(whole());
  expect(seen()).toEqual({ values: foreign.length, reads: [] });
});

it('a witness reads no record for a listing with values, but does for one without', async () => {
  const cluster = clusterOf(3);
  const { list } = await start(cluster);
  const spies = [vi.spyOn(cluster.store('n2'), 'readOutline'), vi.spyOn(cluster.store('n2'), 'read')];
  const reads = () => spies.flatMap(({ mock }) => mock.calls).length;
  await list('n1', { r: 'all' });
  expect(reads()).toBe(0);
  await list('n1', { r: 'all', values: false });
  expect(reads()).toBe(KEYS.length);
});

it('keys that a dot does not describe travel whole, and need no read', async () => {
  const cluster = clusterOf(3);
  const { send, list } = await start(cluster);
  await send([put('large', SMALL.repeat(5), { w: 'all' }), put('expiring', SMALL, { ttlMs: 60_000, w: 'all' })]);
  await send([put('expired', SMALL, { ttlMs: 5, w: 'all' })]);
  await cluster.pass(10);
  const seen = watch(cluster, 'n1');
  expect(await list('n1')).toEqual(whole({ large: [SMALL.repeat(5)], expiring: [SMALL] }));
  expect(seen()).toEqual({ values: 6, reads: [] });
});

it.each([
  ['the owner with the values', 'n3'],
  ['a witness', 'n1'],
])('keys are read if %s has missed their writes', async (_, coordinator) => {
  const cluster = clusterOf(3);
  const { send, list } = await start(cluster);
  cluster.loses = (_from, to) => to === 'n3';
  await send([put('k10', 'new'), put('added', 'new'), remove('k11')]);
  const writes: readonly unknown[] = [METHOD.replicate, METHOD.replicateAll];
  cluster.loses = (_from, _to, message) => [...REPAIRS, ...writes].includes(requestMethod(message));
  await cluster.pass(3000);
  cluster.loses = (_from, _to, message) => REPAIRS.includes(requestMethod(message));
  const seen = watch(cluster, coordinator);
  expect(await list(coordinator, { r: 'all' })).toEqual(whole({ k10: ['new'], added: ['new'], k11: undefined }));
  expect(seen().reads).toEqual(['added', 'k10', 'k11']);
});

it.each(['n2', 'n3', 'n4', 'n5'])('another owner sends the values if %s hangs, so no key needs a read', async (id) => {
  const cluster = clusterOf(5);
  const { list } = await start(cluster);
  cluster.pause(id);
  const seen = watch(cluster, 'n1');
  expect([await list('n1'), await list('n1'), seen().reads]).toEqual([whole(), whole(), []]);
});

it('an incomplete page has the values of an owner that was first asked as a witness', async () => {
  const cluster = clusterOf(3);
  const { list } = await start(cluster);
  await cluster.stop('n3');
  const { api, replicas } = cluster.node('n1');
  for (const { damaged } of KEYS.map((key) => replicas.of(api.ringOf('b', key).partition)))
    damaged.note(objectKey('b', 'damaged'));
  expect(await list('n1')).toEqual({ ...whole(), isComplete: false });
});

it.each([
  [['n2', 'n4'], undefined],
  [['n4'], 'all'],
] as const)('an incomplete page has all keys of the live owners, while %j hang (r=%s)', async (hanging, r) => {
  const cluster = clusterOf(5);
  const { list } = await start(cluster);
  for (const id of hanging) cluster.pause(id);
  expect(await list('n1', { r })).toEqual({ ...whole(), isComplete: false });
});
