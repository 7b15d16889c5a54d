import { expect, it } from 'vitest';
import { OWN_VERSIONS } from '../../../src/platform/rpc/transport/handshake.ts';
import type { WriteRequest } from '../../../src/replication/coordinator/api.ts';
import { OPENING_FORMAT, storedIdentity } from '../../../src/storage/folder-format/identity.ts';
import { backupOf, restoreFolders, restoreTo } from '../../support/backups.ts';
import { InProcessCluster } from '../../support/in-process-cluster.ts';
import { redisUpdate } from '../../support/redis-updates.ts';
import { errorOf, get, incrementBy, put, remove, valuesOf } from '../../support/requests.ts';

const add = (by: number, more: Partial<WriteRequest> = {}, bounds: object = { min: 0 }) =>
  put('k', '', { change: incrementBy(by, bounds), returnValue: true, ...more });

const addKeepingTtl = (more: Partial<WriteRequest> = {}) =>
  add(1, { change: { ...incrementBy(1, { min: 0 }), keepsTtl: true }, ...more });

const PREVIOUS = { ...OWN_VERSIONS, latest: OWN_VERSIONS.least };

/** `older`: a node that speaks the protocol of the previous release. */
async function start(older?: string) {
  const cluster = new InProcessCluster({ nodes: 5, partitions: 1 });
  if (older !== undefined) cluster.versions.set(older, PREVIOUS);
  await cluster.start();
  await cluster.settle(cluster.node('n1').api.putBucket('b', { conflict: 'refuse' }, 2000));
  await cluster.pass(400);
  let turn = 0;
  /** Of each running node in turn. */
  const keys = () => {
    const running = cluster.ids.filter((id) => cluster.isRunning(id));
    return cluster.node(running[turn++ % running.length] ?? '').api.keys;
  };
  return {
    cluster,
    keys,
    write: async (request: WriteRequest) =>
      valuesOf({ siblings: [], ...(await cluster.settle(keys().write(request))) }),
    failure: (request: WriteRequest) => cluster.settle(errorOf(keys().write(request))),
    values: async () => valuesOf(await cluster.settle(keys().get(get('k')))),
  };
}

it('concurrent sales through all nodes take exactly the stock', async () => {
  const { cluster, keys, write, values } = await start();
  await write(put('k', '70'));
  const sales = await cluster.settle(Promise.allSettled(Array.from({ length: 100 }, () => keys().write(add(-1)))));
  const refusals = sales.flatMap((one) => (one.status === 'rejected' ? [one.reason] : []));
  expect(refusals.map(({ code, current }) => `${code} ${current.value}`)).toEqual(
    Array(30).fill('precondition-failed 0'),
  );
  expect(await values()).toEqual(['0']);
});

it('a retry returns its own sum, with two nodes down and after their return', async () => {
  const { cluster, write } = await start();
  const { owners } = cluster.node('n1').api.ringOf('b', 'k');
  const down = [owners[0] ?? '', cluster.ids.find((id) => !owners.includes(id)) ?? ''];
  await write(add(31));
  expect(await write(add(-1, { idempotencyKey: 'sale' }))).toEqual(['30']);
  for (const id of down) await cluster.crash(id);
  for (let i = 0; i < 30; i++) await write(add(-1, { idempotencyKey: `other ${i}` }));
  expect(await write(add(-1, { idempotencyKey: 'sale' }))).toEqual(['30']);
  await cluster.start(down);
  await cluster.pass(3000);
  for (const _ of cluster.ids) expect(await write(add(-1, { idempotencyKey: 'other 0' }))).toEqual(['29']);
  await write(remove('k'));
  expect(await write(add(-1, { idempotencyKey: 'sale' }))).toEqual(['30']);
});

it('a reused Idempotency-Key reports no sale, and a refusal is not remembered', async () => {
  const { write, failure, values } = await start();
  const [ofPut, ofSale] = [{ idempotencyKey: 'put' }, { idempotencyKey: 'sale' }];
  expect(await failure(add(-1, ofSale))).toMatchObject({ code: 'precondition-failed', current: undefined });
  await write(put('k', '5', ofPut));
  await write(add(-1, ofSale));
  for (const other of [add(-1, ofPut), add(-2, ofSale), add(-1, ofSale, { min: 1 }), put('k', '4', ofSale)])
    expect(await failure(other)).toMatchObject({
      code: 'idempotency-mismatch',
      message: expect.stringContaining('was applied before'),
    });
  expect(await values()).toEqual(['4']);
});

it('shares its number with Redis, and leaves other values alone', async () => {
  const { write, failure, values } = await start();
  await write(add(5));
  await write(put('k', '', { change: redisUpdate([['INCRBY', '2']]) }));
  expect(await write(add(1, {}, { max: 8 }))).toEqual(['8']);
  expect((await failure(add(1, {}, { max: 8 }))).message).toBe('the counter would be above 8');
  expect((await failure(add(Number.MAX_SAFE_INTEGER))).code).toBe('precondition-failed');
  for (const text of ['', 'milk', '1.5', '01', '-0', '1e3', '5\n', '9007199254740993']) {
    await write(put('k', text));
    expect([(await failure(add(1))).code, await values()]).toEqual(['wrong-type', [text]]);
  }
});

it('an expired counter is 0', async () => {
  const { cluster, write, failure } = await start();
  await write(add(5, { ttlMs: 1000 }));
  await cluster.pass(1100);
  expect(await failure(add(-1))).toMatchObject({ code: 'precondition-failed', current: undefined });
  expect(await write(add(1))).toEqual(['1']);
});

it('so is one that expires within the round of the increment', async () => {
  const { cluster, keys, write } = await start();
  await write(add(1));
  const node = keys();
  const writes = [add(1), put('k', '5', { ttlMs: Date.UTC(2002, 0) }), add(-1)].map((one) => node.write(one));
  const [, , sale] = await cluster.settle(Promise.allSettled(writes));
  expect(sale).toMatchObject({ reason: { code: 'precondition-failed', current: undefined } });
});

it('no other write of that round shows the expired value', async () => {
  const { cluster, keys, write } = await start();
  await write(add(1));
  const node = keys();
  const conditional = put('k', '6', { condition: { kind: 'present' }, returnValue: true });
  const writes = [add(1), put('k', '5', { ttlMs: Date.UTC(2002, 0) }), conditional, remove('k')];
  const [, , refused, deleted] = await cluster.settle(Promise.allSettled(writes.map((one) => node.write(one))));
  expect(refused).toMatchObject({ reason: { code: 'precondition-failed', current: undefined } });
  expect(deleted?.status === 'fulfilled' && deleted.value.written).toBeUndefined();
});

it('does not grow beyond the valueBytes of its bucket', async () => {
  const { cluster, write, failure } = await start();
  await write(add(999));
  await cluster.settle(cluster.node('n1').api.putBucket('b', { valueBytes: 2 }, 2000));
  for (const _ of cluster.ids) expect((await failure(add(1))).code).toBe('value-too-large');
  expect([await write(add(-1)), await write(add(-990)), await write(add(2))]).toEqual([['998'], ['8'], ['10']]);
});

it('an increment keeps the expiry, unless its request or its bucket sets one', async () => {
  const { cluster, keys } = await start();
  const expiry = async (request: WriteRequest) => (await cluster.settle(keys().write(request))).written?.expiresMs;
  const first = await expiry(add(1, { ttlMs: 60_000 }));
  expect(first).toBeDefined();
  for (const _ of cluster.ids) expect(await expiry(add(1))).toBe(first);
  expect(await expiry(add(1, { ttlMs: Number.POSITIVE_INFINITY }))).toBeUndefined();
  expect(await expiry(add(1, { idempotencyKey: 'a' }))).toBeUndefined();
  await cluster.settle(cluster.node('n1').api.putBucket('b', { ttl: '1h' }, 2000));
  expect(await expiry(add(1, { idempotencyKey: 'a' }))).toBeUndefined();
  expect(await expiry(add(1))).toBeGreaterThan(first ?? 0);
});

it('with keepttl, the ttl applies only to a new counter', async () => {
  const { cluster, keys, write } = await start();
  const expiry = async (request: WriteRequest) => (await cluster.settle(keys().write(request))).written?.expiresMs;
  const first = await expiry(addKeepingTtl({ ttlMs: 2000 }));
  expect(first).toBeDefined();
  await cluster.pass(1000);
  for (const _ of cluster.ids) expect(await expiry(addKeepingTtl({ ttlMs: 2000 }))).toBe(first);
  expect(await expiry(addKeepingTtl())).toBe(first);
  await cluster.pass(1100);
  expect(await write(addKeepingTtl())).toEqual(['1']);
  expect(await expiry(addKeepingTtl({ ttlMs: 2000 }))).toBeUndefined();
});

it('keepttl makes another request of an increment, and ordinary buckets refuse it', async () => {
  const { write, failure } = await start();
  await write(add(1, { idempotencyKey: 'a' }));
  expect((await failure(addKeepingTtl({ idempotencyKey: 'a' }))).code).toBe('idempotency-mismatch');
  const ordinary = add(1, { bucket: 'other', change: { ...incrementBy(1), keepsTtl: true } });
  expect(await failure(ordinary)).toMatchObject({ code: 'conditional-unsupported', details: { field: 'keepttl' } });
});

const ticket = (number: number) => add(1, { idempotencyKey: `ticket ${number}` });
const upTo = (last: number) => Array.from({ length: last }, (_, i) => i + 1);

it.each<[string, (started: Awaited<ReturnType<typeof start>>, owner: string) => Promise<unknown>]>([
  ['a put of another value', ({ write }) => write(put('k', 'milk'))],
  ['the expiry of the counter', ({ cluster, write }) => write(add(1, { ttlMs: 1000 })).then(() => cluster.pass(5000))],
  [
    'a crash of all nodes',
    async ({ cluster }) => {
      for (const id of cluster.ids) await cluster.crash(id);
      await cluster.start();
    },
  ],
  [
    'the restore of an owner',
    async ({ cluster }, owner) => {
      const backup = await backupOf(cluster, owner);
      await cluster.crash(owner);
      await restoreTo(cluster, backup);
      await cluster.start([owner]);
    },
  ],
  [
    'all disks have filled up, and one stays full',
    async ({ cluster, write }, owner) => {
      for (const id of cluster.ids) cluster.disk(id).isFull = true;
      await cluster.pass(2000);
      await expect(write(add(100))).rejects.toMatchObject({ code: 'disk-full', details: { outcome: 'not_applied' } });
      for (const id of cluster.ids) cluster.disk(id).isFull = id === owner;
      await cluster.pass(5000);
    },
  ],
])('recent and archived receipts have their sums after %s', async (_, event) => {
  const started = await start();
  const { cluster, write } = started;
  for (const number of upTo(40)) await write(ticket(number));
  await event(started, cluster.node('n1').api.ringOf('b', 'k').owners[0] ?? '');
  for (const number of upTo(40)) expect(await write(ticket(number))).toEqual([String(number)]);
});

it('a restored cluster has the sums of the latest increments', async () => {
  const { cluster, write } = await start();
  for (const number of upTo(8)) await write(ticket(number));
  const [owner = ''] = cluster.node('n1').api.ringOf('b', 'k').owners;
  await restoreFolders(cluster, [await backupOf(cluster, owner)]);
  await cluster.start();
  await cluster.pass(5000);
  for (const number of upTo(9)) expect(await write(ticket(number))).toEqual([String(number)]);
});

it('a retry has the ETag and fence of its sum', async () => {
  const { cluster, keys, write } = await start();
  const { written } = await cluster.settle(keys().write(ticket(1)));
  await write(ticket(2));
  expect((await cluster.settle(keys().write(ticket(1)))).written).toEqual(written);
});

it.each([1, 2, 3, 4, 5])('hedges return distinct sums if the proposer is paused after %i ms', async (ms) => {
  const { cluster, write } = await start();
  await write(put('k', '0'));
  const { owners } = cluster.node('n1').api.ringOf('b', 'k');
  const { keys } = cluster.node(cluster.ids.find((id) => !owners.includes(id)) ?? '').api;
  const results = Promise.all(upTo(20).map(() => keys.write(add(1))));
  await cluster.pass(ms);
  cluster.pause(owners[0] ?? '');
  const sums = (await cluster.settle(results)).map(({ siblings = [] }) => Number(valuesOf({ siblings })));
  expect(sums.sort((a, b) => a - b)).toEqual(upTo(20));
});

it('sums and keepttl work beside the previous release', async () => {
  const { cluster, write } = await start('n5');
  for (const number of upTo(2)) await write(ticket(number));
  expect([await write(addKeepingTtl()), await write(ticket(1))]).toEqual([['3'], ['1']]);
  expect(new Set(cluster.ids.map((id) => storedIdentity(cluster.store(id))?.format))).toEqual(
    new Set([OPENING_FORMAT.format]),
  );
});
