import { describe, expect, it } from 'vitest';
import { UNLIMITED } from '../../../src/core/cluster/bucket-properties.ts';
import { objectKey } from '../../../src/core/ids.ts';
import type { GetResult } from '../../../src/replication/coordinator/api.ts';
import { isHeartbeat, requestMethod } from '../../support/messages.ts';
import { METHOD } from '../../support/methods.ts';
import { errorOf, put, remove, valuesOf } from '../../support/requests.ts';
import { startWithBucket, touch } from '../../support/touches.ts';

const MISSING = { code: 'not-found', details: { outcome: 'not_applied' } };
const expiriesOf = ({ siblings }: GetResult) => siblings.map(({ expiresMs }) => expiresMs);
const END_MS = Date.parse('2131-05-01T12:00:00Z');

describe.each(['siblings', 'lww', 'refuse'] as const)('a touch (conflict: %s)', (conflict) => {
  it('extends, removes and shortens the ttl of a value, through owners and other nodes', async () => {
    const { cluster, write, read } = await startWithBucket({ conflict, ttl: '2s' }, { nodes: 4 });
    const content = { value: Buffer.from('v'), contentType: 'text/plain', meta: [['user', 'ann']] } as const;
    await write(put('k', '', { change: { kind: 'put', ...content } }));
    for (const node of cluster.ids) {
      await write(touch('k', undefined), node);
      await cluster.pass(1200);
    }
    expect((await read('k')).siblings).toMatchObject([content]);
    await write(touch('k', UNLIMITED));
    expect(expiriesOf(await read('k'))).toEqual([undefined]);
    await write(touch('k', END_MS), 'n2');
    expect(expiriesOf(await read('k'))).toEqual([END_MS]);
    await write(touch('k', 1000), 'n3');
    await cluster.pass(1100);
    for (const node of cluster.ids) expect(await errorOf(write(touch('k', 60_000), node))).toMatchObject(MISSING);
    expect((await read('k')).siblings).toEqual([]);
  });

  it('requires an existing value and an expiry', async () => {
    const { write, records } = await startWithBucket({ conflict });
    expect(await errorOf(write(touch('k', 1000)))).toMatchObject(MISSING);
    expect(records('k')).toEqual([undefined, undefined, undefined]);
    await write(put('k', 'v'));
    expect(await errorOf(write(touch('k', undefined)))).toMatchObject({ details: { field: 'ttl' } });
    await write(remove('k'));
    expect(await errorOf(write(touch('k', 1000)))).toMatchObject(MISSING);
  });
});

describe('a touch in an eventual bucket (latest-touch-wins)', () => {
  it('changes all siblings, but not their dots or the values that an earlier context replaces', async () => {
    const { write, read } = await startWithBucket({});
    const { context } = await read('k');
    for (const value of ['a', 'b']) await write(put('k', value, { context, ttlMs: 5000 }));
    const before = await read('k');
    expect((await write(touch('k', END_MS), 'n2')).context).toBe('');
    const unchanged = before.siblings.map(({ dot, timestampMs }) => ({ dot, timestampMs, expiresMs: END_MS }));
    expect((await read('k')).siblings).toMatchObject(unchanged);
    await write(put('k', 'c', { context: before.context }), 'n3');
    expect((await read('k')).siblings).toMatchObject([{ value: Buffer.from('c'), expiresMs: undefined }]);
  });

  it.each(['siblings', 'lww'] as const)('survives an owner at which the value has expired (%s)', async (conflict) => {
    const { cluster, write, read, records } = await startWithBucket({ conflict });
    await write(put('k', 'v', { ttlMs: 5000, w: 'all' }));
    for (const other of ['n1', 'n2']) cluster.cut('n3', other);
    await write(touch('k', 40_000));
    await cluster.pass(12_000);
    expect((await read('k', 'n3', { r: 1 })).siblings).toEqual([]);
    for (const other of ['n1', 'n2']) cluster.mend('n3', other);
    await cluster.pass(5000);
    for (const node of cluster.ids) expect(valuesOf(await read('k', node, { r: 1 }))).toEqual(['v']);
    await cluster.until(() => records('k').every((record) => record === undefined), 'the key to leave every disk');
  });

  it('of a large value is found by a read at an owner that has missed it', async () => {
    const { cluster, write, read } = await startWithBucket({});
    await write(put('k', 'v'.repeat(5000), { ttlMs: 60_000, w: 'all' }));
    cluster.loses = (_, to, message) => to === 'n3' && requestMethod(message) === METHOD.replicate;
    await write(touch('k', END_MS));
    expect(expiriesOf(await read('k', 'n3'))).toEqual([END_MS]);
    expect(expiriesOf(await read('k', 'n3', { r: 1 }))).toEqual([END_MS]);
  });

  it('reaches an owner that was down, also through a full comparison', async () => {
    const { cluster, write, read } = await startWithBucket({});
    await write(put('k', 'v', { ttlMs: 60_000, w: 'all' }));
    await cluster.stop('n3');
    cluster.loses = (_, to, message) => to === 'n3' && requestMethod(message) === METHOD.replicate;
    await write(touch('k', END_MS));
    // A crash makes the owners forget the keys of their writes.
    for (const node of ['n1', 'n2']) await cluster.crash(node);
    await cluster.start();
    await cluster.pass(8000);
    expect(expiriesOf(await read('k', 'n3', { r: 1 }))).toEqual([END_MS]);
  });

  it.each(['a sync', 'a read', 'a full comparison'])(
    'that finds the value removed at an owner, by %s, leaves the owners identical',
    async (way) => {
      const { cluster, write, read, records } = await startWithBucket({});
      await cluster.pass(8000);
      await write(put('k', 'v', { ttlMs: 1100, w: 'all', isNewKey: true }));
      cluster.loses = (_, to, message) => to === 'n3' && !isHeartbeat(message);
      await write(touch('k', UNLIMITED));
      // A node of 0.6.0 does this if it has not heard that the bucket has touches.
      const replica = cluster.node('n3').replicas.of(cluster.node('n3').api.ringOf('b', 'k').partition);
      replica.dropExpired(objectKey('b', 'k'), END_MS, { isStable: () => false });
      expect(records('k')).toContain(undefined);
      if (way === 'a full comparison') for (const node of ['n1', 'n2']) await cluster.crash(node);
      cluster.loses = (_, to, message) => to === 'n3' && requestMethod(message) === METHOD.replicate;
      if (way === 'a full comparison') await cluster.start(['n1', 'n2']);
      if (way === 'a read') expect(valuesOf(await read('k', 'n3'))).toEqual([]);
      await cluster.until(() => records('k').every((record) => record === undefined), 'all owners to drop it');
      expect(cluster.log.filter((line) => line.includes('differs from another owner'))).toEqual([]);
    },
  );

  it('that arrives just before the expiry keeps the value, although one owner misses it', async () => {
    const { cluster, write, read } = await startWithBucket({});
    await write(put('first', 'v', { ttlMs: 500 }));
    await write(touch('first', 5000));
    await cluster.pass(40_000);
    await write(put('k', 'v', { ttlMs: 1000, w: 'all' }));
    await cluster.pass(700);
    cluster.loses = (_, to, message) => to === 'n3' && requestMethod(message) !== undefined;
    await write(touch('k', UNLIMITED));
    await cluster.pass(1000);
    cluster.loses = () => false;
    await cluster.pass(8000);
    for (const node of cluster.ids) expect(valuesOf(await read('k', node, { r: 1 }))).toEqual(['v']);
  });

  it('survives an owner whose disk is too slow to learn that the bucket has touches', async () => {
    const { cluster, write, read } = await startWithBucket({});
    await write(put('k', 'v', { ttlMs: 1500, w: 'all' }));
    cluster.disk('n3').hold();
    cluster.loses = (_, to, message) => to === 'n3' && requestMethod(message) !== undefined;
    await write(touch('k', UNLIMITED));
    await cluster.pass(2500);
    cluster.disk('n3').release();
    cluster.loses = () => false;
    await cluster.pass(8000);
    for (const node of cluster.ids) expect(valuesOf(await read('k', node, { r: 1 }))).toEqual(['v']);
  });

  it('adds no tombstones to a bucket without touches while a node is down', async () => {
    const { cluster, write, api } = await startWithBucket({});
    await write(put('k', 'v', { bucket: 'other' }));
    await write(touch('k', END_MS, { bucket: 'other' }));
    await cluster.stop('n3');
    await cluster.pass(3000);
    await write(put('k', 'v', { ttlMs: 1000, isNewKey: true }));
    await cluster.pass(2500);
    const { partition } = api('n1').ringOf('b', 'k');
    for (const node of ['n1', 'n2']) expect(cluster.store(node).read(partition, objectKey('b', 'k'))).toBeUndefined();
  });

  it('is rejected for a CRDT, and with an idempotency key', async () => {
    const { write } = await startWithBucket({});
    const operation = { type: 'counter', steps: [{ kind: 'increment', field: '', by: 1 }] } as const;
    await write(put('k', '', { change: { kind: 'operate', operation } }));
    expect(await errorOf(write(touch('k', 1000)))).toMatchObject({ code: 'wrong-type' });
    expect(await errorOf(write(touch('k', 1000, { idempotencyKey: 'a' })))).toMatchObject({ code: 'not-supported' });
  });
});

it('a touch in a linearizable bucket is a write with a condition, a new ETag and a receipt', async () => {
  const { cluster, write, read } = await startWithBucket({ conflict: 'refuse' }, { nodes: 4 });
  let { written } = await write(put('lock', 'mine', { ttlMs: 5000, idempotencyKey: 'put' }));
  for (const node of cluster.ids) {
    const condition = { kind: 'written-by', dots: written === undefined ? [] : [written.dot] } as const;
    const request = touch('lock', 5000, { condition, idempotencyKey: node });
    ({ written } = await write(request, node));
    expect((await read('lock')).siblings).toMatchObject([{ dot: written?.dot, fencingToken: written?.fencingToken }]);
    expect((await write(request, node)).written).toEqual(written);
    expect(await errorOf(write(touch('lock', 5000, { condition }), node))).toMatchObject({
      code: 'precondition-failed',
    });
  }
  const reused = touch('lock', 5000, { idempotencyKey: 'put' });
  expect(await errorOf(write(reused))).toMatchObject({ code: 'idempotency-mismatch' });
});
