import { describe, expect, it } from 'vitest';
import type { Operation } from '../../../src/core/crdt/operation.ts';
import { objectKey } from '../../../src/core/ids.ts';
import type { GetRequest, WriteRequest } from '../../../src/replication/coordinator/api.ts';
import { add, increment } from '../../support/crdts.ts';
import { InProcessCluster } from '../../support/in-process-cluster.ts';
import { isHeartbeat, isRaft } from '../../support/messages.ts';
import { get, put, remove, valuesOf } from '../../support/requests.ts';
import { times } from '../../support/times.ts';
import { touch } from '../../support/touches.ts';

const MINUTE_MS = 60_000;
const ALONE = { w: 1, sloppy: false } as const;
const PLUS_ONE: Operation = { type: 'counter', steps: [increment(1)] };
const plusOneIn = (fields: number): Operation => ({
  type: 'map',
  steps: Array.from({ length: fields }, (_, at) => increment(1, `c${at}`)),
});
/** It fills a page of receipts. */
const PLUS_ONE_EACH = plusOneIn(128);

const operate = (operation: Operation, more: Partial<WriteRequest> = {}): WriteRequest =>
  put('k', '', { change: { kind: 'operate', operation }, ...more });

async function start({ nodes = 3, idempotencyMs = 10 * MINUTE_MS, objectBytes = 1 << 24 } = {}) {
  const cluster = new InProcessCluster({ nodes, partitions: 2 });
  const { config } = cluster;
  const [limits, timeouts] = [
    { ...config.limits, objectBytes, siblings: 32 },
    { ...config.timeouts, idempotencyMs },
  ];
  for (const id of cluster.ids) cluster.configs.set(id, { ...config, limits, timeouts });
  await cluster.start();
  const api = (node: string) => cluster.node(node).api;
  const { owners } = api('n1').ringOf('b', 'k');
  const [one = '', two = '', three = ''] = owners;
  const read = (more: Partial<GetRequest> = {}) => cluster.settle(api(one).keys.get(get('k', more)));
  return {
    cluster,
    api,
    one,
    two,
    three,
    read,
    outsider: cluster.ids.find((id) => !owners.includes(id)) ?? '',
    write: (request: WriteRequest, node = one) => cluster.settle(api(node).keys.write(request)),
    value: async () => JSON.parse(valuesOf(await read({ r: 'all' }))[0] ?? 'null'),
    bytesOf: (bucket: string, key = 'k'): number =>
      cluster.store(one).read(api(one).ringOf(bucket, key).partition, objectKey(bucket, key))?.length ?? 0,
    links(node: string, action: 'cut' | 'mend'): void {
      for (const other of cluster.ids) if (other !== node) cluster[action](node, other);
    },
    /** In steps of 20 ms, since an hour has too many milliseconds. */
    async wait(ms: number): Promise<void> {
      for (let left = ms; left > 0; left -= 20) {
        cluster.clock.advance(19);
        await cluster.pass(1);
      }
    },
  };
}

describe('receipts of increments (drop-on-proof)', () => {
  it('are kept until every owner has been heard from, even if an owner gets a first attempt late in an outage', async () => {
    const { write, value, links, wait, two, three, bytesOf } = await start({ idempotencyMs: 10_000 });
    await write(operate(PLUS_ONE, { idempotencyKey: 'earlier' }), two);
    links(three, 'cut');
    await wait(MINUTE_MS);
    await write(operate(PLUS_ONE, { idempotencyKey: 'retried', ...ALONE }), three);
    await write(operate(PLUS_ONE, { idempotencyKey: 'retried' }));
    await wait(MINUTE_MS);
    links(three, 'mend');
    await wait(2 * MINUTE_MS);
    expect(await value()).toBe(2);
    expect(bytesOf('b')).toBeLessThan(300);
  });

  it('never fill a key during an outage, and those from around the loss of an owner are kept', async () => {
    const world = await start({ nodes: 4, idempotencyMs: 10_000, objectBytes: 1 << 18 });
    const { cluster, write, value, links, wait, three, outsider } = world;
    await cluster.stop(outsider);
    for (let count = 0; count < 100; count++) {
      const idempotencyKey = `${count}`;
      if (count === 50) {
        links(three, 'cut');
        await write(operate(PLUS_ONE_EACH, { idempotencyKey, ...ALONE }), three);
      }
      await write(operate(PLUS_ONE_EACH, { idempotencyKey }));
      await wait(4000);
    }
    links(three, 'mend');
    await wait(10_000);
    expect(new Set(Object.values(await value()))).toEqual(new Set([100]));
    expect(cluster.log.join('\n')).toContain('could count twice');
  });

  it('do not accumulate in a hint after the owners have evicted them', async () => {
    const { cluster, write, wait, three, outsider } = await start({
      nodes: 4,
      idempotencyMs: 1000,
      objectBytes: 1 << 17,
    });
    await cluster.stop(three);
    await wait(3000);
    for (let count = 0; count < 60; count++) {
      await write(operate(PLUS_ONE_EACH, { idempotencyKey: `${count}` }));
      await wait(4000);
    }
    expect(cluster.node(outsider).hints.bytes).toBeLessThan(2 << 17);
  });

  it('of duplicates that are about to be subtracted make every owner reject a removal that would race the subtraction', async () => {
    const world = await start({ nodes: 4, idempotencyMs: 1000, objectBytes: 1 << 17 });
    const { cluster, api, write, read, value, wait, outsider } = world;
    const { owners } = api(outsider).ringOf('b', 'k');
    for (const id of owners) await write(operate(plusOneIn(16)), id);
    const { context } = await read({ r: 'all' });
    // Nothing is stable without this node, so no owner subtracts the duplicates yet.
    await cluster.stop(outsider);
    for (let count = 0; count < 5; count++) {
      const request = operate(plusOneIn(16), { idempotencyKey: `${count}` });
      await cluster.settle(Promise.all(owners.map((id) => api(id).keys.write(request))));
    }
    await wait(15_000);
    for (const id of owners)
      await expect(write(remove('k', { context }), id)).rejects.toMatchObject({ code: 'bad-context' });
    await write(remove('k', { context: (await read()).context }));
    expect(await value()).toBeNull();
  });

  it('of duplicates are dropped once all owners agree, and an earlier context still removes what its read returned', async () => {
    const world = await start({ idempotencyMs: 1000, objectBytes: 1 << 15 });
    const { cluster, api, write, read, value, wait, bytesOf } = world;
    for (const id of cluster.ids) await write(operate(plusOneIn(16)), id);
    const outdated = await read({ r: 'all' });
    for (let round = 1; round <= 3; round++) {
      for (let count = 0; count < 10; count++) {
        const request = operate(plusOneIn(16), { idempotencyKey: `${round} ${count}` });
        await cluster.settle(Promise.all(cluster.ids.map((id) => api(id).keys.write(request))));
      }
      expect(bytesOf('b')).toBeGreaterThan(20_000);
      const { context } = await read({ r: 'all' });
      await wait(40_000);
      expect(bytesOf('b')).toBeLessThan(2500);
      expect(new Set(Object.values(await value()))).toEqual(new Set([3 + 10 * round]));
      await expect(write(remove('k', { context: outdated.context }))).rejects.toMatchObject({ code: 'bad-context' });
      if (round < 3) continue;
      for (const id of cluster.ids) await write(operate(plusOneIn(16)), id);
      await write(remove('k', { context }));
    }
    expect(new Set(Object.values(await value()))).toEqual(new Set([3]));
    expect(cluster.log.filter((line) => line.includes('differs from another owner'))).toEqual([]);
  });
});

it('an owner that has missed the ttl extension of a set does not remove its members', async () => {
  const { write, value, links, wait, three } = await start();
  const adding = (...members: string[]): Operation => ({ type: 'set', steps: members.map((member) => add(member)) });
  await write(operate(adding('a', 'b'), { ttlMs: 5000, w: 'all' }));
  links(three, 'cut');
  await write(operate(adding('c'), { ttlMs: 60 * MINUTE_MS }));
  await wait(2 * MINUTE_MS);
  await write(operate(adding('d'), { ttlMs: 60 * MINUTE_MS, ...ALONE }), three);
  links(three, 'mend');
  await wait(10_000);
  expect(await value()).toEqual(['a', 'b', 'c', 'd']);
});

it('heartbeats from before a delete do not prove that their sender has no hint of an older write', async () => {
  const { cluster, api, write, wait, bytesOf, one, outsider } = await start({ nodes: 4 });
  await cluster.settle(api(one).putBucket('b', { conflict: 'lww' }, 2000));
  const delayed = new Set<Uint8Array>();
  cluster.loses = (from, to, message) => {
    if (from !== outsider || !isHeartbeat(message) || delayed.delete(message)) return false;
    const copy = Uint8Array.from(message);
    delayed.add(copy);
    cluster.clock.after(MINUTE_MS, () => cluster.send(from, to, copy));
    return true;
  };
  await wait(MINUTE_MS + 5000);
  await write(remove('k'));
  await wait(MINUTE_MS - 5000);
  expect(bytesOf('b')).toBeGreaterThan(0);
  await wait(2 * MINUTE_MS);
  expect(bytesOf('b')).toBe(0);
});

it.each([
  { without: 'one owner', bytesPerExpiredValue: 36, lwwValuesMax: 1 },
  { without: 'a metadata leader', bytesPerExpiredValue: 36, lwwValuesMax: 17 },
  { without: 'both', bytesPerExpiredValue: 36, lwwValuesMax: 17 },
])(
  'a long time without $without fails no write, and retains little',
  async ({ without, bytesPerExpiredValue, lwwValuesMax }) => {
    const outageMs = times({ all: 6, long: 60 }) * MINUTE_MS;
    const { cluster, api, write, read, value, wait, bytesOf, one, three } = await start({
      idempotencyMs: outageMs / 6,
    });
    await cluster.settle(api(one).putBucket('last', { conflict: 'lww' }, 2000));
    await cluster.settle(api(one).putBucket('cache', { quotaBytes: 20_000 }, 2000));
    await write(put('k', 'v', { bucket: 'sessions' }));
    await write(touch('k', 1000, { bucket: 'sessions' }));
    if (without !== 'a metadata leader') await cluster.stop(three);
    if (without !== 'one owner') cluster.loses = (_from, _to, message) => isRaft(message);
    const text = 'v'.repeat(1000);
    const keys = Array.from({ length: outageMs / 10_000 }, (_, at) => `k${at}`);
    for (const key of keys) {
      for (const bucket of ['cache', 'sessions']) await write(put(key, text, { bucket, ttlMs: 2000 }));
      await write(touch(key, 3000, { bucket: 'sessions' }));
      const { context } = await read({ bucket: 'last' });
      for (let racers = 0; racers < 2; racers++) await write(put('k', text, { bucket: 'last', context }));
      await write(operate(PLUS_ONE, { idempotencyKey: key }));
      await wait(10_000);
    }
    const perKey = (bucket: string): number => Math.max(...keys.map((key) => bytesOf(bucket, key)));
    const stored = () => ({
      bytesPerExpiredValue: perKey('cache'),
      bytesPerExpiredSession: perKey('sessions'),
      bytesPerIncrement: Math.floor(bytesOf('b') / keys.length),
      lwwValues: Math.floor(bytesOf('last') / text.length),
    });
    expect(stored().bytesPerExpiredValue).toBeLessThanOrEqual(bytesPerExpiredValue);
    expect(stored().bytesPerExpiredSession).toBeLessThanOrEqual(43);
    expect(stored().bytesPerIncrement).toBeLessThanOrEqual(49);
    expect(stored().lwwValues).toBeLessThanOrEqual(lwwValuesMax);
    if (without !== 'a metadata leader') await cluster.launch(three);
    cluster.loses = () => false;
    await wait(outageMs / 2 + MINUTE_MS);
    expect(stored()).toMatchObject({ bytesPerExpiredValue: 0, bytesPerExpiredSession: 0, lwwValues: 1 });
    expect(bytesOf('b'), 'a sum, and not one receipt').toBeLessThan(48);
    expect(await value()).toBe(keys.length);
  },
);
