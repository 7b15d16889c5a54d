import { beforeEach, describe, expect, it } from 'vitest';
import { nodeId } from '../../../src/core/ids.ts';
import type { GetResult, WriteRequest, WriteResult } from '../../../src/replication/coordinator/api.ts';
import { InProcessCluster } from '../../support/in-process-cluster.ts';
import { isNotice, requestMethod } from '../../support/messages.ts';
import { METHOD } from '../../support/methods.ts';
import { errorOf, get, put, remove, valuesOf } from '../../support/requests.ts';

const KEY = 'k';
let cluster: InProcessCluster;
let owners: readonly string[];
let fallbacks: readonly string[];
const api = (node: string) => cluster.node(node).api;
const write = (node: string, more: Partial<WriteRequest> = {}, value = 'v'): Promise<WriteResult> =>
  cluster.settleWrite(api(node).keys.write(put(KEY, value, more)));
const read = (node: string, more = {}): Promise<GetResult> => cluster.settle(api(node).keys.get(get(KEY, more)));
const owner = (index: number): string => owners[index] ?? '';
const fallback = (index: number): string => fallbacks[index] ?? '';
const counted = ({ quorum }: WriteResult | GetResult) => [quorum.owners, quorum.fallbacks];
const keptAt = (node: string) =>
  cluster
    .node(node)
    .hints.totals()
    .map(({ target }) => target);
let numbers: ReadonlyMap<string, number>;
const numberOf = (node: string) => numbers.get(node);

async function crash(...nodes: readonly string[]): Promise<void> {
  for (const node of nodes) await cluster.crash(node);
  await cluster.pass(1);
}

/**
 * Writes while this owner is paused, so a fallback keeps a hint. The owner then serves requests again, but its
 * heartbeats are lost.
 */
async function suspectedWhileWritten(node: string): Promise<void> {
  cluster.pause(node);
  await cluster.pass(1100);
  await write(owner(0), { w: 'all', timeoutMs: 200 });
  cluster.loses = (from, _, message) => from === node && isNotice(message);
  cluster.resume(node);
  await cluster.pass(5);
  const { members } = api(owner(0)).cluster();
  expect(members.find(({ id }) => id === node)?.seenAs).toBe('suspect');
}

beforeEach(async () => {
  cluster = new InProcessCluster({ nodes: 5, n: 3, sloppy: true });
  await cluster.start();
  const { preferenceList } = api('n1').ringOf('b', KEY);
  numbers = new Map(
    api('n1')
      .cluster()
      .members.map(({ id, number }) => [id, number ?? 0]),
  );
  owners = preferenceList.slice(0, 3);
  fallbacks = preferenceList.slice(3);
});

describe('a sloppy write', () => {
  it('counts only owners while all of them are reachable', async () => {
    expect(counted(await write(owner(0), { w: 'all' }))).toEqual([3, 0]);
    await cluster.pass(50);
    expect(cluster.ids.map((id) => cluster.node(id).hints.count)).toEqual([0, 0, 0, 0, 0]);
  });

  it('uses a fallback for an unreachable owner, and reports it', async () => {
    await crash(owner(1));
    expect(counted(await write(owner(0), { w: 'all' }))).toEqual([2, 1]);
    // Which one depends on the zones that the other owners leave uncovered.
    expect(fallbacks.flatMap(keptAt)).toEqual([numberOf(owner(1))]);
  });

  it('uses a separate fallback for each unreachable owner', async () => {
    await crash(owner(1), owner(2));
    expect(counted(await write(owner(0), { w: 'all' }))).toEqual([1, 2]);
    expect([...keptAt(fallback(0)), ...keptAt(fallback(1))].sort()).toEqual([owner(1), owner(2)].map(numberOf).sort());
  });

  it('never counts fallbacks towards pw (fallback-is-no-owner)', async () => {
    await crash(owner(1), owner(2));
    const error = await errorOf(write(owner(0), { w: 'all', pw: 2 }));
    expect(error).toMatchObject({ code: 'quorum-impossible', details: { outcome: 'not_applied' } });
    expect(counted(await write(owner(0), { w: 'all', pw: 1 }))).toEqual([1, 2]);
  });

  it('tries a fallback if an owner fails during the write, and the next fallback if that one fails', async () => {
    cluster.pause(owner(1));
    cluster.pause(fallback(0));
    const written = api(owner(0)).keys.write(put(KEY, 'v', { w: 'all' }));
    await cluster.pass(20);
    await cluster.crash(owner(1));
    await cluster.pass(20);
    await cluster.crash(fallback(0));
    expect(counted(await cluster.settle(written))).toEqual([2, 1]);
    expect(keptAt(fallback(1))).toEqual([numberOf(owner(1))]);
  });

  it('is acknowledged by fallbacks alone when no owner can be reached', async () => {
    await crash(...owners);
    const written = await write(fallback(1), { w: 2 });
    expect(counted(written)).toEqual([0, 2]);
    const error = await errorOf(write(fallback(1), { w: 'all' }));
    expect(error).toMatchObject({ code: 'quorum-impossible', details: { outcome: 'not_applied' } });
  });

  it('overwrites the value that a fallback holds, whichever node received the write', async () => {
    await crash(...owners);
    for (const [i, node] of [...fallbacks, ...fallbacks].entries()) await write(node, {}, `value ${i}`);
    expect(valuesOf(await read(fallback(0), { r: 2 }))).toEqual(['value 3']);
  });

  it('becomes a sibling of a value that the fallback had not seen, once the owners return', async () => {
    await write(owner(0), { w: 'all' }, 'before');
    await crash(...owners);
    await write(fallback(0), {}, 'meanwhile');
    await cluster.start(owners);
    await cluster.until(() => fallbacks.every((id) => cluster.node(id).hints.count === 0), 'the hints to be delivered');
    const found = await read(owner(0), { r: 'all', pr: 'all' });
    expect(valuesOf(found)).toEqual(expect.arrayContaining(['before', 'meanwhile']));
    expect(found.siblings).toHaveLength(2);
  });

  it('with a context replaces the values that the client read, through a fallback', async () => {
    await write(owner(0), { w: 'all' }, 'before');
    const { context } = await read(owner(0));
    await crash(...owners);
    await write(fallback(0), { context }, 'after');
    await cluster.start(owners);
    await cluster.until(() => fallbacks.every((id) => cluster.node(id).hints.count === 0), 'the hints to be delivered');
    expect(valuesOf(await read(owner(0), { r: 'all', pr: 'all' }))).toEqual(['after']);
  });

  it('is kept by a fallback if it is a delete, like a put', async () => {
    await write(owner(0), { w: 'all' }, 'before');
    const { context } = await read(owner(0));
    await crash(...owners);
    expect(counted(await cluster.settle(api(fallback(0)).keys.write(remove(KEY, { context }))))).toEqual([0, 2]);
    await cluster.start(owners);
    await cluster.until(() => fallbacks.every((id) => cluster.node(id).hints.count === 0), 'the hints to be delivered');
    expect(valuesOf(await read(owner(0), { r: 'all', pr: 'all' }))).toEqual([]);
  });
});

describe('a strict write', () => {
  it('uses no fallback', async () => {
    await crash(owner(1), owner(2));
    const error = await errorOf(write(owner(0), { sloppy: false }));
    expect(error).toMatchObject({ code: 'quorum-impossible', details: { outcome: 'not_applied' } });
    expect(fallbacks.flatMap(keptAt)).toEqual([]);
  });

  it('leaves a hint at its coordinator for an unreachable owner (hint-for-slow-owner)', async () => {
    await crash(owner(2));
    expect(counted(await write(owner(0), { sloppy: false }))).toEqual([2, 0]);
    await cluster.pass(50);
    expect(keptAt(owner(0))).toEqual([numberOf(owner(2))]);
    await cluster.start([owner(2)]);
    await cluster.until(() => cluster.node(owner(0)).hints.count === 0, 'the hint to be delivered');
    expect(valuesOf(await read(owner(2), { r: 1 }))).toEqual(['v']);
  });

  it('leaves a hint for every owner that lacks it, even if a suspected owner and its fallback both have it', async () => {
    const { context } = await write(owner(0), { w: 'all' });
    cluster.pause(owner(1));
    await cluster.pass(1100);
    await crash(owner(2));
    cluster.resume(owner(1));
    const { detector } = cluster.node(owner(0)).membership;
    expect(detector.seenAs(cluster.ids.find((id) => id === owner(1)) ?? nodeId(''), cluster.clock.monotonicMs())).toBe(
      'suspect',
    );
    cluster.loses = (_, to, message) => to === fallback(1) && requestMethod(message) === METHOD.hint;
    await write(owner(0), { context, timeoutMs: 100 });
    await cluster.pass(110);
    expect(keptAt(fallback(0))).toEqual([numberOf(owner(1))]);
    expect(keptAt(owner(0))).toEqual([numberOf(owner(2))]);
  });

  it('is sent to a suspected owner, but leaves a hint without waiting for the timeout', async () => {
    cluster.pause(owner(2));
    await cluster.pass(1100);
    const sentTo: string[] = [];
    cluster.loses = (_, to, message) => {
      if (requestMethod(message) === METHOD.replicate) sentTo.push(to);
      return false;
    };
    expect(counted(await write(owner(0), { sloppy: false }))).toEqual([2, 0]);
    expect(sentTo).toContain(owner(2));
    expect(keptAt(owner(0))).toEqual([numberOf(owner(2))]);
    cluster.resume(owner(2));
    await cluster.until(() => cluster.node(owner(0)).hints.count === 0, 'the hint to be delivered');
    expect(valuesOf(await read(owner(2), { r: 1 }))).toEqual(['v']);
  });

  it('leaves a hint after the timeout for an owner that is not known to be down', async () => {
    cluster.loses = (_, to, message) => to === owner(2) && requestMethod(message) === METHOD.replicate;
    await write(owner(0), { sloppy: false, timeoutMs: 300 });
    expect(keptAt(owner(0))).toEqual([]);
    await cluster.pass(310);
    expect(keptAt(owner(0))).toEqual([numberOf(owner(2))]);
  });
});

describe('a sloppy read', () => {
  it('counts a fallback that holds a hint for the key', async () => {
    await crash(owner(1), owner(2));
    await write(owner(0));
    const found = await read(owner(0));
    expect([valuesOf(found), counted(found)]).toEqual([['v'], [1, 1]]);
    expect(await errorOf(read(owner(0), { sloppy: false }))).toMatchObject({ code: 'quorum-impossible' });
    expect(await errorOf(read(owner(0), { pr: 2 }))).toMatchObject({ code: 'quorum-impossible' });
  });

  it('does not count a fallback without a hint: only owners can report that a key is absent', async () => {
    await write(owner(0), { w: 'all' });
    await crash(owner(1), owner(2));
    const error = await errorOf(read(owner(0)));
    expect(error.code).toBe('quorum-impossible');
    expect(error.details.failed?.map(({ node }) => node)).toEqual([owner(1), owner(2)]);
    expect(counted(await read(owner(0), { r: 1 }))).toEqual([1, 0]);
  });

  it('is served by fallbacks alone when no owner can be reached', async () => {
    await crash(...owners);
    await write(fallback(0));
    for (const node of fallbacks) {
      const found = await read(node);
      expect([valuesOf(found), counted(found)]).toEqual([['v'], [0, 2]]);
    }
  });

  describe('that requires owners (pr), while one is down and another is wrongly suspected', () => {
    beforeEach(async () => {
      await cluster.crash(owner(1));
      await suspectedWhileWritten(owner(2));
    });

    it('asks these owners before fallbacks, which cannot replace them', async () => {
      for (const r of [2, 3]) {
        const found = await read(owner(0), { r, pr: 2, explain: true });
        expect([valuesOf(found), counted(found)]).toEqual([['v'], [2, r - 2]]);
        expect(found.explanation?.replicas.filter(({ askedMs }) => askedMs === 0)).toHaveLength(r);
      }
    });

    it('asks a fallback before the suspected owner if no more owners are required', async () => {
      const { explanation } = await read(owner(0), { pr: 1, explain: true });
      expect(explanation?.replicas.find(({ node }) => node === owner(2))?.askedMs).toBeUndefined();
    });
  });

  it('that requires owners (pr) asks a wrongly suspected owner as soon as another one fails', async () => {
    await suspectedWhileWritten(owner(2));
    cluster.pause(owner(1));
    const found = api(owner(0)).keys.get(get(KEY, { pr: 2, explain: true }));
    const startedMs = cluster.clock.monotonicMs();
    await cluster.pass(1);
    await cluster.crash(owner(1));
    expect(counted(await cluster.settle(found))).toEqual([2, 0]);
    // Sooner than the hedging delay would cause it.
    expect(cluster.clock.monotonicMs() - startedMs).toBeLessThan(10);
  });

  it('asks a fallback if an owner fails during the read', async () => {
    await crash(owner(2));
    await write(owner(0), { w: 'all' });
    cluster.pause(owner(1));
    const found = api(owner(0)).keys.get(get(KEY));
    await cluster.pass(10);
    await cluster.crash(owner(1));
    expect(counted(await cluster.settle(found))).toEqual([1, 1]);
  });

  describe('that finds a value at a fallback which the owners lack', () => {
    beforeEach(async () => {
      await crash(...owners);
      await write(fallback(0));
      const isDelivery = (from: string, message: Uint8Array): boolean =>
        fallbacks.includes(from) && requestMethod(message) === METHOD.replicate;
      cluster.loses = (from, _, message) => isDelivery(from, message);
      await cluster.start(owners.slice(0, 2));
      await cluster.pass(1);
    });

    it('repairs the owners after it responds', async () => {
      const found = await read(owner(0), { r: 'all', explain: true });
      expect([valuesOf(found), counted(found)]).toEqual([['v'], [2, 1]]);
      expect(found.explanation).toMatchObject({ writtenBack: [], repaired: owners.slice(0, 2) });
      await cluster.pass(50);
      expect(valuesOf(await read(owner(1), { r: 1 }))).toEqual(['v']);
    });

    it('writes the value to as many owners as pr requires before it responds (monotonic-reads)', async () => {
      const found = await read(owner(0), { r: 'all', pr: 2, explain: true });
      expect([valuesOf(found), counted(found)]).toEqual([['v'], [2, 1]]);
      expect(found.explanation?.writtenBack.map(({ node, durableMs }) => [node, durableMs !== undefined])).toEqual(
        owners.slice(0, 2).map((node) => [node, true]),
      );
      expect(valuesOf(await read(owner(1), { r: 2, sloppy: false }))).toEqual(['v']);
    });
  });
});

describe('if all nodes are owners', () => {
  it('there are no fallbacks, so a sloppy quorum changes nothing', async () => {
    cluster = new InProcessCluster({ nodes: 3, n: 3 });
    await cluster.start();
    await cluster.crash('n3');
    await cluster.pass(1);
    expect(counted(await cluster.settle(api('n1').keys.write(put(KEY, 'v'))))).toEqual([2, 0]);
    const error = await errorOf(cluster.settle(api('n1').keys.write(put(KEY, 'v', { w: 'all' }))));
    expect(error).toMatchObject({ code: 'quorum-impossible', details: { outcome: 'not_applied' } });
  });
});
