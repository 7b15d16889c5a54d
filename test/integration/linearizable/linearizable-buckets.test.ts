import { beforeAll, describe, expect, it } from 'vitest';
import { READS } from '../../../src/core/hedging/hedge-delay.ts';
import type { GetRequest, WriteRequest } from '../../../src/replication/coordinator/api.ts';
import { InProcessCluster } from '../../support/in-process-cluster.ts';
import { isReply, requestMethod } from '../../support/messages.ts';
import { METHOD } from '../../support/methods.ts';
import { errorOf, get, put, remove, valuesOf } from '../../support/requests.ts';

const inNames = { bucket: 'names' };
const isAcceptOrHedge = (message: Uint8Array): boolean =>
  requestMethod(message) === METHOD.accept || requestMethod(message) === METHOD.agree;
const absent = { kind: 'absent' } as const;

describe('a bucket that refuses conflicts', () => {
  const cluster = new InProcessCluster({ partitions: 2 });
  const api = (node: string) => cluster.node(node).api;
  const write = (request: WriteRequest, node = 'n1') => cluster.settle(api(node).keys.write(request));
  const failure = (request: WriteRequest, node = 'n1') => cluster.settle(errorOf(api(node).keys.write(request)));
  const read = (request: GetRequest, node = 'n1') => cluster.settle(api(node).keys.get(request));
  const values = async (key: string, node = 'n1') => valuesOf(await read(get(key, inNames), node));
  const create = (key: string, value: string, more: Partial<WriteRequest> = {}) =>
    put(key, value, { ...inNames, condition: absent, ...more });

  beforeAll(async () => {
    await cluster.start();
    await cluster.settle(api('n2').putBucket('names', { conflict: 'refuse' }, 2000));
    await cluster.pass(50);
  });

  it('lets one of several creates succeed, whichever nodes they come to', async () => {
    const creates = cluster.ids.map((node) => api(node).keys.write(create('ann', node)));
    const outcomes = await cluster.settle(Promise.allSettled(creates));
    expect(outcomes.filter(({ status }) => status === 'fulfilled')).toHaveLength(1);
    const winner = cluster.ids[outcomes.findIndex(({ status }) => status === 'fulfilled')];
    for (const node of cluster.ids) expect(await values('ann', node)).toEqual([winner]);
    expect(await failure(create('ann', 'late'), 'n3')).toMatchObject({
      ...{ code: 'precondition-failed', details: { outcome: 'not_applied' } },
    });
  });

  it('takes the writes of many clients to one key at a time, and knows each of them again', async () => {
    const clients = Array.from({ length: 100 }, (_, i) => `c${i}`);
    const send = (round: string) =>
      cluster.settle(
        Promise.all(
          clients.map((name, i) =>
            api(cluster.ids[i % 3] ?? 'n1').keys.write(
              put('hot', name + round, { ...inNames, idempotencyKey: name + round }),
            ),
          ),
        ),
      );
    const tags = async (round: string) => (await send(round)).map(({ written }) => JSON.stringify(written?.dot));
    const [first, second] = [await tags(' 1'), await tags(' 2')];
    expect(new Set([...first, ...second]).size).toBe(200);
    const last = await values('hot');
    expect(await tags(' 1')).toEqual(first);
    expect(await tags(' 2')).toEqual(second);
    for (const node of cluster.ids) expect(await values('hot', node)).toEqual(last);
  });

  it('changes a value only if it is the one that was read', async () => {
    await write(create('cas', 'one'));
    const [one] = (await read(get('cas', inNames), 'n2')).siblings;
    const condition = { kind: 'written-by', dots: one === undefined ? [] : [one.dot] } as const;
    const { written } = await write(put('cas', 'two', { ...inNames, condition }), 'n3');
    expect(written?.fencingToken).toBeGreaterThan(one?.fencingToken ?? 0);
    expect((await failure(put('cas', 'three', { ...inNames, condition }))).code).toBe('precondition-failed');
    expect(await values('cas')).toEqual(['two']);
  });

  it('learns from its reads how long an owner takes before another one is asked', async () => {
    const { hedge } = cluster.node('n3');
    expect(hedge.delayMs).toBe(READS.initialMs);
    for (let i = 0; i < 64; i++) await read(get('any', inNames), 'n3');
    expect(hedge.delayMs).toBeLessThan(READS.initialMs);
  });

  it('sends what belongs to a batch together', async () => {
    const methods: (number | undefined)[] = [];
    cluster.loses = (_from, _to, message) => {
      methods.push(requestMethod(message));
      return false;
    };
    const names = Array.from({ length: 50 }, (_, i) => `batch-${i}`);
    const results = await cluster.settle(
      Promise.all(api('n1').keys.writeAll(names.map((name) => create(name, name, { idempotencyKey: name })))),
    );
    cluster.loses = () => false;
    expect(results.every(({ written }) => written !== undefined)).toBe(true);
    for (const method of [METHOD.promise, METHOD.accept, METHOD.agree]) expect(methods).not.toContain(method);
    for (const method of [METHOD.agreeAll, METHOD.promiseAll, METHOD.acceptAll]) {
      const count = methods.filter((one) => one === method).length;
      expect(count).toBeGreaterThan(0);
      expect(count).toBeLessThanOrEqual(12);
    }
    for (const name of [...names.slice(0, 2), ...names.slice(-2)]) expect(await values(name, 'n3')).toEqual([name]);
  });

  it('shows the value that the others have while this node has not flushed the next one', async () => {
    const [coordinator = 'n1', ...others] = api('n1').ringOf('names', 'unflushed').owners;
    await write(create('unflushed', 'first'), coordinator);
    cluster.loses = (_from, _to, message) => isAcceptOrHedge(message);
    cluster.disk(coordinator).hold();
    const next = errorOf(api(coordinator).keys.write(put('unflushed', 'next', { ...inNames, timeoutMs: 100 })));
    for (const r of ['quorum', 1] as const)
      expect(valuesOf(await read(get('unflushed', { ...inNames, r }), coordinator))).toEqual(['first']);
    cluster.disk(coordinator).release();
    expect(await cluster.settle(next)).toMatchObject({ details: { outcome: 'unknown' } });
    cluster.loses = () => false;
    for (const node of others) expect(await values('unflushed', node)).toHaveLength(1);
  });

  it('does not take an owner that is away for one without the key', async () => {
    const [coordinator = 'n1', ...others] = api('n1').ringOf('names', 'alone').owners;
    await write(create('alone', 'first'), coordinator);
    cluster.disk(coordinator).hold();
    const next = errorOf(api(coordinator).keys.write(put('alone', 'next', { ...inNames, timeoutMs: 100 })));
    for (const other of others) cluster.cut(coordinator, other);
    const shown = api(coordinator).keys.get(get('alone', { ...inNames, r: 1 }));
    await cluster.pass(50);
    cluster.disk(coordinator).release();
    await cluster.settle(Promise.allSettled([shown, next]));
    for (const other of others) cluster.mend(coordinator, other);
    expect(valuesOf(await shown)).toEqual(['next']);
  });

  it('lists a key while its delete is not agreed on', async () => {
    await write(create('undecided', 'value'));
    const [coordinator = 'n1'] = api('n1').ringOf('names', 'undecided').owners;
    cluster.loses = (_from, _to, message) => isAcceptOrHedge(message);
    const deleted = errorOf(api(coordinator).keys.write(remove('undecided', { ...inNames, timeoutMs: 500 })));
    await cluster.pass(5);
    const request = { ...inNames, prefix: 'undecided', limit: 10, values: false, timeoutMs: 200 } as const;
    const listed = await cluster.settle(api(coordinator).keys.list(request));
    cluster.loses = () => false;
    await cluster.settle(deleted);
    await write(put('undecided', 'value', inNames));
    expect(listed.entries).toEqual([{ key: 'undecided' }]);
  });

  it('tells a repeated create that it was its own', async () => {
    const mine = create('again', 'mine', { idempotencyKey: 'a' });
    const { written } = await write(mine, 'n1');
    const names = { dot: written?.dot, fencingToken: written?.fencingToken };
    expect((await write(mine, 'n2')).written).toMatchObject(names);
    const { written: later } = await write(put('again', 'later', inNames));
    expect(later?.fencingToken).toBeGreaterThan(written?.fencingToken ?? 0);
    for (const returnValue of [false, true])
      expect((await write({ ...mine, returnValue }, 'n3')).written).toMatchObject(names);
    expect(valuesOf({ siblings: (await write({ ...mine, returnValue: true })).siblings ?? [] })).toEqual(['mine']);
    expect(await values('again')).toEqual(['later']);
    await write(remove('again', inNames));
    expect((await write(mine, 'n2')).written).toMatchObject(names);
    await write(create('again', 'last'));
    expect((await failure(create('again', 'other', { idempotencyKey: 'a' }))).code).toBe('idempotency-mismatch');
  });

  it('tells whoever repeats the create of a lock that has expired that it was its own, and not that of the next holder', async () => {
    const mine = create('lock', 'mine', { idempotencyKey: 'a', ttlMs: 1000 });
    const { written } = await write(mine);
    const names = { dot: written?.dot, fencingToken: written?.fencingToken };
    await cluster.pass(1500);
    expect((await write(mine, 'n2')).written).toMatchObject(names);
    const next = await write(create('lock', 'next', { idempotencyKey: 'b' }), 'n3');
    expect(next.written?.fencingToken).toBeGreaterThan(written?.fencingToken ?? 0);
    expect((await write(mine)).written).toMatchObject(names);
    expect(await values('lock')).toEqual(['next']);
  });

  it('rejects a retry that is older than what the owners know to be complete', async () => {
    const mine = put('busy', 'mine', { ...inNames, idempotencyKey: 'a' });
    await write(mine);
    for (let i = 0; i < 12; i++) await write(put('busy', `later ${i}`, inNames));
    expect((await write({ ...mine, ageMs: 100 }, 'n2')).written).toBeDefined();
    for (const node of cluster.ids) await cluster.stop(node);
    await cluster.start();
    await cluster.pass(3000);
    const late = await failure({ ...mine, idempotencyKey: 'lost', ageMs: 60_000 }, 'n2');
    expect(late).toMatchObject({ code: 'quorum-impossible', details: { outcome: 'not_applied' } });
    expect(await values('busy')).toEqual(['later 11']);
    await write(put('busy', 'new', { ...inNames, idempotencyKey: 'b' }), 'n3');
    expect(await values('busy')).toEqual(['new']);
  });

  it('asks for a new write to a busy key again, if the owners have only just started', async () => {
    for (let i = 0; i < 12; i++) await write(put('restarted', `${i}`, inNames));
    const writtenMs = cluster.clock.monotonicMs();
    for (const node of cluster.ids) await cluster.stop(node);
    await cluster.start();
    // As if the restart had taken no time.
    const tookMs = cluster.clock.monotonicMs() - writtenMs;
    for (const node of cluster.ids) cluster.wallAheadMs.set(node, -tookMs);
    const named = { ...inNames, idempotencyKey: 'a', ageMs: 0 };
    expect(await failure(put('restarted', 'new', named))).toMatchObject({
      ...{ code: 'not-ready', details: { outcome: 'not_applied' } },
    });
    await cluster.pass(2500);
    await write(put('restarted', 'new', named));
    cluster.wallAheadMs.clear();
    expect(await values('restarted')).toEqual(['new']);
  });

  it('says that nobody knows, if no owner replies that may still carry out the write', async () => {
    await write(create('taken', 'first'));
    const [, , asked = 'n3'] = api('n1').ringOf('names', 'taken').owners;
    cluster.loses = (_from, to, message) => to === asked && isReply(message);
    expect(await failure(create('taken', 'late'), asked)).toMatchObject({
      ...{ code: 'quorum-not-met', details: { outcome: 'unknown' } },
    });
    cluster.loses = () => false;
    expect(await values('taken')).toEqual(['first']);
  });

  it('carries out a write once that waits for its turn while its sender loses the coordinator', async () => {
    const [coordinator = 'n1', other = 'n2', asked = 'n3'] = api('n1').ringOf('names', 'queue').owners;
    const acked: string[] = [];
    const send = (node: string, value: string) =>
      api(node)
        .keys.write(put('queue', value, inNames))
        .then(() => acked.push(value));
    const all = [...Array.from({ length: 25 }, (_, i) => send(coordinator, `v${i}`)), send(asked, 'waiting')];
    await cluster.pass(2);
    cluster.cut(coordinator, asked);
    await cluster.settle(Promise.all(all));
    // If it had been applied twice, it would have reappeared after a later one.
    expect(await values('queue', other)).toEqual([acked.at(-1)]);
    cluster.mend(coordinator, asked);
    await cluster.pass(20_000);
  });

  it('cannot be one that is in use, and then nothing changes (convert-when-empty)', async () => {
    await write(put('k', 'v', { bucket: 'used' }));
    const epoch = api('n1').cluster().epoch;
    const rejected = await cluster.settle(errorOf(api('n1').putBucket('used', { conflict: 'refuse' }, 2000)));
    expect(rejected.code).toBe('conflict');
    expect(api('n1').cluster().epoch).toBe(epoch);
  });

  it('deletes, and leaves nothing behind in the end', async () => {
    const objects = () => cluster.ids.map((id) => cluster.store(id).stats().objects);
    const before = objects();
    await write(create('gone', 'value'));
    await write(remove('gone', inNames), 'n2');
    for (const node of cluster.ids) expect(await values('gone', node)).toEqual([]);
    await write(create('gone', 'again'));
    await write(remove('gone', inNames));
    await cluster.pass(615_000);
    expect(objects()).toEqual(before);
    expect(cluster.ids.map((id) => cluster.store(id).metaWithPrefix('promise/').length)).toEqual([0, 0, 0]);
  });

  it('is served by any two of three owners', async () => {
    await write(create('two', 'of three'));
    await cluster.stop('n1');
    await write(put('two', 'others', inNames), 'n2');
    expect(await values('two', 'n3')).toEqual(['others']);
    await cluster.start(['n1']);
    await cluster.until(() => cluster.node('n1').membership.servingState.mayCoordinate, 'n1 to be whole');
    expect(await values('two', 'n1')).toEqual(['others']);
  });

  it('lists what was agreed on, and no deleted key', async () => {
    await write(create('list/a', 'one'));
    await write(create('list/b', 'two'));
    await write(remove('list/a', inNames));
    const request = { ...inNames, prefix: 'list/', limit: 10, values: true, r: 'quorum', timeoutMs: 2000 } as const;
    const { entries } = await cluster.settle(api('n2').keys.list(request));
    expect(entries.map(({ key, found }) => [key, found && valuesOf(found), found?.context])).toEqual([
      ['list/b', ['two'], ''],
    ]);
  });

  it('takes neither ordinary contexts nor sets', async () => {
    const { context } = await read(get('x'));
    expect((await failure(put('x', 'y', { ...inNames, context }))).code).toBe('conflict');
    const change = {
      kind: 'operate',
      operation: { type: 'set', steps: [{ kind: 'add', field: '', member: 'a' }] },
    } as const;
    expect((await failure(put('x', 'y', { ...inNames, change }))).code).toBe('wrong-type');
  });

  it('waits until all that was removed from it is gone from the disks', async () => {
    const inFreed = { bucket: 'freed' };
    await write(put('k', 'v', { ...inFreed, w: 'all' }));
    cluster.disk('n3').hold();
    await write(remove('k', inFreed));
    await cluster.pass(5);
    const early = await cluster.settle(errorOf(api('n1').putBucket('freed', { conflict: 'refuse' }, 300)));
    cluster.disk('n3').release();
    expect(early.message).toContain('n3 cannot be asked');
    await cluster.settle(api('n1').putBucket('freed', { conflict: 'refuse' }, 2000));
  });

  it('must never have been used, and stays as it is', async () => {
    await write(put('k', 'v', { bucket: 'used' }));
    const used = await cluster.settle(errorOf(api('n3').putBucket('used', { conflict: 'refuse' }, 2000)));
    expect(used.message).toContain('n1 has the key k');
    await write(put('k', 'w', { bucket: 'used' }));
    const back = await cluster.settle(errorOf(api('n3').putBucket('names', { conflict: 'lww' }, 2000)));
    expect(back.code).toBe('conflict');
    await cluster.settle(api('n1').putBucket('names', { ttl: '1h' }, 2000));
    expect(api('n1').bucket('names')).toMatchObject({ conflict: 'refuse', ttl: '1h' });
  });
});
