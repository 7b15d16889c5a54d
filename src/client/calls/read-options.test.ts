import { describe, expect, it, onTestFinished } from 'vitest';
import { CannedServer, FACTS, problem } from '../../../test/support/canned-server.ts';
import { QuorateClient } from '../quorate-client.ts';
import type { ClientOptions } from './call-options.ts';

/** The objects that a program reuses. */
function reusable() {
  const [meta, expires] = [{ owner: 'ann' }, new Date('2040-01-01')];
  const read = { r: 1 };
  const expiry = { w: 1, expires };
  const write = { ...expiry, meta };
  const range = { prefix: 'a', r: 1 };
  const members = ['a'];
  const fields = { tags: { add: members } };
  const [bytes, query, changes] = [Buffer.from('a'), new URLSearchParams('a=1'), { ttl: '1h' }];
  const blobItem = { op: 'put' as const, key: 'k', value: new Blob(['v']), meta, expires, contentType: 'text/a' };
  const [operation, named, keys] = [{ increment: 1 }, { idempotencyKey: 'a' }, [{ bucket: 'b', key: 'a' }]];
  const change = (): void => {
    operation.increment = 2;
    named.idempotencyKey = 'b';
    keys.push({ bucket: 'b', key: 'b' });
    meta.owner = 'bob';
    expires.setTime(0);
    read.r = expiry.w = write.w = range.r = 2;
    range.prefix = 'b';
    members.push('b');
    bytes.fill('b');
    query.set('a', '2');
    changes.ttl = '2h';
    blobItem.contentType = 'text/b';
  };
  return {
    read,
    expiry,
    write,
    range,
    members,
    fields,
    bytes,
    query,
    changes,
    blobItem,
    meta,
    operation,
    named,
    keys,
    change,
  };
}

type Call = (client: QuorateClient, given: ReturnType<typeof reusable>) => Promise<unknown> | AsyncGenerator<unknown>;

const CALLS: Readonly<Record<string, Call>> = {
  get: (client, { read }) => client.get('b', 'k', read),
  put: (client, { bytes, write }) => client.put('b', 'k', bytes, write),
  'put of a query': (client, { query }) => client.put('b', 'k', query as never),
  create: (client, { write }) => client.create('b', 'k', 'v', write),
  post: (client, { write }) => client.post('b', 'v', write),
  delete: (client, { write }) => client.delete('b', 'k', write),
  touch: (client, { expiry }) => client.touch('b', 'k', expiry),
  merge: (client, { fields, expiry }) => client.merge('b', 'k', fields, expiry),
  update: (client, { write }) => client.update('b', 'k', () => 'v', write),
  increment: (client, { expiry }) => client.counter('b', 'k').increment(1, expiry),
  'add to a set': (client, { members, expiry }) => client.set('b', 'k').add(members, expiry),
  'update of a map': (client, { fields, expiry }) => client.map('b', 'k').update(fields, expiry),
  'add to a collection': (client, { members, expiry }) =>
    client.collection('b', 'k').add({ contentType: 'text/list', members }, expiry),
  pieces: (client, { read }) => client.collection('b', 'k').pieces(read),
  batch: (client, { members, fields, blobItem, read }) =>
    client.batch(
      'b',
      [
        { op: 'update', key: 's', type: 'set', operation: { add: members } },
        { op: 'update', key: 'm', type: 'map', operation: { update: fields } },
        blobItem,
      ],
      read,
    ),
  transact: (client, { bytes, fields, meta, blobItem, operation, named }) =>
    client.transact(
      [
        { bucket: 'b', op: 'put', key: 'p', value: bytes, meta },
        { bucket: 'b', op: 'merge', key: 'm', patch: fields },
        { bucket: 'b', op: 'update', key: 'c', type: 'counter', operation },
        Object.assign(blobItem, { bucket: 'b' }),
      ],
      named,
    ),
  getTogether: (client, { keys }) => client.getTogether(keys),
  list: (client, { range }) => client.list('b', range),
  keys: (client, { range }) => client.keys('b', range),
  entries: (client, { range }) => client.entries('b', range),
  scan: (client, { range }) => client.scan('b', range),
  lines: (client, { range }) => client.lines('b', range),
  deletePrefix: (client, { read }) => client.deletePrefix('b', 'a', read),
  configure: (client, { changes }) => client.bucket('b').configure(changes),
};

/** Has no key, and refuses every write. It asks for the first change of a bucket to be repeated. */
async function aNode(): Promise<CannedServer> {
  let changes = 0;
  const server = await CannedServer.start(({ method, target }) => {
    if (target.startsWith('/v1/buckets')) return problem(409, 'conflict', '', '', { retryable: changes++ === 0 });
    if (method !== 'GET') return problem(400, 'bad-body', '', '', { outcome: 'not_applied' });
    const headers = { ...FACTS, 'content-type': 'application/problem+json' };
    return { status: 404, headers, body: '{"code":"not-found"}' };
  });
  onTestFinished(() => server.stop());
  return server;
}

const UUID = /[\da-f]{8}(-[\da-f]{4}){3}-[\da-f]{12}/g;

/** The distinct requests of a call, without what differs between two runs. */
async function requestsOf(options: ClientOptions, call: (client: QuorateClient) => ReturnType<Call>) {
  const server = await aNode();
  const result = call(new QuorateClient([server.address], { ...options, hedge: false }));
  await ('next' in result ? result.next() : result).catch(() => {});
  const texts = server.requests
    .filter(({ target }) => target.startsWith('/v1/') && !target.startsWith('/v1/cluster'))
    .map(({ target, headers, body }) =>
      [target, headers['quorate-meta-owner'], headers['idempotency-key'], body].join(' '),
    );
  return [...new Set(texts.map((text) => text.replace(UUID, '').replace(/timeout=\w+/, '')))];
}

describe.each([{}, { batch: true }, { batch: false }])('with %j', (options) => {
  it.each(Object.entries(CALLS))('%s sends what it was given, although that changes at once', async (_, call) => {
    const [unchanged, changed] = await Promise.all([
      requestsOf(options, (client) => call(client, reusable())),
      requestsOf(options, (client) => {
        const given = reusable();
        const result = call(client, given);
        given.change();
        return result;
      }),
    ]);
    expect(unchanged).not.toEqual([]);
    expect(changed).toEqual(unchanged);
  });
});

it('a form is sent as it was at the call', async () => {
  const form = new FormData();
  form.set('name', 'first');
  const requests = await requestsOf({}, (client) => {
    const result = client.put('b', 'k', form as never);
    form.set('name', 'second');
    return result;
  });
  expect(requests).toEqual([expect.stringContaining('first')]);
});

it('an update reads the result of its function before anything else runs', async () => {
  const bytes = Buffer.from('first');
  const next = (): Buffer => {
    queueMicrotask(() => bytes.fill('x'));
    return bytes;
  };
  expect(await requestsOf({}, (client) => client.update('b', 'k', next))).toContainEqual(
    expect.stringMatching(/first$/),
  );
});

it('inherited options count', async () => {
  const requests = await requestsOf({}, (client) => client.put('b', 'k', 'v', Object.create({ ttl: '1h' })));
  expect(requests).toEqual([expect.stringContaining('ttl=1h')]);
});
