import { expect, it, vi } from 'vitest';
import { PatchUpdate } from '../../../src/features/linearizable/paxos/patch-update.ts';
import { OWN_VERSIONS } from '../../../src/platform/rpc/transport/handshake.ts';
import type { WriteRequest } from '../../../src/replication/coordinator/api.ts';
import { patchDemand } from '../../../src/server/serving/admission/demand.ts';
import { backupOf, restoreTo } from '../../support/backups.ts';
import { InProcessCluster } from '../../support/in-process-cluster.ts';
import { redisUpdate } from '../../support/redis-updates.ts';
import { errorOf, get, patchWith, put, remove, valuesOf } from '../../support/requests.ts';

const patch = (document: object, more: Partial<WriteRequest> = {}) =>
  put('k', '', { change: patchWith(document), returnValue: true, ...more });

const PAY = { op: 'increment', path: '/gold', value: -1, min: 0 };
const buy = (item: number) => patch([PAY, { op: 'add', path: '/items/-', value: item }], { idempotencyKey: `${item}` });
const player = (gold: number, ...items: number[]): string => JSON.stringify({ gold, items });
const LARGE = put('k', JSON.stringify({ gold: 99, items: [], text: 'x'.repeat(60_000) }));
const upTo = (last: number) => Array.from({ length: last }, (_, i) => i + 1);

/** `older`: a node that speaks the protocol of the previous release. */
async function start(older?: string) {
  const cluster = new InProcessCluster({ nodes: 5, partitions: 1 });
  if (older !== undefined) cluster.versions.set(older, { ...OWN_VERSIONS, latest: OWN_VERSIONS.least });
  await cluster.start();
  await cluster.settle(cluster.node('n1').api.putBucket('b', { conflict: 'refuse' }, 2000));
  await cluster.pass(400);
  const { owners } = cluster.node('n1').api.ringOf('b', 'k');
  let turn = 0;
  /** Of each running node in turn. */
  const keys = () => {
    const running = cluster.ids.filter((id) => cluster.isRunning(id));
    return cluster.node(running[turn++ % running.length] ?? '').api.keys;
  };
  return {
    cluster,
    keys,
    proposer: owners[0] ?? '',
    stranger: cluster.ids.find((id) => !owners.includes(id)) ?? '',
    write: (request: WriteRequest) => cluster.settle(keys().write(request)),
    failure: (request: WriteRequest) => cluster.settle(errorOf(keys().write(request))),
    values: async () => valuesOf(await cluster.settle(keys().get(get('k')))),
  };
}

it('concurrent purchases through all nodes spend exactly the gold, and each sees its own result', async () => {
  const { cluster, keys, write, values } = await start();
  await write(put('k', player(70)));
  const sales = await cluster.settle(Promise.allSettled(upTo(100).map((item) => keys().write(buy(item)))));
  const refusals = sales.flatMap((one) => (one.status === 'rejected' ? [one.reason] : []));
  expect(refusals.map(({ code, details }) => `${code} ${details.operation}`)).toEqual(Array(30).fill('patch-failed 0'));
  const { gold, items } = JSON.parse((await values()).join());
  expect([gold, new Set(items).size]).toEqual([0, 70]);
  const shown = sales.map((one) => one.status === 'fulfilled' && valuesOf({ siblings: [], ...one.value }));
  for (const [at, item] of items.entries())
    expect(shown[item - 1]).toEqual([player(69 - at, ...items.slice(0, at + 1))]);
});

it.each([
  ['a hedge finds it applied, or its ballot is preempted', 150],
  ['its proposer has missed more writes than it can look up', 900],
])('each patch returns its own value, although %s', async (_, pauseMs) => {
  const { cluster, write, stranger } = await start();
  await write(put('k', player(0)));
  const { api } = cluster.node(stranger);
  const shown: string[] = [];
  let isDrawing = true;
  const drawing = upTo(8).map(async () => {
    while (isDrawing) {
      const result = await api.keys.write(patch([{ ...PAY, value: 1 }], { timeoutMs: 5000 }));
      shown.push(valuesOf({ siblings: [], ...result }).join());
    }
  });
  for (const owner of api.ringOf('b', 'k').owners) {
    await cluster.pass(20);
    cluster.pause(owner);
    await cluster.pass(pauseMs);
    cluster.resume(owner);
  }
  isDrawing = false;
  await cluster.settle(Promise.all(drawing));
  expect(shown.filter((value) => value === '')).toEqual([]);
  expect(new Set(shown)).toEqual(new Set(upTo(shown.length).map((gold) => player(gold))));
});

it('changes nothing if a later operation fails, and remembers no refusal', async () => {
  const { write, failure, values } = await start();
  const guarded = patch([PAY, { op: 'test', path: '/items/0', value: 1 }], { idempotencyKey: 'guarded' });
  expect(await failure(guarded)).toMatchObject({ code: 'not-found', details: { outcome: 'not_applied' } });
  await write(put('k', player(5)));
  expect(await failure(guarded)).toMatchObject({ code: 'patch-failed', details: { operation: 1 } });
  expect(await values()).toEqual([player(5)]);
  await write(buy(1));
  expect(valuesOf({ siblings: [], ...(await write(guarded)) })).toEqual([player(3, 1)]);
});

it('keeps the content type, metadata and expiry, unless it has a ttl', async () => {
  const { cluster, write, failure } = await start();
  await cluster.settle(cluster.node('n1').api.putBucket('b', { ttl: '9d' }, 2000));
  const kept = { contentType: 'application/player+json', meta: [['by', 'ann']] } as const;
  const change = { kind: 'put', value: Buffer.from('{}'), ...kept } as const;
  const { written } = await write(put('k', '', { change, ttlMs: 60_000 }));
  for (const _ of cluster.ids)
    expect((await write(patch({ a: 1 }))).written).toMatchObject({ ...kept, expiresMs: written?.expiresMs });
  await write(patch({ a: 1 }, { ttlMs: 1000 }));
  await cluster.pass(1100);
  expect((await failure(patch({ a: 2 }))).code).toBe('not-found');
});

it('names the byte order mark of a value', async () => {
  const { write, failure } = await start();
  await write(put('k', '\uFEFF{}'));
  expect(await failure(patch({ a: 1 }))).toMatchObject({ code: 'wrong-type', message: expect.stringContaining('BOM') });
});

it.each([
  ['text', put('k', 'milk'), 'wrong-type'],
  [
    'Latin-1',
    put('k', '', { change: { kind: 'put', contentType: '', meta: [], value: Buffer.from('{"a":"é"}', 'latin1') } }),
    'wrong-type',
  ],
  ['no bytes', put('k', ''), 'wrong-type'],
  ['a Redis hash', put('k', '', { change: redisUpdate([['HSET', 'a', '1']]) }), 'wrong-type'],
  ['a value over the limit', put('k', JSON.stringify({ a: 'x'.repeat(65_536) })), 'value-too-large'],
  ['a value that would be', put('k', JSON.stringify({ a: 'x'.repeat(65_525) })), 'value-too-large'],
])('leaves %s alone', async (_, first, code) => {
  const { cluster, write, failure, values } = await start();
  await write(first);
  const before = await values();
  for (const _ of cluster.ids) expect((await failure(patch({ b: 1 }))).code).toBe(code);
  expect(await values()).toEqual(before);
});

it('is refused in an ordinary bucket, with both remedies', async () => {
  const { failure } = await start();
  const message = expect.stringMatching(/linearizable.* or a map/);
  expect(await failure(patch({}, { bucket: 'other' }))).toMatchObject({ code: 'conditional-unsupported', message });
});

it('a retry has its first ETag and fence, and its value only while that is current', async () => {
  const { write, failure, values } = await start();
  await write(put('k', player(5)));
  const first = await write(buy(1));
  expect(await write(buy(1))).toMatchObject({ written: first.written, siblings: first.siblings });
  await write(remove('k'));
  const { written, siblings, isValueLost } = await write(buy(1));
  expect([written?.dot, written?.fencingToken]).toEqual([first.written?.dot, first.written?.fencingToken]);
  expect([siblings, isValueLost, await values()]).toEqual([undefined, true, []]);
  expect((await failure(patch([PAY], { idempotencyKey: '1' }))).code).toBe('idempotency-mismatch');
});

it('the abandoned attempt of a patch that has changed nothing does not undo a later write', async () => {
  const { cluster, write, values, proposer, stranger } = await start();
  await write(put('k', '{"state":"active"}'));
  const activate = patch({ state: 'active' }, { idempotencyKey: 'activate' });
  const { keys } = cluster.node(stranger).api;
  cluster.pause(proposer);
  await cluster.settle(keys.write(activate));
  await cluster.settle(keys.write(patch({ state: 'banned' })));
  cluster.resume(proposer);
  await cluster.pass(1000);
  await write(activate);
  expect(await values()).toEqual(['{"state":"banned"}']);
});

type Started = Awaited<ReturnType<typeof start>>;

it.each<[string, (started: Started) => Promise<unknown>]>([
  [
    'two nodes are down',
    ({ cluster, proposer, stranger }) => cluster.crash(proposer).then(() => cluster.crash(stranger)),
  ],
  [
    'the proposer has just returned',
    ({ cluster, proposer }) => cluster.crash(proposer).then(() => cluster.start([proposer])),
  ],
  [
    'the proposer was restored',
    async ({ cluster, proposer }) => {
      const backup = await backupOf(cluster, proposer);
      await cluster.crash(proposer);
      await restoreTo(cluster, backup);
      await cluster.start([proposer]);
    },
  ],
  [
    'all disks have filled up, and one stays full',
    async ({ cluster, failure, proposer }) => {
      for (const id of cluster.ids) cluster.disk(id).isFull = true;
      await cluster.pass(2000);
      expect(await failure(buy(21))).toMatchObject({ code: 'disk-full', details: { outcome: 'not_applied' } });
      for (const id of cluster.ids) cluster.disk(id).isFull = id === proposer;
      await cluster.pass(5000);
    },
  ],
])('old and new purchases are applied once when %s', async (_, event) => {
  const started = await start();
  const { write, values } = started;
  await write(put('k', player(50)));
  for (const item of upTo(20)) await write(buy(item));
  await event(started);
  for (const item of upTo(30)) await write(buy(item));
  expect(await values()).toEqual([player(20, ...upTo(30))]);
});

it('a large patch is hedged according to the time that such patches have taken', async () => {
  const { cluster, write, proposer, stranger } = await start();
  await write(put('k', '{}'));
  const large = patch({ text: 'x'.repeat(20_000) }, { timeoutMs: 2000 });
  const { keys } = cluster.node(stranger).api;
  for (const _ of upTo(64)) await cluster.settle(keys.write(large));
  cluster.pause(proposer);
  const isApplied = keys.write(large).then(() => true);
  await cluster.pass(100);
  expect(await Promise.race([isApplied, false])).toBe(true);
});

it.each([
  ['a success', { gold: 1 }],
  ['a refusal', [{ op: 'remove', path: '/none' }]],
])('admission learns from %s whether the patches of a bucket are bulk work', async (_, document) => {
  const { cluster, write, stranger } = await start();
  const { keys } = cluster.node(stranger).api;
  const kindAfter = async (count: number) => {
    for (const _ of upTo(count))
      await cluster.settle(keys.write(patch(document, { returnValue: false })).catch(String));
    return patchDemand('b', 1, 10, keys).kind;
  };
  await write(put('k', player(5)));
  expect([await kindAfter(0), await kindAfter(1), await kindAfter(20)]).toEqual(['large-values', 'keys', 'keys']);
  await write(LARGE);
  expect([await kindAfter(1), await kindAfter(1)]).toEqual(['keys', 'large-values']);
});

it.each([
  ['a large value waits', true],
  ['a small value does not wait', false],
])('the patch of %s for the tick budget, and is computed once', async (_, isLarge) => {
  const { cluster, write, proposer } = await start();
  await write(isLarge ? LARGE : put('k', player(99)));
  const { keys } = cluster.node(proposer).api;
  const parse = vi.spyOn(JSON, 'parse');
  const parsedValues = () => parse.mock.calls.filter(([text]) => text.startsWith('{"gold"')).length;
  try {
    const results = keys.writeAll(upTo(4).map(buy));
    expect(parsedValues()).toBe(isLarge ? 0 : 1);
    await cluster.settle(Promise.all(results));
    expect(parsedValues()).toBe(4);
  } finally {
    parse.mockRestore();
  }
});

it('works beside the previous release', async () => {
  const { write, values } = await start('n5');
  await write(put('k', player(5)));
  for (const item of upTo(5)) await write(buy(item));
  expect(await values()).toEqual([player(0, ...upTo(5))]);
});

const DOUBLING = patch(Array(13).fill({ op: 'copy', from: '/items', path: '/items/-' }));

it.each([
  ['is stored', LARGE, []],
  ['a put of that round stores', put('k', player(99)), [buy(0), LARGE]],
  ['a patch of that round makes', put('k', player(99)), [buy(0), DOUBLING]],
])('a round computes only a few patches of a large value that %s', async (_, stored, first) => {
  const { cluster, write, proposer } = await start();
  await write(stored);
  const countsByTime = new Map<number, number>();
  const { apply } = PatchUpdate.prototype;
  const spy = vi.spyOn(PatchUpdate.prototype, 'apply').mockImplementation(function (this: PatchUpdate, before) {
    const nowMs = cluster.clock.monotonicMs();
    countsByTime.set(nowMs, (countsByTime.get(nowMs) ?? 0) + 1);
    return apply.call(this, before);
  });
  const { keys } = cluster.node(proposer).api;
  await cluster
    .settle(Promise.all([...first, ...upTo(40).map(buy)].map((one) => keys.write(one))))
    .finally(() => spy.mockRestore());
  expect(Math.max(...countsByTime.values())).toBeLessThanOrEqual(10);
});
