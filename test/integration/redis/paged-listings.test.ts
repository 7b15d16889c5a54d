/** What listings, feeds and failed conditions show of paged collections, at a node that has none of their pages. */
import { beforeAll, expect, test } from 'vitest';
import { nodeId } from '../../../src/core/ids.ts';
import { CONTENT_TYPES } from '../../../src/features/collections/types/json-form.ts';
import type { ListedEntry, ListKeysRequest } from '../../../src/replication/coordinator/api.ts';
import type { KeyCommand } from '../../../src/server/redis/commands/command.ts';
import { COMMANDS_ON_KEYS } from '../../../src/server/redis/commands/single-key.ts';
import { updateOf } from '../../../src/server/redis/keys/update.ts';
import { InProcessCluster } from '../../support/in-process-cluster.ts';
import { errorOf, get, put } from '../../support/requests.ts';

const MIB = 1024 * 1024;
const cluster = new InProcessCluster({ nodes: 4, partitions: 8 });
const api = () => cluster.node('n4').api;
const items = (count: number, bytes: number): string[] =>
  Array.from({ length: count }, (_, index) => String(index).padEnd(bytes, '.'));
const FITTING = items(400, 1000);

let keys: readonly string[];
let hugeKey: string;

async function push(key: string, args: readonly string[]): Promise<void> {
  const steps = [{ name: 'RPUSH', command: COMMANDS_ON_KEYS.get('RPUSH') as KeyCommand, args }];
  const change = updateOf(steps, { version: 2, seed: 0 }, MIB);
  await cluster.settle(api().keys.write(put(key, '', { change })));
}

beforeAll(async () => {
  await cluster.start();
  await cluster.settle(api().putBucket('b', { conflict: 'refuse' }, 2000));
  const names = Array.from({ length: 1000 }, (_, index) => `key-${1000 + index}`);
  const remote = names.filter((name) => !api().ringOf('b', name).owners.includes(nodeId('n4')));
  const partition = api().ringOf('b', remote[0] ?? '').partition;
  keys = remote.filter((name) => api().ringOf('b', name).partition === partition).slice(0, 6);
  hugeKey = keys.at(-1) ?? '';
  for (const key of keys) await push(key, key === hugeKey ? items(1200, 1000) : FITTING);
});

const list = (more: Partial<ListKeysRequest>) =>
  cluster.settle(api().keys.list({ bucket: 'b', limit: 1000, values: true, timeoutMs: 5000, ...more }));

function expectShown(entries: readonly ListedEntry[]): void {
  expect(entries.map(({ key }) => key).sort()).toEqual(keys);
  for (const { key, found } of entries) {
    const [only] = found?.siblings ?? [];
    expect(only?.contentType).toBe(CONTENT_TYPES.list);
    if (key === hugeKey) expect(only?.tooLarge).toEqual({ members: 1200, bytes: 1200 * 1003 });
    else expect(Buffer.from(only?.value ?? []).toString()).toBe(JSON.stringify(FITTING));
  }
}

test('a listing has collections as JSON, in pages of about 1 MiB, and describes one that is too large', async () => {
  const entries: ListedEntry[] = [];
  let cursor: string | undefined;
  do {
    const page = await list({ cursor });
    expect([page.isComplete, page.entries.length <= 2]).toEqual([true, true]);
    entries.push(...page.entries);
    cursor = page.cursor;
  } while (cursor !== undefined);
  expectShown(entries);
});

test.each([true, false])('a feed with values=%s never has a head, nor a key of a page', async (values) => {
  const request = { bucket: 'b', prefix: undefined, since: 'beginning', values };
  const { feeds } = api();
  const entries: ListedEntry[] = [];
  for (let step = feeds.begin(request); step.positions.some(({ kind }) => kind !== 'at'); ) {
    step = await cluster.settle(feeds.next(request, step));
    entries.push(...step.events.flatMap((event) => (event.kind === 'change' ? event.entry : [])));
  }
  if (values) return expectShown(entries);
  const siblings = entries.flatMap(({ found }) => found?.siblings ?? []);
  expect(siblings.map(({ contentType, value }) => [contentType, value.length])).toEqual(
    keys.map(() => [CONTENT_TYPES.list, 0]),
  );
});

test('a failed condition returns the JSON, or describes the collection', async () => {
  const current = async (key: string) => {
    const request = put(key, 'new', { condition: { kind: 'absent' }, returnValue: true });
    return errorOf(cluster.settle(api().keys.write(request)));
  };
  const value = Buffer.from(JSON.stringify(FITTING));
  expect(await current(keys[0] ?? '')).toMatchObject({
    current: { contentType: CONTENT_TYPES.list, value: expect.toSatisfy((bytes) => value.equals(bytes)) },
  });
  expect(await current(hugeKey)).toMatchObject({ current: { tooLarge: { members: 1200 } } });
});

test('a read of a collection that is too large says how to read it', async () => {
  const { code, message } = await errorOf(cluster.settle(api().keys.get(get(hugeKey))));
  expect([code, message]).toEqual(['value-too-large', expect.stringContaining('/v1/collections/')]);
});

test('the pages are in no bucket', async () => {
  expect(await cluster.settle(api().keys.listBuckets('', 2000))).toMatchObject({ others: [], isComplete: true });
});

test('a listing without values has a large collection that an owner has missed, and fetches no page', async () => {
  const [key = ''] = keys;
  const name = `${key}-late`;
  const [lagging = ''] = api()
    .ringOf('b', name)
    .owners.filter((owner) => owner !== 'n4')
    .slice(-1);
  const others = cluster.ids.filter((id) => id !== lagging);
  for (const other of others) cluster.cut(lagging, other);
  await push(name, items(1200, 1000));
  for (const other of others) cluster.mend(lagging, other);
  // Neither repairs nor pages get through, since these messages are large.
  cluster.loses = (_from, _to, message) => message.length > 4000;
  await cluster.pass(1500);
  for (const values of [false, 'heads'] as const) {
    const page = await list({ prefix: name, values, r: 'all' });
    expect([page.isComplete, page.entries.map((entry) => entry.key)]).toEqual([true, [name]]);
  }
});
