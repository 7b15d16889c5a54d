/** A bucket is listed while clients write to it and a node dies. Real processes. */
import { pack } from 'msgpackr';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { QuorateClient } from '../../../src/client/quorate-client.ts';
import { quorate } from '../../support/command-line.ts';
import { jsonOf, send } from '../support/http-request.ts';
import { RealCluster } from '../support/real-cluster.ts';

const KEYS = Array.from({ length: 2200 }, (_, i) => `kept/${String(i).padStart(4, '0')}`);
const WRITERS = 16;

let cluster: RealCluster;
let client: QuorateClient;

beforeAll(async () => {
  cluster = await RealCluster.create({ nodes: 4 });
  await cluster.start();
  client = new QuorateClient(cluster.ids.map((id) => cluster.url(id)));
  const rest = KEYS.values();
  const write = async (): Promise<void> => {
    for (const key of rest) await client.put('b', key, key, { w: 'all', sloppy: false, timeoutMs: 20_000 });
  };
  await Promise.all(Array.from({ length: WRITERS }, write));
});
afterAll(() => cluster.remove());

async function keysOf(prefix: string): Promise<readonly string[]> {
  const found: string[] = [];
  for await (const key of client.keys('b', { prefix })) found.push(key);
  return found;
}

it('has every key, each time, while a node dies and writes go on', async () => {
  let isOver = false;
  const writing = async (writer: number): Promise<void> => {
    // Some fail while the death is not noticed yet.
    for (let i = 0; !isOver; i++) await client.put('b', `kept/${writer}/${i}`, 'new').catch(() => {});
  };
  const writers = [writing(1), writing(2)];
  try {
    for (let round = 0; round < 6; round++) {
      const listed = keysOf('kept/');
      if (round === 2) await cluster.kill(['n2']);
      const keys = await listed;
      expect(keys).toEqual([...new Set(keys)].sort());
      expect(keys.filter((key) => /^kept\/\d{4}$/.test(key))).toEqual(KEYS);
    }
  } finally {
    isOver = true;
    await Promise.all(writers);
  }
});

it('streams the bucket to whoever reads lines', async () => {
  const headers = { Accept: 'application/x-ndjson' };
  const { body } = await send(cluster.httpPort('n1'), '/v1/kv/b?end=kept/1000&values=true', { headers });
  const lines = body.toString().trimEnd().split('\n');
  expect(JSON.parse(lines.pop() ?? '')).toEqual({ cursor: null, complete: true });
  const items = lines.map((line) => JSON.parse(line)).filter(({ key }) => KEYS.includes(key));
  expect(items.map(({ key, siblings: [only] }) => [key, only.value])).toEqual(
    KEYS.slice(0, 1000).map((key) => [key, key]),
  );
});

it('is printed by `quorate list`', async () => {
  const args = ['list', 'b', '--start', 'kept/0005', '--end', 'kept/0008', '--url', cluster.url('n3')];
  expect((await quorate(args)).stdout.toString()).toBe('kept/0005\nkept/0006\nkept/0007\n');
});

it('names the bucket among those without properties', async () => {
  expect(jsonOf(await send(cluster.httpPort('n4'), '/v1/buckets'))).toMatchObject({
    buckets: [],
    others: ['b'],
    complete: true,
    usage: [{ bucket: 'b' }],
  });
});

it('of one partition key asks one partition, and explains that', async () => {
  for (const key of ['a/1', 'a/2', 'b/1']) await client.put('m~room', key, key);
  const page = jsonOf(await send(cluster.httpPort('n1'), '/v1/kv/m~room?prefix=a/&reverse=true&explain=true'));
  expect(page).toMatchObject({ keys: ['a/2', 'a/1'], explain: { kind: 'list', coordinator: 'n1', partitions: 1 } });
});

it('gives the Node client values of their own, and the operation of a map unchanged', async () => {
  await client.put('packed', 'text', 'ok');
  const fields = JSON.parse('{"__proto__":{"assign":"\\ud800"}}');
  await client.map('packed', 'map').update(fields);
  const siblingOf = async (prefix: string) =>
    (await client.list('packed', { prefix, values: true })).entries[0]?.siblings[0];
  expect((await siblingOf('text'))?.value).toStrictEqual(Buffer.from('ok'));
  expect(JSON.stringify((await siblingOf('map'))?.operation)).toBe(JSON.stringify({ update: fields }));
});

it('a batch is as exact as a listing, but comes as JSON only for a client that asks for that', async () => {
  const fields = JSON.parse('{"__proto__":{"assign":"\\ud800"}}');
  await client.map('batched', 'map').update(fields);
  const getMap = (accept: string) =>
    fetch(`http://127.0.0.1:${cluster.httpPort('n1')}/v1/batch/batched`, {
      method: 'POST',
      headers: { 'content-type': 'application/msgpack', accept },
      body: pack({ items: [{ op: 'get', key: 'map' }] }),
    });
  const exact = await getMap('application/msgpack, application/json;q=0.5');
  expect(await exact.text()).toContain(`"operation":${JSON.stringify({ update: fields })}`);
  for (const accept of ['*/*', 'application/json, */*', 'application/msgpack'])
    expect((await getMap(accept)).headers.get('content-type')).toBe('application/msgpack');

  const [value, meta] = [Uint8Array.of(0, 255), JSON.parse('{"__proto__":"kept"}')];
  await client.put('batched', 'bytes', value, { meta });
  const [read] = await client.batch('batched', [{ op: 'get', key: 'bytes' }]);
  expect(read?.kind === 'value' && [read.value, Object.entries(read.meta)]).toEqual([value, [['__proto__', 'kept']]]);
});
