/** A client gives up on the first attempt of a write, retries it at another node, and goes on. That attempt appears later. */

import { describe, expect, it } from 'vitest';
import { ByteWriter } from '../../../src/core/bytes.ts';
import { timestampAt } from '../../../src/core/causality/timestamp.ts';
import { decodeEntries } from '../../../src/core/crdt/entries.ts';
import type { Step } from '../../../src/core/crdt/operation.ts';
import { marksIn } from '../../../src/core/idempotency/mark-pages.ts';
import type { NodeId } from '../../../src/core/ids.ts';
import { type CrdtType, headWithReceipts } from '../../../src/core/versions/version.ts';
import type { WriteRequest } from '../../../src/replication/coordinator/api.ts';
import { COPYING, HOUR_MS, operation, RECEIPTS_GONE_MS, start } from '../../support/abandoned-attempts.ts';
import { backupOf, restoreFolders } from '../../support/backups.ts';
import { add, assign, increment, remove as removal } from '../../support/crdts.ts';
import type { InProcessCluster } from '../../support/in-process-cluster.ts';
import { requestMethod } from '../../support/messages.ts';
import { METHOD } from '../../support/methods.ts';
import { errorOf, put, remove, valuesOf } from '../../support/requests.ts';

describe.each([3, 5])('on %i nodes, a first attempt that arrives after its ttl has passed', (nodes) => {
  it.each([
    ['counter', 'keeps', '', '103'],
    ['counter', 'removes', '', '103'],
    ['map', 'keeps', 'visits', '{"visits":103}'],
    ['map', 'removes', 'visits', '{"visits":103}'],
  ] as const)('expires no part of a %s whose last update %s the expiry', async (type, last, field, expected) => {
    const { cluster, other, third, write, firstAttempt, call, retryElsewhere, heal, read } = await start(nodes);
    await write(third, firstAttempt(operation(type, increment(100, field), { w: 'all' })));
    await retryElsewhere(operation(type, increment(1, field), { ttlMs: 4000 }));
    await call(operation(type, increment(1, field), { ttlMs: Number.POSITIVE_INFINITY }));
    await cluster.pass(5000);
    const expiry = last === 'removes' ? { ttlMs: Number.POSITIVE_INFINITY } : {};
    await write(other, firstAttempt(operation(type, increment(1, field), expiry)));
    await heal();
    expect(await read()).toEqual([expected]);
  });
});

describe.each([3, 5])('on %i nodes, a first attempt that starts after its retry', (nodes) => {
  describe.each(['an owner', 'a node that forwards it'])('at %s', (where) => {
    it.each([
      ['counter', increment(1), increment(10), '11'],
      ['set', add('a'), add('b'), '["a","b"]'],
      ['map', assign('name', 'Ada'), assign('name', 'Bob'), '{"name":"Bob"}'],
    ] as const)('does not undo a later change of a %s', async (type, early, later, expected) => {
      const { cluster, stalled, other, outsider, write, firstAttempt, ...started } = await start(nodes);
      started.withholdWrites();
      const first = firstAttempt(operation(type, early, { ttlMs: 2000 }));
      await write(other, { ...first, ageMs: 500 });
      await started.call(operation(type, later, { ttlMs: HOUR_MS }));
      await cluster.pass(10);
      await Promise.allSettled([write(where === 'an owner' ? stalled : outsider || stalled, first)]);
      await started.heal();
      expect(await started.read()).toEqual([expected]);
    });
  });
});

describe('an operation that has read a majority to find its receipt', () => {
  /** Holds the replies to the stalled owner's read back, and returns the function that delivers them. */
  function holdReplies({ cluster, stalled }: Awaited<ReturnType<typeof start>>) {
    const held: (() => void)[] = [];
    cluster.loses = (from, to, message) => {
      if (to !== stalled || requestMethod(message) !== undefined) return COPYING.includes(requestMethod(message));
      const copy = Uint8Array.from(message);
      return held.push(() => cluster.send(from, to, copy)) > 0;
    };
    return () => {
      cluster.loses = () => false;
      for (const send of held) send();
    };
  }

  it.each([
    ['counter', increment(1), increment(10), '11'],
    ['set', add('a'), add('a'), '["a"]'],
    ['map', assign('name', 'Ada'), assign('name', 'Bob'), '{"name":"Bob"}'],
  ] as const)('does not supersede what its owner has since added to a %s', async (type, early, later, expected) => {
    const started = await start();
    const { cluster, stalled, write, firstAttempt } = started;
    const deliver = holdReplies(started);
    const slow = cluster.node(stalled).api.keys.write(firstAttempt(operation(type, early, { ttlMs: 2000 })));
    await cluster.pass(5);
    await write(stalled, operation(type, later, { ttlMs: HOUR_MS, w: 1, r: 1 }));
    deliver();
    await cluster.settle(slow);
    await started.heal();
    expect(await started.read()).toEqual([expected]);
  });

  it('stores nothing at a partitioned owner', async () => {
    const { stalled, write, firstAttempt, cutOff, siblingsAt, cluster } = await start();
    cluster.loses = (from, to) => [from, to].includes(stalled);
    const { details } = await errorOf(write(stalled, firstAttempt(operation('set', add('a')))));
    cutOff();
    expect([details.outcome, siblingsAt(stalled)]).toEqual(['not_applied', []]);
  });

  it('keeps its arrival time if its wait for a majority fails', async () => {
    const { cluster, stalled, other, third, write, firstAttempt, call, heal, read } = await start(5);
    const isCut = (a: NodeId, b: NodeId) => a === stalled && [other, third].includes(b);
    cluster.loses = (from, to) => isCut(from, to) || isCut(to, from);
    const first = firstAttempt(operation('counter', increment(1), { ttlMs: 2000, timeoutMs: 5000 }));
    const slow = cluster.node(stalled).api.keys.write(first);
    await cluster.pass(100);
    await write(other, { ...first, ageMs: 100 });
    await call(operation('counter', increment(10), { ttlMs: HOUR_MS }));
    expect((await cluster.settle(slow)).quorum.fallbacks).toBe(1);
    await heal();
    expect(await read()).toEqual(['11']);
  });

  /** The node's hybrid clock has followed a time that was ahead, too far for the others to follow it. */
  async function setHybridClockAhead(cluster: InProcessCluster, node: NodeId) {
    const ahead = timestampAt(cluster.clock.wallMs() + HOUR_MS);
    cluster.store(node).applyMeta([{ key: 'last-stamp', value: new ByteWriter().varint(ahead).copy() }]);
    await cluster.stop(node);
    await cluster.start([node]);
    await cluster.pass(3000);
  }

  it.each([0, 100])('is ordered after an assignment from a fast clock, beside %i other entries', async (count) => {
    const { cluster, stalled, third, write, firstAttempt, withholdWrites, heal, read } = await start();
    await setHybridClockAhead(cluster, third);
    const fields = Array.from({ length: count }, (_, i) => assign(`f${i}`, i));
    withholdWrites();
    await write(third, operation('map', [...fields, assign('name', 'Ada')]));
    cluster.cut(stalled, third);
    cluster.loses = (_, to, message) => to === stalled && COPYING.includes(requestMethod(message));
    await write(stalled, firstAttempt(operation('map', assign('name', 'Bob'))));
    await heal();
    expect(JSON.parse((await read())[0] ?? '').name).toBe('Bob');
  });

  it('takes no timestamp from a node that only forwards it, and whose hybrid clock is ahead', async () => {
    const { cluster, outsider, write, firstAttempt, read } = await start(5);
    await setHybridClockAhead(cluster, outsider);
    await write(outsider, firstAttempt(operation('set', add('a'), { ttlMs: 2000 })));
    await cluster.pass(5000);
    expect(await read()).toEqual([]);
  });

  it('is ordered after an assignment that only a fallback with a fast clock returned', async () => {
    const { cluster, stalled, other, third, outsider, write, firstAttempt, read } = await start(5);
    await setHybridClockAhead(cluster, outsider);
    for (const id of [other, third]) await cluster.stop(id);
    await cluster.pass(2000);
    await cluster.stop(stalled);
    await cluster.pass(2000);
    const [last = ''] = cluster.ids.filter((id) => ![stalled, other, third, outsider].includes(id));
    cluster.loses = (_, __, message) => requestMethod(message) === METHOD.hint;
    await write(outsider, firstAttempt(operation('map', assign('name', 'Ada'), { w: 1 })));
    cluster.loses = () => false;
    await write(last, firstAttempt(operation('map', assign('name', 'Bob'))));
    await cluster.start([stalled, other, third]);
    await cluster.pass(5000);
    expect(await read()).toEqual(['{"name":"Bob"}']);
  });
});

describe('an operation with an Idempotency-Key', () => {
  async function requestsOf(at: 'stalled' | 'outsider', request: Partial<WriteRequest>) {
    const { cluster, write, [at]: node } = await start(5);
    const methods: string[] = [];
    cluster.loses = (from, _, message) => {
      const method = requestMethod(message);
      if (method === METHOD.summary) methods.push(from === node ? 'read' : 'read at the owner');
      return false;
    };
    await write(node, { ...operation('counter', increment(1), { idempotencyKey: 'once' }), ...request });
    return methods;
  }

  it.each([
    [{ ageMs: 0 }, []],
    [{ w: 1 }, []],
    [{ w: 1, ageMs: 500 }, ['read']],
    [{}, ['read']],
    [{ ageMs: 0, ttlMs: HOUR_MS }, ['read']],
    [operation('set', add('a'), { ageMs: 0 }), ['read']],
    [operation('map', assign('a', 1), { ageMs: 0 }), ['read']],
  ] as const)('reads at most once at an owner: %j', async (request, expected) => {
    expect(await requestsOf('stalled', request)).toEqual(expected);
  });

  it.each([
    [{ ageMs: 0 }, []],
    [{ w: 1 }, []],
    [{}, ['read at the owner']],
    [operation('set', add('a'), { ageMs: 0 }), ['read at the owner']],
    [operation('map', assign('a', 1), { ageMs: 0 }), ['read', 'read', 'read at the owner']],
  ] as const)('leaves the receipt lookup to the owner that it is forwarded to: %j', async (request, expected) => {
    expect(await requestsOf('outsider', request)).toEqual(expected);
  });

  it.each([{}, { sloppy: false }, { pw: 2 }])('succeeds at a node that reaches only one owner: %j', async (more) => {
    const { cluster, other, third, outsider, write, read } = await start(5);
    for (const id of [other, third]) cluster.cut(outsider, id);
    await cluster.pass(3000);
    await write(outsider, operation('counter', increment(1), { idempotencyKey: 'once', ...more }));
    expect(await read()).toEqual(['1']);
  });

  it('goes to the next owner if the first one reaches no majority', async () => {
    const { cluster, stalled, other, third, outsider, write, read } = await start(5);
    for (const id of [other, third]) cluster.cut(stalled, id);
    await cluster.pass(3000);
    await write(outsider, operation('set', add('a'), { idempotencyKey: 'once', sloppy: false }));
    for (const id of [other, third]) cluster.mend(stalled, id);
    await cluster.pass(3000);
    expect(await read()).toEqual(['["a"]']);
  });
});

describe.each([3, 5])('on %i nodes, a first attempt that arrives after a removal', (nodes) => {
  it.each([
    ['a member', 'set', add('milk'), add('tea'), removal('tea'), ['["milk"]']],
    ['a member that was there before', 'set', [add('milk'), add('tea')], add('tea'), removal('tea'), ['["milk"]']],
    ['a field', 'map', assign('a', 1), assign('b', 2), removal(undefined, 'b'), ['{"a":1}']],
    ['a deleted set', 'set', add('milk'), add('tea'), undefined, []],
    ['a deleted counter', 'counter', increment(1), increment(2), undefined, []],
    ['a counter in a map', 'map', assign('a', 1), increment(2, 'b'), removal(undefined, 'b'), ['{"a":1}']],
  ] as const)('does not restore %s', async (_, type, before, added, removed, expected) => {
    const { call, retryElsewhere, heal, read } = await start(nodes);
    await call(operation(type, [before].flat(), { w: 'all' }));
    await retryElsewhere(operation(type, added));
    await call(removed === undefined ? remove('k') : operation(type, removed));
    await heal();
    expect(await read()).toEqual(expected);
  });
});

it('the ttl of a retried addition stays while removals have emptied its set', async () => {
  const { cluster, call, retryElsewhere, heal, read } = await start();
  await retryElsewhere(operation('set', add('tea'), { ttlMs: 20_000 }));
  await call(operation('set', removal('tea')));
  await heal();
  await call(operation('set', add('milk')));
  expect(await read()).toEqual(['["milk"]']);
  await cluster.pass(20_000);
  expect(await read()).toEqual([]);
});

describe('a duplicate entry', () => {
  it.each([
    ['set', add('tea'), operation('set', removal('tea'))],
    ['counter', increment(1), remove('k')],
  ] as const)(
    'of a %s is deleted before the receipts that hide it, even after a long outage',
    async (type, step, end) => {
      const { cluster, call, retryElsewhere, heal, read, siblingsAt } = await start();
      await retryElsewhere(operation(type, step));
      await call(end);
      await cluster.pass(RECEIPTS_GONE_MS);
      await heal();
      expect(await read()).toEqual([]);
      await cluster.until(
        () => cluster.ids.every((id) => siblingsAt(id).length === 0),
        'the key to go',
        RECEIPTS_GONE_MS,
      );
    },
  );

  it.each([add('tea', 'items'), increment(1, 'items')])(
    'does not prevent its field from changing type: $kind',
    async (step) => {
      const { call, retryElsewhere, heal, read } = await start();
      await retryElsewhere(operation('map', step));
      await call(operation('map', removal(undefined, 'items')));
      await heal();
      await call(operation('map', assign('items', 'none')));
      expect(await read()).toEqual(['{"items":"none"}']);
    },
  );

  it.each([
    ['set', Array.from({ length: 1000 }, (_, i) => add(`member ${i}`))],
    ['counter', increment(1)],
  ] satisfies [CrdtType, Step | Step[]][])('does not make a listing show a deleted %s', async (type, steps) => {
    const { cluster, third, call, retryElsewhere, heal } = await start();
    await retryElsewhere(operation(type, steps));
    await call(remove('k'));
    await heal();
    await cluster.pass(15_000);
    const listed = await cluster.settle(
      cluster.node(third).api.keys.list({ bucket: 'b', limit: 10, values: false, timeoutMs: 2000 }),
    );
    expect(listed.entries).toEqual([]);
  });

  it.each([
    ['is kept', [], ['["tea"]']],
    ['stays removed', [removal('tea')], []],
  ])('%s if two clients add it and their retries interleave', async (_, removals, expected) => {
    const { other, write, call, abandon, cutOff, heal, read } = await start();
    const retries = [await abandon(operation('set', add('tea'))), await abandon(operation('set', add('tea')))];
    cutOff();
    for (const retry of retries.reverse()) await write(other, retry);
    for (const step of removals) await call(operation('set', step));
    await heal();
    expect(await read()).toEqual(expected);
  });

  it.each([
    ['removal', 5, operation('map', removal(undefined, 'name'))],
    ['removal', 3, operation('map', removal(undefined, 'name'), { w: 1 })],
    ['delete', 5, remove('k')],
  ])(
    'is kept if the late attempt of a %s removes the other copy without a majority (%i nodes)',
    async (_, nodes, request) => {
      const { cluster, stalled, other, outsider, write, firstAttempt, heal, read } = await start(nodes);
      await write(other, operation('map', assign('age', 36), { w: 'all' }));
      const minority = [stalled, outsider];
      cluster.loses = (from, to) => minority.includes(from) !== minority.includes(to);
      await cluster.pass(3000);
      const late = firstAttempt(request);
      await write(other, { ...late, ageMs: 500 });
      const first = firstAttempt(operation('map', assign('name', 'Ada'), { w: 1 }));
      await write(stalled, first);
      await write(other, { ...first, ageMs: 500, w: 2 });
      await write(stalled, late);
      await heal();
      const name = async () => JSON.parse((await read())[0] ?? '{}').name;
      expect(await name()).toBe('Ada');
      await cluster.pass(RECEIPTS_GONE_MS);
      expect(await name()).toBe('Ada');
    },
  );

  it('is deleted although its operation has also incremented a counter twice', async () => {
    const { cluster, third, call, retryElsewhere, heal, siblingsAt } = await start();
    await retryElsewhere(operation('map', [add('tea', 'items'), increment(1, 'visits')]));
    await call(operation('map', removal('tea', 'items')));
    await heal();
    await cluster.pass(RECEIPTS_GONE_MS);
    expect(decodeEntries(siblingsAt(third)).entries.filter(({ entry }) => entry.kind === 'member')).toEqual([]);
  });

  it('does not let its key have a second type', async () => {
    const { call, retryElsewhere, heal } = await start();
    await retryElsewhere(operation('set', add('tea')));
    await call(remove('k'));
    await heal();
    await call(put('k', 'plain', { w: 'all' }));
    expect((await errorOf(call(operation('set', add('milk'))))).code).toBe('wrong-type');
  });
});

describe.each([3, 5])('on %i nodes, the first attempt of a retried write', (nodes) => {
  it.each([true, false])('does not outlive twelve puts and a delete (with contexts: %s)', async (hasContexts) => {
    const { other, readAt, call, retryElsewhere, heal, read } = await start(nodes);
    const update = async (value: string) =>
      put('k', value, { context: hasContexts ? (await readAt(other, 2)).context : undefined });
    await call(put('k', 'v0', { w: 'all' }));
    await retryElsewhere(await update('v1'));
    for (let i = 2; i < 14; i++) await call(await update(`v${i}`));
    await call(remove('k'));
    await heal();
    expect(await read()).toEqual([]);
  });

  it('erases nothing if it is a delete that starts twelve puts later', async () => {
    const { stalled, other, outsider, write, firstAttempt, call, read } = await start(nodes);
    const first = firstAttempt(remove('k'));
    await write(outsider || other, { ...first, ageMs: 500 });
    for (let i = 0; i < 12; i++) await call(put('k', `v${i}`));
    await write(stalled, first);
    expect(await read()).toEqual(['v11']);
  });
});

describe('the receipts of retries', () => {
  async function afterRetries() {
    const started = await start();
    const { other, write, firstAttempt, call, siblingsAt } = started;
    for (let i = 0; i < 70; i++) await write(other, { ...firstAttempt(put('k', 'retried')), ageMs: 500 });
    for (let i = 0; i < 12; i++) await call(put('k', 'later'));
    const heads = () => siblingsAt(other).map(({ version }) => headWithReceipts(version));
    const receipts = () => heads().flatMap((head) => [...head.receipts, ...marksIn(head)]).length;
    /** The first put asks for the proof, and the second one finds it. */
    const overwriteLater = async () => {
      for (const ms of [RECEIPTS_GONE_MS, 6000]) {
        await started.cluster.pass(ms);
        await call(put('k', 'last'));
      }
    };
    return { ...started, receipts, overwriteLater };
  }

  it('all stay beside the other receipts, and are dropped once no other attempt can arrive', async () => {
    const { receipts, overwriteLater } = await afterRetries();
    expect(receipts()).toBe(1 + 8 + 70);
    await overwriteLater();
    expect(receipts()).toBe(1 + 8);
  });

  it('are kept while an owner is unreachable', async () => {
    const { receipts, cutOff, overwriteLater } = await afterRetries();
    cutOff();
    await overwriteLater();
    expect(receipts()).toBe(1 + 8 + 70);
  });
});

describe.each([
  ['an addition', operation('set', add('tea')), [operation('set', removal('tea'))]],
  ['a put', put('k', 'first'), [...Array.from({ length: 12 }, () => put('k', 'later')), remove('k')]],
])('on five nodes, the first attempt of %s has no effect', (_, first, later) => {
  async function afterLaterWrites() {
    const started = await start(5);
    await started.retryElsewhere(first);
    for (const request of later) await started.call(request);
    return started;
  }

  it('if the cluster is restored from backups taken while its owner was unreachable', async () => {
    const { cluster, heal, read } = await afterLaterWrites();
    const backups = await Promise.all(cluster.ids.map((id) => backupOf(cluster, id)));
    for (const id of cluster.ids) await cluster.crash(id);
    await restoreFolders(cluster, backups);
    await Promise.all(cluster.ids.map((id) => cluster.launch(id)));
    await heal();
    expect(await read()).toEqual([]);
  });

  it('if the disks are full when it arrives', async () => {
    const { cluster, heal, read } = await afterLaterWrites();
    for (const freeBytes of [8e6, 1e12]) {
      for (const id of cluster.ids) cluster.disk(id).freeBytes = freeBytes;
      await cluster.pass(2100);
      await heal();
    }
    expect(await read()).toEqual([]);
  });

  it('if its owner restarts, and returns while two nodes are down', async () => {
    const { cluster, stalled, third, outsider, readAt, heal, read } = await afterLaterWrites();
    for (const id of [stalled, third, outsider]) await cluster.crash(id);
    await cluster.launch(stalled);
    await heal();
    expect(valuesOf(await readAt(stalled, 2))).toEqual([]);
    await cluster.start([third, outsider]);
    await cluster.pass(6000);
    expect(await read()).toEqual([]);
  });
});
