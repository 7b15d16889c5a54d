/**
 * What `quorate dump` prints of a bucket, `quorate load` stores in another one, and clients see no difference. Real
 * processes.
 */
import { beforeAll, expect, it } from 'vitest';
import { QuorateClient } from '../../../src/client/quorate-client.ts';
import { compareKeys } from '../../../src/core/ids.ts';
import type { LocalCluster } from '../../../src/testing/local-cluster.ts';
import { quorate } from '../../support/command-line.ts';
import { sharedCluster } from '../support/shared-cluster.ts';

const KEYS = 3000;

let cluster: LocalCluster;
let client: QuorateClient;

beforeAll(async () => {
  cluster = await sharedCluster();
  client = new QuorateClient(cluster.ids.map((id) => cluster.url(id)));
});

const run = (args: readonly string[], node: string, input?: string) =>
  quorate([...args, '--url', cluster.url(node)], input);

const keyOf = (line: string): string => (JSON.parse(line) as { key: string }).key;

/** Everything that a reader of the bucket sees, but for the names and dates of the writes. */
async function contentsOf(bucket: string) {
  const found = [];
  for await (const { key, siblings } of client.entries(bucket, { r: 'quorum' })) {
    const versions = siblings.map(({ value, contentType, meta, expires }) => {
      return { value: Buffer.from(value).toString('hex'), contentType, meta, expires };
    });
    found.push({ key, versions: versions.toSorted((a, b) => (a.value < b.value ? -1 : 1)) });
  }
  return found;
}

it('gives the same answers from another bucket', async () => {
  const plain = Array.from({ length: KEYS }, (_, i) => JSON.stringify({ key: `k/${i}`, value: `${i}` }));
  expect(await run(['load', 'from'], 'n1', plain.join('\n'))).toMatchObject({ code: 0 });
  const { context } = await client.get('from', 'cart');
  await client.put('from', 'cart', { json: ['milk'] }, { context, meta: { by: 'ann' }, ttl: '1h' });
  await client.put('from', 'cart', Uint8Array.of(0, 255), { context, contentType: 'image/png' });
  await client.put('from', 'ü\u2028/ \n', '\u2028', { contentType: 'text/plain; charset=utf-8', ttl: '30d' });

  const dumped = await run(['dump', 'from'], 'n2');
  expect(dumped).toMatchObject({ code: 0 });
  const keys = dumped.stdout.toString().trim().split('\n').map(keyOf);
  expect(keys).toHaveLength(KEYS + 2);
  expect(keys).toEqual(keys.toSorted(compareKeys));
  for (const node of ['n3', 'n1']) {
    const loaded = await run(['load', 'to'], node, dumped.stdout.toString());
    expect([loaded.code, loaded.stdout.toString()]).toEqual([
      0,
      `to: ${(KEYS + 2).toLocaleString('en')} keys loaded\n`,
    ]);
  }

  const [from, to] = [await contentsOf('from'), await contentsOf('to')];
  const withoutExpiry = (all: typeof from) =>
    all.map(({ key, versions }) => ({ key, versions: versions.map(({ expires: _, ...rest }) => rest) }));
  expect(withoutExpiry(to)).toEqual(withoutExpiry(from));
  const expiries = (all: typeof from) => all.flatMap(({ versions }) => versions.map(({ expires }) => expires));
  const [before, after] = [expiries(from), expiries(to)];
  expect(before.filter((date) => date !== undefined)).toHaveLength(2);
  // Loading takes its time, and a ttl is in whole seconds.
  for (const [i, date] of before.entries()) {
    if (date === undefined) expect(after[i]).toBeUndefined();
    else expect(Math.abs(Date.parse(after[i] ?? '') - Date.parse(date))).toBeLessThan(30_000);
  }
});

it('gives the same counters, sets and maps, whatever was under the keys', async () => {
  const hits = client.counter('merged', 'hits');
  await Promise.all(
    cluster.ids.map((id) => new QuorateClient([cluster.url(id)]).counter('merged', 'hits').increment(3)),
  );
  await client.set('merged', 'tags').add(['b', 'a"\n'], { ttl: '1h' });
  const fields = {
    name: 'Ada',
    visits: { increment: -2 },
    tags: { add: ['x'] },
    address: { assign: { city: 'London' } },
  };
  await client.map('merged', 'ada').update(fields);
  await client.put('merged', 'plain', 'value');
  const dumped = (await run(['dump', 'merged'], 'n2')).stdout.toString();
  const before = await contentsOf('merged');

  // What is there meanwhile is to be replaced: other counts and members, and other types.
  await hits.increment(100);
  await client.set('merged', 'tags').add('c');
  await client.delete('merged', 'ada');
  await client.put('merged', 'ada', 'text');
  await client.delete('merged', 'plain');
  await client.counter('merged', 'plain').increment();
  for (const [bucket, node] of [
    ['merged', 'n3'],
    ['merged', 'n1'],
    ['copy', 'n2'],
  ] as const) {
    const { code, stdout, stderr } = await run(['load', bucket], node, dumped);
    expect([code, stdout.toString(), stderr]).toEqual([0, `${bucket}: 4 keys loaded\n`, '']);
    const after = await contentsOf(bucket);
    const shown = (all: typeof before) =>
      all.map(({ key, versions }) => [key, versions.map(({ expires, ...rest }) => [rest, expires !== undefined])]);
    expect(shown(after)).toEqual(shown(before));
  }
  expect(await hits.increment()).toBe(10);
  expect(await client.map('copy', 'ada').get()).toEqual({
    ...{ name: 'Ada', visits: -2, tags: ['x'] },
    address: { city: 'London' },
  });
});

it('replaces a counter, set or map in one step: nobody finds it gone', async () => {
  const counts = Array.from({ length: 20 }, (_, i) => client.counter('busy', `hits-${i}`));
  const tags = client.set('busy', 'tags');
  const ada = client.map('busy', 'ada');
  const fields = { name: 'Ada', list: [1], visits: { increment: 3 }, tags: { add: ['x'] } };
  await Promise.all([...counts.map((one) => one.increment(7)), tags.add(['a', 'b']), ada.update(fields)]);
  const dumped = (await run(['dump', 'busy'], 'n1')).stdout.toString();
  const changes = { name: 'Bob', visits: { increment: 1 }, tags: { add: ['y'], remove: ['x'] }, more: true };
  await Promise.all([...counts.map((one) => one.increment(5)), tags.add('c'), ada.update(changes)]);
  let isLoading = true;
  const found = new Set<string>();
  const look = async (): Promise<void> => {
    while (isLoading) {
      for (const one of counts) found.add(`${await one.get()}`);
      found.add([...(await tags.get())].join());
    }
  };
  const readers = [look(), look()];
  for (const node of cluster.ids) expect(await run(['load', 'busy'], node, dumped)).toMatchObject({ code: 0 });
  isLoading = false;
  await Promise.all(readers);
  expect(['7', '12', 'a,b', 'a,b,c']).toEqual(expect.arrayContaining([...found]));
  expect(found.size).toBeGreaterThan(0);
  expect(await ada.get()).toEqual({ name: 'Ada', list: [1], visits: 3, tags: ['x'] });
});

it('replaces a counter, set or map also where one step cannot do it', async () => {
  const members = (letter: string) => Array.from({ length: 600 }, (_, i) => `${letter}${i}`.padEnd(1000, letter));
  const line = (type: string, operation: object) => JSON.stringify({ key: type, type, operation });
  for (const [letter, increment] of [
    ['a', Number.MAX_SAFE_INTEGER],
    ['b', -Number.MAX_SAFE_INTEGER],
  ] as const) {
    const input = [line('counter', { increment }), line('set', { add: members(letter) })].join('\n');
    expect(await run(['load', 'far'], 'n1', input)).toMatchObject({ code: 0, stderr: '' });
  }
  expect(await client.counter('far', 'counter').get()).toBe(-Number.MAX_SAFE_INTEGER);
  expect([...(await client.set('far', 'set').get())].sort()).toEqual(members('b').sort());
});

it('reads, merges and writes with one call, whoever else does so', async () => {
  const clients = cluster.ids.map((id) => new QuorateClient([cluster.url(id)]));
  const items = Array.from({ length: 9 }, (_, i) => `item-${i}`);
  const add = (item: string, i: number) =>
    clients[i % clients.length]?.update('carts', '42', (carts) => ({
      json: [...new Set([...carts.flatMap((cart) => cart.json()), item])],
    }));
  await Promise.all(items.map(add));
  const last = await client.update('carts', '42', (carts) => ({
    json: [...new Set(carts.flatMap((cart) => cart.json() as string[]))].sort(),
  }));
  expect(last.kind === 'value' && last.json()).toEqual(items);
});
