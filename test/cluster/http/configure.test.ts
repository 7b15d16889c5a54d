/** Several servers of an application call the Node client's `configure`, while their cluster starts. */
import { afterAll, beforeAll, expect, it } from 'vitest';
import { QuorateClient } from '../../../src/client/quorate-client.ts';
import { RealCluster } from '../support/real-cluster.ts';

let cluster: RealCluster;
const bucketAt = (id: string, name: string, deadlineMs = 60_000) =>
  new QuorateClient([cluster.url(id)], { deadlineMs }).bucket(name);

beforeAll(async () => {
  cluster = await RealCluster.create({ timeouts: { request: '2s' } });
  await cluster.start();
});
afterAll(() => cluster.remove());

it('keeps the changes of concurrent calls', async () => {
  for (const name of ['a', 'b', 'c']) {
    await Promise.all([
      bucketAt('n1', name).configure({ ttl: '1h' }),
      bucketAt('n2', name).configure({ quotaBytes: 1000 }),
      bucketAt('n3', name).configure({ conflict: 'linearizable' }),
    ]);
    expect(await bucketAt('n1', name).ownProperties()).toEqual({ ttl: '1h', quotaBytes: 1000, conflict: 'refuse' });
  }
});

it('waits for a member that has yet to start, up to its deadline, to make a bucket linearizable', async () => {
  const changes = { conflict: 'linearizable' } as const;
  await cluster.kill(['n3']);
  await expect.poll(() => bucketAt('n1', 'other').configure({ ttl: '1h' })).toBeUndefined();
  const patient = bucketAt('n1', 'locks').configure(changes);
  await expect(bucketAt('n2', 'locks', 4000).configure(changes)).rejects.toMatchObject({ code: 'conflict' });
  cluster.launch('n3');
  await patient;
  expect(await bucketAt('n1', 'locks').properties()).toMatchObject({ conflict: 'refuse' });
});
