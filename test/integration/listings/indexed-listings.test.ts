import fc from 'fast-check';
import { expect, it, vi } from 'vitest';
import { compareKeys, objectKey, partition } from '../../../src/core/ids.ts';
import { INDEX_LIMITS, type IndexLimits } from '../../../src/features/listings/index/key-indexes.ts';
import type { ListKeysRequest, WriteRequest } from '../../../src/replication/coordinator/api.ts';
import { listingDemand } from '../../../src/server/serving/admission/demand.ts';
import { flip, started } from '../../support/damaged-records.ts';
import { InProcessCluster } from '../../support/in-process-cluster.ts';
import { requestMethod } from '../../support/messages.ts';
import { METHOD } from '../../support/methods.ts';
import { put, remove } from '../../support/requests.ts';

const numbered = (count: number, prefix = 'k') =>
  Array.from({ length: count }, (_, i) => prefix + String(i).padStart(4, '0'));
const requestOf = (more: Partial<ListKeysRequest> = {}) => ({
  bucket: 'b',
  limit: 50,
  values: false,
  timeoutMs: 2000,
  ...more,
});

function clientOf(cluster: InProcessCluster) {
  const list = (node: string, more?: Partial<ListKeysRequest>) =>
    cluster.settle(cluster.node(node).api.keys.list(requestOf(more)));
  const send = (writes: readonly WriteRequest[]) =>
    cluster.settle(Promise.all(cluster.node('n1').api.keys.writeAll(writes)));
  return {
    cluster,
    list,
    send,
    fill: (keys: readonly string[], bucket = 'b', value = 'v') =>
      send(keys.map((key) => put(key, value, { bucket, w: 'all' }))),
    indexOf: (node: string, bucket = 'b') => cluster.node(node).indexes.of(bucket),
    /** Lists the bucket often enough for an index at each node. */
    async warm(more?: Partial<ListKeysRequest>): Promise<void> {
      for (const id of cluster.ids) for (let i = 0; i < INDEX_LIMITS.listingsMin; i++) await list(id, more);
      await cluster.pass(200);
    },
    async allKeys(node: string, more: Partial<ListKeysRequest> = {}): Promise<readonly string[]> {
      const keys: string[] = [];
      let cursor: string | undefined;
      do {
        const page = await list(node, { ...more, cursor });
        expect(page.isComplete).toBe(true);
        keys.push(...page.entries.map(({ key }) => key));
        cursor = page.cursor;
      } while (cursor !== undefined);
      return keys;
    },
    /** Returns the methods of the requests between nodes from now on. */
    watchMessages(): readonly (number | undefined)[] {
      const methods: (number | undefined)[] = [];
      cluster.loses = (_from, _to, message) => methods.push(requestMethod(message)) < 0;
      return methods;
    },
  };
}

async function start(nodes: number, limits: Partial<IndexLimits> = {}) {
  const cluster = new InProcessCluster({ nodes, partitions: 32, indexLimits: { ...INDEX_LIMITS, ...limits } });
  await cluster.start();
  return clientOf(cluster);
}

it('lists exactly the keys that have values, in any range and direction', async () => {
  const { send, warm, allKeys, indexOf, fill } = await start(5);
  await fill(['a'], 'b-');
  await warm();
  const name = fc
    .array(fc.constantFrom('a', 'b', '\0', '\uffff', '😀'), { minLength: 1, maxLength: 3 })
    .map((parts) => parts.join(''));
  const bounds = fc.record({ prefix: name, start: name, end: name }, { requiredKeys: [] });
  const shape = fc.record({ limit: fc.integer({ min: 1, max: 12 }), reverse: fc.boolean(), values: fc.boolean() });
  const present = new Set<string>();
  let turn = 0;
  const changes = fc.uniqueArray(fc.tuple(name, fc.boolean()), { selector: ([key]) => key });
  const property = fc.asyncProperty(changes, bounds, shape, async (changed, range, page) => {
    await send(changed.map(([key, isPut]) => (isPut ? put(key, 'v') : remove(key, { idempotencyKey: `${turn++}` }))));
    for (const [key, isPut] of changed) present[isPut ? 'add' : 'delete'](key);
    const { prefix = '', start: from = '', end } = range;
    const isInRange = (key: string) =>
      key.startsWith(prefix) && compareKeys(key, from) >= 0 && (end === undefined || compareKeys(key, end) < 0);
    const expected = [...present].filter(isInRange).sort(compareKeys);
    expect(await allKeys('n2', { ...range, ...page })).toEqual(page.reverse ? expected.reverse() : expected);
  });
  await fc.assert(property, { seed: 130, numRuns: 60 });
  expect(indexOf('n2')?.size).toBeLessThanOrEqual(present.size);
});

it('builds an index only for repeated listings across partitions, and drops it when they end', async () => {
  const { cluster, fill, list, warm, indexOf } = await start(3, { idleMs: 5000 });
  await fill(numbered(100));
  await warm({ partition: 1 });
  await list('n1');
  expect(indexOf('n1')).toBeUndefined();
  const { keys } = cluster.node('n1').api;
  const scanned = listingDemand(requestOf(), keys);
  await warm();
  expect([indexOf('n1')?.size, scanned.cost, listingDemand(requestOf(), keys)]).toEqual([
    100,
    35,
    { ...scanned, cost: 4 },
  ]);
  await cluster.pass(10_000);
  expect(indexOf('n1')).toBeUndefined();
});

it('misses no key while an index is built', async () => {
  const { cluster, fill, send, allKeys, indexOf } = await start(3, { listingsMin: 1, stepKeys: 1, pauseMs: 20 });
  const keys = numbered(150);
  await fill(keys);
  let rounds = 0;
  for (; rounds === 0 || indexOf('n1')?.isBuilding; rounds++) {
    expect(await allKeys('n1', { r: 1 })).toEqual(keys.toSorted());
    await send([remove(keys.pop() ?? '', { w: 'all' }), put(`a${rounds}`, 'v', { w: 'all' })]);
    keys.unshift(`a${rounds}`);
    await cluster.pass(150);
  }
  expect([rounds > 10, indexOf('n1')?.size, await allKeys('n1', { r: 1 })]).toEqual([true, 150, keys.toSorted()]);
});

it.each([
  ['a small page', 'v', 50, false],
  ['a large page', 'v', 500, true],
  ['large values', 'v'.repeat(20_000), 50, true],
])('scans nothing for %s, and exchanges clocks only if that is cheaper', async (_, value, limit, exchanges) => {
  const { cluster, fill, warm, list, watchMessages } = await start(3);
  await fill(numbered(40), 'b', value);
  await fill(numbered(100, 'z'));
  await warm({ values: true });
  await list('n1', { values: true });
  const scans = cluster.ids.map((id) => vi.spyOn(cluster.store(id), 'scanOutlines'));
  const methods = watchMessages();
  expect((await list('n1', { values: true, limit, prefix: 'k' })).entries).toHaveLength(40);
  expect([methods.includes(METHOD.changes), methods.includes(METHOD.list)]).toEqual([exchanges, !exchanges]);
  expect(scans.flatMap(({ mock }) => mock.calls)).toEqual([]);
});

it('checks the partitions once, and again after any read has failed', async () => {
  const { cluster, fill, warm, list } = await start(3);
  await fill(numbered(100));
  await warm();
  await list('n1');
  const { replicas } = cluster.node('n1');
  const checks = vi.spyOn(replicas.ownership, 'check');
  expect([(await list('n1')).entries.length, checks.mock.calls.length]).toEqual([50, 0]);
  const { damaged } = replicas.of(partition(5));
  damaged.note(objectKey('b', 'k'));
  damaged.markRepaired(objectKey('b', 'k'));
  const scans = vi.spyOn(cluster.store('n1'), 'scanOutlines');
  expect((await list('n1')).entries).toHaveLength(50);
  expect(new Set(scans.mock.calls.map(([scanned]) => scanned))).toEqual(new Set([5]));
});

it('does not read each key whose delete the coordinator has missed', async () => {
  const { cluster, fill, send, warm, list } = await start(3);
  await fill([...numbered(1000, 'dead'), ...numbered(50)]);
  await warm();
  cluster.loses = (_from, to) => to === 'n3';
  await send(numbered(1000, 'dead').map((key) => remove(key, { sloppy: false })));
  const repairs = [METHOD.replicate, METHOD.replicateAll, METHOD.missing, METHOD.compare];
  cluster.loses = (_from, _to, message) => repairs.some((method) => method === requestMethod(message));
  await cluster.pass(4000);
  const reads = vi.spyOn(cluster.node('n3').api.keys, 'get');
  expect([cluster.node('n3').indexes.of('b')?.size, (await list('n3')).entries.map(({ key }) => key)]).toEqual([
    1050,
    numbered(50),
  ]);
  expect(reads.mock.calls.filter(([{ key }]) => key.startsWith('dead'))).toEqual([]);
});

it('keeps the older index if memory runs out, and does not build the other again until it fits', async () => {
  const { cluster, fill, send, warm, allKeys, indexOf } = await start(3, { bytesMax: 40_000, windowMs: 1000 });
  const long = numbered(200, 'k'.repeat(100));
  await Promise.all([fill(numbered(100), 'old'), fill(long)]);
  await warm({ bucket: 'old' });
  const builds = vi.spyOn(cluster.node('n1').indexes, 'complete');
  for (let i = 0; i < 3; i++) await warm().then(() => cluster.pass(1000));
  expect([indexOf('n1', 'old')?.size, indexOf('n1'), builds.mock.calls.length]).toEqual([100, undefined, 1]);
  expect(cluster.log.filter((line) => line.includes('no memory for an index'))).toHaveLength(3);
  expect(await allKeys('n1')).toEqual(long);
  await send(long.slice(100).map((key) => remove(key, { w: 'all' })));
  await cluster.pass(1000);
  await warm();
  expect(indexOf('n1')?.size).toBe(100);
});

it('builds an index that had to go while it was still empty', async () => {
  const { cluster, fill, list, warm, indexOf } = await start(3, {
    bytesMax: 30_000,
    listingsMin: 1,
    windowMs: 1000,
    stepKeys: 4,
  });
  await Promise.all([fill(numbered(200, 'k'.repeat(100)), 'long'), fill(numbered(100))]);
  await Promise.all([list('n1', { bucket: 'long' }), list('n1')]);
  await cluster.pass(2000);
  expect([indexOf('n1', 'long'), indexOf('n1')]).toEqual([undefined, undefined]);
  await warm();
  expect(indexOf('n1')?.size).toBe(100);
});

it('leaves a partition to another owner if a candidate turns out to be damaged', async () => {
  const setting = await started(3);
  const { cluster, first } = setting;
  const { fill, warm, allKeys, indexOf } = clientOf(cluster);
  const keys = [...numbered(20, 'a'), 'k'];
  await fill(keys);
  await cluster.stop(first);
  await cluster.start([first]);
  await cluster.pass(5000);
  await warm();
  await flip(setting, first);
  expect(await allKeys(first, { r: 1 })).toEqual(keys);
  await cluster.pass(30_000);
  await warm();
  const { damaged } = cluster.node(first).replicas.of(setting.partition);
  const since = cluster.node(first).membership.view?.since(setting.partition) ?? 0;
  expect([damaged.failedReads > 0, indexOf(first)?.isComplete(setting.partition, since, damaged.failedReads)]).toEqual([
    true,
    true,
  ]);
});

it('asks another owner only for the partitions that one cannot read', async () => {
  const { cluster, fill, list } = await start(3);
  await fill(numbered(100));
  vi.spyOn(cluster.node('n1').replicas.of(partition(5)).damaged, 'isIntact', 'get').mockReturnValue(false);
  const scans = vi.spyOn(cluster.store('n2'), 'scanOutlines');
  expect((await list('n1', { r: 1, limit: 200 })).entries).toHaveLength(100);
  expect(new Set(scans.mock.calls.map(([scanned]) => scanned))).toEqual(new Set([5]));
});
