/** Records with a valid checksum that no running node stores, such as those of a folder that 0.6.0 has restored. */
import { beforeEach, expect, it } from 'vitest';
import { decodeContainer, encodeContainer } from '../../../src/core/causality/container.ts';
import { dotOf } from '../../../src/core/causality/dot.ts';
import { EMPTY_DOTS } from '../../../src/core/causality/dot-set.ts';
import { objectKey, partition } from '../../../src/core/ids.ts';
import type { WriteRequest } from '../../../src/replication/coordinator/api.ts';
import { connectRedis } from '../../support/cluster-redis.ts';
import { InProcessCluster } from '../../support/in-process-cluster.ts';
import { get, put, remove, valuesOf } from '../../support/requests.ts';

const PARTITION = partition(0);
const INCREMENT: Partial<WriteRequest> = {
  change: { kind: 'operate', operation: { type: 'counter', steps: [{ kind: 'increment', field: '', by: 1 }] } },
};

let cluster: InProcessCluster;
let counter: number;
const keys = (id = 'n1') => cluster.node(id).api.keys;
const read = async (bucket: string, key: string) => valuesOf(await cluster.settle(keys().get(get(key, { bucket }))));
const list = (bucket: string) => keys().list({ bucket, limit: 1000, values: true, timeoutMs: 2000 });

beforeEach(async () => {
  cluster = new InProcessCluster({ partitions: 1 });
  counter = 0;
  await cluster.start();
  await cluster.settle(cluster.node('n1').api.putBucket('redis', { conflict: 'refuse' }, 2000));
  await cluster.settle(cluster.node('n1').api.putBucket('lww', { conflict: 'lww' }, 2000));
  await cluster.pass(50);
});

function storedVersions(bucket: string, key: string): readonly Uint8Array[] {
  const stored = cluster.store('n1').read(PARTITION, objectKey(bucket, key));
  return stored === undefined ? [] : decodeContainer(stored).siblings.map(({ version }) => Uint8Array.from(version));
}

async function written(bucket: string, key: string, more: Partial<WriteRequest> = {}): Promise<readonly Uint8Array[]> {
  await cluster.settle(keys().write(put(key, key, { bucket, w: 'all', ...more })));
  return storedVersions(bucket, key);
}

/** Changes the stores directly, so the nodes must be restarted. */
function plant(
  bucket: string,
  key: string,
  versions: readonly Uint8Array[],
  ids: readonly string[] = cluster.ids,
): void {
  const siblings = versions.map((version) => ({ dot: dotOf(9, 1, ++counter), version }));
  const dots = siblings.map(({ dot }) => dot);
  for (const id of ids)
    cluster
      .store(id)
      .apply(PARTITION, objectKey(bucket, key), encodeContainer({ siblings, context: EMPTY_DOTS }), dots);
}

async function restart(): Promise<void> {
  for (const id of cluster.ids) await cluster.stop(id);
  await cluster.start();
  await cluster.pass(3000);
}

it('of two linearizable versions, that with the higher ballot counts', async () => {
  plant('redis', 'k', [...(await written('redis', 'failed')), ...(await written('redis', 'acknowledged'))]);
  await restart();
  expect(await read('redis', 'k')).toEqual(['acknowledged']);
  expect(await written('redis', 'k')).toHaveLength(1);
});

it('the values of an earlier bucket are removed from a linearizable one', async () => {
  plant('redis', 'value', await written('b', 'value'));
  plant('redis', 'counter', await written('b', 'counter', INCREMENT));
  await restart();
  expect(await cluster.settle(keys().countKeys('redis', 2000))).toMatchObject({ keys: 0 });
  for (const key of ['value', 'counter']) {
    expect(storedVersions('redis', key)).toEqual([]);
    await written('redis', key, { condition: { kind: 'absent' } });
    expect(await read('redis', key)).toEqual([key]);
  }
});

it.each(['b', 'lww'])('a linearizable version in an eventual bucket can be overwritten (%s)', async (bucket) => {
  plant(bucket, 'k', await written('redis', 'old'));
  await restart();
  await written(bucket, 'k');
  expect(await read(bucket, 'k')).toEqual(['k']);
});

it.each([
  ['all owners', ['n1', 'n2', 'n3']],
  ['one owner', ['n1']],
])(
  'no version ends a node, whatever its kind, its bucket and its length (on %s)',
  { timeout: 120_000 },
  async (_, ids) => {
    const members = Array.from({ length: 100 }, (_, i) => String(i).padEnd(1000));
    await cluster.settle(connectRedis(cluster, 'n1')('SADD', 'paged', ...members));
    const expiring = { ttlMs: 8000, idempotencyKey: 'once' };
    const samples = [
      ...storedVersions('redis', 'paged'),
      ...(await written('redis', 'value', expiring)),
      ...(await written('b', 'value', expiring)),
      ...(await written('b', 'counter', { ...INCREMENT, ...expiring })),
    ];
    const records = samples.flatMap((one) =>
      [1, 5, one.length - 8, one.length - 1, one.length].map((end) => [one.subarray(0, end)]),
    );
    const requests: readonly ((bucket: string, key: string) => Promise<unknown>)[] = [
      (bucket, key) => keys('n2').get(get(key, { bucket, r: 'all' })),
      (bucket, key) => keys().get(get(key, { bucket })),
      (bucket, key) => keys().write(put(key, 'new', { bucket })),
      (bucket, key) => keys('n3').write(put(key, '', { bucket, ...INCREMENT })),
      (bucket, key) => keys().write(put(key, '', { bucket, change: { kind: 'touch' }, ttlMs: 1000 })),
      (bucket, key) => keys('n2').write(remove(key, { bucket })),
    ];
    const buckets = ['b', 'lww', 'redis'];
    const uses = buckets.flatMap((bucket) =>
      [...records, samples].flatMap((versions) =>
        requests.map((request) => {
          const key = `k${counter}`;
          plant(bucket, key, versions, ids);
          return () => request(bucket, key);
        }),
      ),
    );
    await restart();
    await cluster.settle(Promise.allSettled([...buckets.map(list), ...uses.map((use) => use())]));
    await cluster.pass(15_000);
    expect([...cluster.fatal]).toEqual([]);
    for (const bucket of buckets) {
      await written(bucket, 'other');
      expect(await read(bucket, 'other')).toEqual(['other']);
      expect(await cluster.settle(cluster.node('n1').api.deleteBucket(bucket, 30_000))).toEqual([]);
    }
  },
);
