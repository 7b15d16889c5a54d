/** What the manual says of carts and sessions during outages. */
import { afterAll, afterEach, beforeAll, expect, it } from 'vitest';
import { QuorateClient } from '../../../src/quorate.ts';
import { startCluster, type TestCluster } from '../../../src/testing/start-cluster.ts';
import { manualRecipe } from '../support/manual-recipe.ts';

let cluster: TestCluster;

beforeAll(async () => {
  cluster = await startCluster({ nodes: 3, cuts: true });
});
afterEach(() => cluster.heal());
afterAll(() => cluster.stop());

const clientOf = (...ids: string[]) => new QuorateClient(cluster.urls.filter((_, i) => ids.includes(`n${i + 1}`)));

it('a cart takes writes on both sides of a cut, and merges them', async () => {
  const [alone, majority] = [clientOf('n1'), clientOf('n2', 'n3')].map((one) => manualRecipe('quantities', one));
  for (const item of ['tea', 'milk', 'jam']) await alone.add('ada', item, 2);
  const everywhere = () => cluster.client.map('baskets', 'ada').get({ r: 'all' });
  await everywhere();

  await cluster.cut(['n1']);
  await alone.add('ada', 'tea', 1);
  await majority.add('ada', 'tea', 4);
  await alone.remove('ada', 'milk');
  await majority.add('ada', 'milk', 1);
  for (const side of [alone, majority]) await side.remove('ada', 'jam');
  await alone.add('ada', 'jam', 1);
  await alone.add('ada', 'cup', 1);
  await majority.remove('ada', 'cup');
  expect(await alone.quantities('ada')).toEqual({ tea: 3, jam: 1, cup: 1 });
  expect(await majority.quantities('ada')).toEqual({ tea: 6, milk: 3 });

  await cluster.heal();
  const merged = { tea: 7, milk: 1, jam: 1, cup: 1 };
  expect(await everywhere()).toEqual(merged);
  for (const side of [alone, majority]) expect(await side.quantities('ada')).toEqual(merged);
});

it('sessions need a majority in a linearizable bucket, and in an ordinary one only for its first touch', async () => {
  const { client } = cluster;
  await client.bucket('strict').configure({ conflict: 'linearizable' });
  for (const bucket of ['strict', 'touched', 'untouched'])
    await client.put(bucket, 'ann', 'v', { ttl: '30m', w: 'all' });
  await client.touch('touched', 'ann', { ttl: '30m', w: 'all' });
  const prolong = (at: QuorateClient, bucket: string) => at.touch(bucket, 'ann', { ttl: '1h', degrade: true });

  await cluster.cut(['n1']);
  const alone = clientOf('n1');
  expect(await prolong(clientOf('n2', 'n3'), 'strict')).toBeDefined();
  await expect(prolong(alone, 'strict')).rejects.toMatchObject({ outcome: 'not_applied' });
  await expect(alone.get('strict', 'ann', { degrade: true })).rejects.toMatchObject({ code: 'quorum-impossible' });
  expect(await prolong(alone, 'touched')).toBeDefined();
  await expect(prolong(alone, 'untouched')).rejects.toMatchObject({ code: 'no-leader' });
});
