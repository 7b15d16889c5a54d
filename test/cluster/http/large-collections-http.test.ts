/** Large Redis collections as HTTP clients and the command line see them. Real processes. */
import { createHash } from 'node:crypto';
import { beforeAll, describe, expect, it } from 'vitest';
import { QuorateClient } from '../../../src/client/quorate-client.ts';
import { CONTENT_TYPES } from '../../../src/features/collections/types/json-form.ts';
import type { LocalCluster } from '../../../src/testing/local-cluster.ts';
import { quorate } from '../../support/command-line.ts';
import { sharedCluster } from '../support/shared-cluster.ts';

const MEMBERS = 12_000;
const BUCKET = 'large';
const EXPIRES = '2099-01-01T00:00:00.000Z';
const FIELD_EXPIRES_MS = Date.parse('2098-01-01T00:00:00Z');
const TYPES = ['list', 'hash', 'set', 'zset'] as const;
type Type = (typeof TYPES)[number];

let cluster: LocalCluster;
let client: QuorateClient;

/** Long enough that the collection exceeds 1 MiB. Some are not ASCII, and some not even UTF-8. */
function nameOf(index: number): string {
  const name = `${index}${index % 7 === 0 ? 'ü"\n' : ''}`.padEnd(1_200_000 / MEMBERS, '.');
  return index % 1001 === 0 ? `\0base64,${Buffer.from(`\xff${name}`, 'latin1').toString('base64')}` : name;
}

const range = (from: number, to: number): number[] => Array.from({ length: to - from }, (_, index) => from + index);

/** All fields of the hash expire, and before its key. */
function membersOf(type: Type, from: number, to: number): unknown {
  const objectOf = (value: (index: number) => unknown) =>
    Object.fromEntries(range(from, to).map((index) => [nameOf(index), value(index)]));
  if (type === 'zset') return objectOf((index) => (index === 5 ? '-Infinity' : ((index * 7919) % 1000) / 3));
  if (type !== 'hash') return range(from, to).map(nameOf);
  return { ...objectOf((index) => `v${index}`), '\0expires': { fields: objectOf((i) => FIELD_EXPIRES_MS + i) } };
}

/** Each member as a line: in the order of a list, and else sorted. */
function digestOf(type: Type, pieces: readonly unknown[]): string {
  const lines = pieces.flatMap((piece) => {
    if (Array.isArray(piece)) return piece;
    const { '\0expires': expiries, ...members } = piece as Record<string, { fields: Record<string, number> }>;
    return Object.entries(members).map(([name, value]) => JSON.stringify([name, value, expiries?.fields[name]]));
  });
  const text = JSON.stringify(type === 'list' ? lines : lines.sort());
  return `${lines.length} ${createHash('sha256').update(text).digest('hex')}`;
}

const piecesOf = (type: Type): unknown[] =>
  range(0, MEMBERS / 1000).map((index) => membersOf(type, index * 1000, (index + 1) * 1000));

const FITTING = range(0, 2000).map(String);
const url = (path: string, node = 'n1'): string => `${cluster.url(node)}${path}`;
const run = (args: readonly string[], input?: Uint8Array) => quorate([...args, '--url', cluster.url('n2')], input);

function send(method: string, path: string, type: Type, json: unknown, headers = {}, node = 'n1'): Promise<Response> {
  const all = { 'content-type': CONTENT_TYPES[type], ...headers };
  return fetch(url(`/v1/collections/${path}`, node), { method, headers: all, body: JSON.stringify(json) });
}

const codeOf = async (response: Response) => [response.status, ((await response.json()) as { code: string }).code];

beforeAll(async () => {
  cluster = await sharedCluster();
  client = new QuorateClient(cluster.ids.map((id) => cluster.url(id)));
  for (const bucket of [BUCKET, 'large-copy', 'large-edits'])
    await client.bucket(bucket).configure({ conflict: 'refuse' });
  for (const type of TYPES) {
    const collection = client.collection(BUCKET, type);
    const options = type === 'set' ? {} : { expires: EXPIRES };
    for (const members of piecesOf(type)) await collection.add({ contentType: CONTENT_TYPES[type], members }, options);
  }
  await client.collection(BUCKET, 'fitting').replace({ contentType: CONTENT_TYPES.list, members: FITTING });
  // Its JSON is over `valueBytes`, although its members are not.
  const escaped = range(0, 600).map((index) => String(index).padEnd(400, '\u0001'));
  await client.collection(BUCKET, 'escaped').replace({ contentType: CONTENT_TYPES.list, members: escaped });
  await client.put(BUCKET, 'text', ',"tooLarge":{');
}, 600_000);

describe('a collection that fits into one response', () => {
  it('is JSON, with one ETag, in reads, batches, listings and failed conditions', async () => {
    const json = JSON.stringify(FITTING);
    const read = await fetch(url(`/v1/kv/${BUCKET}/fitting`));
    const head = await fetch(url(`/v1/kv/${BUCKET}/fitting`, 'n2'), { method: 'HEAD' });
    const etag = read.headers.get('etag');
    expect([read.headers.get('content-type'), await read.text()]).toEqual([CONTENT_TYPES.list, json]);
    expect([head.headers.get('etag'), head.headers.get('content-length')]).toEqual([etag, String(json.length)]);
    const [item] = await client.batch(BUCKET, [{ op: 'get', key: 'fitting' }]);
    expect(item?.kind === 'value' && [item.etag, item.text()]).toEqual([etag, json]);
    const { entries } = await client.list(BUCKET, { prefix: 'fitting', values: true });
    expect(entries.flatMap(({ siblings }) => siblings.map((one) => one.text()))).toEqual([json]);
    for (const node of cluster.ids) {
      const options = { method: 'PUT', headers: { 'if-none-match': '*' }, body: 'new' };
      const unmet = await fetch(url(`/v1/kv/${BUCKET}/fitting?returnvalue=true`, node), options);
      expect([unmet.status, unmet.headers.get('etag')]).toEqual([412, etag]);
      expect(await unmet.json()).toMatchObject({ present: { contentType: CONTENT_TYPES.list, value: json } });
    }
  });
});

describe('a collection that is too large', () => {
  it('gets an error that says how to read it', async () => {
    const advice = expect.stringContaining('GET /v1/collections/');
    await expect(client.get(BUCKET, 'list')).rejects.toMatchObject({ code: 'value-too-large', message: advice });
    const results = await client.batch(BUCKET, [
      { op: 'get', key: 'list' },
      { op: 'get', key: 'text' },
    ]);
    expect(results).toMatchObject([{ kind: 'failed', error: { message: advice } }, { kind: 'value' }]);
    expect(await run(['get', BUCKET, 'list'])).toMatchObject({ code: 1, stderr: advice });
  });

  it('is described in listings and feeds, and never looks empty', async () => {
    const described = { contentType: CONTENT_TYPES.set, tooLarge: { members: MEMBERS } };
    const listed = await run(['list', BUCKET, '--values', '--prefix', 'set']);
    const { siblings } = JSON.parse(listed.stdout.toString());
    expect(siblings).toMatchObject([described]);
    expect(siblings[0]).not.toHaveProperty('value');
    for await (const event of client.changes(BUCKET, { since: 'beginning', prefix: 'set' })) {
      if (event.kind !== 'change') continue;
      expect([event.deleted, event.siblings[0]?.tooLarge?.members]).toEqual([false, MEMBERS]);
      expect(() => event.siblings[0]?.value).toThrow(/pieces\(\)/);
      break;
    }
    const table = await run(['dump', BUCKET, '--csv', '--prefix', 'set']);
    expect([table.code, table.stderr]).toEqual([1, expect.stringContaining('set: Redis collections cannot')]);
  });

  it('survives dump and load, with its order and expiry times', { timeout: 600_000 }, async () => {
    await client.put('large-copy', 'list', 'replaced');
    const dumped = await run(['dump', BUCKET]);
    expect([dumped.code, dumped.stderr]).toEqual([0, '']);
    const loaded = await run(['load', 'large-copy'], dumped.stdout);
    expect([loaded.code, loaded.stdout.toString()]).toEqual([0, 'large-copy: 7 keys loaded\n']);
    for (const type of TYPES) {
      const pieces = [];
      for await (const piece of client.collection('large-copy', type).pieces()) pieces.push(piece);
      expect(pieces[0]?.contentType).toBe(CONTENT_TYPES[type]);
      expect(pieces[0]?.expires).toBe(type === 'set' ? undefined : EXPIRES);
      const members = pieces.map((piece) => piece.members);
      expect(digestOf(type, members)).toBe(digestOf(type, piecesOf(type)));
    }
    for (const key of ['fitting', 'escaped', 'text']) {
      const [from, to] = [await client.get(BUCKET, key), await client.get('large-copy', key)];
      expect(to.kind === 'value' && to.text()).toBe(from.kind === 'value' ? from.text() : undefined);
    }
  });
});

describe('/v1/collections', () => {
  it('streams one version, although the key is deleted meanwhile', async () => {
    const collection = client.collection('large-edits', 'snapshot');
    const items = range(0, 160).map((index) => String(index).padEnd(100_000, '.'));
    for (let at = 0; at < items.length; at += 20)
      await collection.add({ contentType: CONTENT_TYPES.list, members: items.slice(at, at + 20) });
    const read: unknown[] = [];
    for await (const { members } of collection.pieces()) {
      if (read.push(members) === 1) await client.delete('large-edits', 'snapshot');
    }
    expect(digestOf('list', read)).toBe(digestOf('list', [items]));
    expect(await collection.pieces().next()).toMatchObject({ done: true });
  });

  it('applies a retry once at any node, and another piece with the same idempotency key as well', async () => {
    const headers = { 'idempotency-key': 'once' };
    await send('PUT', 'large-edits/queue?ttl=1h', 'list', FITTING);
    for (const node of cluster.ids)
      expect((await send('POST', 'large-edits/queue', 'list', ['a'], headers, node)).status).toBe(204);
    await send('POST', 'large-edits/queue', 'list', ['b'], headers);
    const found = await client.get('large-edits', 'queue');
    expect(found.kind === 'value' && found.json()).toEqual([...FITTING, 'a', 'b']);
    expect(found).toHaveProperty('expires');
  });

  it('rejects bad requests, and changes nothing', async () => {
    await client.put('large-edits', 'text', 'kept');
    const post = (type: Type, json: unknown, headers = {}) => send('POST', 'large-edits/text', type, json, headers);
    expect(await codeOf(await post('list', ['a']))).toEqual([409, 'wrong-type']);
    expect(await codeOf(await post('list', []))).toEqual([400, 'bad-body']);
    expect(await codeOf(await post('zset', { a: 'x' }))).toEqual([400, 'bad-body']);
    expect(await codeOf(await post('set', range(0, 10_001).map(String)))).toEqual([413, 'value-too-large']);
    expect(await codeOf(await post('list', ['a'], { 'content-type': 'text/plain' }))).toEqual([
      415,
      'unsupported-media-type',
    ]);
    const replace = (json: unknown, headers = {}) => send('PUT', 'large-edits/text', 'list', json, headers);
    expect(await codeOf(await replace(['a'], { 'if-none-match': '*' }))).toEqual([412, 'precondition-failed']);
    expect(await codeOf(await replace(['a'.repeat(1_100_000)]))).toEqual([413, 'value-too-large']);
    expect(await codeOf(await fetch(url('/v1/collections/large-edits/text')))).toEqual([409, 'wrong-type']);
    expect(await codeOf(await send('PUT', 'large-eventual/a', 'list', ['a']))).toEqual([409, 'conflict']);
    const found = await client.get('large-edits', 'text');
    expect(found.kind === 'value' && found.text()).toBe('kept');
  });
});

it('lets no client name the bucket of pages, or send the content type of a head', async () => {
  expect(await (await fetch(url('/v1/buckets'))).text()).not.toContain('#pages');
  const paths = ['kv/%23pages', 'kv/%23pages/a', 'changes/%23pages', 'collections/%23pages/a', 'buckets/%23pages'];
  for (const path of paths) expect(await codeOf(await fetch(url(`/v1/${path}`)))).toEqual([400, 'bad-bucket']);
  const item = { op: 'put', key: 'forged', value: 'x', contentType: '\0paged/list' } as const;
  await expect(client.batch('large-edits', [item])).rejects.toMatchObject({ code: 'bad-header' });
  const options = { method: 'POST', headers: { 'content-type': 'application/json' } };
  const batch = await fetch(url('/v1/batch/large-edits'), { ...options, body: JSON.stringify({ items: [item] }) });
  expect(await codeOf(batch)).toEqual([400, 'bad-header']);
  const { op: _, ...line } = item;
  expect(await run(['load', 'large-edits'], Buffer.from(JSON.stringify(line)))).toMatchObject({ code: 1 });
  expect(await client.get('large-edits', 'forged')).toMatchObject({ kind: 'missing' });
});
