import { beforeEach, describe, expect, it, vi } from 'vitest';
import type { WriteRequest } from '../../../src/replication/coordinator/api.ts';
import { STALE_COUNTS_KEY } from '../../../src/storage/state/state-format.ts';
import { connectRedis } from '../../support/cluster-redis.ts';
import { InProcessCluster } from '../../support/in-process-cluster.ts';
import { put, remove } from '../../support/requests.ts';

let cluster: InProcessCluster;
const api = (node = 'n1') => cluster.node(node).api;
const usage = (node = 'n1') => cluster.settle(api(node).keys.usageOf('b', 2000));
const list = (after = '') => cluster.settle(api().keys.listBuckets(after, 2000));
const names = (count: number, prefix = 'k') => Array.from({ length: count }, (_, i) => `${prefix}${1000 + i}`);
const writeAll = (requests: readonly WriteRequest[]) => cluster.settle(Promise.all(api().keys.writeAll(requests)));
const fill = (count: number, more: Partial<WriteRequest> = {}) =>
  writeAll(names(count).map((key) => put(key, 'x'.repeat(1000), { w: 'all', ...more })));

async function start(nodes: number, partitions: number): Promise<void> {
  cluster = new InProcessCluster({ nodes, n: 3, partitions });
  await cluster.start();
}

describe('the counts of a bucket', () => {
  beforeEach(() => start(5, 16));

  it('are those of one replica, the same at every node, and read no key', async () => {
    await fill(50);
    await writeAll(names(10).map((key) => remove(key, { w: 'all', idempotencyKey: key })));
    const scans = cluster.ids.map((id) => vi.spyOn(cluster.store(id), 'scanOutlines'));
    const first = await usage();
    expect(first).toMatchObject({ keys: 40, accuracy: 'exact', missingPartitions: 0 });
    expect(first.bytes / 40).toSatisfy((bytes: number) => bytes > 1000 && bytes < 1100);
    for (const id of cluster.ids) expect(await usage(id)).toEqual(first);
    expect((await list()).counted?.usage).toEqual([{ bucket: 'b', keys: 40, bytes: first.bytes, accuracy: 'exact' }]);
    for (const scan of scans) expect(scan).not.toHaveBeenCalled();
  });

  it('fall to zero when the values have expired', async () => {
    await fill(20, { ttlMs: 1000 });
    await cluster.pass(3000);
    expect(await usage()).toMatchObject({ keys: 0, bytes: 0, accuracy: 'exact' });
    expect((await list()).others).toEqual([]);
  });

  it('stay exact while one node hangs, and say when owners are missing', async () => {
    await fill(50);
    cluster.pause('n2');
    expect(await usage()).toMatchObject({ keys: 50, accuracy: 'exact' });
    cluster.pause('n3');
    cluster.pause('n4');
    cluster.pause('n5');
    const foreign = api()
      .ring()
      .partitions.filter(({ owners }) => !owners.some((id) => id === 'n1'));
    expect(await usage()).toMatchObject({ accuracy: 'partial', missingPartitions: foreign.length });
    expect((await list()).isComplete).toBe(false);
  });
});

describe('with three nodes', () => {
  beforeEach(() => start(3, 64));

  it('an owner that has missed writes makes the counts approximate, but not lower', async () => {
    for (const other of ['n1', 'n2']) cluster.cut('n3', other);
    await fill(20, { w: 2, sloppy: false });
    expect(await usage('n3')).toMatchObject({ keys: 0, accuracy: 'approximate' });
    cluster.mend('n3', 'n2');
    await cluster.until(() => api('n3').cluster().members[1]?.seenAs === 'up', 'n2 is up');
    expect((await usage('n3')).keys).toBe(20);
  });

  it('a bucket that has lost its properties is among the others', async () => {
    await cluster.settle(api().putBucket('b', { conflict: 'lww' }, 2000));
    await fill(1);
    await cluster.settle(api().putBucket('b', {}, 2000));
    expect((await list()).others).toEqual(['b']);
  });

  it('a bucket is named while it is being deleted, and has no counts afterwards', async () => {
    await fill(20);
    await cluster.stop('n3');
    await cluster.settle(api().deleteBucket('b', 2000));
    expect(api().deletingBuckets()).toEqual(['b']);
    await cluster.start(['n3']);
    await cluster.until(() => api().deletingBuckets().length === 0, 'the deletion has ended');
    expect(await usage('n3')).toMatchObject({ keys: 0, bytes: 0, accuracy: 'exact' });
  });

  it('folders without counts are counted in the background', async () => {
    await fill(20);
    for (const id of cluster.ids) await cluster.stop(id);
    for (const id of cluster.ids) cluster.disk(id).state.spoil(STALE_COUNTS_KEY, undefined);
    await cluster.start();
    await cluster.pass(3000);
    expect(await usage()).toMatchObject({ keys: 20, accuracy: 'exact' });
  });

  it('a page has 1000 buckets with keys, and those with properties among them', async () => {
    const buckets = names(1100, 'b');
    await writeAll(buckets.map((bucket) => put('k', 'v', { bucket, w: 'all' })));
    for (const bucket of ['a', 'z']) await cluster.settle(api().putBucket(bucket, { r: 1 }, 2000));
    const first = await list();
    expect(first).toMatchObject({ others: buckets.slice(0, 1000), isComplete: false, counted: { next: 'b1999' } });
    const second = await list('b1999');
    expect(second).toMatchObject({ others: buckets.slice(1000), isComplete: true, counted: { next: undefined } });
    const all = [first, second].flatMap(({ counted }) => counted?.usage ?? []);
    expect(all.map(({ bucket, keys }) => [bucket, keys])).toEqual([
      ['a', 0],
      ...buckets.map((one) => [one, 1]),
      ['z', 0],
    ]);
  });

  it('buckets of one partition are listed although they take several replies', async () => {
    const keyIn = (bucket: string) => names(2000).find((key) => api().ringOf(bucket, key).partition === 0) ?? '';
    const buckets = names(300, 'b');
    await writeAll(buckets.map((bucket) => put(keyIn(bucket), 'v', { bucket, w: 'all' })));
    expect(await list()).toMatchObject({ others: buckets, isComplete: true });
  });
});

describe('DBSIZE', () => {
  let redis: ReturnType<typeof connectRedis>;
  const send = (...words: string[]) => cluster.settle(redis(...words));
  const listings = () => vi.spyOn(api().keys, 'list');

  beforeEach(async () => {
    await start(3, 8);
    redis = connectRedis(cluster, 'n1');
    await send('SET', 'first', 'v');
    await cluster.pass(2000);
  });

  it('includes the write before it, and lists nothing', async () => {
    const listed = listings();
    for (const [index, key] of names(20).entries()) {
      await send('SET', key, 'v');
      expect(await send('DBSIZE')).toBe(`:${index + 2}\r\n`);
    }
    await send('DEL', 'first');
    expect(await send('INFO', 'keyspace')).toContain('db0:keys=20,');
    expect(listed).not.toHaveBeenCalled();
  });

  it('is shared by plain INFO commands for a second', async () => {
    const counts = vi.spyOn(api().keys, 'usageOf');
    for (let i = 0; i < 10; i++) expect(await send('INFO')).toContain('db0:keys=1,');
    expect(counts).toHaveBeenCalledOnce();
    await send('SET', 'second', 'v');
    await cluster.pass(1000);
    expect(await send('INFO')).toContain('db0:keys=2,');
  });

  it('does not delay a plain INFO while the other nodes hang', async () => {
    await send('INFO');
    await cluster.pass(1000);
    for (const id of ['n2', 'n3']) cluster.pause(id);
    const replies: string[] = [];
    for (const [i, withinMs] of [101, 1].entries()) {
      void redis('INFO').then((reply) => replies.push(reply));
      await cluster.pass(withinMs);
      expect(replies[i]).toContain('db0:keys=1,');
      await cluster.pass(1000);
    }
  });

  it('leaves out keys from the moment they expire, and lists nothing', async () => {
    const listed = listings();
    await send('SET', 'later', 'v', 'EX', '1000');
    for (const key of names(5)) {
      await send('SET', key, 'v', 'PX', '50');
      expect(await send('DBSIZE')).toBe(':3\r\n');
      await cluster.pass(60);
      expect(await send('DBSIZE')).toBe(':2\r\n');
    }
    expect(listed).not.toHaveBeenCalled();
  });

  it('lists the partitions whose owners differ', async () => {
    for (const other of ['n2', 'n3']) cluster.cut('n1', other);
    await cluster.settle(connectRedis(cluster, 'n2')('SET', 'missed', 'v'));
    cluster.mend('n1', 'n2');
    await cluster.until(() => api().cluster().members[1]?.seenAs === 'up', 'n2 is up');
    expect(await send('DBSIZE')).toBe(':2\r\n');
  });

  it('fails without a majority', async () => {
    for (const id of ['n2', 'n3']) await cluster.crash(id);
    expect(await send('DBSIZE')).toMatch(/^-TRYAGAIN/);
  });
});
