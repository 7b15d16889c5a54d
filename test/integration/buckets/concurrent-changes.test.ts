/** The servers of one application start together. Each configures a bucket, and then writes to it. */
import { beforeAll, expect, it } from 'vitest';
import type { BucketProperties, PropertyChanges } from '../../../src/core/cluster/bucket-properties.ts';
import { sleep } from '../../../src/platform/contracts/ports.ts';
import { InProcessCluster } from '../../support/in-process-cluster.ts';
import { errorOf, put } from '../../support/requests.ts';

const cluster = new InProcessCluster({ partitions: 2 });
beforeAll(() => cluster.start());
let buckets = 0;

it.each<BucketProperties>([
  { conflict: 'refuse', ttl: '1h' },
  { conflict: 'lww', ttl: '1h' },
  { ttl: '1h', w: 'all', sloppy: false, quotaBytes: 1 << 20 },
])('every server can set %j, however their calls overlap', async (properties) => {
  // Only a conversion has several steps.
  for (let gapMs = 0; gapMs < 24; gapMs += properties.conflict === 'refuse' ? 1 : 8) {
    const bucket = `b${buckets++}`;
    const boot = async (server: number) => {
      const { api } = cluster.node(cluster.ids[server % 3] ?? '');
      await sleep(cluster.clock, server * gapMs);
      await api.putBucket(bucket, properties, 5000);
      return api.keys.write(put(`server-${server}`, 'up', { bucket, returnValue: true }));
    };
    const written = await cluster.settle(Promise.all([0, 1, 2, 3, 4, 5].map(boot)));
    for (const { siblings } of written) expect(siblings?.[0]?.expiresMs, `after ${gapMs} ms`).toBeDefined();
    for (const id of cluster.ids)
      expect(cluster.node(id).membership.view?.state.buckets.get(bucket)).toEqual(properties);
  }
});

it('no server can make a bucket linearizable that has had an ordinary write', async () => {
  await cluster.settle(cluster.node('n1').api.keys.write(put('k', 'v', { bucket: 'used', w: 'all' })));
  const calls = cluster.ids.map((id) => errorOf(cluster.node(id).api.putBucket('used', { conflict: 'refuse' }, 5000)));
  for (const { message } of await cluster.settle(Promise.all(calls))) expect(message).toContain('never have been used');
});

const recordOf = (bucket: string) => cluster.node('n1').membership.view?.state.buckets.get(bucket);
const change = (id: string, bucket: string, changes: PropertyChanges) =>
  cluster.node(id).api.changeBucket(bucket, changes, 5000);

it.each(['lww', 'refuse'] as const)('no change of other properties is lost beside one to %s', async (conflict) => {
  for (let gapMs = 0; gapMs < 24; gapMs += 2) {
    const bucket = `b${buckets++}`;
    await cluster.settle(change('n1', bucket, { r: 1, w: 'all', ttl: '1d' }));
    const later = (id: string, changes: PropertyChanges) =>
      sleep(cluster.clock, gapMs).then(() => change(id, bucket, changes));
    const calls = [change('n1', bucket, { conflict }), later('n2', { ttl: '1h' }), later('n3', { r: null })];
    await cluster.settle(Promise.all(calls));
    expect(recordOf(bucket), `after ${gapMs} ms`).toEqual({ conflict, w: 'all', ttl: '1h' });
  }
});

it.each([null, 'siblings', 'lww'] as const)('a linearizable bucket refuses the conflict %s', async (conflict) => {
  const bucket = `b${buckets++}`;
  await cluster.settle(change('n1', bucket, { conflict: 'refuse' }));
  const error = await cluster.settle(errorOf(change('n2', bucket, { conflict, ttl: '1h' })));
  expect(error).toMatchObject({ code: 'conflict', details: { retryable: false } });
  expect(recordOf(bucket)).toEqual({ conflict: 'refuse' });
});
