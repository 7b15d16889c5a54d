import { describe, expect, it } from 'vitest';
import { decodeContainer } from '../../../src/core/causality/container.ts';
import { objectKey, partition } from '../../../src/core/ids.ts';
import type { WriteRequest } from '../../../src/replication/coordinator/api.ts';
import { dot } from '../../support/causality.ts';
import { InProcessCluster, type InProcessOptions } from '../../support/in-process-cluster.ts';
import { requestMethod } from '../../support/messages.ts';
import { METHOD } from '../../support/methods.ts';
import { errorOf, get, put, remove, valuesOf } from '../../support/requests.ts';

const REPAIRS: readonly unknown[] = [METHOD.sync, METHOD.missing, METHOD.compare, METHOD.hint];

async function start(options: InProcessOptions = {}, conflict: 'siblings' | 'lww' = 'siblings') {
  const cluster = new InProcessCluster({ partitions: 1, ...options });
  await cluster.start();
  const api = (node: string) => cluster.node(node).api;
  await cluster.settle(api('n1').putBucket('b', { conflict }, 2000));
  await cluster.pass(1500);
  const owners = api('n1').ringOf('b', 'k').owners as readonly string[] as [string, string, string, ...string[]];
  const read = (node: string, r: 1 | 'all' | 'local_quorum' = 'all') =>
    cluster.settle(api(node).keys.get(get('k', { r })));
  const stranger = cluster.ids.find((id) => !owners.includes(id)) ?? '';
  const links = (one: readonly string[]) =>
    one.flatMap((a) => cluster.ids.filter((b) => !one.includes(b)).map((b) => [a, b] as const));
  return {
    cluster,
    owners,
    read,
    stranger,
    begin: (node: string, request: WriteRequest) => api(node).keys.write(request),
    write: (node: string, request: WriteRequest) => cluster.settle(api(node).keys.write(request)),
    /** Abandons a put that the stranger forwards to the first owner, and retries it at the second owner. */
    async forwardAndRetry(timeoutMs = 2000) {
      const request = put('k', 'retried', { idempotencyKey: 'a', timeoutMs });
      api(stranger)
        .keys.write({ ...request, ageMs: 0 })
        .catch(() => {});
      await cluster.pass(100);
      return cluster.settle(api(owners[1]).keys.write({ ...request, ageMs: 100 }));
    },
    /** Cuts these nodes off from the others. The returned function connects them again. */
    async isolate(...nodes: string[]) {
      for (const [a, b] of links(nodes)) cluster.cut(a, b);
      await cluster.pass(5);
      return async () => {
        for (const [a, b] of links(nodes)) cluster.mend(a, b);
        await cluster.pass(1);
      };
    },
    /** The values of each owner, once all have exchanged everything. No read repairs them. */
    async settled() {
      cluster.loses = () => false;
      await cluster.pass(6000);
      const shown: string[][] = [];
      for (const owner of owners) shown.push(valuesOf(await read(owner, 1)).toSorted());
      expect(cluster.log.filter((line) => line.includes(' error '))).toEqual([]);
      expect(shown).toEqual(owners.map(() => shown[0]));
      return shown[0];
    },
  };
}

describe('blind puts (read-before-write, ranked-races)', () => {
  it.each([3, 5])('that race through all of %i nodes leave one value, and nothing of the others', async (nodes) => {
    const { cluster, owners, begin, read, settled } = await start({ nodes });
    for (let round = 0; round < 5; round++) {
      await cluster.settle(
        Promise.all(cluster.ids.flatMap((id) => [1, 2, 3].map((i) => begin(id, put('k', `${id} ${i}`))))),
      );
      expect(valuesOf(await read(owners[0]))).toHaveLength(1);
    }
    expect(await settled()).toHaveLength(1);
    await cluster.pass(20_000);
    const stored = cluster.store(owners[0]).read(partition(0), objectKey('b', 'k'));
    expect(decodeContainer(stored ?? new Uint8Array(0)).siblings).toHaveLength(1);
  });

  it('that race leave no gaps in the clocks, so that the next write is stored only once, without a context', async () => {
    const { cluster, owners, begin, write } = await start();
    cluster.loses = (_from, _to, message) => REPAIRS.includes(requestMethod(message));
    await cluster.settle(Promise.all(owners.map((id) => begin(id, put('k', id)))));
    await cluster.pass(50);
    await write(owners[0], put('other', 'v', { w: 'all' }));
    const stored = owners.map((id) => cluster.store(id).read(partition(0), objectKey('b', 'other')));
    expect(stored.map((bytes) => bytes && decodeContainer(bytes).context)).toEqual([[], [], []]);
  });

  it('that race with an Idempotency-Key never reach the sibling limit, and their retries change nothing', async () => {
    const { cluster, owners, begin, write, read } = await start();
    const keyed = (name: string) => put('k', name, { idempotencyKey: name });
    await cluster.settle(Promise.all(Array.from({ length: 6 }, (_, i) => begin(owners[i % 3] ?? '', keyed(`${i}`)))));
    const shown = valuesOf(await read(owners[0]));
    for (let i = 0; i < 6; i++) await write(owners[(i + 1) % 3] ?? '', keyed(`${i}`));
    expect([shown.length, valuesOf(await read(owners[0]))]).toEqual([1, shown]);
  });

  it('keep the last of a sequence, regardless of clock skew and of which owner is unresponsive', async () => {
    const { cluster, owners, write, settled } = await start();
    cluster.wallAheadMs.set(owners[0], 400).set(owners[2], -400);
    for (let i = 0; i < 9; i++) {
      const silent = owners[(i + 1) % 3];
      cluster.loses = (from, to) => from === silent || to === silent;
      await write(owners[i % 3] ?? '', put('k', `${i}`));
    }
    expect(await settled()).toEqual(['8']);
  });

  it('do not restore the loser of a race when the winner is deleted', async () => {
    const { cluster, owners, begin, write, read, settled } = await start();
    const written = await cluster.settle(Promise.all([0, 1].map((i) => begin(owners[i] ?? '', put('k', `${i}`)))));
    const [winner] = valuesOf(await read(owners[2]));
    await write(owners[2], remove('k', { context: written[Number(winner)]?.context }));
    expect(await settled()).toEqual([]);
  });

  it('from a fast clock do not erase the next put if they are deleted before they are acknowledged', async () => {
    const { cluster, owners, begin, write, read, settled } = await start();
    const [fast, second, third] = owners;
    cluster.wallAheadMs.set(fast, 450);
    const held: Uint8Array[] = [];
    cluster.loses = (from, to, message) => {
      if (from === fast && to === second && requestMethod(message) === METHOD.replicate)
        held.push(Uint8Array.from(message));
      return REPAIRS.includes(requestMethod(message)) || (from === fast && requestMethod(message) === METHOD.replicate);
    };
    const slow = begin(fast, put('k', 'fast', { timeoutMs: 5000 }));
    await cluster.pass(10);
    await write(fast, remove('k', { context: (await read(fast, 1)).context, w: 1 }));
    cluster.loses = (from, to) => from === fast || to === fast;
    await write(third, put('k', 'later'));
    cluster.loses = () => false;
    for (const message of held) cluster.send(fast, second, message);
    await cluster.settle(slow);
    expect(await settled()).toEqual(['later']);
  });
});

describe('a write that needs no majority', () => {
  it('replaces the values at its owner if it has no idempotency key', async () => {
    const { owners, write, read, isolate } = await start();
    await isolate(owners[0]);
    for (const text of ['a', 'b']) await write(owners[0], put('k', text, { w: 1 }));
    expect(valuesOf(await read(owners[0], 1))).toEqual(['b']);
  });

  it('only adds a sibling if it is a put with an idempotency key, so that a retry erases nothing (idempotent-retries)', async () => {
    const { owners, write, read, isolate, settled } = await start();
    const [alone, other] = owners;
    const { context: empty } = await read(alone);
    const mend = await isolate(alone);
    const once = put('k', 'once', { idempotencyKey: 'a' });
    const { context } = await write(other, once);
    await write(alone, put('k', 'later', { w: 1, context: empty }));
    await write(alone, { ...once, w: 1 });
    expect(valuesOf(await read(alone, 1)).toSorted()).toEqual(['later', 'once']);
    await mend();
    await write(other, remove('k', { context }));
    expect(await settled()).toEqual(['later']);
  });

  it('succeeds if it is an LWW put with an idempotency key that has waited long for frozen owners', async () => {
    const { cluster, owners, write } = await start({}, 'lww');
    for (const owner of owners.slice(1)) cluster.pause(owner);
    const { quorum } = await write(owners[0], put('k', 'v', { w: 1, idempotencyKey: 'a', timeoutMs: 10_000 }));
    expect(quorum.owners).toBe(1);
  });

  it('counts as new if it is a delete with an idempotency key', async () => {
    const { owners, write, read, isolate } = await start();
    await write(owners[0], put('k', 'v', { w: 'all' }));
    await isolate(owners[0]);
    await write(owners[0], remove('k', { w: 1, idempotencyKey: 'd' }));
    expect(valuesOf(await read(owners[0], 1))).toEqual([]);
  });

  it('waits for unresponsive owners for one hedge delay, or with an idempotency key while they seem reachable', async () => {
    const { cluster, owners, write } = await start();
    for (const owner of owners.slice(1)) cluster.pause(owner);
    const took = async (more: Partial<WriteRequest>) => {
      const { explanation } = await write(owners[0], put('k', 'v', { w: 1, explain: true, ...more }));
      return explanation?.coordinators[0]?.askedMs ?? Number.NaN;
    };
    expect(await took({})).toBeLessThan(60);
    expect(await took({ idempotencyKey: 'a' })).toBeGreaterThan(500);
  });
});

it('a write that needs a majority is not applied without one', async () => {
  const { cluster, owners, write, settled } = await start();
  cluster.loses = (_, __, message) => requestMethod(message) === METHOD.summary;
  expect(await errorOf(write(owners[0], put('k', 'v', { timeoutMs: 200 })))).toMatchObject({
    code: 'quorum-impossible',
    details: { outcome: 'not_applied', pending: owners.slice(1) },
  });
  expect(await settled()).toEqual([]);
});

it('a retry of a write that is known to be applied never reports that nothing was stored (honest-outcomes)', async () => {
  const { owners, write, isolate } = await start();
  const once = put('k', 'v', { idempotencyKey: 'a' });
  await write(owners[0], once);
  await isolate(owners[2]);
  expect((await errorOf(write(owners[0], { ...once, w: 'all' }))).details.outcome).toBe('unknown');
});

it('a retry that is in flight to an owner which missed the first attempt does not survive a delete (idempotent-retries)', async () => {
  const { cluster, owners, begin, write, read, settled } = await start();
  const [missing, second, third] = owners;
  const once = put('k', 'once', { idempotencyKey: 'a', context: (await read(second)).context });
  cluster.loses = (from, to) => from === missing || to === missing;
  const { context } = await write(second, once);
  await write(third, remove('k', { context }));
  await cluster.settle(begin(missing, { ...once, w: 1 }));
  expect(await settled()).toEqual([]);
});

describe('a write with a context, at an owner that has missed earlier writes (idempotent-retries)', () => {
  const keyed = (name: string, more: Partial<WriteRequest> = {}) => put('k', name, { idempotencyKey: name, ...more });
  const losesAllTo = (node: string) => (_: string, to: string, message: Uint8Array) =>
    REPAIRS.includes(requestMethod(message)) || (to === node && requestMethod(message) === METHOD.replicate);

  it('keeps the receipts of siblings that were merged', async () => {
    const { cluster, owners, write, read, settled } = await start();
    const [first, second, behind] = owners;
    const { context } = await read(first);
    cluster.loses = losesAllTo(behind);
    await write(first, keyed('one'));
    await cluster.pass(5);
    await write(behind, keyed('two', { context }));
    const merged = await write(second, keyed('both', { context: (await read(second, 1)).context }));
    await write(behind, keyed('last', { context: merged.context, w: 'all' }));
    await write(first, keyed('one'));
    expect(await settled()).toEqual(['last']);
  });

  it('keeps the receipts of writes that a retried put replaced', async () => {
    const { cluster, owners, write, settled } = await start();
    const [first, , behind] = owners;
    cluster.loses = losesAllTo(behind);
    await write(first, keyed('one'));
    await write(first, keyed('two'));
    const retried = await write(first, keyed('two'));
    await write(behind, keyed('last', { context: retried.context, w: 'all' }));
    await write(first, keyed('one'));
    expect(await settled()).toEqual(['last']);
  });

  it('keeps the receipts of writes that an LWW put without an idempotency key replaced', async () => {
    const { cluster, owners, write, settled } = await start({}, 'lww');
    const [first, , behind] = owners;
    cluster.loses = losesAllTo(behind);
    await write(first, keyed('one'));
    const plain = await write(first, put('k', 'two'));
    await write(behind, put('k', 'last', { context: plain.context, w: 'all' }));
    await write(first, keyed('one'));
    expect(await settled()).toEqual(['last']);
  });

  it.each([0, 1])('replaces both copies of each sibling that its client has read (copy %i)', async (seen) => {
    const { cluster, owners, write, read, settled } = await start();
    const [reader = '', other = ''] = seen === 0 ? owners : [owners[1], owners[0]];
    const { context } = await read(reader);
    cluster.loses = (_, __, message) => [...REPAIRS, METHOD.replicate].includes(requestMethod(message));
    for (const name of ['one', 'two', 'three']) await write(reader, keyed(name, { context, w: 1 }));
    await write(other, keyed('one', { context, w: 1 }));
    const siblings = await read(reader, 1);
    expect([valuesOf(siblings).length, (await settled())?.length]).toEqual([3, 3]);
    await write(other, keyed('last', { context: siblings.context }));
    expect(await settled()).toEqual(['last']);
  });

  it('replaces the local copy of a write that its client has read', async () => {
    const { cluster, owners, write, read, settled } = await start();
    const [reader, other] = owners;
    cluster.loses = (_, __, message) => [...REPAIRS, METHOD.replicate].includes(requestMethod(message));
    const { context } = await write(reader, keyed('one', { w: 1 }));
    const two = await write(reader, keyed('two', { context, w: 1 }));
    await cluster.pass(5);
    await write(other, keyed('two', { context, w: 1 }));
    await write(other, remove('k', { context: two.context, idempotencyKey: 'last', w: 1 }));
    expect(valuesOf(await read(other, 1))).toEqual([]);
    expect(await settled()).toEqual([]);
  });

  it.each([0, 1])('keeps a write that the read of a missing sibling did not return (copy %i)', async (holder) => {
    const { cluster, owners, write, read, settled } = await start();
    const [behind = '', other = ''] = holder === 0 ? owners : [owners[1], owners[0]];
    const { context } = await read(other);
    cluster.loses = (_, to, message) =>
      REPAIRS.includes(requestMethod(message)) || (to !== owners[2] && requestMethod(message) === METHOD.replicate);
    for (const node of [behind, other]) await write(node, keyed('twice', { context }));
    const request = get('k', { r: 1, dot: dot('1.1.999') });
    const missing = await cluster.settle(cluster.node(owners[2]).api.keys.get(request));
    await write(behind, keyed('last', { context: missing.context }));
    expect([valuesOf(missing), await settled()]).toEqual([[], ['last', 'twice']]);
  });
});

it('the only owner of a key drops an LWW loser that it had to keep during a network partition', async () => {
  const { cluster, owners, write, read, isolate } = await start({ n: 1 }, 'lww');
  const stored = () => cluster.store(owners[0]).read(partition(0), objectKey('b', 'k')) ?? new Uint8Array(0);
  const { context } = await read(owners[0]);
  const mend = await isolate(owners[0]);
  await cluster.pass(5000);
  for (const value of ['one', 'two']) await write(owners[0], put('k', value, { context }));
  expect(decodeContainer(stored()).siblings).toHaveLength(2);
  await mend();
  await cluster.pass(6000);
  expect(decodeContainer(stored()).siblings).toHaveLength(1);
});

describe('local_quorum', () => {
  const local = { w: 'local_quorum', sloppy: false } as const;
  const [rome, oslo] = [
    ['n1', 'n3', 'n5'],
    ['n2', 'n4', 'n6'],
  ] as const;

  it('sends no read to another zone, and keeps one of the puts that race in its own zone', async () => {
    const { cluster, begin, read } = await start({ nodes: 6, n: 6, zones: 2 });
    const asked = new Set<string>();
    cluster.loses = (_, to, message) => requestMethod(message) === METHOD.summary && !asked.add(to);
    await cluster.settle(Promise.all(rome.map((id) => begin(id, put('k', id, { ...local, idempotencyKey: id })))));
    expect(oslo.filter((id) => asked.has(id))).toEqual([]);
    expect(valuesOf(await read('n1'))).toHaveLength(1);
  });

  it('reads in other zones too if pw asks for their owners', async () => {
    const { write } = await start({ nodes: 6, n: 6, zones: 2 });
    expect((await write('n1', put('k', 'v', { ...local, pw: 'all' }))).quorum.owners).toBe(6);
  });

  it('replaces the values it read, with or without an idempotency key, and keeps the last put on each side of a partition', async () => {
    const { write, isolate, settled } = await start({ nodes: 6, n: 6, zones: 2 });
    const mend = await isolate(...rome);
    for (const id of [...rome, ...oslo])
      await write(id, put('k', id, { ...local, idempotencyKey: id < 'n4' ? undefined : id }));
    await mend();
    expect(await settled()).toEqual(['n5', 'n6']);
  });
});

describe('a node that is not an owner (hedge-same-write)', () => {
  it('does not replace later writes with the late copy of an LWW put', async () => {
    const { cluster, owners, stranger, write, settled } = await start({ nodes: 4, zones: 1 }, 'lww');
    const held: Uint8Array[] = [];
    cluster.loses = (_, to, message) =>
      to === owners[0] &&
      requestMethod(message) !== METHOD.summary &&
      (requestMethod(message) !== METHOD.store || held.push(Uint8Array.from(message)) > 0);
    await write(stranger, put('k', 'hedged'));
    await write(owners[1], put('k', 'later'));
    cluster.loses = (_, __, message) => REPAIRS.includes(requestMethod(message));
    expect(held).toHaveLength(1);
    for (const message of held) cluster.send(stranger, owners[0], message);
    await cluster.pass(10);
    expect(await settled()).toEqual(['later']);
  });

  describe.each([
    ['a put', put('k', 'later'), ['later']],
    ['a delete', remove('k'), []],
  ])('leaves no copy of a retried put after %s that follows', (_, request, left) => {
    it('long after the timeout, if a paused owner holds that copy', async () => {
      const { cluster, owners, stranger, write, forwardAndRetry, read, settled } = await start({ nodes: 4, zones: 1 });
      const [slow, other] = owners;
      cluster.loses = (from, to, message) =>
        (from === slow && to !== stranger) ||
        (to === slow && from !== stranger) ||
        requestMethod(message) === METHOD.hint;
      const { context } = await forwardAndRetry();
      expect(valuesOf(await read(slow, 1))).toEqual(['retried']);
      cluster.pause(slow);
      await cluster.pass(20_000);
      await write(other, { ...request, context });
      await cluster.pass(20_000);
      cluster.resume(slow);
      expect(await settled()).toEqual(left);
    });

    it('a jump of all clocks past the timeout, if that copy is in flight', async () => {
      const { cluster, owners, stranger, write, forwardAndRetry, settled } = await start({ nodes: 4, zones: 1 });
      const [slow, other] = owners;
      const held: Uint8Array[] = [];
      cluster.loses = (_, to, message) =>
        to === slow && requestMethod(message) === METHOD.store && held.push(Uint8Array.from(message)) > 0;
      const { context } = await forwardAndRetry(10_000);
      for (const id of cluster.ids) cluster.wallAheadMs.set(id, 60_000);
      await cluster.pass(5000);
      await write(other, { ...request, context, w: 'all' });
      cluster.loses = () => false;
      expect(held).toHaveLength(1);
      for (const message of held) cluster.send(stranger, slow, message);
      expect(await settled()).toEqual(left);
    });
  });

  describe('keeps a retried put deleted if all clocks then jump ahead', () => {
    const HOUR_MS = 3_600_000;

    it.each([HOUR_MS, 0])('while a copy is in flight, which arrives when they are %i ms ahead', async (aheadMs) => {
      const { cluster, owners, stranger, write, forwardAndRetry, settled } = await start({ nodes: 4, zones: 1 });
      const [slow, other] = owners;
      await cluster.pass(65_000);
      const held: Uint8Array[] = [];
      cluster.loses = (_, to, message) =>
        to === slow && requestMethod(message) === METHOD.store && held.push(Uint8Array.from(message)) > 0;
      const { context } = await forwardAndRetry(30_000);
      await write(other, remove('k', { context, w: 'all' }));
      for (const ms of [HOUR_MS, aheadMs]) {
        for (const id of cluster.ids) cluster.wallAheadMs.set(id, ms);
        await cluster.pass(12_000);
      }
      cluster.loses = () => false;
      expect(held).toHaveLength(1);
      for (const message of held) cluster.send(stranger, slow, message);
      expect(await settled()).toEqual([]);
    });

    it('while an owner has stored a copy that no sync has fetched', async () => {
      const { cluster, owners, write, forwardAndRetry, read, settled } = await start({ nodes: 4, zones: 1 });
      const [slow, other] = owners;
      await cluster.pass(65_000);
      cluster.loses = (from, to, message) =>
        REPAIRS.includes(requestMethod(message)) ||
        ((from === slow || to === slow) && requestMethod(message) === METHOD.replicate);
      const { context } = await forwardAndRetry();
      await write(other, remove('k', { context, sloppy: false }));
      expect(valuesOf(await read(slow, 1))).toEqual(['retried']);
      for (const id of cluster.ids) cluster.wallAheadMs.set(id, HOUR_MS);
      await cluster.pass(5000);
      expect(await settled()).toEqual([]);
    });
  });

  it('lets one owner timestamp an LWW put that takes over a second to arrive', async () => {
    const { cluster, stranger, write, settled } = await start({ nodes: 4 }, 'lww');
    const delayed = new Set<string>();
    cluster.loses = (from, to, message) => {
      const copy = Buffer.from(message);
      if (requestMethod(message) !== METHOD.store || delayed.has(copy.toString('hex'))) return false;
      delayed.add(copy.toString('hex'));
      cluster.clock.after(1100, () => cluster.send(from, to, copy));
      return true;
    };
    await write(stranger, put('k', 'v', { timeoutMs: 20_000 }));
    expect(await settled()).toEqual(['v']);
  });

  it("uses the owner's time for an LWW put if its own clock is behind the previous write", async () => {
    const { cluster, owners, stranger, write, settled } = await start({ nodes: 4 }, 'lww');
    cluster.wallAheadMs.set(owners[0], 400);
    await write(owners[0], put('k', 'first', { w: 'all' }));
    await write(stranger, put('k', 'second'));
    expect(await settled()).toEqual(['second']);
  });
});
