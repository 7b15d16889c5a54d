import { beforeEach, describe, expect, it } from 'vitest';
import { StoreError } from '../../../src/platform/contracts/errors.ts';
import { Buckets } from '../../../src/server/redis/keys/buckets.ts';
import { connectRedis } from '../../support/cluster-redis.ts';
import { InProcessCluster } from '../../support/in-process-cluster.ts';
import { errorOf } from '../../support/requests.ts';

it('opens a bucket in the place of a node that was lost while it did, or says which node that needs', async () => {
  const cluster = new InProcessCluster({ partitions: 2 });
  await cluster.start();
  const { api } = cluster.node('n2');
  void errorOf(cluster.node('n1').api.putBucket('cache', { conflict: 'refuse' }, 5000));
  while (api.bucket('cache').conflict !== 'refuse') await cluster.pass(1);
  await cluster.crash('n1');
  const buckets = new Buckets(api, cluster.clock);
  expect(await cluster.settle(errorOf(buckets.whenWritable('cache')))).toMatchObject({
    message: expect.stringMatching(/^cache cannot become linearizable: n1/),
  });
  await cluster.launch('n1');
  // Another node is faster, and a client has already written the first key.
  const { changeBucket } = api;
  api.changeBucket = async (...change) => {
    await changeBucket.apply(api, change);
    throw new StoreError('conflict', 'the bucket must never have been used');
  };
  await cluster.settle(buckets.whenWritable('cache'));
  expect(buckets.isReady('cache')).toBe(true);
});

it('has reads wait while another client has the bucket created', async () => {
  const cluster = new InProcessCluster({ partitions: 2 });
  await cluster.start();
  const { api } = cluster.node('n2');
  const buckets = new Buckets(api, cluster.clock);
  expect(buckets.whenReadable('cache')).toBeUndefined();
  const creation = cluster.node('n1').api.putBucket('cache', { conflict: 'refuse' }, 5000);
  while (api.bucket('cache').conflict !== 'refuse') await cluster.pass(1);
  const read = { bucket: 'cache', key: 'a', timeoutMs: 1000 };
  expect(await cluster.settle(errorOf(api.keys.get(read)))).toMatchObject({ code: 'not-ready' });
  await cluster.settle(Promise.all([creation, buckets.whenReadable('cache')]));
  expect((await cluster.settle(api.keys.get(read))).siblings).toEqual([]);
  expect(buckets.whenReadable('cache')).toBeUndefined();
});

it('lets a read complete the creation of a bucket that a crash has interrupted', async () => {
  const cluster = new InProcessCluster({ partitions: 2 });
  await cluster.start();
  const { api } = cluster.node('n2');
  void errorOf(cluster.node('n1').api.putBucket('cache', { conflict: 'refuse' }, 5000));
  while (api.bucket('cache').conflict !== 'refuse') await cluster.pass(1);
  await cluster.crash('n1');
  await cluster.launch('n1');
  expect(api.consistency('cache')).toBe('converting');
  expect(api.convertingBuckets()).toEqual(['cache']);
  await cluster.settle(Promise.resolve(new Buckets(api, cluster.clock).whenReadable('cache')));
  expect(api.consistency('cache')).toBe('linearizable');
});

it('rejects a write that has waited for a conversion, if that was reverted', async () => {
  const cluster = new InProcessCluster({ partitions: 2 });
  await cluster.start();
  const { api, membership } = cluster.node('n2');
  await cluster.settle(
    membership.proposals.changeBucket('cache', { properties: { conflict: 'refuse' }, stage: 'closed' }, 2000),
  );
  const buckets = new Buckets(api, cluster.clock);
  const rejection = errorOf(buckets.whenWritable('cache'));
  await cluster.settle(api.putBucket('cache', {}, 2000));
  expect(await cluster.settle(rejection)).toMatchObject({ code: 'conflict', details: { retryable: true } });
  await cluster.settle(buckets.whenWritable('cache'));
  expect(buckets.isReady('cache')).toBe(true);
});

it('keeps a blocked client waiting if the bucket is deleted just before its item is taken', async () => {
  const cluster = new InProcessCluster({ partitions: 2 });
  await cluster.start();
  const [producer, consumer] = [connectRedis(cluster, 'n1'), connectRedis(cluster, 'n2')];
  await cluster.settle(producer('RPUSH', 'jobs', 'old'));
  await cluster.pass(1000);
  const { api } = cluster.node('n2');
  const { write } = api.keys;
  api.keys.write = async (request) => {
    api.keys.write = write;
    await api.deleteBucket('redis', 5000);
    return api.keys.write(request);
  };
  const popped = consumer('BLPOP', 'jobs', '0');
  await cluster.pass(6000);
  await cluster.settle(producer('RPUSH', 'jobs', 'new'));
  expect(await cluster.settle(popped)).toBe('*2\r\n$4\r\njobs\r\n$3\r\nnew\r\n');
});

describe('a read that the creation of its bucket overtakes', () => {
  let cluster: InProcessCluster;

  /** The next read of n2 waits before it begins, as it may for its disk. */
  function delayRead(method: 'get' | 'list', meanwhile: () => Promise<unknown>): void {
    const { keys } = cluster.node('n2').api;
    const original = keys[method];
    const delayed = async (request: unknown) => {
      Object.assign(keys, { [method]: original });
      await meanwhile();
      return Reflect.apply(original, keys, [request]);
    };
    Object.assign(keys, { [method]: delayed });
  }

  beforeEach(async () => {
    cluster = new InProcessCluster({ partitions: 2 });
    await cluster.start();
  });

  it.each([
    ['GET', '$-1\r\n'],
    ['SUNION', '*0\r\n'],
  ])('waits for the end of the conversion: %s', async (command, reply) => {
    const { proposals } = cluster.node('n2').membership;
    delayRead('get', () =>
      proposals.changeBucket('redis', { properties: { conflict: 'refuse' }, stage: 'closed' }, 2000),
    );
    expect(await cluster.settle(connectRedis(cluster, 'n2')(command, 'a'))).toBe(reply);
  });

  it.each([
    ['GET', 'get', '$1\r\n1\r\n'],
    ['KEYS', 'list', '*1\r\n$1\r\na\r\n'],
  ] as const)('does not take the first key for one that was written over HTTP: %s', async (command, method, reply) => {
    delayRead(method, () => connectRedis(cluster, 'n1')('SET', 'a', '1'));
    expect(await cluster.settle(connectRedis(cluster, 'n2')(command, 'a'))).toBe(reply);
  });
});
