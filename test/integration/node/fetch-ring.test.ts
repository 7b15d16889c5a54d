import { Registry } from 'prom-client';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { QuorateClient } from '../../../src/client/quorate-client.ts';
import { memberUrl } from '../../../src/client/routing/node-order.ts';
import { fetchRing } from '../../../src/client/routing/ring-router.ts';
import { nodeId } from '../../../src/core/ids.ts';
import { systemClock } from '../../../src/platform/system/system-clock.ts';
import { systemRandom } from '../../../src/platform/system/system-random.ts';
import { DEFAULT_HTTP_LIMITS } from '../../../src/server/http/http-limits.ts';
import { createHttpServer, type HttpServer } from '../../../src/server/http/server.ts';
import { CannedServer, closedAddress } from '../../support/canned-server.ts';
import { InProcessCluster } from '../../support/in-process-cluster.ts';

describe('the ring of five nodes with three owners for each key', () => {
  const cluster = new InProcessCluster({ nodes: 5, n: 3, partitions: 32 });
  let server: HttpServer;
  let url: string;
  beforeAll(async () => {
    await cluster.start();
    const { api } = cluster.node('n4');
    const ports = { clock: systemClock, random: systemRandom(), logger: SILENT, metrics: new Registry() };
    server = createHttpServer({ api, node: nodeId('n4'), limits: DEFAULT_HTTP_LIMITS, version: '1', ...ports });
    url = `http://127.0.0.1:${(await server.listen('127.0.0.1', 0)).port}`;
  });
  afterAll(() => server.close());

  it('says of every key what the nodes say', async () => {
    const ring = await fetchRing([url]);
    const client = new QuorateClient([url]);
    const urls = new Map<string, string>(cluster.config.nodes.map((node) => [node.id, memberUrl(node)]));
    expect(ring.urls).toEqual([...urls.values()]);
    const partitions = new Set<number>();
    for (const key of [...Array.from({ length: 100 }, (_, i) => `key-${i}`), 'a/b', 'ü€\u{1F600}', ' + %']) {
      const { partition, owners, epoch } = await client.placement('carts', key);
      partitions.add(partition);
      expect(ring.ownersOf('carts', key)).toEqual(owners.map((id) => urls.get(id)));
      expect(ring.epoch).toBe(epoch);
    }
    expect(partitions.size).toBeGreaterThan(20);
  });

  it('tells the zone of each member, and whether that matters to any bucket', async () => {
    const { id, zone } = cluster.config.nodes[3] ?? { id: '', zone: '' };
    const ring = await fetchRing([url]);
    expect([ring.isLocal, ring.zoneOf(id), ring.zoneOf(ring.urls[3] ?? '')]).toEqual([false, zone, zone]);
    await cluster.settle(cluster.node('n4').api.putBucket('near', { w: 'local_quorum' }, 2000));
    expect((await fetchRing([url])).isLocal).toBe(true);
  });
});

it('nodes that wait to be admitted, or were given up, are never asked', async () => {
  const member = (id: string, state: string) => ({ id, host: id, http: 8081, state });
  const members = [member('n1', 'active'), member('n2', 'leaving'), member('n3', 'down'), member('n4', 'waiting')];
  const partitions = [{ partition: 0, owners: ['n3', 'n2'], next: ['n1', 'n2'] }];
  const body = JSON.stringify({ cluster: 'c', epoch: 3, members, partitions });
  const server = await CannedServer.start(() => ({ status: 200, body }));
  const ring = await fetchRing([server.address]);
  expect(ring.urls).toEqual(['http://n1:8081', 'http://n2:8081']);
  expect(ring.ownersOf('b', 'k')).toEqual(['http://n2:8081']);
  await server.stop();
});

it('has only members that answer at their address and are of this cluster, if that is to be checked', async () => {
  const members: object[] = [];
  const partitions = [{ partition: 0, owners: ['n3', 'n2', 'n1'], next: null }];
  const nodes = await Promise.all(
    ['mine', 'mine', 'another'].map((creation) =>
      CannedServer.start(() => ({
        status: 200,
        body: JSON.stringify({ cluster: 'c', creation, epoch: 3, members, partitions }),
      })),
    ),
  );
  const addresses = [...nodes.map(({ address }) => address), await closedAddress()];
  for (const [i, address] of addresses.entries())
    members.push({ id: `n${i + 1}`, host: '127.0.0.1', http: Number(address.split(':')[1]), state: 'active' });
  const [first = '', second = ''] = addresses.map((address) => `http://${address}`);
  const ring = await fetchRing([first], undefined, true);
  expect([ring.urls, ring.ownersOf('b', 'k')]).toEqual([
    [first, second],
    [second, first],
  ]);
  expect((await fetchRing([first])).urls).toHaveLength(4);
  await Promise.all(nodes.map((node) => node.stop()));
});

describe('what is no ring', () => {
  it.each([[{ status: 503 }], [{ status: 200, body: '{"cluster":"c","epoch":1,"members":[],"partitions":[]}' }]])(
    'is refused: %j',
    async (response) => {
      const server = await CannedServer.start(() => response);
      await expect(fetchRing([server.address])).rejects.toMatchObject({ code: 'bad-answer' });
      await server.stop();
    },
  );
});

const quiet = (): void => {};
const SILENT = { debug: quiet, info: quiet, warn: quiet, error: quiet };
