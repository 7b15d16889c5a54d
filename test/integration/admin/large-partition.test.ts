import { expect, it } from 'vitest';
import { largePartitionLines } from '../../../src/cli/admin/status-command.ts';
import { InProcessCluster } from '../../support/in-process-cluster.ts';
import { put } from '../../support/requests.ts';

const BUCKET = 'messages~room';
const MIB = 'x'.repeat(1024 ** 2);

let cluster: InProcessCluster;
const api = (id = 'n1') => cluster.node(id).api;
const warnings = async (id = 'n1') => largePartitionLines((await cluster.settle(api(id).nodes())).nodes);

async function write(bucket: string, count: number, keyOf: (index: number) => string, value = MIB): Promise<void> {
  for (let index = 0; index < count; index++)
    await cluster.settle(api().keys.write(put(keyOf(index), value, { bucket, w: 'all' })));
}

/** Keys that share a partition without sharing a partition key. */
function collidingKeys(bucket: string, count: number): readonly string[] {
  const keys = Array.from({ length: 40 * count }, (_, index) => `k${index}`);
  return keys.filter((key) => api().ringOf(bucket, key).partition === 0).slice(0, count);
}

async function start(nodes: number, n: number, partitions: number): Promise<void> {
  cluster = new InProcessCluster({ nodes, n, partitions });
  await cluster.start();
}

it('warns of a large partition at every node, from 64 MiB on, and calls the cluster healthy', async () => {
  await start(5, 3, 16);
  await write('carts', 200, String, 'x'.repeat(1000));
  await write(BUCKET, 63, (index) => `room-7/${index}`);
  expect(await warnings()).toEqual([]);

  await write(BUCKET, 1, () => 'room-7/last');
  const { partition, owners } = api().ringOf(BUCKET, 'room-7/');
  for (const id of cluster.ids) {
    expect(await warnings(id)).toEqual([
      expect.stringMatching(
        `^warning: partition ${partition} on ${owners.join(', ')} has 64MiB, a typical one 1\\dKiB$`,
      ),
      expect.stringContaining(`GET /v1/kv/${BUCKET}?partition=${partition}`),
    ]);
    expect(api(id).health()).toMatchObject({ status: 'ok', summary: 'All is well.' });
    expect(api(id).notReady()).toBeUndefined();
  }

  await cluster.crash(owners[0] ?? '');
  expect(await warnings(cluster.ids.find((id) => !owners.some((owner) => owner === id)))).toHaveLength(2);
});

it('does not warn if the other partitions have more than a tenth of its size', async () => {
  await start(1, 1, 8);
  await write(BUCKET, 64, (index) => `room-7/${index}`);
  expect(await warnings()).toHaveLength(2);
  await write(BUCKET, 80, (index) => `other-${index}/1`);
  expect(await warnings()).toEqual([]);
});

it('does not warn of an ordinary bucket, which has no partition key to split', async () => {
  await start(1, 1, 8);
  const keys = collidingKeys('files', 64);
  await write('files', 64, (index) => keys[index] ?? '');
  expect(await warnings()).toEqual([]);
});
