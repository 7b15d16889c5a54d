import { describe, expect, it } from 'vitest';
import { decodeContainer } from '../../../src/core/causality/container.ts';
import { timestampMs } from '../../../src/core/causality/timestamp.ts';
import { nodeId, objectKey, partition } from '../../../src/core/ids.ts';
import { decodeVersion } from '../../../src/core/versions/version.ts';
import { StoreError } from '../../../src/platform/contracts/errors.ts';
import { RestartableRequest } from '../../../src/replication/coordinator/restartable-request.ts';
import { GRACE_MS } from '../../../src/replication/replica/ownership.ts';
import { connectRedis } from '../../support/cluster-redis.ts';
import { InProcessCluster } from '../../support/in-process-cluster.ts';
import { isRaft, requestMethod } from '../../support/messages.ts';
import { METHOD } from '../../support/methods.ts';
import { errorOf, get, incrementBy, put, remove, valuesOf } from '../../support/requests.ts';
import { touch } from '../../support/touches.ts';

const BUCKETS = ['b', 'lww', 'redis'];
const KEYS = Array.from({ length: 24 }, (_, i) => `k${i}`);
const LONG = { timeoutMs: 8000 };

/** One of five nodes leaves. Another one, `late`, gets no metadata until the owners have long rejected its view. */
async function startWithLateView(prepare?: (cluster: InProcessCluster) => Promise<unknown>) {
  const cluster = new InProcessCluster({ nodes: 5, n: 3, partitions: 16 });
  await cluster.start();
  const leader = cluster.node(cluster.node('n1').membership.leader ?? '');
  const [late = '', leaving = '', other = ''] = ['n1', 'n2', 'n3', 'n4', 'n5'].filter(
    (id) => cluster.node(id) !== leader,
  );
  await cluster.settle(leader.api.putBucket('lww', { conflict: 'lww' }, 5000));
  await cluster.settle(connectRedis(cluster, late)('SET', 'k0', 'old'));
  const { api, membership } = cluster.node(late);
  const writes = BUCKETS.flatMap((bucket) => KEYS.map((key) => put(key, 'old', { bucket, w: 'all' })));
  await cluster.settle(Promise.all(api.keys.writeAll(writes)));
  await prepare?.(cluster);

  cluster.loses = (_from, to, message) => to === late && isRaft(message);
  await cluster.settle(leader.api.changes.stage({ kind: 'leave', id: nodeId(leaving) }, 5000));
  await cluster.settle(leader.api.changes.apply(leader.api.cluster().epoch, 5000));
  await cluster.pass(2 * GRACE_MS);
  const isMoving = (bucket: string, key: string): boolean => {
    const { partition } = api.ringOf(bucket, key);
    return leader.membership.view?.since(partition) !== membership.view?.since(partition);
  };
  const names = Array.from({ length: 200 }, (_, i) => `k${i}`);
  return {
    cluster,
    api,
    late,
    other,
    /** Keys whose owners reject the view. The first ones have a value, and with `isNew` none has. */
    moving(bucket: string, isNew = false): readonly string[] {
      const keys = (isNew ? names.slice(KEYS.length) : KEYS).filter((key) => isMoving(bucket, key));
      expect(keys).not.toEqual([]);
      return keys;
    },
    /** Lets the view through once the request has failed under the old one. */
    async withLateView<T>(request: Promise<T>): Promise<T> {
      request.catch(() => {});
      await cluster.pass(300);
      cluster.loses = () => false;
      return cluster.settle(request);
    },
  };
}

describe('a node that learns late of a change of owners (restart-in-newer-view)', () => {
  it.each(BUCKETS)('reads in the bucket %s', async (bucket) => {
    const { api, moving, withLateView } = await startWithLateView();
    const reads = moving(bucket).map((key) => api.keys.get(get(key, { bucket, ...LONG })));
    for (const read of await withLateView(Promise.all(reads))) expect(valuesOf(read)).toEqual(['old']);
  });

  it.each(['b', 'lww'])('puts, deletes and touches in the bucket %s', async (bucket) => {
    const { cluster, api, moving, withLateView } = await startWithLateView();
    const [first = '', second = '', third = ''] = moving(bucket);
    const more = { bucket, ...LONG };
    const writes = [put(first, 'new', more), remove(second, more), touch(third, 60_000, more)];
    await withLateView(Promise.all(writes.map((write) => api.keys.write(write))));
    const reads = await cluster.settle(Promise.all([first, second, third].map((key) => api.keys.get(get(key, more)))));
    expect(reads.map(valuesOf)).toEqual([['new'], [], ['old']]);
    expect(reads[2]?.siblings[0]?.expiresMs).toBeDefined();
  });

  it.each(['b', 'redis'])('applies each increment of a batch once in the bucket %s', async (bucket) => {
    const { cluster, api, late, moving, withLateView } = await startWithLateView();
    const isOwned = (key: string) => api.ringOf(bucket, key).owners.includes(nodeId(late));
    const more = { bucket, change: incrementBy(1), ...LONG };
    // As an owner, the node stores an increment before others can reject it. With `w=1`, that one succeeds at once.
    const writes = moving(bucket, true).map((key) =>
      put(key, '', { ...more, ...(isOwned(key) && bucket === 'b' && { w: 1 }) }),
    );
    await withLateView(Promise.all(api.keys.writeAll(writes)));
    await cluster.pass(3000);
    const reads = await cluster.settle(Promise.all(writes.map(({ key }) => api.keys.get(get(key, { bucket })))));
    expect(reads.flatMap(valuesOf)).toEqual(writes.map(() => '1'));
  });

  it('keeps the order of a Redis pipeline', async () => {
    const { cluster, late, moving, withLateView } = await startWithLateView();
    const [key = '', another = ''] = moving('redis', true);
    const redis = connectRedis(cluster, late);
    const replies = [
      redis('APPEND', key, 'a'),
      redis('SET', another, 'x'),
      redis('APPEND', key, 'b'),
      redis('GET', key),
    ];
    expect(await withLateView(Promise.all(replies))).toEqual([':1\r\n', '+OK\r\n', ':2\r\n', '$2\r\nab\r\n']);
  });

  it('stores a large collection', async () => {
    const members = Array.from({ length: 2000 }, (_, i) => `member-${i}`.padEnd(40, '.'));
    const sources = KEYS.slice(0, 6).map((key) => `list-${key}`);
    const { cluster, late, moving, withLateView } = await startWithLateView((started) =>
      started.settle(Promise.all(sources.map((key) => connectRedis(started, 'n1')('RPUSH', key, ...members)))),
    );
    const targets = moving('redis', true);
    const copies = sources.map((key, i) => connectRedis(cluster, late)('COPY', key, targets[i] ?? ''));
    expect(await withLateView(Promise.all(copies))).toEqual(sources.map(() => ':1\r\n'));
    for (const target of targets.slice(0, sources.length))
      expect(await cluster.settle(connectRedis(cluster, late)('LINDEX', target, '1000'))).toContain(members[1000]);
  });

  it.each(BUCKETS)('lists all keys of the bucket %s', async (bucket) => {
    const { api, withLateView } = await startWithLateView();
    const page = await withLateView(api.keys.list({ bucket, limit: 100, values: false, ...LONG }));
    expect(page.entries.map(({ key }) => key)).toEqual(KEYS.toSorted());
    expect([page.isComplete, page.isDegraded]).toEqual([true, undefined]);
  });

  it('leaves the requests that other nodes forward to it to the next owner', async () => {
    const { cluster, api, late, other, moving } = await startWithLateView();
    const keys = moving('redis', true).filter((key) => api.ringOf('redis', key).owners[0] === late);
    expect(keys).not.toEqual([]);
    const writes = keys.map((key) => cluster.node(other).api.keys.write(put(key, 'new', { bucket: 'redis' })));
    for (const { written } of await cluster.settle(Promise.all(writes))) expect(written).toBeDefined();
  });

  it('does not let a restarted first attempt replace what has followed its retry', async () => {
    const { cluster, api, other, moving, withLateView } = await startWithLateView();
    const [key = ''] = moving('b');
    const { keys } = cluster.node(other).api;
    const first = api.keys.write(put(key, 'first', { idempotencyKey: 'once', ageMs: 0, ...LONG }));
    await cluster.pass(100);
    await cluster.settle(keys.write(put(key, 'first', { idempotencyKey: 'once', ageMs: 100 })));
    for (let i = 0; i < 20; i++)
      await cluster.settle(keys.write(put(key, `later ${i}`, { idempotencyKey: `${i}`, ageMs: 0 })));
    await withLateView(first);
    expect(valuesOf(await cluster.settle(keys.get(get(key))))).toEqual(['later 19']);
  });

  it.each(BUCKETS)('reports that it has no quorum in %s, while time is left, if no view comes', async (bucket) => {
    const { cluster, api, moving } = await startWithLateView();
    const [key = ''] = moving(bucket, true);
    const errors: unknown[] = [];
    for (const request of [api.keys.get(get(key, { bucket })), api.keys.write(put(key, 'new', { bucket, ...LONG }))])
      request.catch((error: unknown) => errors.push(error));
    await cluster.pass(1200);
    expect(errors).toMatchObject([{ code: 'quorum-impossible' }]);
    await cluster.pass(3000);
    expect(errors[1]).toMatchObject({ code: 'quorum-impossible', details: { outcome: 'not_applied' } });
  });

  it('still waits for a view after an earlier request has waited in vain', async () => {
    const { cluster, api, moving, withLateView } = await startWithLateView();
    const [key = ''] = moving('b');
    expect(await errorOf(cluster.settle(api.keys.get(get(key))))).toMatchObject({ code: 'quorum-impossible' });
    expect(valuesOf(await withLateView(api.keys.get(get(key, LONG))))).toEqual(['old']);
  });

  it.each([
    { ageMs: 0, grows: false },
    { ageMs: 50, grows: true },
  ])('restarts a write of age $ageMs with the rest of its timeout', async ({ ageMs, grows }) => {
    const { cluster, api, late, moving, withLateView } = await startWithLateView();
    const [key = ''] = moving('b');
    const { membership } = cluster.node(late);
    const deps = {
      clock: cluster.clock,
      properties: membership.properties,
      currentView: () => membership.view,
      noViewReason: () => membership.whyNoView,
      waitForEpoch: membership.waitForEpoch.bind(membership),
      partitionOf: () => partition(api.ringOf('b', key).partition),
    };
    const startedMs = cluster.clock.monotonicMs();
    const request = new RestartableRequest(deps, put(key, 'v', { ageMs, ...LONG }), async (rest) => ({
      rest,
      waitedMs: Math.ceil(cluster.clock.monotonicMs() - startedMs),
    }));
    const error = new StoreError('quorum-impossible', 'no quorum', { outcome: 'not_applied' });
    const { rest, waitedMs } = await withLateView(request.recover(error, startedMs));
    expect(waitedMs).toBeGreaterThan(0);
    expect(rest).toMatchObject({ timeoutMs: LONG.timeoutMs - waitedMs, ageMs: grows ? ageMs + waitedMs : 0 });
  });

  it('ranks a restarted put by its first arrival', async () => {
    const { cluster, api, late, moving } = await startWithLateView();
    const key = moving('b', true).find((one) => !api.ringOf('b', one).owners.includes(nodeId(late))) ?? '';
    const first = api.keys.write(put(key, 'first', { ageMs: 0, w: 1, ...LONG }));
    await cluster.pass(300);
    const waitingMs = cluster.node(late).membership.peerClocks.nowMs();
    // Only a put that has read a minority ranks by its arrival.
    const ring = api.ringOf('b', key);
    const [reachable = ''] = ring.owners;
    cluster.loses = (from, to, message) =>
      from === late && to !== reachable && requestMethod(message) === METHOD.summary;
    await cluster.settle(first);
    await cluster.pass(100);
    const record = cluster.store(reachable).read(ring.partition, objectKey('b', key)) ?? new Uint8Array();
    const ranks = decodeContainer(record).siblings.flatMap(({ version }) => decodeVersion(version, 0).rank ?? []);
    expect(ranks.map((rank) => timestampMs(rank) < waitingMs - 200)).toEqual([true]);
  });

  it('does not repeat a write that it has stored', async () => {
    const { cluster, api, late, moving, withLateView } = await startWithLateView();
    const key = moving('b', true).find((one) => api.ringOf('b', one).owners.includes(nodeId(late))) ?? '';
    const write = api.keys.write(put(key, '', { change: incrementBy(1), w: 'all', ...LONG }));
    expect((await errorOf(withLateView(write))).details.outcome).toBe('unknown');
    await cluster.pass(3000);
    expect(valuesOf(await cluster.settle(api.keys.get(get(key, { r: 'all' }))))).toEqual(['1']);
  });
});

it('stops waiting for a view that cannot come without a leader', async () => {
  const cluster = new InProcessCluster({ nodes: 3, n: 3 });
  await cluster.start();
  const leader = cluster.node('n1').membership.leader ?? '';
  const [late = ''] = ['n1', 'n2', 'n3'].filter((id) => id !== leader);
  const { api, membership } = cluster.node(late);
  cluster.loses = (_from, to, message) => to === late && isRaft(message);
  await cluster.settle(cluster.node(leader).api.putBucket('lww', { conflict: 'lww' }, 5000));
  cluster.loses = (from, to, message) => from === leader || to === leader || isRaft(message);
  await cluster.pass(10_000);
  expect(membership.properties.latestPeerEpoch).toBeGreaterThan(membership.view?.epoch ?? 0);

  const errors: unknown[] = [];
  api.keys.write(put('k', 'v', { w: 'all', ...LONG })).catch((error: unknown) => errors.push(error));
  await cluster.pass(200);
  expect(errors).toMatchObject([{ code: 'quorum-impossible', details: { outcome: 'not_applied' } }]);
});

it('does not wait for a view again with each later epoch that it hears of', async () => {
  const cluster = new InProcessCluster({ nodes: 5, n: 3 });
  await cluster.start();
  const leader = cluster.node('n1').membership.leader ?? '';
  const [late = '', down = ''] = cluster.ids.filter((id) => id !== leader);
  const { api } = cluster.node(late);
  const key = KEYS.find((one) => api.ringOf('b', one).owners.includes(nodeId(down))) ?? '';
  await cluster.stop(down);
  cluster.loses = (_from, to, message) => to === late && isRaft(message);
  for (let i = 0; i < 4; i++) {
    await cluster.settle(cluster.node(leader).api.putBucket(`other-${i}`, { conflict: 'lww' }, 5000));
    await cluster.pass(2000);
  }

  const errors: unknown[] = [];
  api.keys.get(get(key, { r: 'all', ...LONG })).catch((error: unknown) => errors.push(error));
  await cluster.pass(500);
  expect(errors).toMatchObject([{ code: 'quorum-impossible' }]);
});

it('keeps a complete page of a listing if fewer owners reply under the newer view', async () => {
  const cluster = new InProcessCluster({ nodes: 5, n: 2, zones: 5, partitions: 32, sloppy: true });
  await cluster.start();
  const leader = cluster.node('n1').membership.leader ?? '';
  const [late = '', first = '', ...others] = cluster.ids.filter((id) => id !== leader);
  const { api, membership } = cluster.node(late);
  await cluster.settle(Promise.all(api.keys.writeAll(KEYS.map((key) => put(key, 'v', { w: 'all' })))));
  cluster.loses = (_from, to, message) => to === late && isRaft(message);
  await cluster.settle(cluster.node(leader).api.putBucket('lww', { conflict: 'lww' }, 5000));
  await cluster.stop(first);
  const staleEpoch = membership.view?.epoch ?? 0;

  const listing = api.keys.list({ bucket: 'b', limit: 100, values: false, ...LONG });
  await cluster.pass(300);
  for (const id of others) cluster.cut(late, id);
  cluster.loses = () => false;
  const page = await cluster.settle(listing);
  expect(membership.view?.epoch).toBeGreaterThan(staleEpoch);
  expect(page).toMatchObject({ isComplete: true, isDegraded: true });
  expect(page.entries.map(({ key }) => key)).toEqual(KEYS.toSorted());
});

it('says of a linearizable read that has timed out that its proposer has not responded', async () => {
  const cluster = new InProcessCluster({ nodes: 5, n: 3 });
  await cluster.start();
  const { api } = cluster.node('n1');
  await cluster.settle(api.putBucket('b', { conflict: 'refuse' }, 5000));
  const key = KEYS.find((one) => !api.ringOf('b', one).owners.includes(nodeId('n1'))) ?? '';
  cluster.loses = (from, _to, message) => from === 'n1' && requestMethod(message) === METHOD.agree;
  expect(await errorOf(cluster.settle(api.keys.get(get(key, { timeoutMs: 200 }))))).toMatchObject({
    code: 'quorum-impossible',
    message: 'the coordinating node has not responded in time',
  });
});
