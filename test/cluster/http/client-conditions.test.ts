/** Every context, condition and idempotency key that the client accepts takes effect. */
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import type { BatchItem } from '../../../src/client/many-keys/batch.ts';
import { QuorateClient } from '../../../src/client/quorate-client.ts';
import { quorate } from '../../support/command-line.ts';
import { RealCluster } from '../support/real-cluster.ts';

let cluster: RealCluster;
let client: QuorateClient;
let keys = 0;
const newKey = (): string => `${keys++}-key`;
const UNMET = { code: 'precondition-failed', outcome: 'not_applied' };
const PIECE = { contentType: 'application/vnd.quorate.set+json', members: ['x'] };

beforeAll(async () => {
  cluster = await RealCluster.create({ nodes: 1 });
  await cluster.start();
  client = new QuorateClient([cluster.url('n1')]);
  await client.bucket('strict').configure({ conflict: 'refuse' });
});
afterAll(() => cluster.remove());

async function inBatch(item: object, bucket = 'strict') {
  const [result] = await client.batch(bucket, [item as BatchItem]);
  if (result === undefined || result.kind === 'failed') throw result?.error;
  return result;
}

async function fromFeed(prefix: string, values: boolean) {
  for await (const event of client.changes('strict', { prefix, values, since: 'beginning' }))
    if (event.kind === 'change') return event;
  throw new Error('the feed has ended');
}

const listed = async (prefix: string) => (await client.list('strict', { prefix, values: true })).entries[0];

const SOURCES: Record<string, (key: string) => Promise<{ readonly context: string } | undefined>> = {
  get: (key) => client.get('strict', key),
  'get in a batch': (key) => inBatch({ op: 'get', key }),
  'get of a missing key': (key) => client.delete('strict', key).then(() => client.get('strict', key)),
  list: listed,
  changes: (key) => fromFeed(key, true),
  'changes without values': (key) => fromFeed(key, false),
  put: (key) => client.put('strict', key, 'own'),
  touch: (key) => client.touch('strict', key, { ttl: '1h' }),
  update: (key) => client.update('strict', key, () => 'own'),
  delete: (key) => client.delete('strict', key),
  'delete in a batch': (key) => inBatch({ op: 'delete', key }),
};

const WRITES: readonly ((key: string, options: object) => Promise<unknown>)[] = [
  (key, options) => client.put('strict', key, 'mine', options),
  (key, options) => client.delete('strict', key, options),
  (key, options) => client.collection('strict', key).replace(PIECE, options),
  (key, options) => inBatch({ op: 'put', key, value: 'mine', ...options }),
  (key, options) => inBatch({ op: 'delete', key, ...options }),
];

describe.each([false, true])('with batch: %s', (batch) => {
  beforeAll(() => {
    client = new QuorateClient([cluster.url('n1')], { batch });
  });

  /** A call is only batched if there is another one. */
  const accompanied = (call: Promise<unknown>, bucket = 'strict') => Promise.all([call, client.get(bucket, 'other')]);

  it.each(Object.entries(SOURCES))('the context of %s is a condition in a linearizable bucket', async (_, source) => {
    for (const write of WRITES) {
      const key = newKey();
      await client.put('strict', key, 'old');
      const options = { context: (await source(key))?.context };
      await accompanied(write(key, options));
      const { etag } = await client.put('strict', key, 'newer');
      await expect(accompanied(write(key, options))).rejects.toMatchObject(UNMET);
      expect(await listed(key)).toMatchObject({ etag });
    }
  });

  it('the result of another key gives a put its content type and metadata, but no condition', async () => {
    const [from, to, created] = [newKey(), newKey(), newKey()];
    const content = { contentType: 'text/csv', meta: { by: 'ann' } };
    await client.put('strict', from, 'v', content);
    const [read] = await Promise.all([client.get('strict', from), client.get('strict', to)]);
    await accompanied(client.put('strict', to, 'v', read));
    const stale = await client.get('strict', to);
    expect(stale).toMatchObject(content);
    await inBatch({ ...read, op: 'put', key: to });
    await client.put('plain', from, 'v', { ...read, ttl: '1h' });
    await client.post('strict', 'v', read);
    const whole: object = read;
    expect(await client.create('strict', created, 'v', whole)).toBeDefined();
    expect(await client.create('strict', created, 'v', whole)).toBeUndefined();
    const chosen = [{ context: read.context }, { ...read, context: stale.context }, { ...read, ifMatch: stale.etag }];
    for (const options of [stale, { ...stale }, ...chosen])
      await expect(client.put('strict', to, 'v', options)).rejects.toMatchObject(UNMET);
  });

  it('a condition holds, or is rejected by its name', async () => {
    const key = newKey();
    const { etag: old } = await client.put('strict', key, 'old');
    const { context, etag } = await client.put('strict', key, 'newer');
    const invalid = [{ ifMatch: undefined }, { ifMatch: null }, { ifAbsent: 'true' }, { etag: old }, { dot: '1.1.1' }];
    for (const write of WRITES) {
      for (const options of [{ ifMatch: old }, { ifMatch: '' }, { ifAbsent: true }])
        await expect(accompanied(write(key, options))).rejects.toMatchObject(UNMET);
      for (const options of [...invalid, { ifMatch: old, context }, { ifAbsent: true, context }])
        await expect(write(key, options)).rejects.toThrow(`Bad option: ${Object.keys(options)[0]}: `);
    }
    await client.put('strict', key, 'last', { context, ifMatch: etag });
  });

  it.each<object>([{ ifMatch: '"1"' }, { ifAbsent: true }])('counters, sets and maps reject %j', async (options) => {
    const key = newKey();
    for (const change of [
      () => client.counter('plain', key).increment(1, options),
      () => client.set('plain', key).add('x', options),
      () => client.map('plain', key).update({ a: 1 }, options),
      () => inBatch({ op: 'update', key, type: 'counter', operation: { increment: 1 }, ...options }, 'plain'),
    ])
      await expect(accompanied(change(), 'plain')).rejects.toMatchObject({ code: 'conditional-unsupported' });
  });
});

it.each(Object.entries({ ifMatch: '"1"', ifAbsent: true, idempotencyKey: 'once', context: 'AQEB' }))(
  'calls that cannot use %s reject it',
  async (name, value) => {
    const options = { [name]: value };
    const writes = [
      () => client.update('strict', 'k', () => 'v', options),
      () => client.batch('strict', [{ op: 'put', key: 'k', value: 'v' }], options),
    ];
    const reads = [
      () => client.get('strict', 'k', options),
      () => client.counter('plain', 'k').get(options),
      () => client.collection('strict', 'k').pieces(options).next(),
      () => inBatch({ op: 'get', key: 'k', ...options }),
    ];
    for (const call of name.startsWith('if') ? [...writes, ...reads] : writes)
      await expect(call()).rejects.toThrow(`Bad option: ${name}: `);
  },
);

it('update takes only the metadata of a result that is passed as options', async () => {
  await client.put('strict', 'page', 'old', { meta: { by: 'ann' } });
  const read: object = await client.get('strict', 'page');
  await client.put('strict', 'page', 'newer');
  expect(await client.update('strict', 'page', () => 'last', read)).toMatchObject({ meta: { by: 'ann' } });
});

describe.each<[string, (key: string, options: object) => Promise<unknown>]>([
  ['a put', (key, options) => client.put('plain', key, 'new', options)],
  ['a put in a batch', (key, options) => inBatch({ ...options, op: 'put', key, value: 'new' }, 'plain')],
])('%s with the result for an emptied set as options', (_, put) => {
  it.each([
    [{}, undefined],
    [{ ttl: '2d' }, expect.any(String)],
    [{ expires: '2099-01-01T00:00:00Z' }, 'Thu, 01 Jan 2099 00:00:00 GMT'],
  ])('and %o does not take the expiry of that set', async (own, expires) => {
    const key = newKey();
    await client.set('plain', key).add('x', { ttl: '1h' });
    await client.set('plain', key).remove('x');
    const read = await client.get('plain', key);
    expect(read).toMatchObject({ kind: 'missing', expires: expect.any(String) });
    await put(key, { ...read, ...own });
    expect({ expires: undefined, ...(await client.get('plain', key)) }).toMatchObject({ kind: 'value', expires });
  });
});

it('a removal from a set uses the context that it is given', async () => {
  const tags = client.set('plain', 'tags');
  await tags.add('x');
  const read: object = await client.get('plain', 'tags');
  await tags.add('x');
  await tags.remove('x', read);
  expect(await tags.get()).toEqual(new Set(['x']));
});

it('commands keep to contexts and conditions, and a dump has no ETags', async () => {
  const run = (...args: readonly string[]) => quorate([...args, '--url', cluster.url('n1')]);
  await client.put('strict', 'shell"', 'old');
  const { context } = JSON.parse(String((await run('list', 'strict', '--prefix', 'shell', '--values')).stdout));
  for (const code of [0, 6])
    expect(await run('put', 'strict', 'shell"', 'v', '--context', context)).toMatchObject({ code });
  expect(await run('delete', 'strict', '--prefix', 'shell', '--yes', '--if-match', '"1"')).toMatchObject({ code: 2 });
  const { stdout } = await run('dump', 'strict', '--prefix', 'shell');
  expect(Object.keys(JSON.parse(String(stdout)))).toEqual(['key', 'context', 'siblings', 'bucket']);
});
