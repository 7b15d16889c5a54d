/** Writes with full disks: those that add data are refused and have no effect, deletes and reads continue. */
import { beforeEach, describe, expect, it } from 'vitest';
import type { WriteRequest, WriteResult } from '../../../src/replication/coordinator/api.ts';
import { connectRedis } from '../../support/cluster-redis.ts';
import { InProcessCluster } from '../../support/in-process-cluster.ts';
import { errorOf, get, put, remove, valuesOf } from '../../support/requests.ts';

const KEY = 'k';
let cluster: InProcessCluster;
let owners: readonly string[];
const owner = (place: number): string => owners[place] ?? '';

const write = (node: string, value: string, more: Partial<WriteRequest> = {}): Promise<WriteResult> =>
  cluster.settle(cluster.node(node).api.keys.write(put(KEY, value, more)));
const read = async (node: string, r: number): Promise<readonly string[]> =>
  valuesOf(await cluster.settle(cluster.node(node).api.keys.get(get(KEY, { r }))));

async function start(nodes: number): Promise<void> {
  cluster = new InProcessCluster({ nodes, n: 3 });
  await cluster.start();
  owners = cluster.node('n1').api.ringOf('b', KEY).preferenceList.slice(0, 3);
}

/** Fills or frees the disks, and waits until the nodes have noticed. */
async function fill(isFull: boolean, ids: readonly string[]): Promise<void> {
  for (const id of ids) cluster.disk(id).isFull = isFull;
  await cluster.pass(1100);
}

describe('if all disks are full', () => {
  beforeEach(async () => {
    await start(3);
    await write('n1', 'old');
    await fill(true, cluster.ids);
  });

  it('every node rejects a put as not applied', async () => {
    for (const node of cluster.ids) {
      expect(await errorOf(write(node, 'new'))).toMatchObject({
        code: 'disk-full',
        details: { outcome: 'not_applied', retryable: true },
      });
    }
    expect(await read('n1', 3)).toEqual(['old']);
  });

  it('a delete succeeds on all owners', async () => {
    expect((await cluster.settle(cluster.node('n1').api.keys.write(remove(KEY, { w: 3 })))).quorum).toMatchObject({
      owners: 3,
    });
    expect(await read('n2', 3)).toEqual([]);
  });

  it('puts are accepted again once there is space', async () => {
    await fill(false, cluster.ids);
    await write('n1', 'new', { w: 3 });
    expect(await read('n2', 3)).toEqual(['new']);
  });
});

describe('an owner with a full disk', () => {
  beforeEach(async () => {
    await start(3);
    await fill(true, [owner(0)]);
  });

  it('passes the write to another owner, which reports the full owner and the reason', async () => {
    const { quorum } = await write(owner(0), 'new', { w: 2 });
    expect(quorum).toMatchObject({ owners: 2 });
    expect(await errorOf(write(owner(0), 'newer', { w: 3 }))).toMatchObject({
      details: { failed: [{ node: owner(0), reason: 'no space left on the disk' }] },
    });
  });

  it('leaves a value unchanged if too few other owners have space', async () => {
    await fill(true, [owner(1)]);
    for (const node of cluster.ids) {
      expect(await errorOf(write(node, 'new', { w: 2 }))).toMatchObject({
        code: 'disk-full',
        details: {
          outcome: 'not_applied',
          failed: expect.arrayContaining([expect.objectContaining({ node: owner(1) })]),
        },
      });
    }
    expect(cluster.store(owner(2)).stats().objects).toBe(0);
    await write(owner(0), 'new', { w: 1 });
    expect(await read(owner(2), 1)).toEqual(['new']);
  });

  it('accepts the write-back that a read needs while part of its reserved space is left', async () => {
    await write(owner(1), 'new', { w: 2 });
    const disk = cluster.disk(owner(0));
    disk.isFull = false;
    disk.freeBytes = 40e6;
    await cluster.pass(1100);
    expect(cluster.store(owner(0)).hasSpaceFor(1)).toBe(false);
    expect(await read(owner(0), 3)).toEqual(['new']);
  });

  it('receives the writes that it missed once it has space again', async () => {
    await write(owner(1), 'new', { w: 2 });
    await cluster.pass(10_000);
    expect(cluster.store(owner(0)).stats().objects).toBe(0);
    await fill(false, [owner(0)]);
    await cluster.until(() => cluster.store(owner(0)).stats().objects === 1, 'the value to arrive');
  });
});

describe.each(['siblings', 'refuse'] as const)('reads with conflict=%s that a full owner has missed', (conflict) => {
  const VALUE = 'v'.repeat(2000);
  const MIB = 2 ** 20;
  const readAt = (node: string, key: string) => cluster.settle(cluster.node(node).api.keys.get(get(key)));

  /** The reserve of n3 is larger than its disk, and n2 is down. */
  beforeEach(async () => {
    cluster = new InProcessCluster();
    cluster.configs.set('n3', { ...cluster.config, limits: { ...cluster.config.limits, diskFreeBytes: 2 ** 40 } });
    await cluster.start();
    await cluster.settle(cluster.node('n1').api.putBucket('b', { conflict }, 2000));
    await cluster.pass(1500);
    for (const key of KEYS) await cluster.settle(cluster.node('n1').api.keys.write(put(key, VALUE)));
    await cluster.stop('n2');
    await cluster.pass(5000);
    expect(cluster.store('n3').stats().objects).toBe(0);
  });

  const KEYS = ['a', 'b', 'c', 'd', 'e', 'f', 'g', 'h'];

  it('succeed until half of the space that was free is used', async () => {
    cluster.disk('n3').freeBytes = 600 * MIB;
    await cluster.pass(1100);
    for (const [index, key] of KEYS.entries())
      expect(valuesOf(await readAt(index % 2 === 0 ? 'n1' : 'n3', key))).toEqual([VALUE]);
    expect(cluster.store('n3').stats().objects).toBe(KEYS.length);
  });

  it('then fail, and name the full disk', async () => {
    cluster.disk('n3').freeBytes = 400 * MIB;
    await cluster.pass(1100);
    for (const node of ['n1', 'n3'])
      for (const key of KEYS)
        expect(await errorOf(readAt(node, key))).toMatchObject({
          code: 'quorum-impossible',
          message: expect.stringContaining('the disk of n3 is full'),
        });
  });
});

it('a Redis client is told which full disk blocks its read', async () => {
  await start(3);
  const redis = connectRedis(cluster, 'n1');
  await cluster.settle(redis('SET', 'first', 'v'));
  await fill(true, ['n3']);
  await cluster.settle(redis('SET', KEY, 'v'));
  await cluster.stop('n2');
  await cluster.pass(5000);
  expect(await cluster.settle(redis('GET', KEY))).toMatch(/^-TRYAGAIN .*the disk of n3 is full/);
  cluster.disk('n3').freeBytes = 40e6;
  await fill(false, ['n3']);
  expect(await cluster.settle(redis('GET', KEY))).toBe('$1\r\nv\r\n');
});
