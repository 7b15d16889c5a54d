import { describe, expect, it } from 'vitest';
import type { Step } from '../../../src/core/crdt/operation.ts';
import { partition } from '../../../src/core/ids.ts';
import type { CrdtType } from '../../../src/core/versions/version.ts';
import type { WriteRequest } from '../../../src/replication/coordinator/api.ts';
import { add, increment, remove as removal } from '../../support/crdts.ts';
import { InProcessCluster } from '../../support/in-process-cluster.ts';
import { requestMethod } from '../../support/messages.ts';
import { METHOD } from '../../support/methods.ts';
import { errorOf, get, put, remove, valuesOf } from '../../support/requests.ts';

const HOUR_MS = 3_600_000;
const NEVER = Number.POSITIVE_INFINITY;
const REPAIRS: readonly unknown[] = [METHOD.sync, METHOD.unchanged, METHOD.missing, METHOD.compare];

const operation = (type: CrdtType, step: Step, more: Partial<WriteRequest> = {}): WriteRequest =>
  put('k', '', { change: { kind: 'operate', operation: { type, steps: [step] } }, ttlMs: HOUR_MS, ...more });

/** A cluster whose owners have synced. `stale` is the owner that other nodes forward to. */
async function startCluster(nodes: number) {
  const cluster = new InProcessCluster({ nodes, partitions: 1, zones: nodes });
  await cluster.start();
  await cluster.pass(1000);
  const [stale = '', other = '', third = '', outsider = ''] = cluster.node('n1').api.ringOf('b', 'k').preferenceList;
  const write = (node: string, request: WriteRequest) => cluster.settle(cluster.node(node).api.keys.write(request));
  const read = async () => valuesOf(await cluster.settle(cluster.node(third).api.keys.get(get('k', { r: 'all' }))));
  /** From now on the stale owner gets no write of others: it has a long backlog. */
  const withholdWrites = () => {
    cluster.loses = (from, to, message) =>
      (from === stale && REPAIRS.includes(requestMethod(message))) ||
      (to === stale && requestMethod(message) === METHOD.replicate);
  };
  return { cluster, stale, other, third, outsider, write, read, withholdWrites };
}

type Started = Awaited<ReturnType<typeof startCluster>>;

/** Each takes the stale owner away, and returns the function that brings it back. */
const ABSENCES = {
  restart: async ({ cluster, stale }: Started) => {
    await cluster.stop(stale);
    return () => cluster.start([stale]);
  },
  pause: async ({ cluster, stale }: Started) => {
    cluster.pause(stale);
    return async () => cluster.resume(stale);
  },
  'cut link': async ({ cluster, stale, other }: Started) => {
    cluster.cut(stale, other);
    return async () => {};
  },
};

describe.each(Object.entries(ABSENCES))(
  'an owner that has missed an expiry by a %s (current-key-first)',
  (_, leave) => {
    it.each([
      ['set', add('a'), add('b'), add('c'), '["c"]'],
      ['counter', increment(1), increment(10), increment(100), '100'],
      ['map', increment(1, 'a'), increment(10, 'b'), increment(100, 'a'), '{"a":100}'],
    ] as const)('does not revive a %s', async (type, first, second, third, expected) => {
      const started = await startCluster(3);
      const { cluster, stale, other, write, read } = started;
      await write(stale, operation(type, first, { w: 'all' }));
      started.withholdWrites();
      const comeBack = await leave(started);
      await write(other, operation(type, second, { ttlMs: 200 }));
      await cluster.pass(1300);
      await comeBack();
      await write(stale, operation(type, third));
      cluster.loses = () => false;
      cluster.mend(stale, other);
      await cluster.pass(500);
      expect(await read()).toEqual([expected]);
    });
  },
);

describe('an owner that may be stale (current-key-first)', () => {
  it('does not revive a set with an operation that is forwarded to it', async () => {
    const started = await startCluster(5);
    const { cluster, stale, other, third, outsider, write, read } = started;
    await write(stale, operation('set', add('a'), { w: 'all' }));
    started.withholdWrites();
    cluster.cut(stale, other);
    await write(other, operation('set', add('b'), { ttlMs: 200, sloppy: false }));
    await cluster.pass(1300);
    for (const owner of [other, third]) cluster.cut(outsider, owner);
    await write(outsider, operation('set', add('c')));
    expect(await read()).toEqual(['["c"]']);
  });

  it('does not restore a member with the retry of an addition that it has missed', async () => {
    const started = await startCluster(3);
    const { cluster, stale, other, write, read } = started;
    started.withholdWrites();
    await write(other, operation('set', add('a'), { idempotencyKey: 'once' }));
    await write(other, operation('set', removal('a')));
    await write(stale, operation('set', add('a'), { idempotencyKey: 'once' }));
    cluster.loses = () => false;
    expect(await read()).toEqual([]);
  });

  it.each([
    ['counter', increment(5)],
    ['map', increment(5, 'visits')],
  ] as const)('does not restore a deleted %s with the retry of an increment that it has missed', async (type, step) => {
    const { cluster, stale, other, write, read, withholdWrites } = await startCluster(3);
    withholdWrites();
    const once = operation(type, step, { idempotencyKey: 'once' });
    await write(other, once);
    await write(other, remove('k'));
    await write(stale, once);
    cluster.loses = () => false;
    expect(await read()).toEqual([]);
  });

  it('does not set the expiry again with the retry of an increment that it has missed', async () => {
    const { cluster, stale, other, write, read, withholdWrites } = await startCluster(3);
    withholdWrites();
    const once = operation('counter', increment(5), { idempotencyKey: 'once', ttlMs: 2000 });
    await write(other, once);
    await write(other, operation('counter', increment(1)));
    await write(stale, once);
    cluster.loses = () => false;
    await cluster.pass(3000);
    expect(await read()).toEqual(['6']);
  });

  it('does not set the expiry again with the retry of a removal that it has missed', async () => {
    const started = await startCluster(3);
    const { cluster, stale, other, write, read } = started;
    const { context } = await write(other, operation('set', add('a'), { w: 'all' }));
    await write(other, operation('set', add('b'), { w: 'all' }));
    started.withholdWrites();
    const once = operation('set', removal('a'), { idempotencyKey: 'once', context, ttlMs: 2000 });
    await write(other, once);
    await write(other, operation('set', add('c')));
    await write(stale, once);
    cluster.loses = () => false;
    await cluster.pass(3000);
    expect(await read()).toEqual(['["b","c"]']);
  });

  it.each([
    ['put', operation('set', add('a')), put('k', 'v'), 'v'],
    ['counter', put('k', 'v'), operation('counter', increment(1)), '1'],
  ])('does not reject a %s for a type that was deleted', async (_, first, last, expected) => {
    const { stale, other, write, read, withholdWrites } = await startCluster(3);
    await write(stale, { ...first, w: 'all' });
    withholdWrites();
    await write(other, remove('k'));
    await write(stale, last);
    expect(await read()).toEqual([expected]);
  });

  it('still rejects the wrong type', async () => {
    const { stale, write } = await startCluster(3);
    await write(stale, put('k', 'v'));
    const { code, details } = await errorOf(write(stale, operation('set', add('a'))));
    expect([code, details.outcome]).toEqual(['wrong-type', 'not_applied']);
  });

  it('serves w=1 while no other owner replies', async () => {
    const { cluster, stale, other, third, write } = await startCluster(3);
    for (const owner of [other, third]) cluster.pause(owner);
    await cluster.pass(900);
    expect((await write(stale, operation('counter', increment(1), { w: 1, timeoutMs: 80 }))).quorum.owners).toBe(1);
  });
});

describe('the late copy of a forwarded operation (hedge-same-write)', () => {
  /** Forwards the operation to the stale owner in vain, and returns the function that delivers that copy at last. */
  async function hedge(started: Started, request: WriteRequest) {
    const { cluster, stale, outsider, write } = started;
    const held: Uint8Array[] = [];
    cluster.loses = (from, to, message) => {
      const method = requestMethod(message);
      if (to === stale && method === METHOD.store) return held.push(Uint8Array.from(message)) > 0;
      return (from === stale && REPAIRS.includes(method)) || (to === stale && method === METHOD.replicate);
    };
    await write(outsider, { ageMs: 0, ...request, idempotencyKey: 'once', ttlMs: 3000, timeoutMs: 10_000 });
    expect(held).toHaveLength(1);
    started.withholdWrites();
    return async () => {
      await cluster.pass(10);
      for (const message of held) cluster.send(outsider, stale, message);
      await cluster.pass(10);
      cluster.loses = () => false;
      await cluster.pass(5000);
    };
  }

  it('of an increment does not undo a later change of the expiry', async () => {
    const started = await startCluster(5);
    const deliver = await hedge(started, operation('counter', increment(5)));
    await started.write(started.other, operation('counter', increment(1)));
    await deliver();
    expect(await started.read()).toEqual(['6']);
  });

  it('of a removal does not undo a later change of the expiry', async () => {
    const started = await startCluster(5);
    const { other, write, read } = started;
    const { context } = await write(other, operation('set', add('a'), { w: 'all' }));
    await write(other, operation('set', add('b'), { w: 'all' }));
    const deliver = await hedge(started, operation('set', removal('a'), { context }));
    await write(other, operation('set', add('c')));
    await deliver();
    expect(await read()).toEqual(['["b","c"]']);
  });

  it('does not undo it at an owner that has applied another increment meanwhile', async () => {
    const started = await startCluster(5);
    const { cluster, stale, other, write, read } = started;
    const deliver = await hedge(started, operation('counter', increment(5)));
    await write(stale, operation('counter', increment(10), { w: 1 }));
    await cluster.pass(10);
    await write(other, operation('counter', increment(1)));
    await deliver();
    expect(await read()).toEqual(['16']);
  });

  it.each([0, undefined])('does not undo it at the owner that has made that change (age %s)', async (ageMs) => {
    const started = await startCluster(5);
    const deliver = await hedge(started, operation('counter', increment(5), { ageMs }));
    await started.write(started.stale, operation('counter', increment(1), { w: 1 }));
    await deliver();
    expect(await started.read()).toEqual(['6']);
  });
});

describe('an increment', () => {
  const PLAIN_FIRST = { ageMs: 0, ttlMs: undefined };

  async function requestsOfIncrement({ cluster, stale, write }: Started, more: Partial<WriteRequest> = {}) {
    const methods: unknown[] = [];
    cluster.loses = (from, _, message) => {
      const method = requestMethod(message);
      if (from === stale && method !== undefined && !REPAIRS.includes(method)) methods.push(method);
      return false;
    };
    await write(stale, operation('counter', increment(1), more));
    return methods;
  }

  it('with an Idempotency-Key and without a ttl takes one round trip if it is marked as the first attempt', async () => {
    const methods = await requestsOfIncrement(await startCluster(3), { idempotencyKey: 'once', ...PLAIN_FIRST });
    expect(methods).toEqual([METHOD.replicate, METHOD.replicate]);
  });

  it.each(['siblings', 'lww'] as const)('that is forwarded to a busy counter reads nothing (%s)', async (conflict) => {
    const { cluster, stale, outsider } = await startCluster(5);
    await cluster.settle(cluster.node(outsider).api.putBucket('b', { conflict }, 2000));
    await cluster.pass(1500);
    const methods: unknown[] = [];
    cluster.loses = (_, __, message) => methods.push(requestMethod(message)) < 0;
    const begin = (node: string) =>
      cluster.node(node).api.keys.write(operation('counter', increment(1), { idempotencyKey: node, ...PLAIN_FIRST }));
    await cluster.settle(Promise.all([begin(outsider), begin(stale)]));
    expect(methods.filter((method) => method === METHOD.store || method === METHOD.summary)).toEqual([METHOD.store]);
  });

  it('that looks up its receipt returns a context that covers it, even if another increment follows the lookup', async () => {
    const { cluster, stale, write, read } = await startCluster(3);
    const { keys } = cluster.node(stale).api;
    const keyed = keys.write(operation('counter', increment(5), { idempotencyKey: 'once' }));
    const [{ context }] = await cluster.settle(Promise.all([keyed, keys.write(operation('counter', increment(1)))]));
    await write(stale, remove('k', { context }));
    expect(await read()).toEqual([]);
  });

  it('takes one round trip in a healthy cluster, also after an outage', async () => {
    const started = await startCluster(3);
    const { cluster, third } = started;
    expect(await requestsOfIncrement(started)).toEqual([METHOD.replicate, METHOD.replicate]);
    await cluster.crash(third);
    await cluster.start([third]);
    await cluster.pass(3500);
    expect(await requestsOfIncrement(started)).toEqual([METHOD.replicate, METHOD.replicate]);
  });

  it('reads no value while an owner is down, unless its coordinator lacks a write', async () => {
    const started = await startCluster(3);
    await started.cluster.crash(started.third);
    await started.write(started.other, operation('counter', increment(1)));
    expect(await requestsOfIncrement(started)).toEqual([METHOD.summary, METHOD.replicate]);
  });

  it('reads no value for the writes of a running owner that are still in flight', async () => {
    const started = await startCluster(3);
    await started.cluster.crash(started.third);
    started.withholdWrites();
    await started.write(started.other, put('other key', 'v', { w: 1 }));
    expect(await requestsOfIncrement(started)).toEqual([METHOD.summary, METHOD.replicate]);
  });
});

describe.each([
  ['set', add('a')],
  ['counter', increment(1)],
  ['map', increment(1, 'a')],
] as const)('an operation on a %s (operations-keep-expiry)', (type, step) => {
  it('keeps the expiry, unless its request or its bucket sets one', async () => {
    const { cluster, stale, other, outsider, write } = await startCluster(5);
    const expiryAfter = async (node: string, ttlMs?: number) => {
      await write(node, operation(type, step, { ttlMs }));
      return (await cluster.settle(cluster.node(stale).api.keys.get(get('k')))).siblings[0]?.expiresMs;
    };
    const first = await expiryAfter(stale, 60_000);
    expect(first).toBeDefined();
    for (const node of [stale, other, outsider]) expect(await expiryAfter(node)).toBe(first);
    expect([await expiryAfter(outsider, NEVER), await expiryAfter(other)]).toEqual([undefined, undefined]);
    await cluster.settle(cluster.node(outsider).api.putBucket('b', { ttl: '1h' }, 2000));
    expect(await expiryAfter(outsider)).toBeGreaterThan(first ?? 0);
  });
});

describe('a removal (operations-keep-expiry)', () => {
  async function expiryAfter(ttlMs: number | undefined) {
    const { cluster, stale, outsider, write } = await startCluster(5);
    await cluster.settle(cluster.node(outsider).api.putBucket('b', { ttl: '10s' }, 2000));
    for (const member of ['a', 'b']) await write(stale, operation('set', add(member), { w: 'all' }));
    const expiry = async () =>
      (await cluster.settle(cluster.node(stale).api.keys.get(get('k')))).siblings[0]?.expiresMs;
    const before = await expiry();
    await write(outsider, operation('set', removal('b'), { ttlMs }));
    return { before, after: await expiry() };
  }

  it('keeps the expiry in a bucket with a ttl', async () => {
    const { before, after } = await expiryAfter(undefined);
    expect(before).toBeDefined();
    expect(after).toBe(before);
  });

  it.each([
    [
      'an addition',
      [operation('set', add('c'), { ttlMs: NEVER }), operation('set', removal('c'), { ttlMs: undefined })],
    ],
    ['a removal', [operation('set', removal('c'), { ttlMs: NEVER })]],
  ])('does not restore an expiry that %s has removed at an owner that never had it', async (_, requests) => {
    const { cluster, stale, other, write, read, withholdWrites } = await startCluster(3);
    await write(stale, operation('set', add('a'), { w: 'all', ttlMs: undefined }));
    withholdWrites();
    await write(other, operation('set', add('b'), { ttlMs: 2000 }));
    for (const request of requests) await write(stale, request);
    cluster.loses = () => false;
    await cluster.pass(3000);
    expect(await read()).toEqual(['["a","b"]']);
  });

  it('keeps the expiry although it empties the set at an owner that lacks a concurrent member', async () => {
    const { cluster, other, third, write, read } = await startCluster(3);
    cluster.loses = (_, __, message) => requestMethod(message) === METHOD.replicate;
    await write(other, operation('set', add('a'), { ttlMs: 1000, w: 1 }));
    cluster.loses = () => false;
    await write(third, operation('set', add('b'), { w: 'all' }));
    await write(other, operation('set', removal('b'), { ttlMs: undefined }));
    await cluster.pass(4000);
    expect(await read()).toEqual(['["a"]']);
  });

  it('keeps a removed expiry although it empties the set while the owner of another member is unreachable', async () => {
    const { cluster, stale, other, third, write, read } = await startCluster(3);
    for (const owner of [other, third]) cluster.cut(stale, owner);
    await write(stale, operation('set', add('a'), { ttlMs: 1000, w: 1 }));
    await cluster.pass(10);
    await write(other, operation('set', add('b'), { ttlMs: NEVER }));
    await write(other, operation('set', removal('b'), { ttlMs: undefined }));
    for (const owner of [other, third]) cluster.mend(stale, owner);
    await cluster.pass(4000);
    expect(await read()).toEqual(['["a"]']);
  });

  it('removes the expiry with ttl=never', async () => {
    const { before, after } = await expiryAfter(NEVER);
    expect([typeof before, after]).toEqual(['number', undefined]);
  });

  it.each([5000, NEVER])(
    'leaves nothing in the end of a set with the ttl %s, even if it races the last one',
    async (ttlMs) => {
      const { cluster, stale, other, write } = await startCluster(3);
      for (const member of ['a', 'b']) await write(stale, operation('set', add(member), { w: 'all' }));
      await write(stale, operation('set', add('c'), { w: 'all', ttlMs }));
      await write(stale, operation('set', removal('c'), { w: 'all', ttlMs: undefined }));
      const remover = (node: string, member: string) =>
        cluster.node(node).api.keys.write(operation('set', removal(member), { ttlMs: undefined }));
      await cluster.settle(Promise.all([remover(stale, 'a'), remover(other, 'b')]));
      const isGone = (node: string) => cluster.store(node).scan(partition(0), undefined, 1).length === 0;
      await cluster.until(() => cluster.ids.every(isGone), 'the key to go');
      expect(cluster.ids.map(isGone)).toEqual([true, true, true]);
    },
  );
});
