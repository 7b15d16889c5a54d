import { describe, expect, it } from 'vitest';
import type { BucketProperties } from '../../../src/core/cluster/bucket-properties.ts';
import { isPropertyFetch, isRaft } from '../../support/messages.ts';
import { put, remove, valuesOf } from '../../support/requests.ts';
import { startWithBucket, touch } from '../../support/touches.ts';

const HOUR_MS = 3_600_000;

async function start(properties: BucketProperties, role: 'leader' | 'follower' = 'follower') {
  const world = await startWithBucket(properties);
  const { cluster, api, read } = world;
  const stale = cluster.ids.find((id) => (id === cluster.node(id).membership.leader) === (role === 'leader')) ?? '';
  const other = cluster.ids.findLast((id) => id !== stale) ?? '';
  return {
    ...world,
    stale,
    other,
    /**
     * The stale node gets heartbeats and data, but nothing of the metadata group, not even from its peers. Its requests
     * begin anyway, as if it were cut off at that moment: no data may depend on its lease.
     */
    withholdMetadata(): void {
      cluster.node(stale).membership.properties.whenCurrent = () => undefined;
      cluster.loses = (from, to, message) =>
        (to === stale && isRaft(message)) || (from === stale && isPropertyFetch(message));
    },
    async change(conflict: 'lww' | 'siblings'): Promise<void> {
      await cluster.settle(api(other).putBucket('b', { conflict }, 10_000));
      await cluster.pass(1100);
    },
    async valuesOnceHealed(): Promise<readonly string[]> {
      cluster.loses = () => false;
      await cluster.pass(8000);
      return valuesOf(await read('k', other, { r: 'all' })).toSorted();
    },
  };
}

describe.each(['leader', 'follower'] as const)(
  'a paused %s drops nothing because of outdated settings (drop-on-proof)',
  (role) => {
    it('keeps a value that got the first touch of its bucket', async () => {
      const { cluster, write, stale, other, withholdMetadata, valuesOnceHealed } = await start({}, role);
      await write(put('k', 'v', { ttlMs: 9000, w: 'all' }));
      cluster.pause(stale);
      cluster.loses = (_, to) => to === stale;
      await cluster.pass(5000);
      await write(touch('k', HOUR_MS), other);
      await cluster.pass(6000);
      withholdMetadata();
      cluster.resume(stale);
      await cluster.pass(1000);
      expect(await valuesOnceHealed()).toEqual(['v']);
    });

    it('keeps the siblings of a bucket that has left lww', async () => {
      const world = await start({ conflict: 'lww' }, role);
      const { cluster, write, read, stale, other } = world;
      const { context } = await read('k');
      cluster.pause(stale);
      world.withholdMetadata();
      await world.change('siblings');
      for (const value of ['a', 'b']) await write(put('k', value, { context }), other);
      cluster.resume(stale);
      await cluster.pass(1000);
      expect(await world.valuesOnceHealed()).toEqual(['a', 'b']);
    });
  },
);

describe('a node that does not know that a bucket has left lww', () => {
  it('returns no context for the siblings that it hides', async () => {
    const world = await start({ conflict: 'lww' });
    const { cluster, write, read, stale, other } = world;
    const { context } = await read('k');
    world.withholdMetadata();
    await world.change('siblings');
    await cluster.pass(4000);
    for (const value of ['a', 'b', 'c', 'seen']) await write(put('k', value, { context }), other);
    const seen = await read('k', stale);
    expect(valuesOf(seen)).toEqual(['seen']);
    await write(put('k', 'new', { context: seen.context }), other);
    expect(await world.valuesOnceHealed()).toEqual(['a', 'b', 'c', 'new']);
  });

  it('does not make a concurrent write lose by taking over its receipt', async () => {
    const world = await start({ conflict: 'lww' });
    const { cluster, write, read, stale } = world;
    const { context } = await read('k');
    world.withholdMetadata();
    await world.change('siblings');
    await cluster.pass(4000);
    for (const value of ['a', 'b']) await write(put('k', value, { context, idempotencyKey: value }), stale);
    expect(await world.valuesOnceHealed()).toEqual(['a', 'b']);
  });
});

it('a node that does not know that a bucket has become lww keeps its tombstones', async () => {
  const { cluster, write, records, other, withholdMetadata, change } = await start({});
  withholdMetadata();
  await change('lww');
  await write(remove('k', { w: 'all' }), other);
  await cluster.pass(1000);
  // Without syncs, an older write may still be at any owner.
  cluster.loses = () => true;
  await cluster.pass(15_000);
  expect(records('k')).not.toContain(undefined);
});

it('the first touch of a bucket succeeds just before the value expires, although an owner receives no messages', async () => {
  const { cluster, write, stale, other, valuesOnceHealed } = await start({});
  await write(put('k', 'v', { ttlMs: 300, w: 'all' }));
  cluster.loses = (_, to) => to === stale;
  await write(touch('k', HOUR_MS), other);
  await cluster.pass(5000);
  expect(await valuesOnceHealed()).toEqual(['v']);
});

it('without a metadata leader, owners that reach each other still drop an expired counter', async () => {
  const { cluster, write, records } = await start({});
  cluster.loses = (_from, _to, message) => isRaft(message);
  const operation = { type: 'counter', steps: [{ kind: 'increment', field: '', by: 1 }] } as const;
  await write(put('k', '', { change: { kind: 'operate', operation }, ttlMs: 1000, w: 'all' }));
  await cluster.pass(20_000);
  expect(records('k')).toEqual([undefined, undefined, undefined]);
});

describe('values that lose under lww, and are kept until the settings are confirmed', () => {
  it('cause no write to fail, however many race, and are dropped soon', async () => {
    const { cluster, api, read, records } = await start({ conflict: 'lww' });
    const { context } = await read('k');
    const value = 'v'.repeat(1000);
    const nodes = cluster.ids.flatMap((id) => Array.from({ length: 30 }, () => id));
    await cluster.settle(Promise.all(nodes.map((id) => api(id).keys.write(put('k', value, { context })))));
    await cluster.pass(5000);
    for (const record of records('k')) expect(record?.length).toBeLessThan(2000);
  });

  it('cause no put without a context to fail while the settings stay unconfirmed', async () => {
    const { cluster, api, read } = await start({ conflict: 'lww' });
    cluster.loses = (_from, _to, message) => isRaft(message);
    const puts = Array.from({ length: 40 }, (_, at) => put('k', 'v', { idempotencyKey: `${at}` }));
    await cluster.settle(Promise.all(puts.map((request) => api('n1').keys.write(request))));
    expect(valuesOf(await read('k'))).toEqual(['v']);
  });

  it('do not count as growth in a bucket that is over its quota', async () => {
    const { cluster, api, read, write } = await start({ conflict: 'lww' });
    const { context } = await read('k');
    await write(put('k', 'a'.repeat(2000)));
    await cluster.settle(api('n1').putBucket('b', { conflict: 'lww', quotaBytes: 1000 }, 2000));
    await cluster.pass(5000);
    await expect(write(put('other', 'v'))).rejects.toMatchObject({ code: 'quota-exceeded' });
    await write(put('k', 'b'.repeat(2000), { context }));
    expect(valuesOf(await read('k'))).toEqual(['b'.repeat(2000)]);
  });
});

it('a node that was paused does not take the current time from queued heartbeats', async () => {
  const { cluster, stale } = await start({});
  await cluster.pass(3000);
  cluster.pause(stale);
  await cluster.pass(10_000);
  cluster.loses = (_, to) => to === stale;
  await cluster.pass(10_000);
  cluster.resume(stale);
  await cluster.pass(10);
  expect(cluster.node(stale).membership.peerClocks.nowMs()).toBe(cluster.clock.wallMs());
});

it('a change back to siblings that reaches the leader late leaves the owners identical', async () => {
  const { cluster, api, write, read, stale, other } = await start({ conflict: 'lww' });
  const { context } = await read('k');
  cluster.loses = (from, _, message) => from === stale && isRaft(message);
  const change = api(stale).putBucket('b', { conflict: 'siblings' }, 20_000);
  await cluster.pass(2000);
  for (const value of ['a', 'b']) await write(put('k', value, { context }), other);
  await cluster.pass(5000);
  cluster.loses = () => false;
  await cluster.settle(change);
  await cluster.pass(15_000);
  for (const id of cluster.ids) expect(valuesOf(await read('k', id, { r: 1 }))).toEqual(['b']);
});

it.each([undefined, 'keyed'])(
  'a loser (%s) that one owner drops under lww is dropped by all owners',
  async (idempotencyKey) => {
    const { cluster, write, read, stale, withholdMetadata, change } = await start({});
    const { context } = await read('k');
    await write(put('k', 'loser', { context, idempotencyKey, w: 'all' }));
    withholdMetadata();
    await change('lww');
    await write(put('k', 'winner', { context, ttlMs: HOUR_MS }), stale);
    await cluster.pass(15_000);
    expect(valuesOf(await read('k', stale, { r: 1 }))).toEqual(['winner']);
    expect(cluster.log.filter((line) => line.includes('differs from another owner'))).toEqual([]);
  },
);
