import { beforeEach, describe, expect, it } from 'vitest';
import { objectKey } from '../../../src/core/ids.ts';
import type { WriteRequest } from '../../../src/replication/coordinator/api.ts';
import { InProcessCluster } from '../../support/in-process-cluster.ts';
import { requestMethod } from '../../support/messages.ts';
import { METHOD } from '../../support/methods.ts';
import { get, put, remove, valuesOf } from '../../support/requests.ts';

const inCache = { bucket: 'cache' };
const names = Array.from({ length: 200 }, (_, i) => `k${i}`);
/** Longer than any request, plus the time in which the owners learn that all of them have the delete. */
const FORGOTTEN_MS = 80_000;

describe('values that expire in a bucket that refuses conflicts', () => {
  let cluster: InProcessCluster;
  const store = (node: string, requests: readonly WriteRequest[]) =>
    cluster.settle(Promise.all(cluster.node(node).api.keys.writeAll(requests)));
  const objects = (): readonly number[] => cluster.ids.map((id) => cluster.store(id).stats().objects);
  const records = (prefix: string): readonly number[] =>
    cluster.ids.map((id) => cluster.store(id).metaWithPrefix(prefix).length);
  const isDeleted = (node: string, name: string): boolean => {
    const { partition } = cluster.node(node).api.ringOf('cache', name);
    return cluster
      .store(node)
      .scanOutlines(partition, undefined, { limit: 1000 })
      .every(({ key }) => key !== objectKey('cache', name));
  };

  beforeEach(async () => {
    cluster = new InProcessCluster({ partitions: 2 });
    await cluster.start();
    await cluster.settle(cluster.node('n2').api.putBucket('cache', { conflict: 'refuse' }, 2000));
    await cluster.pass(50);
  });

  it('are ended by one owner for all, many at a time, and without asking for promises', async () => {
    await store(
      'n1',
      names.map((name) => put(name, name, { ...inCache, ttlMs: 1000 })),
    );
    const asked = new Map<number, number>();
    cluster.loses = (_from, _to, message) => {
      const method = requestMethod(message);
      if (method !== undefined) asked.set(method, (asked.get(method) ?? 0) + 1);
      return false;
    };
    await cluster.pass(3000);
    for (const node of cluster.ids) expect(names.filter((name) => !isDeleted(node, name))).toEqual([]);
    for (const method of [METHOD.promise, METHOD.promiseAll, METHOD.agree, METHOD.agreeAll])
      expect(asked.get(method)).toBeUndefined();
    expect((asked.get(METHOD.accept) ?? 0) + (asked.get(METHOD.acceptAll) ?? 0)).toBeLessThan(names.length / 4);
  });

  it('are hidden from reads with r=1 while no majority can end them', async () => {
    await store('n1', [put('k', 'v', { ...inCache, ttlMs: 1000, w: 'all' })]);
    cluster.loses = () => true;
    const read = () => cluster.settle(cluster.node('n1').api.keys.get(get('k', { ...inCache, r: 1 })));
    expect(valuesOf(await read())).toEqual(['v']);
    await cluster.pass(1100);
    expect(valuesOf(await read())).toEqual([]);
  });

  it('leave nothing once no request can be under way that began before', async () => {
    const before = objects();
    await store(
      'n1',
      names.map((name) => put(name, name, { ...inCache, ttlMs: 1000 })),
    );
    await store(
      'n3',
      names.map((name) => put(name, 'again', { ...inCache, ttlMs: 1 })),
    );
    await cluster.pass(30_000);
    expect(objects()).toEqual(before.map((count) => count + names.length));
    await cluster.pass(FORGOTTEN_MS - 30_000);
    expect(objects()).toEqual(before);
    for (const prefix of ['due/', 'kept/', 'promise/']) expect(records(prefix)).toEqual([0, 0, 0]);
  });

  it('are ended by another owner if the one that has written them is gone', async () => {
    await store(
      'n1',
      names.map((name) => put(name, name, { ...inCache, ttlMs: 2000 })),
    );
    await cluster.crash('n1');
    await cluster.pass(10_000);
    for (const node of ['n2', 'n3']) expect(names.filter((name) => !isDeleted(node, name))).toEqual([]);
  });

  it('stay remembered for as long as a client may repeat a write that had a name', async () => {
    const named = put('mine', 'mine', { ...inCache, ttlMs: 1000, idempotencyKey: 'a' });
    const [written] = await store('n1', [named]);
    await cluster.pass(FORGOTTEN_MS);
    const [again] = await store('n2', [named]);
    expect(again?.written?.dot).toEqual(written?.written?.dot);
    expect(valuesOf(await cluster.settle(cluster.node('n1').api.keys.get(get('mine', inCache))))).toEqual([]);
  });

  it('are not looked at one by one by whoever lists what is left', async () => {
    await store(
      'n1',
      names.map((name) => put(name, name, inCache)),
    );
    await store(
      'n1',
      names.slice(1).map((name) => remove(name, inCache)),
    );
    const scanned = cluster.ids.map((id) =>
      [0, 1].map((p) => cluster.store(id).scanOutlines(p as never, undefined, { limit: 1000 }).length),
    );
    expect(scanned.map((counts) => counts.reduce((sum, count) => sum + count))).toEqual([1, 1, 1]);
  });
});
