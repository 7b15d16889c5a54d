import { expect, it, vi } from 'vitest';
import type { ListKeysRequest } from '../../../src/replication/coordinator/api.ts';
import { scan } from '../../../src/server/redis/keys/scan.ts';
import { redisDepsOf } from '../../support/cluster-redis.ts';
import { InProcessCluster } from '../../support/in-process-cluster.ts';
import { requestMethod } from '../../support/messages.ts';
import { METHOD } from '../../support/methods.ts';
import { errorOf, put, valuesOf } from '../../support/requests.ts';

const bucket = 'messages~room';
const ROOM = ['b/1', 'b/2', 'b/3'];
const OTHERS = ['a/1', 'b', 'b0', 'c/1'];
const LISTING = { bucket, limit: 20, values: false, timeoutMs: 2000, explain: true };

async function fiveNodes(conflict: 'siblings' | 'refuse' = 'siblings') {
  const cluster = new InProcessCluster({ nodes: 5, partitions: 64 });
  await cluster.start();
  const { api } = cluster.node('n1');
  await cluster.settle(api.putBucket(bucket, { conflict }, 5000));
  for (const key of [...ROOM, ...OTHERS]) await cluster.settle(api.keys.write(put(key, key, { bucket })));
  await cluster.pass(100);
  const { owners } = api.ringOf(bucket, 'b');
  const outsider = cluster.ids.find((id) => !owners.includes(id)) ?? '';
  const listing = (id: string, more: Partial<ListKeysRequest>) =>
    cluster.node(id).api.keys.list({ ...LISTING, ...more });
  const list = async (id: string, more: Partial<ListKeysRequest>, limitMs?: number) => {
    const page = await cluster.settle(listing(id, more), limitMs);
    return { ...page, keys: page.entries.map(({ key }) => key) };
  };
  return { cluster, owners, outsider, listing, list };
}

it.each(['siblings', 'refuse'] as const)('a listing of one partition key asks r of its owners: %s', async (kind) => {
  const { cluster, owners, outsider, list } = await fiveNodes(kind);
  const asked: string[] = [];
  cluster.loses = (_from, to, message) => {
    if (requestMethod(message) === METHOD.list) asked.push(to);
    return false;
  };
  for (const bounds of [{ prefix: 'b/' }, { start: 'b/0', end: 'b/9' }]) {
    const { keys, isComplete, explanation } = await list(outsider, bounds);
    expect({ keys, isComplete }).toEqual({ keys: ROOM, isComplete: true });
    expect(explanation).toMatchObject({ partitions: 1, responded: asked.splice(0).sort() });
    expect(explanation?.responded.filter((id) => owners.includes(id))).toHaveLength(2);
  }
});

it('other listings of the bucket ask all partitions', async () => {
  const { list } = await fiveNodes();
  expect(await list('n1', {})).toMatchObject({ keys: [...ROOM, ...OTHERS].sort(), explanation: { partitions: 64 } });
  expect(await list('n1', { prefix: 'b' })).toMatchObject({ keys: ['b', ...ROOM, 'b0'] });
});

it('it pages backwards with values, from node to node', async () => {
  const { list } = await fiveNodes();
  const wanted = { prefix: 'b/', reverse: true, values: true, limit: 2 };
  const first = await list('n1', wanted);
  const second = await list('n2', { ...wanted, cursor: first.cursor });
  const values = [first, second].map(({ entries }) => entries.flatMap(({ found }) => (found ? valuesOf(found) : [])));
  expect([values, second.cursor]).toEqual([[['b/3', 'b/2'], ['b/1']], undefined]);
});

it('it waits for no paused owner', async () => {
  for (let index = 0; index < 3; index++) {
    const { cluster, owners, list } = await fiveNodes();
    cluster.pause(owners[index] ?? '');
    for (const id of cluster.ids.filter((one) => one !== owners[index]))
      expect(await list(id, { prefix: 'b/' }, 60)).toMatchObject({ keys: ROOM, isComplete: true });
  }
});

it("it does not wait for the coordinator's own disk", async () => {
  const { cluster, owners, list } = await fiveNodes();
  const [own = ''] = owners;
  cluster.disk(own).hold();
  await cluster.settle(cluster.node(owners[1] ?? '').api.keys.write(put('b/4', 'b/4', { bucket })));
  await cluster.pass(5);
  const { keys, explanation } = await list(own, { prefix: 'b/' }, 60);
  expect([keys, explanation?.responded]).toEqual([[...ROOM, 'b/4'], owners.slice(1).sort()]);
});

it('it says when owners are missing, and fails without any', async () => {
  const { cluster, owners, outsider, listing, list } = await fiveNodes();
  for (const id of owners.slice(1)) await cluster.crash(id);
  expect(await list(outsider, { prefix: 'b/' })).toMatchObject({ isComplete: false });
  await cluster.settle(cluster.node(outsider).api.putBucket(bucket, { sloppy: true }, 5000));
  expect(await list(outsider, { prefix: 'b/' })).toMatchObject({ keys: ROOM, isComplete: true, isDegraded: true });
  expect(await list(outsider, { prefix: 'b/', r: 'quorum' })).toMatchObject({ isComplete: false });
  await cluster.crash(owners[0] ?? '');
  const { message } = await cluster.settle(errorOf(listing(outsider, { prefix: 'b/' })));
  expect(message).toBe('no owner of the partition key has responded');
});

it('a listing of the whole bucket reads a large partition key in few steps', async () => {
  const cluster = new InProcessCluster({ nodes: 1, partitions: 256 });
  await cluster.start();
  const { keys } = cluster.node('n1').api;
  const puts = Array.from({ length: 600 }, (_, i) => put(`b/${i}`, 'v', { bucket }));
  await cluster.settle(Promise.all(keys.writeAll(puts)));
  const scans = vi.spyOn(cluster.store('n1'), 'scanOutlines');
  const { entries } = await cluster.settle(keys.list({ ...LISTING, limit: 500 }));
  expect(entries).toHaveLength(500);
  expect(scans.mock.calls.length).toBeLessThan(256 + 20);
});

it("Redis' SCAN refuses a partition key whose names exceed one reply", async () => {
  const cluster = new InProcessCluster({ nodes: 1 });
  await cluster.start();
  const { api } = cluster.node('n1');
  await cluster.settle(api.putBucket(bucket, { conflict: 'refuse' }, 5000));
  for (let hundred = 0; hundred < 170; hundred++) {
    const names = Array.from({ length: 100 }, (_, i) => `b/${hundred}/${i}/`.padEnd(1000, 'x'));
    await cluster.settle(Promise.all(api.keys.writeAll(names.map((name) => put(name, '', { bucket })))));
  }
  const space = { ...redisDepsOf(cluster, 'n1'), bucket, used: new Map([[0, bucket]]) };
  await expect(cluster.settle(scan(space, ['0']))).rejects.toThrow('a partition has too many keys for one reply');
  const narrow = await cluster.settle(scan(space, ['0', 'MATCH', 'b/7/*']));
  expect(narrow).toMatchObject(['0', { length: 100 }]);
});
