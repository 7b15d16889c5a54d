import { beforeAll, describe, expect, it } from 'vitest';
import { UNLIMITED } from '../../../src/core/cluster/bucket-properties.ts';
import type { GetRequest, WriteRequest } from '../../../src/replication/coordinator/api.ts';
import { InProcessCluster } from '../../support/in-process-cluster.ts';
import { get, put, TOMBSTONES_GONE_MS, valuesOf } from '../../support/requests.ts';

describe('a value that expires', () => {
  const cluster = new InProcessCluster({ partitions: 2 });
  beforeAll(() => cluster.start());
  const write = (request: WriteRequest, node = 'n1') => cluster.settle(cluster.node(node).api.keys.write(request));
  const read = (request: GetRequest, node = 'n1') => cluster.settle(cluster.node(node).api.keys.get(request));
  const objects = () => cluster.ids.map((id) => cluster.store(id).stats().objects);

  it('is returned until its expiry and never after, and is removed from every disk automatically', async () => {
    const before = objects();
    await write(put('session', 'v', { ttlMs: 3000, w: 'all' }));
    await cluster.pass(2900);
    const [shown] = (await read(get('session'))).siblings;
    expect(shown).toMatchObject({ value: Buffer.from('v'), expiresMs: (shown?.timestampMs ?? 0) + 3000 });
    await cluster.pass(200);
    for (const node of cluster.ids) expect((await read(get('session', { r: 1 }), node)).siblings).toEqual([]);
    await cluster.pass(TOMBSTONES_GONE_MS);
    expect(objects()).toEqual(before);
  });

  it('does not reappear from an owner that was unreachable when it expired', async () => {
    await write(put('away', 'v', { ttlMs: 2000, w: 'all' }));
    await cluster.stop('n3');
    await cluster.pass(4000);
    await cluster.start(['n3']);
    expect((await read(get('away', { r: 'all' }), 'n3')).siblings).toEqual([]);
    await cluster.pass(5000);
    expect(cluster.log.filter((line) => line.includes('differs from another owner'))).toEqual([]);
  });

  it('is not kept for an unreachable owner, which still learns of the write', async () => {
    await cluster.stop('n3');
    await cluster.pass(1500);
    await write(put('hinted', 'v'.repeat(5000), { ttlMs: 3000 }));
    const kept = () => ['n1', 'n2'].map((id) => cluster.node(id).hints).filter(({ count }) => count > 0);
    await cluster.until(() => kept().length > 0, 'a hint');
    expect(kept()[0]?.bytes).toBeGreaterThan(5000);
    await cluster.pass(5000);
    expect(kept()[0]?.bytes).toBeLessThan(1000);
    await cluster.start(['n3']);
    await cluster.until(() => kept().length === 0, 'the hint to be delivered');
    expect((await read(get('hinted', { r: 'all' }), 'n3')).siblings).toEqual([]);
    await cluster.until(() => cluster.node('n3').api.sync().partitions.length === 0, 'equal clocks');
  });

  it('gets the ttl of its bucket, unless it has its own', async () => {
    await cluster.settle(cluster.node('n1').api.putBucket('brief', { ttl: '2s' }, 2000));
    await write(put('own', 'own', { bucket: 'brief', ttlMs: 60_000 }));
    await write(put('bucket', 'bucket', { bucket: 'brief' }));
    await cluster.pass(2500);
    expect(valuesOf(await read(get('own', { bucket: 'brief' })))).toEqual(['own']);
    expect(valuesOf(await read(get('bucket', { bucket: 'brief' })))).toEqual([]);
  });

  it('expires at the time that its write sets, or never, whichever node coordinates it', async () => {
    await write(put('first', 'v', { bucket: 'brief', ttlMs: 60_000 }));
    const [first] = (await read(get('first', { bucket: 'brief' }))).siblings;
    await cluster.pass(1500);
    for (const node of cluster.ids) {
      await write(put('first', `edited at ${node}`, { bucket: 'brief', ttlMs: first?.expiresMs }), node);
      const [edited] = (await read(get('first', { bucket: 'brief' }))).siblings;
      expect(edited?.expiresMs).toBe(first?.expiresMs);
    }
    await write(put('first', 'v', { bucket: 'brief', ttlMs: UNLIMITED }));
    expect((await read(get('first', { bucket: 'brief' }))).siblings[0]?.expiresMs).toBeUndefined();
  });

  it('does not remove the value that has overwritten it', async () => {
    await write(put('renewed', 'first', { ttlMs: 1000 }));
    await write(put('renewed', 'second'));
    await cluster.pass(3000);
    expect(valuesOf(await read(get('renewed', { r: 'all' })))).toEqual(['second']);
  });

  it('is kept if a node with a fast clock loses contact with the nodes whose clocks are correct', async () => {
    await write(put('early', 'v', { ttlMs: 600_000, w: 'all' }));
    cluster.wallAheadMs.set('n3', 3_600_000);
    await cluster.pass(2000);
    for (const other of ['n1', 'n2']) cluster.cut('n3', other);
    await cluster.pass(5000);
    for (const other of ['n1', 'n2']) cluster.mend('n3', other);
    await cluster.pass(8000);
    for (const node of cluster.ids) expect(valuesOf(await read(get('early', { r: 'all' }), node))).toEqual(['v']);
    cluster.wallAheadMs.clear();
  });
});
