import fc from 'fast-check';
import { beforeEach, describe, expect, it } from 'vitest';
import { compareKeys, objectKey, partition } from '../../../src/core/ids.ts';
import type { ListKeysRequest, ListKeysResult, WriteRequest } from '../../../src/replication/coordinator/api.ts';
import { damage, flip, KEY, started } from '../../support/damaged-records.ts';
import { InProcessCluster } from '../../support/in-process-cluster.ts';
import { requestMethod } from '../../support/messages.ts';
import { METHOD } from '../../support/methods.ts';
import { errorOf, get, put, remove, valuesOf } from '../../support/requests.ts';

let cluster: InProcessCluster;
const api = (node: string) => cluster.node(node).api;
const queried = (more: Partial<ListKeysRequest> = {}): ListKeysRequest => ({
  ...{ bucket: 'b', limit: 1000, values: false, timeoutMs: 2000 },
  ...more,
});
const list = (node: string, more: Partial<ListKeysRequest> = {}): Promise<ListKeysResult> =>
  cluster.settle(api(node).keys.list(queried(more)));
const keysOf = ({ entries }: ListKeysResult) => entries.map(({ key }) => key);

async function write(bucket: string, keys: readonly string[]): Promise<void> {
  const writes = keys.map((key) => api('n1').keys.write(put(key, `value of ${key}`, { bucket, w: 'all' })));
  await cluster.settle(Promise.all(writes));
}

/** Returns all keys, page by page, each from another node. */
async function pages(more: Partial<ListKeysRequest>): Promise<readonly (readonly string[])[]> {
  const found: (readonly string[])[] = [];
  let cursor: string | undefined;
  do {
    const page = await list(cluster.ids[found.length % cluster.ids.length] ?? '', { ...more, cursor });
    expect(page.isComplete).toBe(true);
    found.push(keysOf(page));
    cursor = page.cursor;
  } while (cursor !== undefined);
  return found;
}

const numbered = Array.from({ length: 200 }, (_, i) => `k${String(i).padStart(3, '0')}`);

beforeEach(async () => {
  cluster = new InProcessCluster({ nodes: 5, n: 3 });
  await cluster.start();
});

describe('a listing', () => {
  it('has the keys of all partitions in byte order, and of no other bucket', async () => {
    const keys = ['a', 'a\0', 'a/b', 'b', 'é', '\uffff', '😀'];
    await write('b', keys.toReversed());
    await write('b-', ['other']);
    await write('a', ['other']);
    expect(await list('n1')).toEqual({ entries: keys.map((key) => ({ key })), cursor: undefined, isComplete: true });
  });

  it('goes on with its cursor at any other node, with full pages', async () => {
    await write('b', numbered);
    const found = await pages({ limit: 60 });
    expect(found.map(({ length }) => length)).toEqual([60, 60, 60, 20]);
    expect(found.flat()).toEqual(numbered);
  });

  it('keeps within prefix, start and end', async () => {
    await write('b', numbered);
    expect((await pages({ prefix: 'k01', limit: 3 })).flat()).toEqual(numbered.slice(10, 20));
    expect((await pages({ start: 'k005', end: 'k008', limit: 2 })).flat()).toEqual(numbered.slice(5, 8));
    expect(keysOf(await list('n2', { start: 'k005', end: 'k005' }))).toEqual([]);
  });

  it('has what is stored under the keys, with a context that a write can use', async () => {
    await write('b', ['one', 'two']);
    const { entries } = await list('n3', { values: true });
    expect(entries.map(({ key, found }) => [key, found && valuesOf(found)])).toEqual([
      ['one', ['value of one']],
      ['two', ['value of two']],
    ]);
    await cluster.settle(api('n2').keys.write(put('one', 'next', { context: entries[0]?.found?.context })));
    expect(valuesOf(await cluster.settle(api('n1').keys.get(get('one'))))).toEqual(['next']);
  });

  it('ends a page early where values are large', async () => {
    const large = 'x'.repeat(300_000);
    for (const key of numbered.slice(0, 12)) await cluster.settle(api('n1').keys.write(put(key, large, { w: 'all' })));
    const found = await pages({ values: true });
    expect(found.length).toBeGreaterThan(2);
    expect(found.flat()).toEqual(numbered.slice(0, 12));
  });

  it('leaves out deleted keys', async () => {
    await write('b', ['one', 'two']);
    await cluster.settle(api('n1').keys.write(remove('one', { w: 'all' })));
    expect(keysOf(await list('n4'))).toEqual(['two']);
  });

  it('asks other owners when one dies, and says so when none is left', async () => {
    await write('b', numbered);
    await cluster.crash('n2');
    expect(await list('n1')).toMatchObject({ isComplete: true, entries: numbered.map((key) => ({ key })) });
    await cluster.crash('n3');
    await cluster.crash('n4');
    const { isComplete, entries } = await list('n1');
    const owned = numbered.filter((key) =>
      api('n1')
        .ringOf('b', key)
        .owners.some((id) => id === 'n1' || id === 'n5'),
    );
    expect(owned.length).toBeLessThan(numbered.length);
    expect([isComplete, entries]).toEqual([false, owned.map((key) => ({ key }))]);
  });

  it('passes over an owner that does not answer', async () => {
    await write('b', numbered);
    cluster.pause('n3');
    expect(await list('n1')).toMatchObject({ isComplete: true, entries: numbered.map((key) => ({ key })) });
  });

  it('does not hedge once it has learned that all owners are slow, and still does if only one is', async () => {
    const { hedges } = cluster.node('n1');
    const hedgesWith = async (isSlow: (node: string) => boolean): Promise<number> => {
      const delayed = new WeakSet<Uint8Array>();
      cluster.loses = (from, to, message) => {
        if (!isSlow(to) || requestMethod(message) !== METHOD.list || delayed.has(message)) return false;
        const copy = Uint8Array.from(message);
        delayed.add(copy);
        cluster.clock.after(60, () => cluster.send(from, to, copy));
        return true;
      };
      await cluster.settle(Promise.all(Array.from({ length: 130 }, () => api('n1').keys.list(queried({ r: 2 })))));
      await cluster.pass(1100);
      const before = hedges.hedged;
      await list('n1', { r: 2 });
      return hedges.hedged - before;
    };
    await cluster.settle(api('n1').putBucket('b', { conflict: 'refuse' }, 2000));
    expect(await hedgesWith(() => false)).toBe(0);
    expect(await hedgesWith((node) => node === 'n2')).toBeGreaterThan(0);
    expect(await hedgesWith(() => true)).toBe(0);
  });

  it('refuses a cursor that is damaged or of another bucket', async () => {
    await write('b', numbered);
    const { cursor = '' } = await list('n1', { limit: 1 });
    const bad = [cursor.slice(0, -1), `${cursor}A`, `A${cursor.slice(1)}`, '', 'k001'];
    for (const request of [...bad.map((cursor) => ({ cursor })), { cursor, bucket: 'other' }]) {
      const { code, details } = await errorOf(list('n1', request));
      expect([code, details.field]).toEqual(['bad-parameter', 'cursor']);
    }
  });
});

describe('a listing in reverse', () => {
  const anyText = fc.string({ unit: fc.constantFrom('\0', 'a', 'b', '\uffff', '😀', '\u{10ffff}'), maxLength: 3 });
  const anyBound = fc.option(anyText, { nil: undefined, freq: 2 });
  const anyQuery = fc.record({
    prefix: anyBound.map((text) => text && Array.from(text)[0]),
    start: anyBound,
    end: anyBound,
    limit: fc.constantFrom(1, 3, 7, 1000),
    values: fc.constantFrom<ListKeysRequest['values']>(false, true, 'heads'),
    r: fc.constantFrom<ListKeysRequest['r']>(1, 'quorum', 'all'),
    partition: fc.constantFrom(undefined, undefined, 0, 1),
  });

  it.each(['siblings', 'lww', 'refuse'] as const)(
    'is the forward listing reversed (conflict: %s)',
    async (conflict) => {
      await cluster.settle(api('n1').putBucket('b', { conflict }, 5000));
      const keys = [...new Set(fc.sample(anyText, { seed: 1, numRuns: 80 }))].filter((key) => key !== '');
      for (const bucket of ['a', 'b', 'b-']) await write(bucket, keys);
      for (const key of keys.slice(0, 8)) await cluster.settle(api('n1').keys.write(remove(key, { w: 'all' })));
      expect((await pages({ reverse: true, limit: 10 })).flat()).toEqual(keys.slice(8).sort(compareKeys).reverse());
      const property = fc.asyncProperty(anyQuery, async (query) => {
        const forward = keysOf(await list('n1', { ...query, limit: 1000 }));
        const found = await pages({ ...query, reverse: true });
        expect(found.flat()).toEqual(forward.toReversed());
        expect(Math.max(...found.map(({ length }) => length))).toBeLessThanOrEqual(query.limit);
      });
      await fc.assert(property, { seed: 1, numRuns: 15 });
    },
  );

  it('skips no key where large values end a page early', async () => {
    const large = 'x'.repeat(300_000);
    for (const key of numbered.slice(0, 12)) await cluster.settle(api('n1').keys.write(put(key, large, { w: 'all' })));
    const found = await pages({ values: true, reverse: true });
    expect(found.length).toBeGreaterThan(2);
    expect(found.flat()).toEqual(numbered.slice(0, 12).toReversed());
  });

  it.each([true, false])('rejects a cursor of the other direction (reverse: %s)', async (reverse) => {
    await write('b', ['one', 'two']);
    const { cursor } = await list('n1', { limit: 1, reverse: !reverse });
    await expect(list('n2', { cursor, reverse })).rejects.toMatchObject({
      code: 'bad-parameter',
      message: expect.stringContaining(`with reverse=${!reverse}`),
    });
  });
});

describe('one partition', () => {
  const partitions = Array.from({ length: 8 }, (_, partition) => partition);
  const EXCHANGED: readonly unknown[] = [METHOD.list, METHOD.read];

  it('is listed alone, and without the others if its owners know of the same writes', async () => {
    await write('b', numbered);
    const found: string[] = [];
    const sent: unknown[] = [];
    cluster.loses = (_, __, message) => {
      const method = requestMethod(message);
      if (EXCHANGED.includes(method)) sent.push(method);
      return false;
    };
    for (const partition of partitions) {
      const [owner = ''] = api('n1').ring().partitions[partition]?.owners ?? [];
      const page = await list(owner, { partition, r: 'quorum', values: true });
      expect(page.entries.every(({ key }) => api('n1').ringOf('b', key).partition === partition)).toBe(true);
      found.push(...keysOf(page));
    }
    expect(found.toSorted()).toEqual(numbered);
    expect(sent).toEqual([]);
    expect(await errorOf(list('n1', { partition: 8 }))).toMatchObject({ details: { field: 'partition' } });
  });

  it('has a value that no other owner has yet, and sends it there', async () => {
    const { partition, owners } = api('n1').ringOf('b', 'k');
    const [first = '', second = '', third = ''] = owners;
    cluster.loses = (from, _, message) =>
      from === first &&
      [METHOD.replicate, METHOD.sync, METHOD.missing, METHOD.compare].some((one) => one === requestMethod(message));
    await cluster.settle(api(first).keys.write(put('k', 'v', { w: 1, sloppy: false })));
    cluster.loses = (_, __, message) => requestMethod(message) === METHOD.sync;
    const { entries } = await list(first, { partition, r: 'quorum', values: true });
    expect(entries.map(({ found }) => found && valuesOf(found))).toEqual([['v']]);
    await cluster.crash(first);
    const { siblings } = await cluster.settle(api(second).keys.get(get('k', { r: 2, sloppy: false })));
    expect([siblings.length, cluster.isRunning(third)]).toEqual([1, true]);
  });
});

describe('a partition in which a record is damaged', () => {
  it('is listed by another owner', async () => {
    const setting = await started(3);
    const { first } = setting;
    cluster = setting.cluster;
    await write('b', ['a', 'k', 'z']);
    await damage(setting);
    await cluster.start([first]);
    expect(() => cluster.store(first).read(setting.partition, KEY)).toThrow('damaged');
    expect(await list(first)).toMatchObject({ isComplete: true, entries: [{ key: 'a' }, { key: 'k' }, { key: 'z' }] });
  });

  it('is listed by another owner if the node already tracks as much damage as it can', async () => {
    const setting = await started(3);
    const { first } = setting;
    cluster = setting.cluster;
    await write('b', ['a', 'k', 'z']);
    await cluster.stop(first);
    await cluster.start([first]);
    await cluster.pass(5000);
    await flip(setting, first);
    const { damaged } = cluster.node(first).replicas.of(partition((setting.partition + 1) % 4));
    for (let i = 0; i < 10_000; i++) damaged.note(objectKey('other', String(i)));
    expect(keysOf(await list(first, { r: 1 }))).toEqual(['a', 'k', 'z']);
  });
});

describe('the names of buckets', () => {
  it('are those with keys and without properties', async () => {
    for (const bucket of ['zoo', 'a', 'b', 'b.c']) await write(bucket, numbered.slice(0, 20));
    await write('gone', ['k']);
    await cluster.settle(api('n1').keys.write(remove('k', { bucket: 'gone', w: 'all' })));
    await cluster.settle(api('n1').putBucket('a', { r: 1 }, 2000));
    expect(await cluster.settle(api('n1').keys.listBuckets('', 2000))).toMatchObject({
      others: ['b', 'b.c', 'zoo'],
      isComplete: true,
    });
  });
});

describe('a listing by several owners', () => {
  /** The first owner of every partition has missed what the others have. */
  const behind = async (key: string) => api('n1').ringOf('b', key).owners[0] ?? '';
  const EXCHANGES: readonly unknown[] = [METHOD.sync, METHOD.missing, METHOD.compare, METHOD.hint];

  it('has what one of them has missed, and not what one has deleted', async () => {
    await write('b', ['stays', 'goes']);
    const seen = await cluster.settle(api('n1').keys.get(get('goes')));
    for (const [key, request] of [
      ['goes', remove('goes', { context: seen.context })],
      ['new', put('new', 'v', { context: (await cluster.settle(api('n1').keys.get(get('new')))).context })],
    ] as const) {
      const missing = await behind(key);
      const other = api('n1').ringOf('b', key).owners[1] ?? '';
      cluster.loses = (_, to, message) =>
        EXCHANGES.includes(requestMethod(message)) || (to === missing && requestMethod(message) === METHOD.replicate);
      await cluster.settle(api(other).keys.write(request));
    }
    for (const node of cluster.ids)
      for (const values of [false, true])
        expect(keysOf(await list(node, { r: 'quorum', values }))).toEqual(['new', 'stays']);
  });

  it('counts no owner twice that has named a key behind the end of a page', async () => {
    const { partition, owners } = api('n1').ringOf('b', 'k');
    const [missing = '', other = ''] = owners;
    const keys = Array.from({ length: 500 }, (_, i) => `k${1000 + i}`).filter(
      (key) => api('n1').ringOf('b', key).partition === partition,
    );
    const [added, deleted] = [keys.slice(0, 30), keys.slice(30)];
    await write('b', deleted);
    const change = async (key: string, request: WriteRequest) => {
      const { context } = await cluster.settle(api(other).keys.get(get(key, { r: 1 })));
      await cluster.settle(api(other).keys.write({ ...request, context }));
    };
    cluster.loses = (_, to, message) =>
      EXCHANGES.includes(requestMethod(message)) || (to === missing && requestMethod(message) === METHOD.replicate);
    for (const key of added) await change(key, put(key, 'v'));
    for (const key of deleted) await change(key, remove(key));
    cluster.loses = (_, __, message) => EXCHANGES.includes(requestMethod(message));
    for (const node of cluster.ids) expect(keysOf(await list(node, { r: 'quorum', limit: 40 }))).toEqual(added);
  });

  it('says that it is incomplete where too few answer, and has what the others have', async () => {
    await write('b', numbered);
    await cluster.stop('n4');
    await cluster.stop('n5');
    const page = await list('n1', { r: 'all' });
    expect([page.isComplete, keysOf(page).length > 0]).toEqual([false, true]);
    expect(await errorOf(list('n1', { r: 4 }))).toMatchObject({ code: 'bad-parameter', details: { field: 'r' } });
  });
});
