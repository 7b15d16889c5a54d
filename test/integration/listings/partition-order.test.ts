/** Listings of one partition after another, and Redis' `SCAN`, which is one. */
import fc from 'fast-check';
import { describe, expect, it, vi } from 'vitest';
import { compareKeys, nodeId, objectKey, partition } from '../../../src/core/ids.ts';
import { INDEX_LIMITS } from '../../../src/features/listings/index/key-indexes.ts';
import { PAGE_BYTES } from '../../../src/features/listings/page-values.ts';
import type { ListKeysRequest, ListKeysResult } from '../../../src/replication/coordinator/api.ts';
import { scan } from '../../../src/server/redis/keys/scan.ts';
import { redisDepsOf } from '../../support/cluster-redis.ts';
import { InProcessCluster } from '../../support/in-process-cluster.ts';
import { requestMethod } from '../../support/messages.ts';
import { METHOD } from '../../support/methods.ts';
import { errorOf, put, remove, valuesOf } from '../../support/requests.ts';

const PARTITIONS = 64;
const numbered = (count: number, prefix = 'k') => Array.from({ length: count }, (_, i) => `${prefix}${i}`);
const keysIn = (pages: readonly ListKeysResult[]) => pages.flatMap(({ entries }) => entries.map(({ key }) => key));

interface Setting {
  readonly nodes?: number;
  readonly bucket?: string;
  readonly conflict?: 'siblings' | 'refuse';
  readonly value?: string;
}

async function start(keys: readonly string[], setting: Setting = {}) {
  const { nodes = 3, bucket = 'b', conflict = 'siblings', value = 'v' } = setting;
  const cluster = new InProcessCluster({ nodes, partitions: PARTITIONS });
  await cluster.start();
  const { api } = cluster.node('n1');
  await cluster.settle(api.putBucket(bucket, { conflict }, 2000));
  const level = conflict === 'siblings' ? ({ w: 'all' } as const) : {};
  for (let at = 0; at < keys.length; at += 100) {
    const writes = keys.slice(at, at + 100).map((key) => put(key, value, { bucket, ...level }));
    await cluster.settle(Promise.all(api.keys.writeAll(writes)));
  }
  await cluster.pass(100);
  const partitionOf = (key: string): number => api.ringOf(bucket, key).partition;
  const usual = { bucket, order: 'partition', limit: 1000, values: false, timeoutMs: 2000 } as const;
  const list = (more: Partial<ListKeysRequest> = {}, node = 'n1') =>
    cluster.settle(cluster.node(node).api.keys.list({ ...usual, ...more }));
  return {
    cluster,
    list,
    partitionOf,
    inOrder: (some: readonly string[]) => some.toSorted((a, b) => partitionOf(a) - partitionOf(b) || compareKeys(a, b)),
    /** Each page from the next node that runs. */
    async pages(more: Partial<ListKeysRequest> = {}): Promise<readonly ListKeysResult[]> {
      const ids = cluster.ids.filter((id) => cluster.isRunning(id));
      const pages: ListKeysResult[] = [];
      do pages.push(await list({ ...more, cursor: pages.at(-1)?.cursor }, ids[pages.length % ids.length]));
      while (pages.at(-1)?.cursor !== undefined);
      return pages;
    },
  };
}

it.each<Setting>([{}, { nodes: 5 }, { nodes: 5, conflict: 'refuse' }, { nodes: 5, bucket: 'b~room' }])(
  'has each key once, in order and in full pages: %o',
  async (setting) => {
    const keys = [...numbered(150, 'a/'), ...numbered(30, 'b/'), ...numbered(20, 'é').map((room) => `${room}/x`)];
    const { pages, inOrder, partitionOf } = await start(keys, setting);
    const span = fc.tuple(fc.nat(PARTITIONS - 1), fc.nat(PARTITIONS - 1)).map(([a, b]) => ({
      partition: Math.min(a, b),
      partitionCount: Math.abs(a - b) + 1,
    }));
    const bounds = fc.constantFrom<Partial<ListKeysRequest>>({}, {}, { prefix: 'b/' }, { start: 'a/7', end: 'é1' });
    const shape = fc.record({ limit: fc.integer({ min: 3, max: 120 }), values: fc.boolean() });
    const property = fc.asyncProperty(fc.option(span), bounds, shape, async (within, range, { limit, values }) => {
      const { prefix = '', start: from = '', end = '\uffff' } = range;
      const { partition: first = 0, partitionCount = PARTITIONS } = within ?? {};
      const expected = keys
        .filter((key) => key.startsWith(prefix) && key >= from && key < end)
        .filter((key) => partitionOf(key) >= first && partitionOf(key) < first + partitionCount);
      const all = await pages({ ...within, ...range, limit, values });
      expect(keysIn(all)).toEqual(inOrder(expected));
      expect(all.slice(0, -1).filter(({ entries }) => entries.length !== limit)).toEqual([]);
      expect(all.filter(({ isComplete }) => !isComplete)).toEqual([]);
      const entries = all.flatMap((page) => page.entries);
      expect(entries.map(({ found }) => found && valuesOf(found))).toEqual(
        entries.map(() => (values ? ['v'] : undefined)),
      );
    });
    await fc.assert(property, { seed: 1, numRuns: 12 });
  },
);

it('a page ends at the limit of bytes', async () => {
  const keys = numbered(20);
  const { pages, inOrder } = await start(keys, { value: 'v'.repeat(PAGE_BYTES / 4.5) });
  const all = await pages({ values: true });
  expect(keysIn(all)).toEqual(inOrder(keys));
  expect(Math.max(...all.map(({ entries }) => entries.length))).toBeLessThanOrEqual(6);
});

it('a short page is read from its own partitions, and builds no index', async () => {
  const { cluster, list } = await start(numbered(640), { nodes: 5, conflict: 'refuse' });
  const scans = cluster.ids.map((id) => vi.spyOn(cluster.store(id), 'scanOutlines'));
  for (let i = 0; i < 2 * INDEX_LIMITS.listingsMin; i++) await list({ limit: 20 });
  expect(Math.max(...scans.flatMap(({ mock }) => mock.calls.map(([scanned]) => scanned)))).toBeLessThan(8);
  expect(cluster.ids.flatMap((id) => cluster.node(id).indexes.of('b') ?? [])).toEqual([]);
});

it('full pages of a prefix build no index of a bucket that is too large to pass', async () => {
  const { cluster, list } = await start([...numbered(8000), ...numbered(640, 'some')]);
  for (let i = 0; i <= INDEX_LIMITS.listingsMin; i++)
    expect(keysIn([await list({ prefix: 'some', limit: 150, r: 'all' })])).toHaveLength(150);
  expect(cluster.ids.filter((id) => cluster.node(id).indexes.of('b') !== undefined)).toEqual([]);
});

it('repeated listings of a few keys scan no partition', async () => {
  const few = numbered(3, 'few');
  const { cluster, list, inOrder } = await start([...numbered(300), ...few], { conflict: 'refuse' });
  for (let i = 0; i < INDEX_LIMITS.listingsMin; i++) await list({ prefix: 'few', r: 'all' });
  await cluster.pass(500);
  const scans = cluster.ids.map((id) => vi.spyOn(cluster.store(id), 'scanOutlines'));
  expect(keysIn([await list({ prefix: 'few' })])).toEqual(inOrder(few));
  expect(scans.flatMap(({ mock }) => mock.calls)).toEqual([]);
});

it.each([3, 5])(
  'an index fills the pages of a small bucket, and ends them within a partition: %i nodes',
  async (nodes) => {
    const keys = numbered(300);
    const { cluster, list, pages, inOrder } = await start(keys, { nodes, conflict: 'refuse' });
    for (let i = 0; i < INDEX_LIMITS.listingsMin; i++) await list({ limit: 150, r: 'all' });
    await cluster.pass(500);
    const scans = cluster.ids.map((id) => vi.spyOn(cluster.store(id), 'scanOutlines'));
    expect(keysIn([await list({ limit: 150 })])).toEqual(inOrder(keys).slice(0, 150));
    // A last round may ask for a single partition, which is always scanned.
    expect(new Set(scans.flatMap(({ mock }) => mock.calls.map(([scanned]) => scanned))).size).toBeLessThanOrEqual(1);
    for (const limit of [50, 77, 150]) expect(keysIn(await pages({ limit }))).toEqual(inOrder(keys));
  },
);

it('asks r owners, so it has the writes that its node has missed', async () => {
  const { cluster, list, inOrder } = await start(numbered(50));
  await cluster.stop('n3');
  await cluster.settle(Promise.all(cluster.node('n1').api.keys.writeAll([put('added', 'v'), remove('k49')])));
  const repairs: readonly unknown[] = [METHOD.sync, METHOD.missing, METHOD.compare, METHOD.replicate];
  cluster.loses = (_from, _to, message) => repairs.includes(requestMethod(message));
  await cluster.start(['n3']);
  expect(keysIn([await list({}, 'n3')])).toEqual(inOrder([...numbered(49), 'added']));
});

it('takes a damaged partition from another owner', async () => {
  const keys = numbered(200);
  const { cluster, list, inOrder } = await start(keys);
  cluster.node('n1').replicas.of(partition(5)).damaged.note(objectKey('b', 'damaged'));
  const scans = vi.spyOn(cluster.store('n2'), 'scanOutlines');
  const page = await list({ r: 1 });
  expect([page.isComplete, keysIn([page])]).toEqual([true, inOrder(keys)]);
  expect(scans.mock.calls.filter(([scanned]) => scanned !== 5)).toEqual([]);
});

it('goes on after partitions without any owner, and says that keys are missing', async () => {
  const keys = numbered(200);
  const { cluster, pages, inOrder } = await start(keys, { nodes: 7 });
  const { api } = cluster.node('n1');
  const lost = keys.map((key) => api.ringOf('b', key).owners).find((owners) => !owners.includes(nodeId('n1'))) ?? [];
  const left = inOrder(keys.filter((key) => api.ringOf('b', key).owners.some((owner) => !lost.includes(owner))));
  for (const id of lost) await cluster.stop(id);
  const all = await pages({ limit: 2, r: 1 });
  expect([keysIn(all), all.some(({ isComplete }) => !isComplete)]).toEqual([left, true]);
});

it('fails if not even its own node responds, instead of skipping a whole bucket', async () => {
  const { cluster, list, partitionOf } = await start(['k']);
  await Promise.all([cluster.stop('n2'), cluster.stop('n3')]);
  for (let at = 0; at < PARTITIONS; at++)
    cluster.node('n1').replicas.of(partition(at)).damaged.note(objectKey('b', 'x'));
  for (const span of [{}, { partition: 0, partitionCount: PARTITIONS }])
    expect(await errorOf(list(span))).toMatchObject({ code: 'quorum-impossible' });
  expect(await list({ partition: partitionOf('k') })).toMatchObject({ entries: [], isComplete: false });
});

it('a narrow range of a large bucket waits for a hanging owner only twice', async () => {
  const few = numbered(5, 'few');
  const { cluster, list } = await start([...numbered(1500), ...few]);
  cluster.pause('n3');
  const narrow = { prefix: 'few', limit: 20, r: 'all' } as const;
  const first = await list(narrow);
  const second = await list({ ...narrow, cursor: first.cursor });
  expect(second.nextPartition ?? PARTITIONS).toBeGreaterThan(20);
});

it('rejects what it cannot list, and names the parameter', async () => {
  const { list } = await start(numbered(5));
  const [byKey, byPartition] = [await list({ order: 'key', limit: 1 }), await list({ limit: 1 })];
  const fieldOf = async (more: Partial<ListKeysRequest>) => (await errorOf(list(more))).details.field;
  expect([
    await fieldOf({ reverse: true }),
    await fieldOf({ cursor: byKey.cursor }),
    await fieldOf({ order: 'key', cursor: byPartition.cursor }),
    await fieldOf({ partition: PARTITIONS }),
    await fieldOf({ partition: 1, partitionCount: PARTITIONS }),
    await fieldOf({ partitionCount: 2 }),
  ]).toEqual(['reverse', 'cursor', 'cursor', 'partition', 'partitions', 'partitions']);
});

describe('SCAN', () => {
  async function replies(cluster: InProcessCluster, ...options: readonly string[]): Promise<readonly string[][]> {
    const space = { ...redisDepsOf(cluster, 'n1'), bucket: 'b', used: new Map([[0, 'b']]) };
    const all: string[][] = [];
    let cursor = '0';
    do {
      const [next, names] = (await cluster.settle(scan(space, [cursor, ...options]))) as [string, string[]];
      all.push(names);
      cursor = next;
    } while (cursor !== '0');
    return all;
  }

  it.each<Setting>([{}, { nodes: 5 }])('returns whole partitions until it has COUNT keys: %o', async (setting) => {
    const keys = numbered(1100);
    const { cluster, inOrder, partitionOf } = await start(keys, { ...setting, conflict: 'refuse' });
    for (const [count, pattern] of [
      [1, '*'],
      [40, '*'],
      [1050, '*'],
      [5, '*77'],
    ] as const) {
      const all = await replies(cluster, 'COUNT', `${count}`, 'MATCH', pattern);
      expect(all.flat()).toEqual(inOrder(keys.filter((key) => key.endsWith(pattern.slice(1)))));
      const partitions = all.flatMap((names) => [...new Set(names.map(partitionOf))]);
      expect(partitions).toEqual([...new Set(partitions)]);
      expect(all.slice(0, -1).filter(({ length }) => length < count || length > count + 50)).toEqual([]);
    }
    expect(await replies(cluster, 'MATCH', 'k10*')).toEqual([inOrder(keys.filter((key) => key.startsWith('k10')))]);
  });
});
