/** On five real nodes, concurrent calls end alike whether they share requests or not. */
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import type { ClientOptions } from '../../../src/client/calls/call-options.ts';
import type { ClientError } from '../../../src/client/client-error.ts';
import { QuorateClient } from '../../../src/client/quorate-client.ts';
import { send } from '../support/http-request.ts';
import { RealCluster } from '../support/real-cluster.ts';

let cluster: RealCluster;

beforeAll(async () => {
  cluster = await RealCluster.create({ nodes: 5, timeouts: { request: '5s' } });
  await cluster.start();
  const client = await connect();
  await client.bucket('exact').configure({ conflict: 'linearizable' });
  await client.bucket('last').configure({ conflict: 'lww', ttl: '1h' });
});
afterAll(() => cluster.remove());

/** A client that has heard from its first node. */
async function connect(options: ClientOptions = {}): Promise<QuorateClient> {
  const client = new QuorateClient(
    cluster.ids.map((id) => cluster.url(id)),
    options,
  );
  await client.cluster();
  return client;
}

const keys = (prefix: string): string[] => Array.from({ length: 96 }, (_, i) => `${prefix}/${i}`);

/** Of all nodes: the client turns to another one if the first is slow. */
async function singleRequests(method: 'GET' | 'PUT'): Promise<number> {
  const responses = await Promise.all(cluster.ids.map((id) => send(cluster.httpPort(id), '/metrics')));
  const metrics = responses.map(({ body }) => body).join('\n');
  const counts = metrics.matchAll(
    new RegExp(`requests_total\\{method="${method}",status="(?:204|300|404)"\\} (\\d+)`, 'g'),
  );
  return [...counts].reduce((sum, [, count]) => sum + Number(count), 0);
}

/** Whether a hedge was sent, and how many owners had responded, differs between any two requests. */
const comparable = <Result extends { facts: { quorum?: string } }>(result: Result) => ({
  ...result,
  facts: { ...result.facts, quorum: result.facts.quorum?.replace(/\d/g, '#') },
});

it.each(['plain', 'last', 'exact'])('reads of every kind of value in the bucket %s are equal', async (bucket) => {
  const [sharing, alone] = [await connect(), await connect({ batch: false })];
  const all = { w: 'all' } as const;
  const stale = await alone.put(bucket, 'siblings', 'one', all);
  const writes = await Promise.all([
    sharing.put(bucket, 'text', 'Grüße', { ...all, meta: { by: ' Zoë ' }, contentType: 'text/x-greeting' }),
    sharing.put(bucket, 'empty', new Uint8Array(), all),
    sharing.put(bucket, 'a//b c?#%', { json: [1] }, { ...all, ttl: '1d' }),
    sharing.put(bucket, 'lasting', Uint8Array.of(0, 255), { ...all, expires: 'never' }),
  ]);
  expect(Object.keys(comparable(writes[0])).sort()).toEqual(Object.keys(stale).sort());
  expect(comparable(writes[0]).facts).toEqual(comparable(stale).facts);
  if (bucket === 'plain') {
    for (const value of ['two', 'three'])
      await alone.put(bucket, 'siblings', value, { ...all, context: stale.context });
    await alone.map(bucket, 'map').update({ city: 'London', visits: { increment: 1 } }, all);
  }
  const names = ['text', 'empty', 'a//b c?#%', 'lasting', 'siblings', 'map', 'missing'];
  // A map makes the response JSON.
  const groups = [names, names.filter((name) => name !== 'map')];
  const readAll = async (client: QuorateClient) => {
    const reads = [];
    for (const group of groups)
      reads.push(...(await Promise.all(group.map((key) => client.get(bucket, key, { r: 'all' })))));
    return reads.map(comparable);
  };
  // A read's context may cover less once the owners have compared their clocks.
  await expect
    .poll(async () => {
      const before = await singleRequests('GET');
      const shared = await readAll(sharing);
      expect(await singleRequests('GET')).toBe(before);
      expect(shared).toStrictEqual(await readAll(alone));
      return true;
    })
    .toBe(true);
});

it('a failed condition has the same error', async () => {
  const [sharing, alone] = [await connect(), await connect({ batch: false })];
  await alone.put('exact', 'taken', 'v');
  const create = (client: QuorateClient, key: string) =>
    client.put('exact', key, 'w', { ifAbsent: true }).catch((error: ClientError) => error.problem);
  const [refused, created] = await Promise.all([create(sharing, 'taken'), create(sharing, 'free')]);
  expect(created).toHaveProperty('fence');
  expect(refused).toEqual(await create(alone, 'taken'));
});

describe.each([
  ['with sharing', {}],
  ['without sharing', { batch: false }],
])('%s', (name, options) => {
  /** The keys that were written and read again. All other calls must have failed for lack of a quorum. */
  async function servedKeys(client: QuorateClient, prefix: string): Promise<readonly string[]> {
    const served = async (key: string): Promise<string[]> => {
      try {
        await client.put('plain', key, name);
        const read = await client.get('plain', key);
        expect(read.kind === 'value' && read.text()).toBe(name);
        return [key];
      } catch (error) {
        expect(error).toMatchObject({ code: 'quorum-impossible', outcome: 'not_applied' });
        return [];
      }
    };
    return (await Promise.all(keys(prefix).map(served))).flat();
  }

  it.each(['n1', 'n4'])('every call succeeds while %s is frozen', async (id) => {
    const client = await connect({ ...options, retryWrites: true });
    const before = await singleRequests('PUT');
    expect(await servedKeys(client, `before ${id}`)).toHaveLength(96);
    expect((await singleRequests('PUT')) - before > 48).toBe('batch' in options);
    cluster.freeze(id);
    try {
      expect(await servedKeys(client, `frozen ${id}`)).toHaveLength(96);
    } finally {
      cluster.thaw(id);
    }
    await expect.poll(async () => (await client.health()).problems).toEqual([]);
  });

  it('with two nodes down, exactly the keys that have two owners left are served', async () => {
    const client = await connect(options);
    const down = ['n4', 'n5'];
    const owners = await Promise.all(keys('down').map(async (key) => (await client.placement('plain', key)).owners));
    const expected = keys('down').filter((_, i) => !down.every((id) => JSON.stringify(owners[i]).includes(`"${id}"`)));
    await cluster.kill(down);
    try {
      expect(expected.length).toBeLessThan(96);
      await expect.poll(() => servedKeys(client, 'down')).toEqual(expected);
    } finally {
      await cluster.start(down);
    }
  });
});
