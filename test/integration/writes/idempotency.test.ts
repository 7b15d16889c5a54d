import { beforeAll, describe, expect, it } from 'vitest';
import type { GetRequest, WriteRequest } from '../../../src/replication/coordinator/api.ts';
import { InProcessCluster } from '../../support/in-process-cluster.ts';
import { requestMethod } from '../../support/messages.ts';
import { METHOD } from '../../support/methods.ts';
import { errorOf, get, put, remove, valuesOf } from '../../support/requests.ts';

describe('a write with an Idempotency-Key', () => {
  const cluster = new InProcessCluster({ partitions: 2 });
  beforeAll(() => cluster.start());
  const write = (request: WriteRequest, node = 'n1') => cluster.settle(cluster.node(node).api.keys.write(request));
  const read = (request: GetRequest, node = 'n1') => cluster.settle(cluster.node(node).api.keys.get(request));

  it('is applied once, whichever node receives the retry, even after its value was replaced', async () => {
    const { context } = await read(get('k'));
    const once = put('k', 'once', { context, idempotencyKey: 'a' });
    const first = await write(once);
    expect((await write(once, 'n2')).quorum.owners).toBeGreaterThanOrEqual(2);
    expect(valuesOf(await read(get('k', { r: 'all' })))).toEqual(['once']);
    await write(put('k', 'later', { context: first.context }), 'n3');
    for (const node of cluster.ids) await write(once, node);
    expect(valuesOf(await read(get('k', { r: 'all' })))).toEqual(['later']);
  });

  it('returns a context that covers the first attempt', async () => {
    const once = put('context', 'once', { idempotencyKey: 'a' });
    await write(once);
    const { context } = await write(once);
    await write(put('context', 'next', { context }));
    expect(valuesOf(await read(get('context', { r: 'all' })))).toEqual(['next']);
  });

  it('is rejected if its Idempotency-Key was used for a different write', async () => {
    await write(put('same', 'one', { idempotencyKey: 'a' }));
    const error = await errorOf(write(put('same', 'other', { idempotencyKey: 'a' })));
    expect(error).toMatchObject({ code: 'idempotency-mismatch', details: { outcome: 'not_applied' } });
    expect(error.message).toContain('was applied before');
    expect(valuesOf(await read(get('same')))).toEqual(['one']);
  });

  it('is recognised as a retry even if the ttl of its bucket has changed', async () => {
    const once = put('lasting', 'one', { idempotencyKey: 'a' });
    await write({ ...once, ttlMs: 60_000 });
    await write({ ...once, ttlMs: 90_000 });
    const { siblings } = await read(get('lasting', { r: 'all' }));
    expect(siblings.map(({ timestampMs, expiresMs = 0 }) => expiresMs - timestampMs)).toEqual([60_000]);
  });

  it('is remembered for at least eight writes', async () => {
    const once = put('eight', 'once', { idempotencyKey: 'first' });
    await write(once);
    for (let i = 0; i < 7; i++) await write(put('eight', `${i}`, { idempotencyKey: `${i}` }));
    await write(once);
    expect(valuesOf(await read(get('eight', { r: 'all' })))).toEqual(['6']);
  });

  it('does not delete later writes if it is a retried delete', async () => {
    await write(put('gone', 'old'));
    const once = remove('gone', { idempotencyKey: 'd' });
    await write(once);
    expect((await read(get('gone', { r: 'all' }))).siblings).toEqual([]);
    await write(put('gone', 'new'));
    await write(once, 'n2');
    expect(valuesOf(await read(get('gone', { r: 'all' })))).toEqual(['new']);
  });

  it('does not restore a value that was deleted before the retry', async () => {
    const once = put('deleted', 'once', { idempotencyKey: 'a' });
    await write(once);
    await write(remove('deleted'), 'n2');
    await write(once);
    expect((await read(get('deleted', { r: 'all' }))).siblings).toEqual([]);
  });

  it('does not restore a value whose replacement has expired', async () => {
    const once = put('expired', 'once', { idempotencyKey: 'a' });
    await write(once);
    await write(put('expired', 'brief', { ttlMs: 1000 }));
    await cluster.pass(4000);
    await write(once);
    expect((await read(get('expired', { r: 'all' }))).siblings).toEqual([]);
  });

  it('is remembered for several minutes, even if it is a delete under last-write-wins', async () => {
    await cluster.settle(cluster.node('n1').api.putBucket('last', { conflict: 'lww' }, 2000));
    const inLast = { bucket: 'last' };
    const once = remove('gone', { ...inLast, idempotencyKey: 'd' });
    await write(put('gone', 'old', inLast));
    await write(once);
    await cluster.pass(30_000);
    await write(put('gone', 'new', inLast));
    await write(once);
    expect(valuesOf(await read(get('gone', { ...inLast, r: 'all' })))).toEqual(['new']);
  });

  it('is recognised as a retry after it was replaced through an owner that never received it', async () => {
    const { context } = await read(get('unseen'));
    const once = put('unseen', 'once', { context, idempotencyKey: 'a', w: 1, sloppy: false });
    cluster.loses = (_from, _to, message) => message.length > 0 && !isHeartbeat(message);
    await write(once, 'n1');
    const seen = await read(get('unseen', { r: 1 }), 'n1');
    expect(valuesOf(seen)).toEqual(['once']);
    await write(put('unseen', 'later', { context: seen.context, w: 1, sloppy: false }), 'n2');
    cluster.loses = () => false;
    await cluster.pass(10_000);
    expect(valuesOf(await read(get('unseen', { r: 'all' })))).toEqual(['later']);
    for (const node of cluster.ids) await write(put('unseen', 'once', { idempotencyKey: 'a' }), node);
    expect(valuesOf(await read(get('unseen', { r: 'all' })))).toEqual(['later']);
  });

  it.each(['read', 'write'])(
    'is recognised as a retry after it was replaced through an owner that missed the latest writes, with the context of a %s',
    async (by) => {
      const [away, key, values]: [string, string, string[]] = ['n3', `away ${by}`, ['1', '2', '3', '4', '5']];
      let context = '';
      cluster.loses = (from, to, message) =>
        (from === away || to === away) && message.length > 0 && !isHeartbeat(message);
      for (const value of values)
        ({ context } = await write(put(key, value, { idempotencyKey: value, w: 2, sloppy: false })));
      if (by === 'read') ({ context } = await read(get(key, { r: 1 })));
      cluster.loses = (_from, _to, message) => EXCHANGES.includes(requestMethod(message));
      await write(put(key, 'later', { context }), 'n3');
      cluster.loses = () => false;
      for (const value of values) await write(put(key, value, { idempotencyKey: value }));
      for (const node of cluster.ids) expect(valuesOf(await read(get(key, { r: 'all' }), node))).toEqual(['later']);
    },
  );

  it.each(['a context', 'none'])(
    'with %s is not applied again over later writes by an owner that was unreachable',
    async (by) => {
      const key = `returned ${by}`;
      const [first = 'n1', other = 'n2'] = cluster.node('n1').api.ringOf('b', key).owners;
      const context = by === 'none' ? undefined : (await read(get(key))).context;
      const once = put(key, 'once', { idempotencyKey: 'a', context });
      await cluster.stop(first);
      await write(once, other);
      await write(put(key, 'later'), other);
      cluster.loses = (_from, _to, message) => EXCHANGES.includes(requestMethod(message));
      await cluster.start([first]);
      await write({ ...once, ageMs: 5000 }, first);
      cluster.loses = () => false;
      for (const node of cluster.ids) expect(valuesOf(await read(get(key, { r: 'all' }), node))).toEqual(['later']);
    },
  );

  it.each([
    ['was stopped', 'itself'],
    ['was stopped', 'a node that forwards it'],
    ['stood still', 'itself'],
  ])('does not win again under last-write-wins at an owner that %s and is asked by %s', async (away, by) => {
    const large = new InProcessCluster({ nodes: 4, partitions: 2 });
    const settle = <T>(promise: Promise<T>) => large.settle(promise);
    await large.start();
    await settle(large.node('n1').api.putBucket('last', { conflict: 'lww' }, 2000));
    await large.pass(10_000);
    const { owners } = large.node('n1').api.ringOf('last', 'k');
    const [first = 'n1', other = 'n2'] = owners;
    const asked = by === 'itself' ? first : (large.ids.find((id) => !owners.includes(id)) ?? '');
    const inLast = { bucket: 'last', sloppy: false };
    const once = put('k', 'once', { ...inLast, idempotencyKey: 'a' });
    large.loses = (_from, to, message) =>
      [...EXCHANGES, ...(to === first ? COPIES : [])].includes(requestMethod(message));
    if (away === 'was stopped') await large.stop(first);
    else large.pause(first);
    await settle(large.node(other).api.keys.write(once));
    await settle(large.node(other).api.keys.write(put('k', 'later', inLast)));
    await large.pass(3000);
    if (away === 'was stopped') await large.start([first]);
    else large.resume(first);
    large.node(first).membership.pauseDetector.check();
    await large.pass(1000);
    await settle(large.node(asked).api.keys.write(once));
    large.loses = () => false;
    for (const node of large.ids)
      expect(valuesOf(await settle(large.node(node).api.keys.get(get('k', { bucket: 'last', r: 'all' }))))).toEqual([
        'later',
      ]);
  });

  it('with w=1 needs no read under last-write-wins, once the owners have been in contact', async () => {
    await cluster.settle(cluster.node('n1').api.putBucket('usual', { conflict: 'lww' }, 2000));
    for (const other of ['n1', 'n2']) cluster.cut('n3', other);
    await cluster.pass(3000);
    for (const other of ['n1', 'n2']) cluster.mend('n3', other);
    await cluster.pass(5000);
    const sent: unknown[] = [];
    cluster.loses = (_from, _to, message) => sent.push(requestMethod(message)) === 0;
    for (const node of cluster.ids) await write(put('k', node, { bucket: 'usual', idempotencyKey: node, w: 1 }), node);
    cluster.loses = () => false;
    expect(sent).toContain(METHOD.replicate);
    expect(sent).not.toContain(METHOD.read);
  });

  it('leaves one value if two owners applied it independently', async () => {
    const { context } = await read(get('twice'));
    const once = put('twice', 'once', { context, idempotencyKey: 'a', w: 1, sloppy: false });
    cluster.loses = (_from, _to, message) => message.length > 0 && !isHeartbeat(message);
    await write(once, 'n1').catch(() => undefined);
    await write(once, 'n2').catch(() => undefined);
    cluster.loses = () => false;
    await cluster.pass(10_000);
    for (const node of cluster.ids) expect(valuesOf(await read(get('twice', { r: 'all' }), node))).toEqual(['once']);
  });
});

/** Methods by which nodes converge without client requests. */
const EXCHANGES: readonly unknown[] = [METHOD.sync, METHOD.missing, METHOD.compare, METHOD.hint];

/** Methods that copy writes between nodes. */
const COPIES: readonly unknown[] = [METHOD.replicate, METHOD.replicateAll];

/** Heartbeats keep the nodes from considering each other down. */
const isHeartbeat = (message: Uint8Array): boolean => message.length < 40;
