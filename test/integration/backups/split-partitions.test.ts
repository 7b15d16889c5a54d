import { beforeEach, describe, expect, it } from 'vitest';
import type { Operation } from '../../../src/core/crdt/operation.ts';
import { objectKey, partition } from '../../../src/core/ids.ts';
import { withPageKeys } from '../../../src/core/pages/page-keys.ts';
import { partitioner } from '../../../src/core/ring/partitioner.ts';
import { restoredCluster } from '../../../src/features/backups/restored-cluster.ts';
import { loadHashes } from '../../../src/platform/system/hash.ts';
import { systemRandom } from '../../../src/platform/system/system-random.ts';
import type { GetResult, WriteRequest } from '../../../src/replication/coordinator/api.ts';
import { backupOf, restoreFolders, type TakenBackup } from '../../support/backups.ts';
import { add, increment, remove as removal } from '../../support/crdts.ts';
import { InProcessCluster } from '../../support/in-process-cluster.ts';
import { errorOf, get, put, remove } from '../../support/requests.ts';
import { seededRandom } from '../../support/rpc-ports.ts';
import { times } from '../../support/times.ts';

const PARTITIONS = 2;
const BUCKETS = ['siblings', 'last', 'agreed', 'sets', 'counters'] as const;
const KEYS = Array.from({ length: 12 }, (_, i) => `key-${i}`);
const places = BUCKETS.flatMap((bucket) => KEYS.map((key) => ({ bucket, key })));

let cluster: InProcessCluster;
let drill: InProcessCluster;
const read = (of: InProcessCluster, parsed: { readonly bucket: string; readonly key: string }, r: 1 | 'all' = 'all') =>
  // An owner that started without a backup does not count towards quorums at first.
  of.settle(of.node('n2').api.keys.get(get(parsed.key, parsed.bucket === 'agreed' ? parsed : { ...parsed, r })));
const write = (of: InProcessCluster, request: WriteRequest, node = 'n1') =>
  of.settle(of.node(node).api.keys.write(request));
/** All that a client sees, except what is signed for one cluster. */
const shown = ({ siblings }: GetResult) =>
  siblings.map((one) => ({ ...one, value: Buffer.from(one.value).toString() }));

/** Waits until owners that started without a backup have fetched everything, and count towards quorums again. */
async function whole(): Promise<void> {
  await drill.until(
    () => drill.ids.every((id) => drill.node(id).membership.servingState.mayCoordinate),
    'all to be whole',
  );
  await drill.pass(10_000);
}

async function create(): Promise<void> {
  cluster = new InProcessCluster({ partitions: PARTITIONS });
  await cluster.start();
  const settings = { last: { conflict: 'lww' }, agreed: { conflict: 'refuse' } } as const;
  for (const [bucket, one] of Object.entries(settings))
    await cluster.settle(cluster.node('n1').api.putBucket(bucket, one, 5000));
  await cluster.pass(100);
}

function drawn(next: () => number, bucket: (typeof BUCKETS)[number]): WriteRequest {
  const key = KEYS[Math.floor(next() * KEYS.length)] ?? '';
  const value = String(Math.floor(next() * 1e9));
  const operate = (operation: Operation): WriteRequest => ({
    ...put(key, '', { bucket }),
    change: { kind: 'operate', operation },
  });
  if (bucket === 'counters') return operate({ type: 'counter', steps: [increment(Math.ceil(next() * 9))] });
  if (bucket === 'sets')
    return operate({ type: 'set', steps: [next() < 0.7 ? add(value.slice(0, 1)) : removal(value.slice(0, 1))] });
  if (next() < 0.25) return remove(key, { bucket });
  const more = next() < 0.2 ? { ttlMs: 3_600_000 } : {};
  return put(key, value, { bucket, ...more });
}

describe('a cluster that is restored with more partitions', () => {
  beforeEach(create);

  it.each(Array.from({ length: times({ all: 6, long: 30 }) }, (_, seed) => seed))(
    'shows the same of every key, and takes writes to it (seed %i)',
    async (seed) => {
      const random = seededRandom(seed);
      const next = () => random.next();
      const partitions = PARTITIONS * 2 ** Math.ceil(next() * 6);
      const taken: TakenBackup[] = [];
      for (const id of ['n1', 'n2', 'n3']) {
        for (let i = 0; i < 60; i++) {
          const bucket = BUCKETS[Math.floor(next() * BUCKETS.length)] ?? 'last';
          const request = { ...drawn(next, bucket), idempotencyKey: `${id}-${i}` };
          // Concurrent writes on both sides of a partition leave siblings.
          const isApart = bucket === 'siblings' && next() < 0.5;
          if (isApart) cluster.cut('n1', 'n2');
          await write(cluster, request, next() < 0.5 ? 'n1' : 'n2');
          if (isApart) await write(cluster, put(request.key, 'apart', { bucket }), 'n2');
          if (!isApart) continue;
          cluster.mend('n1', 'n2');
          await cluster.pass(1000);
        }
        await cluster.pass(6000);
        if (id !== 'n3' || next() < 0.5) taken.push(await backupOf(cluster, id));
      }
      const last = await backupOf(cluster, 'n1');
      const backups = [last, ...taken.slice(1)];
      const before = await Promise.all(places.map(async (parsed) => shown(await read(cluster, parsed))));

      drill = new InProcessCluster({ partitions, beside: cluster });
      await restoreFolders(drill, backups, partitions);
      await drill.start();
      expect(drill.node('n3').api.ring().partitions).toHaveLength(partitions);
      await drill.until(
        () => drill.ids.every((id) => drill.node(id).membership.servingState.mayCoordinate),
        'all to be whole',
      );
      for (const [i, parsed] of places.entries())
        expect([parsed, shown(await read(drill, parsed))]).toEqual([parsed, before[i]]);

      for (const parsed of places) {
        const { context } = await read(drill, parsed);
        const how = parsed.bucket === 'agreed' ? {} : { context, w: 'all' as const };
        await write(drill, remove(parsed.key, { ...parsed, ...how }), 'n3');
        expect([parsed, shown(await read(drill, parsed, 1))]).toEqual([parsed, []]);
      }
    },
  );

  it('knows the versions and writes that programs remember, and refuses their contexts', async () => {
    const create = put('lock', 'mine', { bucket: 'agreed', idempotencyKey: 'once', condition: { kind: 'absent' } });
    const first = await write(cluster, create);
    const ordinary = await write(cluster, put('k', 'v', { bucket: 'siblings' }));
    const taken = [await backupOf(cluster, 'n1')];
    drill = new InProcessCluster({ partitions: 64, beside: cluster });
    await restoreFolders(drill, taken, 64);
    await drill.start();
    await whole();
    expect((await write(drill, create, 'n3')).written).toEqual(first.written);
    const late = put('k', 'late', { bucket: 'siblings', context: ordinary.context });
    expect((await errorOf(write(drill, late))).code).toBe('bad-context');
  });

  it('has each key in its partition alone, also those of writes that were kept for a node that was away', async () => {
    await cluster.crash('n3');
    for (const key of KEYS) await write(cluster, put(key, 'kept', { bucket: 'siblings' }));
    await cluster.pass(3000);
    const taken = [await backupOf(cluster, 'n1'), await backupOf(cluster, 'n2')];
    expect(cluster.node('n1').hints.isEmpty && cluster.node('n2').hints.isEmpty).toBe(false);
    drill = new InProcessCluster({ partitions: 64, beside: cluster });
    await restoreFolders(drill, taken, 64);
    await drill.start();
    await whole();
    await drill.until(() => drill.ids.every((id) => drill.node(id).hints.isEmpty), 'what was kept to be delivered');
    const { hash64 } = await loadHashes();
    const partitionOf = withPageKeys(partitioner(64, hash64));
    const expected = KEYS.map((key) => objectKey('siblings', key));
    for (const id of drill.ids) {
      const found = Array.from({ length: 64 }, (_, index) => {
        const keys = drill
          .store(id)
          .scan(partition(index), undefined, 100)
          .map(({ key }) => key);
        expect(keys.map(partitionOf)).toEqual(keys.map(() => index));
        return keys;
      });
      expect(found.flat().sort()).toEqual(expected.sort());
    }
  });

  it('never gets fewer, or a number that is no power of two', async () => {
    const taken = [await backupOf(cluster, 'n1')];
    for (const wanted of [1, 3, 2 ** 17])
      expect(() => restoredCluster(taken, systemRandom(), { partitions: wanted })).toThrow(
        /had 2 partitions: expected a power of two/,
      );
  });
});
