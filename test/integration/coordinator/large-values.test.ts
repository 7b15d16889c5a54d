/** Requests that return no values do not read large ones. */
import { beforeAll, describe, expect, it } from 'vitest';
import { nodeId, objectKey } from '../../../src/core/ids.ts';
import type { FeedStep } from '../../../src/features/feeds/change-feed.ts';
import type { ListedEntry, ListKeysRequest } from '../../../src/replication/coordinator/api.ts';
import { objectStateKey } from '../../../src/storage/state/state-format.ts';
import { add } from '../../support/crdts.ts';
import { InProcessCluster } from '../../support/in-process-cluster.ts';
import { countReadBytes } from '../../support/read-bytes.ts';
import { put, remove } from '../../support/requests.ts';

const VALUE_BYTES = 20_000;
const KEYS = ['a', 'b', 'c', 'd', 'e', 'f'];
// Every node has to ask others for some of the partitions.
const cluster = new InProcessCluster({ nodes: 4, partitions: 4 });
const api = () => cluster.node('n4').api;
let start: FeedStep;

const list = (more: Partial<ListKeysRequest>) =>
  cluster.settle(api().keys.list({ bucket: 'b', limit: 100, values: false, timeoutMs: 2000, ...more }));

async function follow(bucket: string, values: boolean, from: FeedStep | undefined, count: number) {
  const request = { bucket, prefix: undefined, since: 'beginning', values };
  const entries: ListedEntry[] = [];
  for (let step = from ?? api().feeds.begin(request); entries.length < count; ) {
    step = await cluster.settle(api().feeds.next(request, step));
    entries.push(...step.events.flatMap((event) => (event.kind === 'change' ? event.entry : [])));
  }
  return entries.toSorted((one, other) => one.key.localeCompare(other.key));
}

async function withoutReadingValues<T>(request: () => Promise<T>): Promise<T> {
  const read = countReadBytes(...cluster.ids.map((id) => cluster.disk(id).state));
  const result = await request();
  expect(read.bytes).toBeLessThan(VALUE_BYTES / 2);
  return result;
}

const typesOf = (entries: readonly ListedEntry[]) =>
  entries.map(({ key, found }) => [key, found?.siblings.map(({ contentType }) => contentType)]);

beforeAll(async () => {
  await cluster.start();
  await cluster.settle(api().putBucket('names', { conflict: 'refuse' }, 2000));
  const now = { bucket: 'b', prefix: undefined, since: 'now' };
  start = await cluster.settle(api().feeds.next(now, api().feeds.begin(now)));
  const value = 'x'.repeat(VALUE_BYTES);
  const steps = Array.from({ length: 500 }, (_, i) => add(`member ${i}`));
  const writes = [
    ...['b', 'names'].flatMap((bucket) => KEYS.map((key) => put(key, value, { bucket, w: 'all' }))),
    put('set', '', { bucket: 'sets', w: 'all', change: { kind: 'operate', operation: { type: 'set', steps } } }),
  ];
  for (const write of writes) await cluster.settle(api().keys.write(write));
  await cluster.pass(10_500);
});

describe('no large value is read', () => {
  it.each([
    [{}, KEYS],
    [{ r: 'all' }, KEYS],
    [{ prefix: 'c' }, ['c']],
    [{ bucket: 'names' }, KEYS],
    [{ bucket: 'sets' }, ['set']],
    [{ bucket: 'a', values: true }, []],
  ] as const)('by the listing %j', async (more, keys) => {
    const { entries, isComplete } = await withoutReadingValues(() => list(more));
    expect([entries.map(({ key }) => key), isComplete]).toEqual([keys, true]);
  });

  it('by a listing of content types', async () => {
    const { entries } = await withoutReadingValues(() => list({ bucket: 'names', values: 'heads' }));
    expect(typesOf(entries)).toEqual(KEYS.map((key) => [key, ['text/plain']]));
  });

  it('by the snapshot and the changes of a feed without values', async () => {
    for (const from of [undefined, start]) {
      const entries = await withoutReadingValues(() => follow('b', false, from, KEYS.length));
      expect(typesOf(entries)).toEqual(KEYS.map((key) => [key, ['text/plain']]));
    }
  });

  it('by the check that a bucket is empty', async () => {
    await withoutReadingValues(() => cluster.settle(api().putBucket('a', { conflict: 'refuse' }, 2000)));
  });
});

it('feed readers at the same position get values only if they request them', async () => {
  const [without, whole] = await Promise.all([false, true].map((values) => follow('b', values, start, 1)));
  const sizes = [without, whole].map((entries) => entries?.[0]?.found?.siblings[0]?.value.length);
  expect(sizes).toEqual([0, VALUE_BYTES]);
});

it('a listing with values fetches a locally damaged value from another owner', async () => {
  const key = KEYS.find((one) => api().ringOf('b', one).owners.includes(nodeId('n4'))) ?? '';
  const stateKey = objectStateKey(api().ringOf('b', key).partition, objectKey('b', key));
  cluster.disk('n4').state.spoil(stateKey, Buffer.from('spoilt'));
  const { entries, isComplete } = await list({ values: true });
  expect(entries.map(({ found }) => found?.siblings[0]?.value.length)).toEqual(KEYS.map(() => VALUE_BYTES));
  expect(isComplete).toBe(true);
});

it.each([
  ['b', KEYS.length],
  ['sets', 1],
])('a context from a feed without values covers all contents of the key, in the bucket %s', async (bucket, count) => {
  for (const { key, found } of await follow(bucket, false, undefined, count))
    await cluster.settle(api().keys.write(remove(key, { bucket, context: found?.context })));
  expect((await list({ bucket })).entries).toEqual([]);
});
