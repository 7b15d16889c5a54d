import { beforeAll, describe, expect, it } from 'vitest';
import type { GetRequest, WriteRequest } from '../../../src/replication/coordinator/api.ts';
import { InProcessCluster } from '../../support/in-process-cluster.ts';
import { get, put, remove, valuesOf } from '../../support/requests.ts';
import { startWithBucket } from '../../support/touches.ts';

describe('a last-write-wins bucket', () => {
  const cluster = new InProcessCluster({ partitions: 2 });
  beforeAll(async () => {
    await cluster.start();
    await cluster.settle(cluster.node('n1').api.putBucket('last', { conflict: 'lww' }, 2000));
    await cluster.pass(100);
  });
  const inLast = { bucket: 'last' };
  const write = (request: WriteRequest, node = 'n1') => cluster.settle(cluster.node(node).api.keys.write(request));
  const read = (request: GetRequest, node = 'n1') => cluster.settle(cluster.node(node).api.keys.get(request));
  const values = async (key: string, node = 'n1') => valuesOf(await read(get(key, { ...inLast, r: 'all' }), node));
  const cutOff = (id: string, by: 'cut' | 'mend') => {
    for (const other of cluster.ids) if (other !== id) cluster[by](id, other);
  };
  const objects = () => cluster.ids.map((id) => cluster.store(id).stats().objects);

  it('has one value per key, whichever owners accepted concurrent writes', async () => {
    const { context } = await read(get('k', inLast));
    for (const [i, node] of cluster.ids.entries()) {
      await write(put('k', `${i}`, { ...inLast, context }), node);
      await cluster.pass(1);
    }
    for (const node of cluster.ids) expect(await values('k', node)).toEqual(['2']);
  });

  it('is unchanged by the retry of a write that has lost', async () => {
    const { context } = await read(get('again', inLast));
    const lost = put('again', 'lost', { ...inLast, context, idempotencyKey: 'a' });
    await write(lost, 'n1');
    await cluster.pass(1);
    await write(put('again', 'last', { ...inLast, context }), 'n2');
    await cluster.pass(100);
    for (const node of cluster.ids) await write(lost, node);
    for (const node of cluster.ids) expect(await values('again', node)).toEqual(['last']);
  });

  it('lets any owner accept a write', async () => {
    for (const node of cluster.ids) {
      const { quorum } = await write(put('near', node, { ...inLast, w: 1 }), node);
      expect(quorum.timings.map((one) => one.node)).toContain(node);
    }
  });

  it('hides an older write that arrives after a delete, and eventually stores nothing', async () => {
    const before = objects();
    cutOff('n3', 'cut');
    await cluster.pass(1500);
    await write(put('split', 'older', { ...inLast, w: 1, sloppy: false }), 'n3');
    await cluster.pass(100);
    await write(remove('split', inLast), 'n1');
    // Long after the others could have forgotten the delete.
    await cluster.pass(12_000);
    cutOff('n3', 'mend');
    await cluster.pass(6000);
    for (const node of cluster.ids) expect(await values('split', node)).toEqual([]);
    // The delete has found nothing, so its tombstone also waits for operations on a CRDT.
    await cluster.pass(70_000);
    expect(objects()).toEqual(before);
  });

  it('returns one value for siblings written before it became last-write-wins', async () => {
    const bucket = { bucket: 'changes' };
    const { context } = await read(get('k', bucket));
    await write(put('k', 'one', { ...bucket, context }), 'n1');
    await write(put('k', 'two', { ...bucket, context }), 'n2');
    expect((await read(get('k', bucket))).siblings).toHaveLength(2);
    const change = (conflict: 'lww' | 'siblings') =>
      cluster.settle(cluster.node('n2').api.putBucket('changes', { conflict }, 2000));
    await change('lww');
    await cluster.pass(100);
    expect(valuesOf(await read(get('k', bucket)))).toEqual(['two']);
    await change('siblings');
    await cluster.pass(1000);
    for (const node of cluster.ids) expect(valuesOf(await read(get('k', { ...bucket, r: 1 }), node))).toEqual(['two']);
    const seen = await read(get('k', bucket));
    await write(put('k', 'three', { ...bucket, context: seen.context }), 'n1');
    await write(put('k', 'four', { ...bucket, context: seen.context }), 'n3');
    expect((await read(get('k', bucket))).siblings).toHaveLength(2);
    expect(cluster.log.filter((line) => line.includes('differs from another owner'))).toEqual([]);
  });

  it('does not keep siblings written before it became last-write-wins', async () => {
    const bucket = { bucket: 'full' };
    const { context } = await read(get('k', bucket));
    for (const value of ['1', '2', '3', '4']) await write(put('k', value, { ...bucket, context }), 'n1');
    await cluster.settle(cluster.node('n1').api.putBucket('full', { conflict: 'lww' }, 2000));
    await cluster.pass(100);
    for (let i = 5; i < 40; i++) await write(put('k', `${i}`, { ...bucket, context, idempotencyKey: `${i}` }));
    expect(valuesOf(await read(get('k', { ...bucket, r: 'all' })))).toEqual(['39']);
  });

  it('never returns a losing write again, even after the bucket changes back to siblings', async () => {
    const bucket = { bucket: 'back' };
    const change = (conflict: 'lww' | 'siblings') =>
      cluster.settle(cluster.node('n2').api.putBucket('back', { conflict }, 2000));
    const { context } = await read(get('k', bucket));
    await write(put('k', 'one', { ...bucket, context, w: 'all' }));
    const two = await write(put('k', 'two', { ...bucket, context, w: 'all' }));
    await change('lww');
    await cluster.pass(100);
    await change('siblings');
    await cluster.pass(1000);
    await write(put('k', 'three', { ...bucket, context: two.context, w: 'all' }));
    for (const node of cluster.ids)
      expect(valuesOf(await read(get('k', { ...bucket, r: 1 }), node))).toEqual(['three']);
  });
});

it('a node keeps siblings before it learns that their bucket now keeps them', async () => {
  const cluster = new InProcessCluster({ partitions: 2 });
  await cluster.start();
  const bucket = { bucket: 'changes' };
  const api = (node: string) => cluster.node(node).api;
  const read = (node: string, more = {}) => cluster.settle(api(node).keys.get(get('k', { ...bucket, ...more })));
  await cluster.settle(api('n1').putBucket('changes', { conflict: 'lww' }, 2000));
  await cluster.pass(500);
  const { context } = await read('n1');
  const leader = cluster.ids.find((id) => cluster.node(id).membership.leader === id) ?? '';
  const [stale = '', other = ''] = cluster.ids.filter((id) => id !== leader);
  cluster.cut(leader, stale);
  await cluster.pass(1500);
  await cluster.settle(api(leader).putBucket('changes', {}, 2000));
  await cluster.pass(1500);
  for (const node of [leader, other])
    await cluster.settle(api(node).keys.write(put('k', node, { ...bucket, context, w: 2 })));
  await cluster.pass(5000);
  cluster.mend(leader, stale);
  await cluster.pass(5000);
  for (const node of cluster.ids)
    expect(valuesOf(await read(node, { r: 'all' })).toSorted()).toEqual([leader, other].toSorted());
});

it('an owner keeps siblings if its disk is too slow to record that their bucket now keeps them', async () => {
  const { cluster, api, write, read } = await startWithBucket({ conflict: 'lww' });
  const [slow = '', healthy = ''] = cluster.ids.filter((id) => id !== cluster.node(id).membership.leader);
  const { context } = await read('k');
  cluster.disk(slow).hold();
  await cluster.settle(api(healthy).putBucket('b', { conflict: 'siblings' }, 5000));
  await cluster.pass(1100);
  for (const value of ['one', 'two']) await write(put('k', value, { context }), healthy);
  await cluster.pass(100);
  cluster.disk(slow).release();
  await cluster.pass(10_000);
  for (const node of cluster.ids) expect(valuesOf(await read('k', node, { r: 1 }))).toEqual(['one', 'two']);
});
