import { beforeAll, describe, expect, it } from 'vitest';
import type { Step } from '../../../src/core/crdt/operation.ts';
import type { CrdtType } from '../../../src/core/versions/version.ts';
import type { GetRequest, WriteRequest } from '../../../src/replication/coordinator/api.ts';
import { add, assign, increment, remove as removal } from '../../support/crdts.ts';
import { InProcessCluster } from '../../support/in-process-cluster.ts';
import { errorOf, get, put, remove } from '../../support/requests.ts';

const change = (
  type: CrdtType,
  key: string,
  steps: readonly Step[],
  more: Partial<WriteRequest> = {},
): WriteRequest => ({
  ...put(key, ''),
  change: { kind: 'operate', operation: { type, steps } },
  ...more,
});

describe('counters, sets and maps', () => {
  const cluster = new InProcessCluster({ partitions: 2, retirementMs: 1000 });
  beforeAll(() => cluster.start());
  const write = (request: WriteRequest, node = 'n1') => cluster.settle(cluster.node(node).api.keys.write(request));
  const read = (request: GetRequest, node = 'n1') => cluster.settle(cluster.node(node).api.keys.get(request));
  /** Returns what each owner shows on its own, after they have synced. */
  const value = async (key: string, more: Partial<GetRequest> = {}): Promise<unknown> => {
    await cluster.pass(100);
    const shown = [];
    for (const node of cluster.ids) {
      const { siblings } = await read(get(key, { r: 1, ...more }), node);
      shown.push(siblings.map((one) => JSON.parse(Buffer.from(one.value).toString())));
    }
    expect(new Set(shown.map((one) => JSON.stringify(one))).size).toBe(1);
    expect(shown[0]?.length).toBeLessThan(2);
    return shown[0]?.[0];
  };
  const cutOff = (id: string, by: 'cut' | 'mend') => {
    for (const other of cluster.ids) if (other !== id) cluster[by](id, other);
  };

  it('count concurrent additions from all nodes', async () => {
    const all = cluster.ids.flatMap((node) => [1, 2, 3].map((by) => ({ node, by })));
    await cluster.settle(
      Promise.all(
        all.map(({ node, by }) => cluster.node(node).api.keys.write(change('counter', 'many', [increment(by)]))),
      ),
    );
    expect(await value('many')).toBe(18);
  });

  it('are read and deleted as a whole by the dot that represents them', async () => {
    for (const node of cluster.ids) await write(change('counter', 'dot', [increment(1)]), node);
    await cluster.pass(100);
    const [whole] = (await read(get('dot'))).siblings;
    const alone = await read(get('dot', { dot: whole?.dot }));
    expect(alone.siblings).toEqual([whole]);
    await write({ ...remove('dot'), context: alone.context });
    expect(await value('dot')).toBeUndefined();
  });

  it('count a retried increment once, however many others come between, and whichever node receives the retry', async () => {
    const once = change('counter', 'once', [increment(1000)], { idempotencyKey: 'once' });
    await write(once);
    for (let i = 0; i < 50; i++)
      await write(change('counter', 'once', [increment(1)], { idempotencyKey: `${i}` }), cluster.ids[i % 3]);
    for (const node of cluster.ids) await write(once, node);
    expect(await value('once')).toBe(1050);
    const other = change('counter', 'once', [increment(999)], { idempotencyKey: 'once' });
    expect(await errorOf(write(other))).toMatchObject({ code: 'idempotency-mismatch' });
  });

  it('that are large are complete at each owner that acknowledged an operation, even if it missed the previous one', async () => {
    const members = Array.from({ length: 200 }, (_, i) => `member ${i}`);
    await write(
      change(
        'set',
        'large',
        members.map((member) => add(member)),
        { w: 'all' },
      ),
    );
    cluster.loses = (_from, _to, message) => Buffer.from(message).includes('missed');
    await write(change('set', 'large', [add('missed')], { w: 1, sloppy: false }));
    cluster.loses = () => false;
    await write(change('set', 'large', [add('next')], { w: 'all' }));
    for (const node of cluster.ids) {
      const [shown] = (await read(get('large', { r: 1 }), node)).siblings;
      expect(JSON.parse(Buffer.from(shown?.value ?? []).toString())).toEqual([...members, 'missed', 'next'].sort());
    }
  });

  it('return a context for a retried operation that covers everything the first attempt added', async () => {
    const both = change('set', 'again', [add('a'), add('b')], { idempotencyKey: 'both' });
    await write(both);
    const { context } = await write(both, 'n2');
    await write(change('set', 'again', [removal('b')], { context }), 'n3');
    expect(await value('again')).toEqual(['a']);
  });

  it('undo the duplicate of an increment that was retried on the other side of a network partition', async () => {
    const once = change('counter', 'split', [increment(5)], { idempotencyKey: 'a', w: 1, sloppy: false });
    cutOff('n3', 'cut');
    await cluster.pass(1500);
    await write(once, 'n3');
    await write(once, 'n1');
    cutOff('n3', 'mend');
    await cluster.pass(8000);
    expect(await value('split')).toBe(5);
    for (const node of cluster.ids) await write(change('counter', 'split', [increment(1)]), node);
    expect(await value('split')).toBe(8);
    // The receipts are deleted eventually, and the increment remains undone.
    await cluster.pass(620_000);
    expect(await value('split')).toBe(8);
  });

  it('continue to count after every node restarts, without more metadata than before', async () => {
    for (let round = 0; round < 3; round++) {
      for (const node of cluster.ids) {
        await write(change('counter', 'restarts', [increment(1)]), node);
        await cluster.stop(node);
        await cluster.start([node]);
        await write(change('counter', 'restarts', [increment(1)]), node);
      }
      await cluster.pass(10_000);
    }
    for (const node of cluster.ids) await write(change('counter', 'restarts', [increment(1)]), node);
    expect(await value('restarts')).toBe(21);
    const [shown] = (await read(get('restarts'))).siblings;
    expect(shown?.merged?.dots).toHaveLength(3);
  });

  it('remove the elements that the client read, and keep concurrent additions', async () => {
    await write(change('set', 'tags', [add('old'), add('both')]));
    const { context } = await read(get('tags'));
    await write(change('set', 'tags', [add('both'), add('new')]), 'n2');
    await write(change('set', 'tags', [removal('old'), removal('both'), removal('new')], { context }), 'n3');
    expect(await value('tags')).toEqual(['both', 'new']);
    await write(change('set', 'tags', [removal('both')]));
    expect(await value('tags')).toEqual(['new']);
  });

  it.each([
    ['a field', removal(undefined, 'milk')],
    ['the key', undefined],
  ])('subtract only the increments that the removal of %s had seen, whichever nodes coordinate', async (what, step) => {
    for (const [i, adder] of cluster.ids.entries()) {
      for (const remover of cluster.ids) {
        for (const from of ['read', 'write']) {
          const key = `${what} ${i} ${remover} ${from}`;
          const milk = (by: number) => change('map', key, [increment(by, 'milk')], { ttlMs: 3_600_000 });
          const written = await write(milk(3), adder);
          const { context } = from === 'read' ? await read(get(key), remover) : written;
          await write(milk(1), adder);
          const request = step === undefined ? remove(key) : change('map', key, [step], { ttlMs: 3_600_000 });
          await write({ ...request, context }, remover);
          expect(await value(key)).toEqual({ milk: 1 });
        }
      }
    }
  });

  it('subtract them even if the owner with later increments receives the removal last, or has restarted', async () => {
    const milk = (by: number, more?: Partial<WriteRequest>) => change('map', 'cart', [increment(by, 'milk')], more);
    await write(milk(3), 'n3');
    const { context } = await read(get('cart'));
    cutOff('n3', 'cut');
    await cluster.pass(1500);
    await write(milk(1, { w: 1, sloppy: false }), 'n3');
    await write(change('map', 'cart', [removal(undefined, 'milk')]), 'n1');
    cutOff('n3', 'mend');
    await cluster.pass(15_000);
    expect(await value('cart')).toEqual({ milk: 1 });
    await cluster.stop('n3');
    await cluster.start(['n3']);
    await write(milk(1), 'n3');
    await write(change('map', 'cart', [removal(undefined, 'milk')], { context }), 'n2');
    expect(await value('cart')).toEqual({ milk: 2 });
    await write(change('map', 'cart', [removal(undefined, 'milk')]), 'n1');
    expect(await value('cart')).toBeUndefined();
  });

  it('also remove elements that only another owner has so far', async () => {
    cutOff('n3', 'cut');
    await cluster.pass(1500);
    const { context } = await write(change('set', 'late', [add('x')], { w: 1, sloppy: false }), 'n3');
    await write(change('set', 'late', [removal('x')], { context }), 'n1');
    cutOff('n3', 'mend');
    await cluster.pass(15_000);
    expect(await value('late')).toBeUndefined();
    expect((await read(get('late', { r: 'all' }))).siblings).toEqual([]);
  });

  it('merge maps field by field', async () => {
    const { context } = await read(get('user'));
    await write(change('map', 'user', [assign('name', 'Ada'), increment(1, 'visits'), add('a', 'tags')], { context }));
    await write(change('map', 'user', [increment(1, 'visits'), add('b', 'tags')], { context }), 'n2');
    expect(await value('user')).toEqual({ name: 'Ada', tags: ['a', 'b'], visits: 2 });
    expect(await errorOf(write(change('map', 'user', [increment(1, 'name')])))).toMatchObject({ code: 'wrong-type' });
    await write(change('map', 'user', [removal(undefined, 'visits'), assign('name', { first: 'Ada' })]));
    expect(await value('user')).toEqual({ name: { first: 'Ada' }, tags: ['a', 'b'] });
  });

  it('keep their type until they are deleted', async () => {
    await write(change('counter', 'typed', [increment(1)]));
    for (const request of [change('set', 'typed', [add('x')]), put('typed', 'v')]) {
      const error = await errorOf(write(request));
      expect(error).toMatchObject({ code: 'wrong-type', details: { outcome: 'not_applied' } });
      expect(error.message).toMatch(/counter.*(set|value)/);
    }
    await write(remove('typed'));
    expect(await value('typed')).toBeUndefined();
    await write(put('typed', '"v"'));
    expect(await value('typed')).toBe('v');
    expect(await errorOf(write(change('counter', 'typed', [increment(1)])))).toMatchObject({ code: 'wrong-type' });
  });

  it('coexist with a value written on the other side of a network partition, and are read separately', async () => {
    cutOff('n3', 'cut');
    await cluster.pass(1500);
    await write(put('mixed', '"v"', { w: 1, sloppy: false }), 'n3');
    for (const by of [1, 2]) await write(change('counter', 'mixed', [increment(by)], { w: 1, sloppy: false }), 'n1');
    await write(change('counter', 'mixed', [increment(3)], { w: 1, sloppy: false }), 'n2');
    cutOff('n3', 'mend');
    await cluster.pass(8000);
    const { siblings } = await read(get('mixed', { r: 'all' }));
    expect(siblings.map(({ merged }) => merged?.type)).toEqual([undefined, 'counter']);
    for (const [i, one] of siblings.entries()) {
      const alone = await read(get('mixed', { dot: one.dot }));
      expect(alone.siblings.map(({ value: held }) => Buffer.from(held).toString())).toEqual([['"v"', '6'][i]]);
    }
    await write(change('counter', 'mixed', [increment(1)]));
    await write(remove('mixed'));
    expect((await read(get('mixed', { r: 'all' }))).siblings).toEqual([]);
  });

  it('do not reappear if an operation from before their delete is retried', async () => {
    const once = change('counter', 'deleted', [increment(7)], { idempotencyKey: 'a' });
    await write(once);
    await write(remove('deleted'), 'n2');
    await write(once, 'n3');
    expect(await value('deleted')).toBeUndefined();
  });

  it('do not reappear if their delete goes to an owner that has not yet received the operation', async () => {
    cutOff('n3', 'cut');
    await cluster.pass(1500);
    const once = change('counter', 'unheard', [increment(7)], { idempotencyKey: 'a' });
    await write(once);
    const seen = await read(get('unheard'));
    const other = await write(change('counter', 'unheard', [increment(1)], { idempotencyKey: 'b' }));
    const range = { bucket: 'b', prefix: 'unheard', limit: 1, values: true, timeoutMs: 1000 };
    const listed = await cluster.settle(cluster.node('n1').api.keys.list(range));
    const contexts = [seen, other, listed.entries[0]?.found].map((one) => one?.context);
    for (const context of contexts) await write({ ...remove('unheard'), context, w: 1, sloppy: false }, 'n3');
    cutOff('n3', 'mend');
    await cluster.pass(8000);
    expect(await value('unheard')).toBeUndefined();
    await write(once);
    expect(await value('unheard')).toBeUndefined();
  });

  it('expire as a whole, at the time set by their last write', async () => {
    await write(change('counter', 'brief', [increment(1)], { ttlMs: 3000 }), 'n1');
    await cluster.pass(2000);
    await write(change('counter', 'brief', [increment(1)], { ttlMs: 3000 }), 'n2');
    await cluster.pass(2000);
    expect(await value('brief')).toBe(2);
    await cluster.pass(1000);
    expect(await value('brief')).toBeUndefined();
    await write(change('counter', 'brief', [increment(1)]), 'n3');
    await cluster.pass(30_000);
    expect(await value('brief')).toBe(1);
  });

  it('lose no updates under last-write-wins', async () => {
    const bucket = 'last';
    await cluster.settle(cluster.node('n1').api.putBucket(bucket, { conflict: 'lww' }, 2000));
    await cluster.pass(100);
    for (const node of cluster.ids) await write(change('counter', 'k', [increment(1)], { bucket }), node);
    for (const node of cluster.ids) await write(change('set', 's', [add(node)], { bucket }), node);
    expect(await value('k', { bucket })).toBe(3);
    expect(await value('s', { bucket })).toEqual(['n1', 'n2', 'n3']);
  });

  it('are limited in size, and can always shrink', async () => {
    const members = (from: number) => Array.from({ length: 1000 }, (_, i) => add(`${'m'.repeat(900)}${from + i}`));
    await write(change('set', 'large', members(0)));
    const error = await errorOf(write(change('set', 'large', members(1000))));
    expect(error).toMatchObject({ code: 'value-too-large', details: { outcome: 'not_applied' } });
    await write(change('set', 'large', [removal(`${'m'.repeat(900)}1`)]));
    const max = Number.MAX_SAFE_INTEGER;
    await write(change('counter', 'max', [increment(max)]));
    expect(await errorOf(write(change('counter', 'max', [increment(1)]), 'n2'))).toMatchObject({
      code: 'value-too-large',
    });
    await write(change('counter', 'max', [increment(-max)]), 'n3');
    expect(await value('max')).toBe(0);
  });

  it('are accepted by fallbacks for all owners, without lost or duplicated operations', async () => {
    const five = new InProcessCluster({ nodes: 5, n: 2, partitions: 1, sloppy: true });
    await five.start();
    const api = (node: string) => five.node(node).api;
    const settled = <T>(work: Promise<T>): Promise<T> => five.settle(work);
    const owners = api('n1').ring().partitions[0]?.owners ?? [];
    const [other = ''] = five.ids.filter((id) => !owners.includes(id));
    await settled(api(other).keys.write(change('counter', 'k', [increment(1)])));
    for (let i = 0; i < 3; i++) {
      for (const owner of owners) await five.stop(owner);
      await five.pass(3000);
      for (let j = 0; j < 3; j++) await settled(api(other).keys.write(change('counter', 'k', [increment(1)])));
      await five.start([...owners]);
      await five.until(() => five.ids.every((id) => five.node(id).hints.isEmpty), 'all hints to be delivered');
    }
    const { siblings } = await settled(api(other).keys.get(get('k', { r: 'all' })));
    expect(siblings.map((one) => Buffer.from(one.value).toString())).toEqual(['10']);
  });
});
