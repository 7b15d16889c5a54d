/** What an unreachable member retains is counted, counts for no quota, and goes with the outage. */
import { describe, expect, it } from 'vitest';
import type { BucketProperties } from '../../../src/core/cluster/bucket-properties.ts';
import { counterSteps, setSteps } from '../../../src/core/crdt/parse-operation.ts';
import { describeRetention } from '../../../src/core/health/retention-text.ts';
import { nodeId } from '../../../src/core/ids.ts';
import { readableSize } from '../../../src/core/text/readable-size.ts';
import type { WriteRequest } from '../../../src/replication/coordinator/api.ts';
import { InProcessCluster } from '../../support/in-process-cluster.ts';
import { errorOf, put, remove } from '../../support/requests.ts';

let cluster: InProcessCluster;
const api = () => cluster.node('n1').api;
const write = (request: WriteRequest) => cluster.settle(api().keys.write(request));
const bytes = async () => (await cluster.settle(api().keys.usageOf('b', 2000))).bytes;
const running = () => cluster.ids.filter((id) => cluster.isRunning(id));
const total = (of: (id: string) => number) => running().reduce((sum, id) => sum + of(id), 0);
const retainedKeys = () => total((id) => cluster.node(id).retention().keys);
const objects = () => total((id) => cluster.store(id).stats().objects);
const report = async () => describeRetention((await cluster.settle(api().nodes())).nodes, readableSize);

const invalid = (_: unknown, reason: string) => new Error(reason);
const increment = (key: string, more: Partial<WriteRequest> = {}): WriteRequest => {
  const operation = { type: 'counter', steps: counterSteps({ increment: 1 }, invalid) } as const;
  return put(key, '', { change: { kind: 'operate', operation }, ...more });
};
const onSet = (key: string, body: object, more: Partial<WriteRequest> = {}): WriteRequest =>
  put(key, '', { change: { kind: 'operate', operation: { type: 'set', steps: setSteps(body, invalid) } }, ...more });

async function startWithoutLast(nodes: number, buckets: Record<string, BucketProperties>): Promise<void> {
  cluster = new InProcessCluster({ nodes, n: 3, partitions: 4 });
  await cluster.start();
  for (const [name, properties] of Object.entries(buckets))
    await cluster.settle(api().putBucket(name, properties, 2000));
  await cluster.pass(500);
  await cluster.crash(`n${nodes}`);
  await cluster.pass(2000);
}

describe.each([3, 5])('with one of %i nodes down, a quota does not count', (nodes) => {
  it('the receipts of increments', async () => {
    await startWithoutLast(nodes, { b: { quotaBytes: 300 } });
    for (let index = 0; index < 100; index++) await write(increment('k', { idempotencyKey: `i${index}` }));
    expect(await bytes()).toBeLessThan(100);
  });

  it.each(['siblings', 'lww', 'refuse'] as const)('the receipts of puts, with conflict=%s', async (conflict) => {
    await startWithoutLast(nodes, { b: { conflict, quotaBytes: 300 } });
    await write(put('k', 'value'));
    const before = await bytes();
    for (let index = 0; index < 10; index++) await write(put('k', 'value', { idempotencyKey: `i${index}` }));
    expect(await bytes()).toBe(before);
  });

  it('expired counters and sets, also after a restart, and beside a new value', async () => {
    await startWithoutLast(nodes, { b: { quotaBytes: 1000 } });
    for (let round = 0; round < 8; round++) {
      await write(increment('reused', { ttlMs: 1000 }));
      await write(onSet(`set${round}`, { add: ['m'.repeat(300)] }, { ttlMs: 1000 }));
      await cluster.pass(10_000);
      expect(await bytes()).toBe(0);
    }
    const keys = retainedKeys();
    await cluster.crash('n1');
    await cluster.start(['n1']);
    await cluster.pass(2000);
    expect([await bytes(), retainedKeys()]).toEqual([0, keys]);
    await write(onSet('set0', { add: ['m'.repeat(600)] }));
    await cluster.pass(2000);
    expect(await bytes()).toSatisfy((size: number) => size > 600 && size < 650);
    expect(await errorOf(write(put('more', 'v'.repeat(600))))).toMatchObject({ code: 'quota-exceeded' });
  });
});

describe('data that is retained for a member that is down', () => {
  const buckets = { lww: { conflict: 'lww' }, agreed: { conflict: 'refuse' } } as const;

  async function retain(): Promise<void> {
    await startWithoutLast(5, buckets);
    expect(await report()).toEqual([]);
    await write(increment('expired', { ttlMs: 1000 }));
    for (const bucket of Object.keys(buckets)) {
      await write(put('expired', 'v', { bucket, ttlMs: 1000 }));
      await write(put('deleted', 'v', { bucket }));
      await write(remove('deleted', { bucket }));
    }
    // The next retries are minutes away by then.
    await cluster.pass(700_000);
    expect(retainedKeys()).toBe(objects());
    expect(objects()).toBeGreaterThanOrEqual(2 * 5);
    expect(await report()).toEqual([expect.stringMatching(/^\d.* retained for n5: .*`quorate replace --dead n5 /)]);
  }

  async function expectFreed(): Promise<void> {
    await cluster.pass(60_000);
    expect([retainedKeys(), objects(), await report()]).toEqual([0, 0, []]);
    for (const id of running()) {
      expect(cluster.node(id).retention()).toEqual({ keys: 0, bytes: 0, members: [] });
      expect(cluster.store(id).metaWithPrefix('retained/')).toEqual([]);
    }
  }

  it('causes no more retries as the outage continues', async () => {
    await retain();
    const retries = () =>
      running().flatMap((id) =>
        cluster
          .store(id)
          .metaWithPrefix('kept/')
          .map(({ key }) => key),
      );
    const before = retries();
    await cluster.pass(700_000);
    expect([retries(), before.length > 0]).toEqual([before, true]);
  });

  it('is dropped within a minute of its return', async () => {
    await retain();
    await cluster.start(['n5']);
    await expectFreed();
  });

  it('is counted by a node that has restarted without a majority', async () => {
    await retain();
    const counted = () => cluster.node('n1').replicas.retained.keys;
    const before = counted();
    await cluster.stop('n1');
    for (const id of ['n2', 'n3']) await cluster.crash(id);
    await cluster.launch('n1');
    await cluster.pass(8000);
    expect([counted(), before > 0]).toEqual([before, true]);
  });

  it('is dropped within a minute of its replacement', async () => {
    await retain();
    await cluster.settle(api().changes.stage({ kind: 'replace', dead: nodeId('n5'), with: nodeId('n4') }, 5000));
    await cluster.settle(api().changes.apply(api().cluster().epoch, 5000));
    await expectFreed();
  });
});

it('a node forgets the records of keys that an earlier release dropped', async () => {
  await startWithoutLast(3, {});
  cluster.store('n1').applyMeta([{ key: 'retained/0/gone', value: Uint8Array.of(100, 100) }]);
  await cluster.stop('n1');
  await cluster.start(['n1', 'n3']);
  await cluster.pass(2000);
  expect([cluster.node('n1').retention().bytes, cluster.store('n1').meta('retained/0/gone')]).toEqual([0, undefined]);
});
