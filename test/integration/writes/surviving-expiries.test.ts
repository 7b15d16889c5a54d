/** A delete with an old context leaves later updates, and their expiry. */

import { describe, expect, it } from 'vitest';
import type { WriteRequest } from '../../../src/replication/coordinator/api.ts';
import { COPYING, HOUR_MS, operation, start } from '../../support/abandoned-attempts.ts';
import { backupOf, restoreFolders } from '../../support/backups.ts';
import { add, increment, remove as removal } from '../../support/crdts.ts';
import { requestMethod } from '../../support/messages.ts';
import { put, remove, valuesOf } from '../../support/requests.ts';

type Started = Awaited<ReturnType<typeof start>>;

const TTL_MS = 8000;
/** The free space with which a node accepts only writes that add no data. */
const FULL_DISK_BYTES = 8e6;

describe.each([
  ['counter', (number: number) => increment(10 ** number), '110', '1110', '1000'],
  ['set', (number: number) => add(String(number)), '["1","2"]', '["1","2","3"]', '["3"]'],
  ['map', (number: number) => increment(10 ** number, 'n'), '{"n":110}', '{"n":1110}', '{"n":1000}'],
] as const)('a delete with an old context of a %s', (type, step, left, continued, next) => {
  const update = (number: number, more: Partial<WriteRequest> = {}) => operation(type, step(number), more);

  /** The update 0 precedes the read, and 1 and 2 follow it. The update `expiring` has the `ttl`. */
  async function afterUpdates({ expiring = 1, nodes = 3, isBehind = false, ttlMs = TTL_MS } = {}) {
    const started = await start(nodes);
    const { cluster, other, call, readAt } = started;
    const send = (number: number) => call(update(number, number === expiring ? { ttlMs } : {}));
    await send(0);
    const { context } = await readAt(other, 'all');
    if (isBehind) started.cutOff();
    for (const number of [1, 2]) await send(number);
    await cluster.pass(100);
    const shown = async () => {
      const result = await readAt(other, 2);
      return [valuesOf(result), result.siblings[0]?.expiresMs];
    };
    const [, expiresMs] = await shown();
    return { ...started, context, shown, expiresMs, oldDelete: remove('k', { context }) };
  }

  describe.each([
    ['has', 0],
    ['has not', 1],
  ])('that %s seen the ttl', (_, expiring) => {
    it('leaves the expiry, also if it is sent twice', async () => {
      const { cluster, call, write, third, shown, expiresMs, oldDelete } = await afterUpdates({ expiring });
      await call(oldDelete);
      await write(third, oldDelete);
      expect(await shown()).toEqual([[left], expiresMs]);
      await cluster.pass(TTL_MS);
      expect(await shown()).toEqual([[], undefined]);
    });

    it('does not revive what has expired while two of five nodes are down, and neither does a put', async () => {
      const { cluster, stalled, outsider, call, shown, oldDelete, context } = await afterUpdates({
        expiring,
        nodes: 5,
      });
      for (const down of [stalled, outsider]) for (const id of cluster.ids) if (id !== down) cluster.cut(down, id);
      await cluster.pass(2 * TTL_MS);
      const { context: withPut } = await call(put('k', 'plain', { context }));
      expect(await shown()).toEqual([['plain'], undefined]);
      for (const request of [remove('k', { context: withPut }), oldDelete]) await call(request);
      expect(await shown()).toEqual([[], undefined]);
      await call(update(3));
      expect(await shown()).toEqual([[next], undefined]);
    });

    it('does not revive what has expired at an owner that has just returned', async () => {
      const started = await afterUpdates({ expiring, isBehind: true });
      const { cluster, stalled, write, shown, oldDelete } = started;
      await cluster.pass(2 * TTL_MS);
      started.withholdWrites();
      for (const id of cluster.ids) if (id !== stalled) cluster.mend(stalled, id);
      await cluster.pass(1500);
      await write(stalled, { ...oldDelete, w: 1 });
      await started.heal();
      expect(await shown()).toEqual([[], undefined]);
    });

    it('leaves the expiry if the disks are full', async () => {
      const { cluster, call, shown, expiresMs, oldDelete } = await afterUpdates({ expiring });
      for (const id of cluster.ids) cluster.disk(id).freeBytes = FULL_DISK_BYTES;
      await cluster.pass(2100);
      await expect(call(update(3))).rejects.toMatchObject({ code: 'disk-full' });
      await call(oldDelete);
      expect(await shown()).toEqual([[left], expiresMs]);
      await cluster.pass(TTL_MS);
      expect(await shown()).toEqual([[], undefined]);
    });

    it('leaves the expiry in a backup', async () => {
      const { cluster, call, shown, expiresMs, oldDelete } = await afterUpdates({ expiring, ttlMs: 5 * TTL_MS });
      await call(oldDelete);
      const backups = [];
      for (const id of cluster.ids) backups.push(await backupOf(cluster, id));
      await restoreFolders(cluster, backups);
      await cluster.start();
      expect(await shown()).toEqual([[left], expiresMs]);
      await cluster.pass(5 * TTL_MS);
      expect(await shown()).toEqual([[], undefined]);
    });

    it('ends the ttl with the next update that has none, and a second delete does not take that back', async () => {
      const { cluster, call, shown, oldDelete } = await afterUpdates({ expiring });
      for (const request of [oldDelete, update(3), oldDelete]) await call(request);
      await cluster.pass(TTL_MS);
      expect(await shown()).toEqual([[continued], undefined]);
    });
  });

  it.each(['siblings', 'lww'] as const)(
    'lets no abandoned attempt expire an update at an owner that has missed an earlier delete, with %s',
    async (conflict) => {
      const { cluster, stalled, other, write, readAt, abandon, cutOff, heal, read } = await start();
      await cluster.settle(cluster.node(other).api.putBucket('b', { conflict }, 2000));
      const { context } = await readAt(other, 'all');
      await abandon(update(1, { ttlMs: TTL_MS }));
      cutOff();
      // With a receipt, the tombstone would stay in any case.
      await write(other, remove('k'));
      await cluster.pass(5000);
      for (const request of [update(2), remove('k', { context })]) await write(stalled, { ...request, w: 1, r: 1 });
      await heal();
      await cluster.pass(TTL_MS);
      expect(await read()).toEqual([left]);
    },
  );
});

describe('a delete with an old context at an owner that lacks writes', () => {
  const members = (count: number) => Array.from({ length: count }, (_, i) => add(`member ${i}`));

  /** The context is read before `tea` is added with a `ttl`, and `milk` without. */
  async function contextBeforeTtl({ write, other, readAt }: Started) {
    const { context } = await readAt(other, 2);
    await write(other, operation('set', add('tea'), { ttlMs: TTL_MS }));
    await write(other, operation('set', add('milk')));
    return context;
  }

  it.each([
    ['nothing', []],
    ['a plain value', [put('k', 'plain', { w: 'all' })]],
    ['a small set', [operation('set', members(1), { w: 'all' })]],
    ['a large set', [operation('set', members(200), { w: 'all' })]],
  ])('revives nothing if that owner has just returned with %s', async (held, earlier) => {
    const started = await start();
    const { cluster, stalled, other, write, firstAttempt, cutOff, withholdWrites, heal, read } = started;
    for (const request of earlier) await write(other, request);
    cutOff();
    if (held === 'a plain value') await write(other, remove('k'));
    for (const request of [operation('set', add('bread')), put('neighbour', 'x')]) await write(other, request);
    const context = await contextBeforeTtl(started);
    await cluster.pass(2 * TTL_MS);
    withholdWrites();
    for (const id of cluster.ids) if (id !== stalled) cluster.mend(stalled, id);
    await cluster.pass(1500);
    await write(stalled, firstAttempt(remove('k', { context, w: 1 })));
    await heal();
    expect(await read()).toEqual([]);
  });

  it.each(['other', 'third'] as const)(
    'leaves the expiry if only the %s owner has a write of another key',
    async (at) => {
      const started = await start();
      const { cluster, stalled, other, write, readAt, heal, read } = started;
      await write(other, operation('set', add('bread'), { w: 'all' }));
      await cluster.pass(5000);
      cluster.loses = (from, _, message) => from === started[at] && COPYING.includes(requestMethod(message));
      await write(started[at], put('neighbour', 'x', { w: 1 }));
      const { context } = await readAt(stalled, 'all');
      await write(stalled, operation('set', add('tea'), { ttlMs: TTL_MS }));
      for (const request of [operation('set', add('milk')), remove('k', { context })]) await write(stalled, request);
      await heal();
      expect(await read()).toEqual(['["milk","tea"]']);
      await cluster.pass(TTL_MS);
      expect(await read()).toEqual([]);
    },
  );

  it('succeeds on a full disk if that owner has missed a large plain value', async () => {
    const { cluster, stalled, other, write, readAt, cutOff, withholdWrites, heal, read } = await start();
    cutOff();
    await write(other, put('k', 'x'.repeat(100_000)));
    const { context } = await readAt(other, 2);
    for (const id of cluster.ids) cluster.disk(id).freeBytes = FULL_DISK_BYTES;
    await cluster.pass(2100);
    withholdWrites();
    for (const id of cluster.ids) if (id !== stalled) cluster.mend(stalled, id);
    await cluster.pass(1500);
    await write(stalled, remove('k', { context, w: 1 }));
    await heal();
    expect(await read()).toEqual([]);
  });
});

it.each([
  ['ends the ttl', undefined, ['["tea"]']],
  ['leaves the ttl if every update had one, as in a bucket with a ttl', TTL_MS, []],
])('a removal that follows a delete with an old context %s', async (_, ttlMs, expected) => {
  const { cluster, other, call, readAt, read } = await start();
  const { context } = await readAt(other, 'all');
  await call(operation('set', add('tea'), { ttlMs: TTL_MS }));
  await call(operation('set', add('milk'), ttlMs === undefined ? {} : { ttlMs }));
  const oldDelete = remove('k', { context });
  for (const request of [oldDelete, operation('set', removal('milk')), oldDelete]) await call(request);
  await cluster.pass(TTL_MS);
  expect(await read()).toEqual(expected);
});

it('a delete that has left an expiry leaves nothing after it', async () => {
  const { cluster, other, write, readAt, siblingsAt } = await start();
  await write(other, operation('set', add('tea'), { ttlMs: TTL_MS }));
  const { context } = await readAt(other, 'all');
  for (const request of [operation('set', add('milk')), remove('k', { context })]) await write(other, request);
  await cluster.until(() => cluster.ids.every((id) => siblingsAt(id).length === 0), 'the key to go', 120_000);
  expect(valuesOf(await readAt(other, 'all'))).toEqual([]);
});

it('a read of an emptied set shows the expiry that an addition would get', async () => {
  const { cluster, other, call, readAt } = await start();
  const emptied = async (ttlMs: number) => {
    await call(operation('set', add('tea'), { ttlMs }));
    const [value] = (await readAt(other, 2)).siblings;
    await call(operation('set', removal('tea')));
    return value?.expiresMs;
  };
  const expiresMs = await emptied(TTL_MS);
  expect(await readAt(other, 2)).toMatchObject({ siblings: [], keptExpiresMs: expiresMs });
  await cluster.pass(TTL_MS);
  const { context, keptExpiresMs } = await readAt(other, 2);
  expect(keptExpiresMs).toBeUndefined();
  await emptied(HOUR_MS);
  await call(remove('k', { context }));
  expect((await readAt(other, 2)).keptExpiresMs).toBeUndefined();
});
