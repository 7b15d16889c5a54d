/** `quorate load --if-absent` stores the missing keys, and changes no others. Real processes. */
import { once } from 'node:events';
import { createServer, request } from 'node:http';
import type { AddressInfo } from 'node:net';
import { buffer } from 'node:stream/consumers';
import { beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import { KeyWriter } from '../../../src/cli/data/key-writer.ts';
import { readDumpLine } from '../../../src/cli/load/dump-line.ts';
import { QuorateClient } from '../../../src/client/quorate-client.ts';
import { CONTENT_TYPES } from '../../../src/features/collections/types/json-form.ts';
import type { LocalCluster } from '../../../src/testing/local-cluster.ts';
import { quorate } from '../../support/command-line.ts';
import { sharedCluster } from '../support/shared-cluster.ts';

const CONFLICTS = ['siblings', 'lww', 'linearizable'] as const;
const [SIBLINGS, LINEARIZABLE] = ['absent-siblings', 'absent-linearizable'];
const PAST = '2020-01-01T00:00:00Z';

let cluster: LocalCluster;
let client: QuorateClient;
beforeAll(async () => {
  cluster = await sharedCluster();
  client = new QuorateClient(cluster.ids.map((id) => cluster.url(id)));
  for (const conflict of CONFLICTS) await client.bucket(`absent-${conflict}`).configure({ conflict });
});

async function load(bucket: string, lines: readonly (object | string)[], ...options: readonly string[]) {
  const input = lines.map((line) => (typeof line === 'string' ? line : JSON.stringify(line))).join('\n');
  const args = ['load', bucket, '--if-absent', ...options, '--url', cluster.url('n1')];
  const { code, stdout, stderr } = await quorate(args, input);
  return `${code} ${stdout.toString().replace(`${bucket}: `, '')}${stderr}`.trim();
}

async function valuesOf(bucket: string, key: string): Promise<readonly string[]> {
  const found = await client.get(bucket, key);
  if (found.kind === 'missing') return [];
  return found.kind === 'value' ? [found.text()] : found.siblings.map((one) => one.text()).sort();
}

const counter = (key: string, increment: number) => ({ key, type: 'counter', operation: { increment } });
const piece = (key: string, number: number, item: string, last?: true) => {
  return { key, piece: number, last, contentType: CONTENT_TYPES.list, json: [item] };
};
const pieces = (key: string) => [piece(key, 1, '1'), piece(key, 2, '2'), piece(key, 3, '3', true)];

describe('an emptied set', () => {
  const expires = '2131-05-01T12:00:00.500Z';

  async function emptied(bucket: string, key: string): Promise<void> {
    await client.set(bucket, key).add('guest', { expires });
    await client.set(bucket, key).remove('guest');
  }

  it('is missing, with its expiry, in single reads, shared ones and batches', async () => {
    await emptied(SIBLINGS, 'emptied');
    const { status, headers } = await fetch(`${cluster.url('n1')}/v1/kv/${SIBLINGS}/emptied`);
    expect([status, headers.get('quorate-expires'), headers.get('expires')]).toEqual([404, expires, null]);
    const get = () => client.get(SIBLINGS, 'emptied');
    const reads = [await get(), ...(await Promise.all([get(), get(), get()]))];
    for (const read of [...reads, ...(await client.batch(SIBLINGS, [{ op: 'get', key: 'emptied' }]))])
      expect(read).toMatchObject({
        kind: 'missing',
        expires: 'Tue, 01 May 2131 12:00:00 GMT',
        expiresMs: Date.parse(expires),
      });
  });

  it.each([[[]], [['--if-absent']]])("passes its expiry to no line, which gets the bucket's: %j", async (options) => {
    const key = `refilled${options}`;
    const input = JSON.stringify({ key, type: 'set', operation: { add: ['member'] } });
    await client.bucket('absent-expiring').configure({ ttl: '1h' });
    const hoursLeft = async (bucket: string) => {
      await emptied(bucket, key);
      expect((await quorate(['load', bucket, ...options, '--url', cluster.url('n1')], input)).code).toBe(0);
      const found = await client.get(bucket, key);
      return found.kind === 'value' && Math.round(((found.expiresMs ?? Infinity) - Date.now()) / 3_600_000);
    };
    expect([await hoursLeft(SIBLINGS), await hoursLeft('absent-expiring')]).toEqual([Infinity, 1]);
  });
});

describe.each(CONFLICTS)('with conflict %s', (conflict) => {
  const bucket = `absent-${conflict}`;

  it('brings back deleted keys, and neither changes nor deletes others', async () => {
    for (const key of ['kept', 'deleted', 'outdated', 'retyped']) await client.put(bucket, key, 'now');
    await client.delete(bucket, 'deleted');
    await client.counter(bucket, 'counted').increment(1);
    const lines = [
      ...['kept', 'deleted'].map((key) => ({ key, value: 'then' })),
      ...['outdated', 'gone'].map((key) => ({ key, value: 'then', expires: PAST })),
      ...['counted', 'retyped', 'uncounted'].map((key) => counter(key, 5)),
    ];
    expect(await load(bucket, lines)).toBe('0 2 keys loaded, 3 left alone, 2 expired');
    expect(await load(bucket, lines)).toBe('0 0 keys loaded, 5 left alone, 2 expired');
    const values = await Promise.all(lines.map(({ key }) => valuesOf(bucket, key)));
    expect(values).toEqual([['now'], ['then'], ['now'], [], ['1'], ['now'], ['5']]);
    expect(await client.counter(bucket, 'uncounted').increment(1)).toBe(6);
  });

  it('uses the first line of a key that has not expired', async () => {
    const lines = [{ ...counter('twice', 1), expires: PAST }, counter('twice', 2), counter('twice', 4)];
    expect(await load(bucket, lines)).toBe('0 1 key loaded, 0 left alone, 1 expired');
    expect(await valuesOf(bucket, 'twice')).toEqual(['2']);
  });

  it.each([
    ['value', { key: 'lost-value', value: '5' }],
    ['counter', counter('lost-counter', 5)],
  ])('stores a %s once, and counts it as loaded, if responses are lost', async (_, line) => {
    expect(await writeThrough(bucket, [line], { lostResponses: 4 })).toEqual({ written: 1, leftAlone: 0, errors: 0 });
    expect(await valuesOf(bucket, line.key)).toEqual(['5']);
  });
});

it('loads tables, siblings, sets and maps', async () => {
  await client.put(SIBLINGS, 'row1', 'now');
  expect(await load(SIBLINGS, ['id,n', 'row1,1', 'row2,2'], '--key', 'id')).toBe('0 1 key loaded, 1 left alone');
  const two = { key: 'two', siblings: [{ value: 'a' }, { value: 'b' }] };
  const set = { key: 'set', type: 'set', operation: { add: ['a'] } };
  const map = { key: 'map', type: 'map', operation: { update: { n: { increment: 2 } } } };
  await client.set(SIBLINGS, 'set').add('removed');
  await client.delete(SIBLINGS, 'set');
  expect(await load(SIBLINGS, [two, set, map])).toBe('0 3 keys loaded, 0 left alone');
  const values = await Promise.all(['row1', 'row2', 'two', 'set', 'map'].map((key) => valuesOf(SIBLINGS, key)));
  expect(values).toEqual([['now'], ['{"id":"row2","n":"2"}'], ['a', 'b'], ['["a"]'], ['{"n":2}']]);
  expect(await load(LINEARIZABLE, [two])).toMatch(/^1 .*only 1 of 2 siblings/s);
});

it.each([
  [SIBLINGS, { key: 'raced', value: '5' }, 1, ['5', '7']],
  [LINEARIZABLE, { key: 'raced', value: '5' }, 0, ['7']],
  [LINEARIZABLE, counter('raced-counter', 5), 0, ['7']],
])('keeps a write that follows its read, in %s: %j', async (bucket, line, written, values) => {
  const beforeWrite = () => client.put(bucket, line.key, '7');
  expect(await writeThrough(bucket, [line], { beforeWrite })).toEqual({ written, leftAlone: 1 - written, errors: 0 });
  expect(await valuesOf(bucket, line.key)).toEqual(values);
});

describe('a collection in pieces', () => {
  it('is stored whole or left alone, also if the dump has started it over', async () => {
    await client.put(LINEARIZABLE, 'taken', 'now');
    const lines = ['taken', 'free'].flatMap((key) => [piece(key, 1, 'old'), ...pieces(key), piece(key, 1, 'x', true)]);
    const expired = pieces('over').map((line) => ({ ...line, expires: PAST }));
    expect(await load(LINEARIZABLE, [...lines, ...expired])).toBe('0 1 key loaded, 1 left alone, 1 expired');
    const values = await Promise.all(['taken', 'free', 'over'].map((key) => valuesOf(LINEARIZABLE, key)));
    expect(values).toEqual([['now'], ['["1","2","3"]'], []]);
  });

  it('goes on after a piece that changes nothing', async () => {
    const lines = [piece('same', 1, 'a'), piece('same', 2, 'a'), piece('same', 3, 'b', true)];
    const ofSet = lines.map((line) => ({ ...line, contentType: CONTENT_TYPES.set }));
    expect(await load(LINEARIZABLE, ofSet)).toBe('0 1 key loaded, 0 left alone');
    expect(await valuesOf(LINEARIZABLE, 'same')).toEqual(['["a","b"]']);
  });

  it('gets an ETag for each conditional piece, whichever node receives it', async () => {
    for (const id of cluster.ids) {
      const collection = new QuorateClient([cluster.url(id)], { ringAware: false }).collection(LINEARIZABLE, 'chained');
      const one = { contentType: CONTENT_TYPES.list, members: [id] };
      const { etag = '' } = await collection.replace(one, { ifAbsent: true });
      const added = await collection.add(one, { ifMatch: etag });
      expect(added.etag).toBe((await client.get(LINEARIZABLE, 'chained')).etag);
      await client.delete(LINEARIZABLE, 'chained');
    }
  });

  it('gets each piece once if responses are lost', async () => {
    expect(await writeThrough(LINEARIZABLE, pieces('lost'), { lostResponses: 4 })).toMatchObject({ written: 1 });
    expect(await valuesOf(LINEARIZABLE, 'lost')).toEqual(['["1","2","3"]']);
  });

  it('gets no more pieces once a client has written it', async () => {
    const theirs = { contentType: CONTENT_TYPES.list, members: ['theirs'] };
    let writes = 0;
    const beforeWrite = async () => ++writes === 2 && client.collection(LINEARIZABLE, 'changed').replace(theirs);
    const counts = await writeThrough(LINEARIZABLE, pieces('changed'), { beforeWrite });
    expect(counts).toEqual({ written: 0, leftAlone: 0, errors: 1 });
    expect(await valuesOf(LINEARIZABLE, 'changed')).toEqual(['["theirs"]']);
  });

  it('that is too large for a read is loaded, and then left alone', async () => {
    const large = Array.from({ length: 6 }, (_, i) => piece('large', i + 1, 'x'.repeat(300_000), i === 5 || undefined));
    expect(await load(LINEARIZABLE, large)).toBe('0 1 key loaded, 0 left alone');
    expect(await load(LINEARIZABLE, [{ key: 'large', value: 'v' }])).toBe('0 0 keys loaded, 1 left alone');
  });
});

interface Faults {
  /** How often each write is applied without a response. */
  readonly lostResponses?: number;
  readonly beforeWrite?: () => Promise<unknown>;
}

/** Writes the lines through a proxy, which the command itself would bypass. */
async function writeThrough(bucket: string, lines: readonly object[], { lostResponses = 0, beforeWrite }: Faults) {
  let writes = 0;
  const proxy = createServer(async (incoming, outgoing) => {
    const { method, url: path, headers } = incoming;
    const body = await buffer(incoming);
    if (method !== 'GET') await beforeWrite?.();
    const isLost = method !== 'GET' && ++writes % (lostResponses + 1) !== 0;
    request({ host: '127.0.0.1', port: cluster.httpPort('n1'), method, path, headers }, (response) => {
      if (!isLost) return void response.pipe(outgoing.writeHead(response.statusCode ?? 502, response.headers));
      response.resume();
      outgoing.destroy();
    }).end(body);
  });
  onTestFinished(() => proxy.close().closeAllConnections());
  await once(proxy.listen(0, '127.0.0.1'), 'listening');
  const proxied = new QuorateClient([`127.0.0.1:${(proxy.address() as AddressInfo).port}`], { ringAware: false });
  const writer = await KeyWriter.of(proxied, bucket, { ifAbsent: true, clock: { nowMs: Date.now } });
  const keys = lines
    .flatMap((line) => readDumpLine(Buffer.from(JSON.stringify(line))) ?? [])
    .filter((line) => 'key' in line);
  await writer.write(keys.map((key) => ({ ...key, name: key.key, bytes: 1 })));
  await writer.end();
  return { written: writer.written, leftAlone: writer.leftAlone, errors: writer.errors.count };
}
