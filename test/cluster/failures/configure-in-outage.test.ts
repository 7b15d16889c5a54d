/** The Node client's `configure` while nodes have no metadata leader. */
import { afterAll, afterEach, beforeAll, expect, it } from 'vitest';
import { QuorateClient } from '../../../src/client/quorate-client.ts';
import { RealCluster } from '../support/real-cluster.ts';

const STOCK = { conflict: 'linearizable', ttl: '1h', r: null } as const;

let cluster: RealCluster;
const clientOf = (...ids: readonly string[]) => new QuorateClient(ids.map((id) => cluster.url(id)));
const leaderAt = async (id: string) => (await clientOf(id).cluster()).leader;

beforeAll(async () => {
  cluster = await RealCluster.create({ isProxied: true, timeouts: { request: '2s' } });
  await cluster.start();
  await clientOf('n1').bucket('stock').configure(STOCK);
});
afterAll(() => cluster.remove());
afterEach(() => cluster.network.heal());

it('makes the change at a node with a leader, although the first one is cut off and has outdated properties', async () => {
  await clientOf('n1').bucket('carts').configure({ ttl: '1h' });
  cluster.network.cut(['n1'], ['n2', 'n3'], 'lost');
  await expect.poll(() => leaderAt('n1')).toBeNull();
  await expect.poll(() => clientOf('n2').bucket('carts').configure({ ttl: '2h', w: 1 })).toBeUndefined();
  await clientOf('n1', 'n2').bucket('carts').configure({ ttl: '1h' });
  expect(await clientOf('n2').bucket('carts').properties()).toMatchObject({ ttl: '1h', w: 1 });
});

it('succeeds without any leader only if nothing would change, while the command fails', async () => {
  await cluster.kill(['n1', 'n3']);
  await expect.poll(() => leaderAt('n2')).toBeNull();
  const client = clientOf('n1', 'n2', 'n3');
  const unconfirmed: (readonly string[])[] = [];
  const noLeader = { code: 'no-leader' };
  const [command] = await Promise.all([
    cluster.end(cluster.run(['bucket', 'stock', '--ttl', '1h', '--url', cluster.url('n2')])),
    client.bucket('stock').configure(STOCK, { onUnconfirmed: (members) => unconfirmed.push(members) }),
    expect(client.bucket('stock').configure({ ttl: '2h' })).rejects.toMatchObject(noLeader),
    expect(client.bucket('stock').configure({ ttl: null })).rejects.toMatchObject(noLeader),
    expect(client.bucket('new').configure({ conflict: 'lww' })).rejects.toMatchObject(noLeader),
  ]);
  expect(unconfirmed).toEqual([['n1', 'n3']]);
  expect(command.stderr).toContain('no-leader');
});

it('succeeds at a node that has restarted alone', async () => {
  await cluster.kill(['n2']);
  cluster.launch('n2');
  await expect.poll(() => leaderAt('n2')).toBeNull();
  await expect(clientOf('n1', 'n2', 'n3').bucket('stock').configure(STOCK)).resolves.toBeUndefined();
});
