import { beforeEach, describe, expect, it } from 'vitest';
import type { BucketProperties } from '../../../src/core/cluster/bucket-properties.ts';
import { setSteps } from '../../../src/core/crdt/parse-operation.ts';
import { StoreError } from '../../../src/platform/contracts/errors.ts';
import type { WriteRequest } from '../../../src/replication/coordinator/api.ts';
import { UNTAKE } from '../../../src/server/redis/blocking/take.ts';
import { updateOf } from '../../../src/server/redis/keys/update.ts';
import { connectRedis } from '../../support/cluster-redis.ts';
import { InProcessCluster } from '../../support/in-process-cluster.ts';
import { errorOf, get, put, remove, valuesOf } from '../../support/requests.ts';

const KIB = 'x'.repeat(1024);
const QUOTA = 20 * 1024;
const REJECTED = { code: 'quota-exceeded', details: { outcome: 'not_applied', retryable: false } };

let cluster: InProcessCluster;
const api = (node = 'n1') => cluster.node(node).api;
const write = (request: WriteRequest, node = 'n1') => cluster.settle(api(node).keys.write(request));
const usage = (bucket = 'b') => cluster.settle(api().keys.usageOf(bucket, 2000));

async function configure(properties: BucketProperties, bucket = 'b'): Promise<void> {
  await cluster.settle(api().putBucket(bucket, properties, 2000));
  await cluster.pass(500);
}

async function start(nodes: number): Promise<void> {
  cluster = new InProcessCluster({ nodes, n: 3, partitions: 16 });
  await cluster.start();
}

/** Writes 1 KiB every 100 ms, at the nodes in turn. Returns how many writes were accepted before the first rejection. */
async function fill(): Promise<number> {
  for (let count = 0; count < 100; count++) {
    const node = cluster.ids[count % cluster.ids.length];
    const error = await write(put(`k${count}`, KIB), node).then(
      () => undefined,
      (cause: unknown) => cause,
    );
    if (error instanceof StoreError && error.code === 'quota-exceeded') return count;
    expect(error).toBeUndefined();
    await cluster.pass(100);
  }
  throw new Error('no write was rejected');
}

describe.each(['siblings', 'lww', 'refuse'] as const)('a full bucket with conflict=%s', (conflict) => {
  beforeEach(async () => {
    await start(6);
    await configure({ conflict, quotaBytes: QUOTA });
    await fill();
    await cluster.pass(1500);
  });

  it('rejects writes that add data, at every node, and stores nothing of them', async () => {
    const before = await usage();
    expect(before.bytes).toSatisfy((bytes: number) => bytes > QUOTA - 1200 && bytes < QUOTA + 15 * 1200);
    for (const node of cluster.ids)
      for (const request of [put('new', KIB), put('k0', KIB + KIB)])
        expect(await errorOf(write(request, node))).toMatchObject(REJECTED);
    await cluster.pass(1000);
    expect(await usage()).toEqual(before);
    await write(put('new', KIB, { bucket: 'other' }));
  });

  it('accepts writes that add none, and more data soon after deletes', async () => {
    const outcomes = api().keys.writeAll([put('k0', 'y'.repeat(1024)), put('new', KIB + KIB), put('k1', 'small')]);
    const settled = await cluster.settle(Promise.allSettled(outcomes));
    expect(settled.map(({ status }) => status)).toEqual(['fulfilled', 'rejected', 'fulfilled']);
    for (let index = 2; index < 19; index++) await write(remove(`k${index}`));
    await cluster.pass(1500);
    for (const node of cluster.ids) await write(put(`new at ${node}`, 'v'), node);
  });
});

describe('where every node owns every partition', () => {
  beforeEach(() => start(3));

  it('the quota is not overshot, survives restarts, and can be removed', async () => {
    await configure({ quotaBytes: QUOTA });
    await fill();
    expect((await usage()).bytes).toBeLessThanOrEqual(QUOTA);
    for (const id of cluster.ids) await cluster.crash(id);
    await cluster.start();
    expect(await errorOf(write(put('new', KIB + KIB)))).toMatchObject(REJECTED);
    await configure({});
    await write(put('new', KIB + KIB));
  });

  it('an owner that was down gets its hints and repairs above the quota', async () => {
    await cluster.stop('n3');
    for (const key of ['a', 'b']) await write(put(key, KIB));
    await configure({ quotaBytes: 1 });
    await cluster.start(['n3']);
    await cluster.pass(5000);
    for (const id of ['n1', 'n2']) await cluster.stop(id);
    expect(valuesOf(await cluster.settle(api('n3').keys.get(get('b', { r: 1 }))))).toEqual([KIB]);
  });

  it('a set loses members above the quota, but gains none', async () => {
    const operate = (body: object) => {
      const operation = { type: 'set', steps: setSteps(body, (_, reason) => new Error(reason)) } as const;
      return write(put('set', '', { change: { kind: 'operate', operation } }));
    };
    await operate({ add: ['a', 'b'] });
    await configure({ quotaBytes: 1 });
    expect(await errorOf(operate({ add: ['c'] }))).toMatchObject(REJECTED);
    for (const member of ['a', 'b']) await operate({ remove: [member] });
    await cluster.pass(100);
    expect(await usage()).toMatchObject({ keys: 0, bytes: 0 });
  });
});

describe('Redis clients', () => {
  let redis: ReturnType<typeof connectRedis>;
  const send = (...words: string[]) => cluster.settle(redis(...words));
  const items = Array.from({ length: 20 }, (_, index) => `${index}${KIB}`);

  beforeEach(async () => {
    await start(5);
    await configure({ conflict: 'refuse', quotaBytes: 300_000 }, 'redis');
    redis = connectRedis(cluster, 'n1');
  });

  it('can fill the whole quota with one paged list, and then only shrink it', async () => {
    let length = 0;
    while (length < 1000 && !(await send('RPUSH', 'list', ...items)).startsWith('-OOM')) length += items.length;
    expect(length).toSatisfy((count: number) => count > 150 && count < 300);
    expect((await usage('redis')).bytes).toSatisfy((bytes: number) => bytes > 250_000 && bytes < 303_000);
    await configure({ conflict: 'refuse', quotaBytes: 1 }, 'redis');
    expect(await send('COPY', 'list', 'copy')).toMatch(/^-OOM the bucket redis has \d+ bytes/);
    const pipeline = await cluster.settle(Promise.all([redis('RPUSH', 'list', ...items), redis('LLEN', 'list')]));
    expect(pipeline).toEqual([expect.stringMatching(/^-OOM/), `:${length}\r\n`]);
    expect(await send('LTRIM', 'list', '50', '-1')).toBe('+OK\r\n');
    expect(await send('EXPIRE', 'list', '100')).toBe(':1\r\n');
    expect(await send('DBSIZE')).toBe(':1\r\n');
    expect(await send('DEL', 'list')).toBe(':1\r\n');
    await cluster.pass(15_000);
    expect(await usage('redis')).toMatchObject({ keys: 0, bytes: 0 });
  });

  it('lose no item that was taken for a client that has gone', async () => {
    await configure({ conflict: 'refuse', quotaBytes: 1 }, 'redis');
    const steps = [{ name: 'UNTAKE', command: UNTAKE, args: ['LPUSH', 'item'] }];
    const change = updateOf(steps, { version: 2, seed: 0 }, 1024);
    for (const node of cluster.ids) await write(put('queue', '', { bucket: 'redis', change }), node);
    expect(await send('LLEN', 'queue')).toBe(':5\r\n');
  });
});
