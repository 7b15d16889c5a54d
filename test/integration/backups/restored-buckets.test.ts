/** Backups that differ in more than their writes: in the versions that were accepted, or in their buckets. */

import { pack, unpack } from 'msgpackr';
import { describe, expect, it } from 'vitest';
import { decodeContainer } from '../../../src/core/causality/container.ts';
import { ENDED_DELETIONS_MAX } from '../../../src/core/cluster/bucket-deletion.ts';
import type { BucketProperties } from '../../../src/core/cluster/bucket-properties.ts';
import { partition } from '../../../src/core/ids.ts';
import { decodeMetadata, encodeMetadata } from '../../../src/features/backups/backup-stream.ts';
import { restoredCluster } from '../../../src/features/backups/restored-cluster.ts';
import { systemRandom } from '../../../src/platform/system/system-random.ts';
import type { WriteRequest } from '../../../src/replication/coordinator/api.ts';
import { backupOf, restoreFolders, restoreTo, type TakenBackup } from '../../support/backups.ts';
import { connectRedis } from '../../support/cluster-redis.ts';
import { InProcessCluster, type InProcessOptions } from '../../support/in-process-cluster.ts';
import { requestMethod } from '../../support/messages.ts';
import { METHOD } from '../../support/methods.ts';
import { errorOf, get, put, remove, valuesOf } from '../../support/requests.ts';

const PARTITIONS = 4;
const KEYS = Array.from({ length: 16 }, (_, i) => `k${i}`);

let cluster: InProcessCluster;
const api = (id = 'n1') => cluster.node(id).api;
const write = (request: WriteRequest, id = 'n1') => cluster.settle(api(id).keys.write(request));
const putAll = (value: string, more: Partial<WriteRequest> = { w: 'all' }, id = 'n1') =>
  cluster.settle(Promise.all(KEYS.map((key) => api(id).keys.write(put(key, value, more)))));
const readAll = async (bucket = 'b') =>
  (await cluster.settle(Promise.all(KEYS.map((key) => api().keys.get(get(key, { bucket, r: 'all' })))))).flatMap(
    valuesOf,
  );
const each = (value: string) => KEYS.map(() => value);
const deleteBucket = (bucket = 'b') => cluster.settle(api().deleteBucket(bucket, 20_000));
const hintCount = () => cluster.ids.reduce((sum, id) => sum + cluster.node(id).hints.count, 0);

async function start(options: InProcessOptions = {}): Promise<void> {
  cluster = new InProcessCluster({ partitions: PARTITIONS, ...options });
  await cluster.start();
}

async function putBucket(properties: BucketProperties, bucket = 'b'): Promise<void> {
  await cluster.settle(api().putBucket(bucket, properties, 5000));
  await cluster.pass(20);
}

async function backups(...ids: readonly string[]): Promise<readonly TakenBackup[]> {
  const taken: TakenBackup[] = [];
  for (const id of ids) taken.push(await backupOf(cluster, id));
  return taken;
}

async function restore(taken: readonly TakenBackup[], partitions?: number): Promise<void> {
  const nowMs = cluster.clock.monotonicMs();
  cluster = new InProcessCluster({ nodes: cluster.ids.length, partitions: partitions ?? PARTITIONS });
  cluster.clock.advance(nowMs);
  await restoreFolders(cluster, taken, partitions);
  await cluster.start();
  await cluster.pass(3000);
}

const storedVersions = (id: string) =>
  Array.from({ length: PARTITIONS }, (_, index) => cluster.store(id).scan(partition(index), undefined, 1000))
    .flat()
    .flatMap(({ object }) => (object === undefined ? [] : decodeContainer(object).siblings));

describe('backups from both sides of a split', () => {
  async function split(conflict: 'refuse' | 'lww' | 'siblings'): Promise<void> {
    await start();
    await putBucket({ conflict });
    await putAll('first');
    for (const id of ['n2', 'n3']) cluster.cut('n1', id);
  }

  it.each(['n1 n2 n3', 'n3 n2 n1'])('keep only the version with the highest ballot (%s)', async (order) => {
    await split('refuse');
    await errorOf(putAll('failed', { timeoutMs: 300 }));
    await cluster.pass(4000);
    await putAll('acknowledged', {}, 'n2');
    await restore(await backups(...order.split(' ')));
    expect(storedVersions('n1')).toHaveLength(KEYS.length);
    expect(await readAll()).toEqual(each('acknowledged'));
  });

  it('keep a value that only one side has touched', async () => {
    await start();
    await putAll('session', { w: 'all', ttlMs: 8000 });
    await putAll('', { w: 'all', change: { kind: 'touch' }, ttlMs: 8000 });
    for (const id of ['n2', 'n3']) cluster.cut('n1', id);
    await putAll('', { change: { kind: 'touch' }, ttlMs: 3_600_000 }, 'n2');
    await cluster.pass(10_000);
    await restore(await backups('n1', 'n2', 'n3'));
    expect(await readAll()).toEqual(each('session'));
  });

  it('count the increments of both sides once', async () => {
    const steps = [{ kind: 'increment', field: '', by: 1 }] as const;
    const increment = put('c', '', { change: { kind: 'operate', operation: { type: 'counter', steps } }, w: 1 });
    await split('lww');
    await cluster.pass(4000);
    for (const id of ['n1', 'n1', 'n2', 'n3']) await write(increment, id);
    await restore(await backups('n2', 'n1', 'n3'));
    expect(valuesOf(await cluster.settle(api().keys.get(get('c'))))).toEqual(['4']);
  });

  it('keep one of two puts that raced', async () => {
    await start();
    const reachOthers: readonly (number | undefined)[] = [METHOD.replicate, METHOD.store, METHOD.missing, METHOD.sync];
    cluster.loses = (_from, _to, message) => reachOthers.includes(requestMethod(message));
    await cluster.settle(Promise.all(['n1', 'n2'].map((id) => api(id).keys.write(put('k0', id, { w: 1 })))));
    expect(storedVersions('n1')).not.toEqual(storedVersions('n2'));
    await restore(await backups('n1', 'n2', 'n3'));
    expect(await readAll()).toHaveLength(1);
    for (const id of cluster.ids) expect(storedVersions(id)).toHaveLength(1);
  });

  it.each([
    ['lww', ['later']],
    ['siblings', ['earlier', 'later']],
  ] as const)('resolve concurrent writes as their bucket does (%s)', async (conflict, expected) => {
    await split(conflict);
    await cluster.pass(4000);
    await putAll('earlier', { w: 1 });
    await putAll('later', {}, 'n2');
    await restore(await backups('n1', 'n2', 'n3'));
    expect(await readAll()).toEqual(KEYS.flatMap(() => expected));
  });
});

it('a collection keeps its pages if a later backup has their deletion, but not the write that freed them', async () => {
  const redis = (...command: [string, ...string[]]) => cluster.settle(connectRedis(cluster, 'n1')(...command));
  const members = Array.from({ length: 100 }, (_, i) => String(i).padEnd(1000));
  await start();
  await redis('SADD', 'kept', 'first');
  await redis('SADD', 'deleted', ...members);
  const early = await backups('n2');
  await redis('DEL', 'deleted');
  const withHeads: readonly unknown[] = [METHOD.agree, METHOD.accept, METHOD.acceptAll, METHOD.missing, METHOD.compare];
  await cluster.pass(100);
  cluster.loses = (from, to, message) => (from === 'n3' || to === 'n3') && withHeads.includes(requestMethod(message));
  await redis('SADD', 'kept', ...members);
  const expected = await redis('SMEMBERS', 'kept');
  const complete = await backups('n1');
  await redis('DEL', 'kept');
  await cluster.until(() => storedVersions('n3').length <= 2, 'the pages to be swept');
  await restore([...early, ...complete, ...(await backups('n3'))]);
  expect(await redis('SMEMBERS', 'kept')).toEqual(expected);
  await redis('DEL', 'kept');
  await cluster.until(() => storedVersions('n3').length <= 2, 'the pages of both keys to be swept');
});

describe('a restored cluster has nothing of a deleted bucket', () => {
  it.each([
    ['siblings', 'refuse', PARTITIONS],
    ['refuse', 'lww', PARTITIONS],
    ['refuse', 'refuse', PARTITIONS],
    ['siblings', 'siblings', 2 * PARTITIONS],
  ] as const)('in its successor (%s, then %s, %i partitions)', async (before, after, partitions) => {
    await start({ nodes: 4 });
    await putBucket({ conflict: before });
    await putAll('old');
    await putAll('other', { bucket: 'bb' });
    const early = await backups('n1', 'n2', 'n3');
    await deleteBucket();
    await putBucket({ conflict: after });
    await putAll('new');
    const saved = KEYS.filter((key) =>
      api()
        .ringOf('b', key)
        .owners.some((id) => id === 'n4'),
    );
    await restore([...(await backups('n4')), ...early], partitions);
    expect(await readAll()).toEqual(saved.map(() => 'new'));
    expect(await readAll('bb')).toEqual(each('other'));
  });

  it('in pages', async () => {
    await start({ nodes: 4 });
    const members = Array.from({ length: 100 }, (_, i) => String(i).padEnd(1000));
    for (const key of KEYS) await cluster.settle(connectRedis(cluster, 'n1')('SADD', key, ...members));
    expect(storedVersions('n1').length).toBeGreaterThan(KEYS.length);
    const early = await backups('n1', 'n2', 'n3');
    await deleteBucket('redis');
    await restore([...early, ...(await backups('n4'))]);
    expect(cluster.ids.flatMap(storedVersions)).toHaveLength(0);
  });

  it.each(['siblings', 'refuse'] as const)('in hints (then %s)', async (conflict) => {
    await start({ nodes: 4, n: 1, sloppy: true });
    await cluster.stop('n2');
    await cluster.pass(3000);
    await putAll('old', {});
    const early = await backups('n1', 'n3', 'n4');
    const holder = early.filter(({ identity }) => cluster.node(identity.node).hints.count > 0);
    const other = early.find((one) => !holder.includes(one))?.identity.node ?? '';
    expect(holder).toHaveLength(1);
    await cluster.start(['n2']);
    await deleteBucket();
    await putBucket({ conflict });
    await restore([...holder, ...(await backups(other))]);
    await cluster.until(() => hintCount() === 0, 'hints to be delivered');
    expect(await readAll()).toEqual([]);
  });

  it('if the deletion was still running', async () => {
    await start({ nodes: 4 });
    await putAll('old');
    const early = await backups('n2', 'n3', 'n4');
    await cluster.stop('n4');
    expect(await deleteBucket()).toEqual(['n4']);
    await restore([...early, ...(await backups('n1'))]);
    expect(await readAll()).toEqual([]);
  });

  it('if it was deleted during a backup', async () => {
    await start();
    await putAll('old');
    const taken = await backupOf(cluster, 'n1', async (objects) => {
      if (objects < KEYS.length / 2 || api().buckets().length > 0) return;
      await api().deleteBucket('b', 5000);
      await api().putBucket('b', { conflict: 'siblings' }, 5000);
      for (const key of KEYS) await api().keys.write(put(key, 'new', { w: 'all' }));
    });
    await restore([taken]);
    expect(new Set(await readAll())).toEqual(new Set(['new']));
  });
});

it('a bucket that was emptied and made linearizable between backups has no earlier values', async () => {
  await start({ nodes: 4 });
  await putAll('old');
  const early = await backups('n1', 'n2', 'n3');
  for (const key of KEYS) await write(remove(key, { w: 'all' }));
  await cluster.pass(20_000);
  await putBucket({ conflict: 'refuse' });
  await restore([...early, ...(await backups('n4'))]);
  expect(cluster.ids.flatMap(storedVersions)).toHaveLength(0);
});

it('a backup that is older than all remembered deletions is named, and keeps its keys', async () => {
  await start({ nodes: 4 });
  await putAll('kept');
  const early = await backups('n1');
  const others = await backups('n2', 'n3');
  for (let i = 0; i <= ENDED_DELETIONS_MAX; i++) {
    await putBucket({ ttl: '1d' }, 'brief');
    await deleteBucket('brief');
  }
  const late = await backups('n4');
  expect(restoredCluster([...early, ...late], systemRandom()).outdated).toEqual(['n1']);
  await restore([...early, ...others, ...late]);
  expect(await readAll()).toEqual(each('kept'));
});

describe('a restore warns if a bucket was deleted, and a backup cannot tell whether its keys are older', () => {
  const warnedOf = (...taken: readonly TakenBackup[]) => restoredCluster(taken, systemRandom()).outdated;

  it('because its node had not rejoined the cluster', async () => {
    await start();
    await putAll('old');
    await cluster.stop('n1');
    await cluster.launch('n1');
    // It hears nothing more once it knows the cluster state, so it gets no incarnation.
    cluster.loses = (_from, to) => to === 'n1' && cluster.node('n1').membership.view !== undefined;
    await cluster.until(() => cluster.node('n1').membership.view !== undefined, 'the cluster state');
    const early = await backupOf(cluster, 'n1');
    cluster.loses = () => false;
    await cluster.until(() => api().notReady() === undefined, 'n1 to serve');
    expect(warnedOf(early, ...(await backups('n2')))).toEqual([]);
    await deleteBucket();
    expect(warnedOf(early, ...(await backups('n2')))).toEqual(['n1']);
    await cluster.crash('n1');
    await restoreTo(cluster, early);
    await cluster.start(['n1']);
    expect(cluster.log).toContainEqual(expect.stringContaining('n1 warn the restored backup may bring back keys'));
  });

  it('because release 0.6.0 has made it', async () => {
    const withoutEpochs = (backup: TakenBackup): TakenBackup => {
      const { copiedIn: _, ...older } = unpack(encodeMetadata(backup.metadata));
      return { ...backup, metadata: decodeMetadata(pack(older)) };
    };
    await start();
    await putAll('old');
    const early = await backups('n1');
    await deleteBucket();
    expect(warnedOf(...[...early, ...(await backups('n2'))].map(withoutEpochs))).toEqual(['n2']);
  });
});

it('a restored node drops a deleted bucket, even if no other owner knows its keys', async () => {
  await start({ n: 1 });
  await putAll('old');
  await putAll('other', { bucket: 'bb' });
  const taken = await backupOf(cluster, 'n2');
  await deleteBucket();
  await cluster.crash('n2');
  await restoreTo(cluster, taken);
  await cluster.start(['n2']);
  await cluster.pass(1000);
  expect([await readAll(), await readAll('bb')]).toEqual([[], each('other')]);
  await putAll('new');
  await cluster.crash('n2');
  await cluster.start(['n2']);
  await cluster.pass(1000);
  expect(await readAll()).toEqual(each('new'));
});
