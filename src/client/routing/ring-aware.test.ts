import { afterEach, describe, expect, it } from 'vitest';
import {
  type CannedAnswer,
  CannedServer,
  closedAddress,
  FACTS,
  type RecordedRequest,
} from '../../../test/support/canned-server.ts';
import { QuorateClient } from '../quorate-client.ts';

const servers: CannedServer[] = [];
afterEach(async () => {
  await Promise.all(servers.splice(0).map((server) => server.stop()));
});

/** How nodes respond to a request for a key. */
type Serve = (request: RecordedRequest) => CannedAnswer;
const SERVED: CannedAnswer = { status: 204, headers: FACTS };

/** Nodes n1, n2, ... of a cluster with one partition, whose owners are `owners`; `absent` is an unreachable member. */
async function aCluster(owners: readonly string[], serve: Serve = () => SERVED, absent?: string, settings = {}) {
  const members: object[] = [];
  const documents: Readonly<Record<string, () => object>> = {
    '/v1/cluster': () => ({ cluster: 'c', epoch: 17, settings, members }),
    '/v1/cluster/ring': () => ({ epoch: 17, partitions: [{ partition: 0, owners, next: null }] }),
  };
  const response: Serve = (request) => {
    const document = documents[request.target];
    return document === undefined ? serve(request) : { status: 200, body: JSON.stringify(document()) };
  };
  const nodes = await Promise.all([1, 2, 3].map(() => CannedServer.start(response)));
  servers.push(...nodes);
  const addresses = [...nodes.map(({ address }) => address), ...(absent === undefined ? [] : [await closedAddress()])];
  for (const [i, address] of addresses.entries()) {
    const zone = i < 2 ? 'rome' : 'oslo';
    members.push({ id: `n${i + 1}`, zone, host: '127.0.0.1', http: Number(address.split(':')[1]) });
  }
  const [first = ''] = addresses;
  return { nodes, client: new QuorateClient([first], { ringAware: true }) };
}

const isAboutKey = ({ target }: RecordedRequest): boolean => target.startsWith('/v1/kv/');
const asked = ({ requests }: CannedServer): number => requests.filter(isAboutKey).length;

/** Sends requests until the ring is known: until then only the first node is asked. */
async function learned(client: QuorateClient, nodes: readonly CannedServer[]): Promise<void> {
  while (nodes.slice(1).every((node) => asked(node) === 0)) await client.delete('b', 'k');
  for (const { requests } of nodes) requests.length = 0;
}

describe('a client that knows the ring', () => {
  it('sends writes without a context to the first owner, others to all owners, and new keys to who was named', async () => {
    const { nodes, client } = await aCluster(['n3', 'n2']);
    await learned(client, nodes);
    for (let i = 0; i < 4; i++) await client.put('b', `k${i}`, 'v');
    expect(nodes.map(asked)).toEqual([0, 0, 4]);
    for (let i = 0; i < 4; i++) await client.put('b', `k${i}`, 'v', { context: 'SEEN' });
    expect(nodes.map(asked)).toEqual([0, 2, 6]);
    await client.post('b', 'v').catch(() => {});
    expect(nodes.map(asked)).toEqual([1, 2, 6]);
  });

  it('sends listings of one partition key to its owners, and scans it without asking each partition', async () => {
    const page = (cursor: string | null) => ({
      status: 200,
      body: JSON.stringify({ keys: [], cursor, complete: true }),
    });
    const serve: Serve = ({ method, target }) => (method === 'GET' ? page(/cursor/.test(target) ? null : 'C') : SERVED);
    const { nodes, client } = await aCluster(['n3'], serve);
    await learned(client, nodes);
    await client.list('m~room', { prefix: 'r' });
    await client.list('m~room', { start: 'r/1', end: 'r/2' });
    expect(nodes.map(asked)).toEqual([1, 0, 1]);
    for await (const { complete } of client.scan('m~room', { prefix: 'r/' })) expect(complete).toBe(true);
    const scanned = nodes[2]?.requests.slice(1).map(({ target }) => target.split('?')[1]);
    expect(scanned).toEqual(['prefix=r%2F', 'prefix=r%2F&cursor=C']);
  });

  it('sends writes with the empty context of a linearizable bucket to the first owner', async () => {
    const { nodes, client } = await aCluster(['n3', 'n2']);
    await learned(client, nodes);
    for (let i = 0; i < 4; i++) await client.put('b', 'k', 'v', { context: '' });
    expect(nodes.map(asked)).toEqual([0, 0, 4]);
  });

  it('reads its own writes with `local_quorum`: it stays in the zone of the node that was named', async () => {
    const { nodes, client } = await aCluster(['n3', 'n2'], undefined, undefined, { r: 'local_quorum', w: 'quorum' });
    await learned(client, nodes);
    await client.put('b', 'k', 'v');
    for (let i = 0; i < 3; i++) await client.delete('b', 'k', { context: 'SEEN' });
    expect(nodes.map(asked)).toEqual([0, 4, 0]);
  });

  it('goes on with the next owner when the first cannot be reached', async () => {
    const { nodes, client } = await aCluster(['n4', 'n2', 'n1'], () => SERVED, 'n4');
    await learned(client, nodes);
    for (let i = 0; i < 3; i++) await client.put('b', 'k', 'v');
    expect(nodes.map(asked)).toEqual([0, 3, 0]);
  });

  it('does not repeat a write that an owner may have applied', async () => {
    const { nodes, client } = await aCluster(['n3', 'n2'], ({ body }) => (body === 'lost' ? 'cut' : SERVED));
    await learned(client, nodes);
    await expect(client.put('b', 'k', 'lost')).rejects.toMatchObject({ code: 'no-answer', outcome: 'unknown' });
    expect(nodes.map(asked)).toEqual([0, 0, 1]);
    await client.put('b', 'k', 'next');
    expect(nodes.map(asked)).toEqual([0, 1, 1]);
  });
});
