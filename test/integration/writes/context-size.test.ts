import { describe, expect, it } from 'vitest';
import type { Operation } from '../../../src/core/crdt/operation.ts';
import { DELETE } from '../../../src/core/key-change.ts';
import type { WriteRequest } from '../../../src/replication/coordinator/api.ts';
import { add, assign, increment } from '../../support/crdts.ts';
import { InProcessCluster } from '../../support/in-process-cluster.ts';
import { requestMethod } from '../../support/messages.ts';
import { METHOD } from '../../support/methods.ts';
import { get, put, remove, valuesOf } from '../../support/requests.ts';

type Fields = Partial<WriteRequest>;

const SYNCS: readonly unknown[] = [METHOD.sync, METHOD.missing, METHOD.compare];
const operate = (type: Operation['type'], ...steps: Operation['steps']): Fields => ({
  change: { kind: 'operate', operation: { type, steps } },
});

/** Five nodes with one partition, so that all keys share a causal clock. */
async function fiveNodes() {
  const cluster = new InProcessCluster({ nodes: 5, partitions: 1, sloppy: true });
  await cluster.start();
  const { owners } = cluster.node('n1').api.ringOf('b', 'k');
  const others = cluster.ids.filter((id) => !owners.includes(id));
  const write = async (node: string, request: WriteRequest) =>
    (await cluster.settle(cluster.node(node).api.keys.write(request))).context;
  const read = (node: string, r: number) => cluster.settle(cluster.node(node).api.keys.get(get('k', { r })));
  const empty = (await read('n1', 3)).context;

  /** Writes `k` 100 times, each with the context of the previous write, and another key in between. */
  async function chain(nodes: readonly string[], fields: (i: number) => Fields = () => ({})) {
    const lengths: number[] = [];
    let context = empty;
    for (let i = 0; i < 100; i++) {
      const node = nodes[i % nodes.length] ?? '';
      const request = put('k', `v${i}`, { context, ...fields(i) });
      if (request.idempotencyKey !== undefined) await write(node, request);
      context = await write(node, request);
      lengths.push(context.length);
      await write(node, put('other', ''));
    }
    const longest = Math.max(...lengths);
    // Counters and names gain a digit.
    expect(longest - Math.max(...lengths.slice(0, 50))).toBeLessThan(20);
    return { context, longest };
  }
  return { cluster, owners, others, write, read, empty, chain };
}

describe('the context of a write does not grow with earlier writes (short-contexts)', () => {
  it.each<[string, (i: number) => Fields]>([
    ['puts', () => ({})],
    ['puts and deletes', (i) => (i % 2 === 0 ? { change: DELETE } : {})],
    ['retries', (i) => ({ idempotencyKey: `${i}` })],
    ['increments', () => operate('counter', increment(1))],
    ['additions to a set', (i) => operate('set', add(`${i}`))],
    ['retried additions', (i) => ({ ...operate('set', add(`${i}`)), idempotencyKey: `${i}` })],
    ['assignments', (i) => operate('map', assign(`${i % 7}`, i))],
  ])('of %s, and a delete with it removes them all', async (_, fields) => {
    const { owners, chain, write, read } = await fiveNodes();
    const { context, longest } = await chain(owners, fields);
    expect(longest).toBeLessThan(200);
    await write('n1', remove('k', { context }));
    expect(valuesOf(await read('n1', 3))).toEqual([]);
  });

  it.each(['siblings', 'lww'] as const)('through all nodes, with conflict: %s', async (conflict) => {
    const { cluster, chain, read } = await fiveNodes();
    await cluster.settle(cluster.node('n1').api.putBucket('b', { conflict }, 2000));
    expect((await chain(cluster.ids)).longest).toBeLessThan(200);
    expect(valuesOf(await read('n1', 3))).toEqual(['v99']);
  });

  it.each([2, 3])('while %i owners are down', async (count) => {
    const { cluster, owners, others, chain, read } = await fiveNodes();
    for (const id of owners.slice(0, count)) await cluster.stop(id);
    await cluster.pass(5000);
    await chain(others);
    await cluster.start(owners.slice(0, count));
    await cluster.pass(10_000);
    expect(valuesOf(await read('n1', 3))).toEqual(['v99']);
  });

  it('beside a sibling, which is kept', async () => {
    const { owners, chain, write, read, empty } = await fiveNodes();
    await write('n1', put('k', 'unseen', { context: empty }));
    const { context, longest } = await chain(owners);
    expect(longest).toBeLessThan(200);
    await write('n1', remove('k', { context }));
    expect(valuesOf(await read('n1', 3))).toEqual(['unseen']);
  });
});

describe('a chain of writes with w=1 beside a sibling (short-contexts)', () => {
  async function besideSibling() {
    const nodes = await fiveNodes();
    const { cluster, owners, write, read, empty } = nodes;
    const [first = '', second = ''] = owners;
    await write(second, put('k', 'unseen', { context: empty, w: 3 }));
    let context = empty;
    /** Resolves to the length of the longest context. */
    async function extend(count: number, through = [first], fields = (_: number): Fields => ({})): Promise<number> {
      let longest = 0;
      for (let i = 0; i < count; i++) {
        const node = through[i % through.length] ?? '';
        await write(node, put('other', '', { w: 1, r: 1 }));
        const request = put('k', `v${i}`, { context, w: 1, ...fields(i) });
        if (request.idempotencyKey !== undefined) await write(node, request);
        context = await write(node, request);
        longest = Math.max(longest, context.length);
      }
      return longest;
    }
    async function cutOff(side: readonly string[]): Promise<void> {
      await cluster.pass(100);
      cluster.loses = (from, to) => side.includes(from) !== side.includes(to);
      await cluster.pass(5000);
    }
    async function valuesAfterDelete(): Promise<readonly string[]> {
      await write(second, remove('k', { context }));
      return valuesOf(await read(second, 2));
    }
    return { ...nodes, first, extend, cutOff, valuesAfterDelete };
  }

  it('keeps a short context in a healthy cluster, through one node and through all', async () => {
    const { cluster, extend, valuesAfterDelete } = await besideSibling();
    expect(await extend(5000)).toBeLessThan(200);
    expect(await extend(300, [...cluster.ids])).toBeLessThan(300);
    expect(await valuesAfterDelete()).toEqual(['unseen']);
  });

  it.each([30, 5000])('deletes its older value after %i writes that only a lost coordinator has', async (count) => {
    const { first, extend, cutOff, valuesAfterDelete } = await besideSibling();
    await extend(40);
    await cutOff([first]);
    expect(await extend(count)).toBeLessThan(1000);
    expect(await valuesAfterDelete()).toEqual(['unseen']);
  });

  it.each<[string, (i: number) => Fields]>([
    ['fallbacks have acknowledged them', () => ({ w: 3 })],
    ['they were retried', (i) => ({ idempotencyKey: `${i}` })],
  ])('also deletes its older value if %s', async (_, fields) => {
    const { first, others, extend, cutOff, valuesAfterDelete } = await besideSibling();
    await extend(5);
    await cutOff([first, ...others]);
    await extend(40, [first], fields);
    expect(await valuesAfterDelete()).toEqual(['unseen']);
  });

  it('gets a short context again once the owners return', async () => {
    const { first, extend, cutOff } = await besideSibling();
    await cutOff([first]);
    expect(await extend(300)).toBeGreaterThan(500);
    await cutOff([]);
    await extend(5);
    expect(await extend(5)).toBeLessThan(200);
  });
});

describe('at an owner whose clock has many gaps (short-contexts)', () => {
  /** The first owner has missed every other write. The third has missed that `new` has replaced `old`. */
  async function withGaps() {
    const nodes = await fiveNodes();
    const { cluster, write } = nodes;
    const [first = '', second = '', third = ''] = nodes.owners;
    const writeMissing = (absent: string, key: string, value = '') => {
      cluster.loses = (_, to, message) =>
        SYNCS.includes(requestMethod(message)) || (to === absent && requestMethod(message) === METHOD.replicate);
      return write(second, put(key, value, { sloppy: false }));
    };
    await writeMissing('', 'k', 'old');
    await writeMissing(third, 'k', 'new');
    for (let i = 0; i < 200; i++) await writeMissing(i % 2 === 0 ? first : '', `other ${i}`);
    return { ...nodes, first, second, third };
  }

  it('a read with r=1 has a short context, which covers the values that were replaced', async () => {
    const { first, third, read, write } = await withGaps();
    const { context } = await read(first, 1);
    expect(context.length).toBeLessThan(200);
    await write(third, remove('k', { context, w: 1 }));
    expect(valuesOf(await read(third, 1))).toEqual([]);
  });

  it('a read with r=1 succeeds while the other owners hang', async () => {
    const { cluster, first, second, third, read } = await withGaps();
    for (const id of [second, third]) cluster.pause(id);
    expect(valuesOf(await read(first, 1))).toEqual(['new']);
  });

  it('writes have short contexts', async () => {
    const { first, write, chain } = await withGaps();
    expect((await write(first, remove('k', { r: 1 }))).length).toBeLessThan(200);
    expect((await chain([first])).longest).toBeLessThan(200);
  });
});
