import { expect, it, vi } from 'vitest';
import type { ListKeysRequest, WriteRequest } from '../../../src/replication/coordinator/api.ts';
import { InProcessCluster } from '../../support/in-process-cluster.ts';
import { requestMethod } from '../../support/messages.ts';
import { METHOD } from '../../support/methods.ts';
import { put, remove } from '../../support/requests.ts';

const bucket = 'messages~room';
const REPAIRS: readonly unknown[] = [METHOD.sync, METHOD.missing, METHOD.compare, METHOD.hint, METHOD.hintAll];
const KEYS = Array.from({ length: 200 }, (_, i) => `a/${100 + i}`);

async function room(conflict: 'siblings' | 'refuse' = 'siblings') {
  const cluster = new InProcessCluster({ nodes: 5, partitions: 4 });
  await cluster.start();
  await cluster.settle(cluster.node('n1').api.putBucket(bucket, { conflict }, 5000));
  const { owners } = cluster.node('n1').api.ringOf(bucket, 'a');
  const [stale = '', current = '', third = ''] = owners;
  const outsider = cluster.ids.find((id) => !owners.includes(id)) ?? '';
  const write = (writes: readonly WriteRequest[]) =>
    cluster.settle(Promise.all(cluster.node(current).api.keys.writeAll(writes.map((one) => ({ ...one, bucket })))));
  const list = async (id: string, more: Partial<ListKeysRequest>) => {
    const request = { bucket, prefix: 'a/', limit: 3, values: false, timeoutMs: 5000, ...more };
    const { entries, ...rest } = await cluster.settle(cluster.node(id).api.keys.list(request));
    return { keys: entries.map(({ key }) => key), ...rest };
  };
  const sent = { reads: 0, lists: 0 };
  /** Afterwards, the owner that has missed them is in every quorum. */
  const missDeletes = async (keys: readonly string[]) => {
    await write(KEYS.map((key) => put(key, 'v')));
    await cluster.pass(100);
    await cluster.stop(stale);
    await write(keys.map((key) => remove(key, { sloppy: false })));
    cluster.loses = (_from, _to, message) => {
      if (requestMethod(message) === METHOD.read) sent.reads++;
      if (requestMethod(message) === METHOD.list) sent.lists++;
      return REPAIRS.includes(requestMethod(message));
    };
    await cluster.start([stale]);
    await cluster.crash(third);
  };
  return { cluster, stale, current, outsider, write, list, missDeletes, sent };
}

it.each([
  ['stale', { values: true }],
  ['outsider', {}],
  ['stale', { prefix: undefined }],
] as const)('a page is full behind missed deletes, without a read of each: %s, %j', async (node, more) => {
  const { list, missDeletes, sent, ...nodes } = await room();
  await missDeletes(KEYS.slice(10));
  const page = await list(nodes[node], { reverse: true, ...more });
  expect(page).toEqual({ keys: KEYS.slice(7, 10).reverse(), cursor: expect.any(String), isComplete: true });
  expect(sent.reads).toBeLessThan(20);
  expect(sent.lists).toBeLessThan(40);
});

it.each(['siblings', 'refuse'] as const)('only missed deletes follow a page without a cursor: %s', async (conflict) => {
  const { list, missDeletes, stale } = await room(conflict);
  await missDeletes([...KEYS.slice(0, 50), ...KEYS.slice(53)]);
  expect(await list(stale, {})).toEqual({ keys: KEYS.slice(50, 53), isComplete: true });
});

it('a key that only the owner has which missed the deletes is listed', async () => {
  const { cluster, list, missDeletes, stale, current } = await room();
  await missDeletes(KEYS);
  const { loses } = cluster;
  cluster.loses = (_from, to) => to === current;
  await cluster.settle(cluster.node(stale).api.keys.write(put('a/new', 'v', { bucket, r: 1, w: 1, sloppy: false })));
  await cluster.pass(5);
  cluster.loses = loses;
  expect((await list(stale, {})).keys).toEqual(['a/new']);
});

it('a full last page of a partition key has no cursor', async () => {
  const { write, list, current, outsider } = await room();
  await write(['a', ...KEYS.slice(0, 6), 'a0'].map((key) => put(key, 'v', { w: 'all' })));
  for (const reverse of [false, true]) {
    const first = await list(current, { reverse });
    const second = await list(outsider, { reverse, cursor: first.cursor });
    expect([[...first.keys, ...second.keys].sort(), second.cursor]).toEqual([KEYS.slice(0, 6), undefined]);
  }
});

it('the steps of a scan grow while they find only expired keys', async () => {
  const { cluster, write, list, current } = await room();
  await write([...KEYS.map((key) => put(key, 'v', { ttlMs: 50 })), put('a/live', 'v')]);
  await cluster.pass(60);
  const scans = vi.spyOn(cluster.store(current), 'scanOutlines');
  for (const prefix of ['a/', undefined]) {
    scans.mockClear();
    expect((await list(current, { prefix, limit: 1 })).keys).toEqual(['a/live']);
    expect(scans.mock.results.flatMap(({ value }) => value).length).toBeGreaterThan(KEYS.length);
    expect(scans.mock.calls.length).toBeLessThan(15);
  }
});

it('a key whose value has expired only by the clock of the listing node is not listed without a value', async () => {
  const { cluster, write, list, outsider } = await room();
  cluster.wallAheadMs.set(outsider, 90);
  await write([put('a/expiring', 'v', { ttlMs: 2000, w: 'all' }), put('a/lasting', 'v', { w: 'all' })]);
  await cluster.pass(1950);
  expect((await list(outsider, { values: true, limit: 1 })).keys).toEqual(['a/lasting']);
});
