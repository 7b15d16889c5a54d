import { beforeEach, describe, expect, it } from 'vitest';
import { nodeId, objectKey } from '../../../src/core/ids.ts';
import type { WriteRequest, WriteResult } from '../../../src/replication/coordinator/api.ts';
import { assign, increment } from '../../support/crdts.ts';
import { InProcessCluster } from '../../support/in-process-cluster.ts';
import { isRaft, requestMethod } from '../../support/messages.ts';
import { METHOD } from '../../support/methods.ts';
import { errorOf, get, put, remove, valuesOf } from '../../support/requests.ts';

let cluster: InProcessCluster;
const api = (node: string) => cluster.node(node).api;
const write = (node: string, request: WriteRequest): Promise<WriteResult> =>
  cluster.settle(api(node).keys.write(request));
const ownersOf = (key: string) => api('n1').ringOf('b', key).owners;
const storedAt = (node: string, key: string) =>
  cluster.store(node).read(api(node).ringOf('b', key).partition, objectKey('b', key));
/** Returns how much virtual time the promise takes. */
async function elapsed<T>(promise: Promise<T>): Promise<{ readonly ms: number; readonly value: T }> {
  const startMs = cluster.clock.monotonicMs();
  const value = await cluster.settle(promise);
  return { ms: cluster.clock.monotonicMs() - startMs, value };
}
/** Returns whether the promise is still pending after the time. */
async function isOpenAfter(ms: number, promise: Promise<unknown>): Promise<boolean> {
  let isOpen = true;
  const close = () => {
    isOpen = false;
  };
  promise.then(close, close);
  await cluster.pass(ms);
  return isOpen;
}

describe('in a cluster of three', () => {
  beforeEach(async () => {
    cluster = new InProcessCluster();
    await cluster.start();
  });

  it('a write that cannot reach its quorum is rejected before anything is stored (honest-outcomes)', async () => {
    for (const id of ['n2', 'n3']) await cluster.crash(id);
    await cluster.pass(1);
    const { ms, value } = await elapsed(errorOf(api('n1').keys.write(put('k', 'v'))));
    expect(ms).toBeLessThan(10);
    expect(value).toMatchObject({
      code: 'quorum-impossible',
      details: { required: 2, acked: [], pending: [], outcome: 'not_applied', retryable: true, epoch: 1 },
    });
    expect(value.details.failed).toEqual(['n2', 'n3'].map((node) => ({ node, code: 'unreachable', reason: 'down' })));
    expect(storedAt('n1', 'k')).toBeUndefined();
    expect((await write('n1', put('k', 'v', { w: 1 }))).quorum.owners).toBe(1);
  });

  it('a read that cannot reach its quorum is rejected immediately, and one with a smaller quorum succeeds', async () => {
    await write('n1', put('k', 'v', { w: 'all' }));
    for (const id of ['n2', 'n3']) await cluster.crash(id);
    await cluster.pass(1);
    const { ms, value } = await elapsed(errorOf(api('n1').keys.get(get('k'))));
    expect(ms).toBeLessThan(10);
    expect(value).toMatchObject({ code: 'quorum-impossible', details: { required: 2 } });
    expect(valuesOf(await cluster.settle(api('n1').keys.get(get('k', { r: 1 }))))).toEqual(['v']);
  });

  it('a write that misses its quorum at the deadline lists the replicas that have or may have it, and is not rolled back (honest-outcomes)', async () => {
    cluster.loses = (from, _, message) => from === 'n1' && requestMethod(message) === METHOD.replicate;
    const key = keyFirstOwnedBy('n1');
    // The rest of a deadline is rarely an integer, unlike the figure in the message.
    const { ms, value } = await elapsed(errorOf(api('n1').keys.write(put(key, 'v', { timeoutMs: 300.25 }))));
    expect(ms).toBeGreaterThanOrEqual(300);
    expect(ms).toBeLessThan(310);
    expect(value).toMatchObject({
      code: 'quorum-not-met',
      message: '1 of 2 required acknowledgements in time',
      details: { required: 2, acked: ['n1'], failed: [], outcome: 'unknown', retryable: true, epoch: 1 },
    });
    expect([...(value.details.pending ?? [])].sort()).toEqual(['n2', 'n3']);
    cluster.loses = () => false;
    expect(valuesOf(await cluster.settle(api('n1').keys.get(get(key, { r: 'all' }))))).toEqual(['v']);
  });

  it('a write fails as soon as its quorum has become impossible, not at its deadline', async () => {
    const key = keyFirstOwnedBy('n1');
    const { context } = await cluster.settle(api('n1').keys.get(get(key)));
    cluster.pause('n3');
    const failed = errorOf(api('n1').keys.write(put(key, 'v', { context, w: 'all' })));
    await cluster.pass(20);
    await cluster.crash('n3');
    const { ms, value } = await elapsed(failed);
    expect(ms).toBeLessThan(10);
    expect(value.details).toMatchObject({
      ...{ outcome: 'unknown', pending: [], failed: [{ node: 'n3', reason: 'disconnected' }] },
    });
    expect([...(value.details.acked ?? [])].sort()).toEqual(['n1', 'n2']);
  });

  it('an unresponsive replica causes exactly one hedged request', async () => {
    const key = keyFirstOwnedBy('n1');
    await write('n1', put(key, 'v', { w: 'all' }));
    const silent = ownersOf(key).at(1);
    cluster.loses = (from, to, message) => from === 'n1' && to === silent && requestMethod(message) === METHOD.read;
    const { ms, value } = await elapsed(api('n1').keys.get(get(key)));
    expect(valuesOf(value)).toEqual(['v']);
    expect(value.quorum.hedged).toBe(1);
    expect(ms).toBeGreaterThanOrEqual(20);
    expect(ms).toBeLessThan(30);
  });

  it('a hedged request is sent as soon as most replies would normally have arrived', async () => {
    const key = keyFirstOwnedBy('n1');
    await write('n1', put(key, 'v', { w: 'all' }));
    for (let i = 0; i < 100; i++) await cluster.settle(api('n1').keys.get(get(key)));
    const silent = ownersOf(key).at(1);
    cluster.loses = (from, to, message) => from === 'n1' && to === silent && requestMethod(message) === METHOD.read;
    const { ms, value } = await elapsed(api('n1').keys.get(get(key)));
    expect(value.quorum.hedged).toBe(1);
    expect(ms).toBeLessThan(10);
  });

  it('a replica that fails is replaced immediately', async () => {
    const key = keyFirstOwnedBy('n1');
    await write('n1', put(key, 'v', { w: 'all' }));
    const failing = ownersOf(key).at(1) ?? '';
    cluster.pause(failing);
    const read = api('n1').keys.get(get(key));
    await cluster.pass(5);
    await cluster.crash(failing);
    const { ms, value } = await elapsed(read);
    expect(ms).toBeLessThan(10);
    expect(value.quorum.hedged).toBe(0);
  });

  it('a read ends at its deadline, and names the replica that did not reply', async () => {
    cluster.loses = (_, __, message) => requestMethod(message) === METHOD.read;
    const { ms, value } = await elapsed(errorOf(api('n1').keys.get(get('k', { r: 'all', timeoutMs: 200 }))));
    expect(ms).toBeGreaterThanOrEqual(200);
    expect(ms).toBeLessThan(210);
    expect(value).toMatchObject({ code: 'deadline-exceeded', details: { required: 3, acked: ['n1'] } });
    expect([...(value.details.pending ?? [])].sort()).toEqual(['n2', 'n3']);
  });

  it('no node returns a value that is not yet on its disk (reply-after-flush)', async () => {
    for (const id of cluster.ids) cluster.disk(id).hold();
    const written = api('n1').keys.write(put('k', 'v', { timeoutMs: 60_000 }));
    await cluster.pass(5);
    expect(storedAt('n1', 'k')).toBeDefined();
    const reads = cluster.ids.map((id) => api(id).keys.get(get('k', { r: 1, timeoutMs: 60_000 })));
    for (const read of [written, ...reads]) expect(await isOpenAfter(200, read)).toBe(true);
    cluster.disk('n2').release();
    for (const read of reads) expect(valuesOf(await cluster.settle(read))).toEqual(['v']);
    expect(await isOpenAfter(200, written)).toBe(true);
    cluster.disk('n3').release();
    await cluster.settle(written);
    cluster.disk('n1').release();
  });

  it('no node reports a key as absent while its delete is not yet on disk (reply-after-flush)', async () => {
    const { context } = await write('n1', put('k', 'v', { w: 'all', isNewKey: true }));
    for (const id of cluster.ids) cluster.disk(id).hold();
    const deleted = api('n1').keys.write(remove('k', { context, timeoutMs: 60_000 }));
    await cluster.pass(5);
    expect(storedAt('n1', 'k')).toBeUndefined();
    const reads = cluster.ids.map((id) => api(id).keys.get(get('k', { r: 1, timeoutMs: 60_000 })));
    for (const read of reads) expect(await isOpenAfter(100, read)).toBe(true);
    for (const id of cluster.ids) cluster.disk(id).release();
    for (const read of reads) expect(valuesOf(await cluster.settle(read))).toEqual([]);
    await cluster.settle(deleted);
  });

  it('a write does not return the values that it kept before they are on disk', async () => {
    const key = keyFirstOwnedBy('n1');
    cluster.disk('n1').hold();
    const more = { w: 1, timeoutMs: 60_000 } as const;
    await write('n1', put(key, 'v', more));
    const shown = api('n1').keys.write(put(key, 'v', { ...more, returnValue: true }));
    expect(await isOpenAfter(200, shown)).toBe(true);
    cluster.disk('n1').release();
    expect((await cluster.settle(shown)).siblings).toHaveLength(1);
  });

  it('a node that was paused does not reject writes because of its own pause (no-leases)', async () => {
    cluster.pause('n1');
    await cluster.pass(900);
    cluster.resume('n1');
    expect((await write('n1', put('k', 'v', { w: 'all' }))).quorum.owners).toBe(3);
    cluster.pause('n1');
    await cluster.pass(10_000);
    cluster.resume('n1');
    await cluster.pass(1);
    expect((await write('n1', put('k', 'w', { w: 'all' }))).quorum.owners).toBe(3);
  });

  describe('without a leader of the metadata group', () => {
    beforeEach(async () => {
      cluster.loses = (_, __, message) => isRaft(message);
      await cluster.pass(5000);
      expect(api('n1').cluster().leader).toBeNull();
    });

    it('reads and writes continue, and changes of properties do not', async () => {
      for (const id of cluster.ids) {
        await write(id, put(`k-${id}`, id));
        expect(valuesOf(await cluster.settle(api('n1').keys.get(get(`k-${id}`))))).toEqual([id]);
      }
      const error = await errorOf(cluster.settle(api('n1').putBucket('b', { r: 1 }, 500)));
      expect(error).toMatchObject({ code: 'no-leader', details: { retryable: true } });
    });

    it('a restarted node applies the writes of other nodes, and lets them coordinate', async () => {
      const key = keyFirstOwnedBy('n2');
      await write('n1', put(key, 'before', { w: 'all' }));
      await cluster.crash('n2');
      await cluster.launch('n2');
      await cluster.pass(1000);
      expect(cluster.node('n2').membership.servingState).toMatchObject({ actor: undefined, mayRead: false });
      const { detector } = cluster.node('n1').membership;
      expect(detector.isUp(nodeId('n2'), cluster.clock.monotonicMs())).toBe(true);
      expect(detector.mayCoordinate(nodeId('n2'), cluster.clock.monotonicMs())).toBe(false);
      await write('n1', put(key, 'meanwhile'));
      await cluster.pass(100);
      expect(storedAt('n2', key)).toEqual(storedAt('n1', key));
      // It serves its own clients once it has given up waiting for a leader.
      await cluster.pass(5000);
      const through = await write('n2', put(key, 'after', { w: 'all' }));
      expect(through.quorum.owners).toBe(3);
      expect(storedAt('n2', key)).toEqual(storedAt('n1', key));
      expect(valuesOf(await cluster.settle(api('n2').keys.get(get(key))))).toEqual(['after']);
    });

    it('a restarted node serves reads provisionally after five seconds, and coordinates once there is a leader', async () => {
      await write('n1', put('k', 'v', { w: 'all' }));
      await cluster.crash('n2');
      await cluster.launch('n2');
      await cluster.pass(100);
      const read = api('n1').keys.get(get('k', { r: 'all', timeoutMs: 20_000 }));
      expect(await isOpenAfter(4800, read)).toBe(true);
      expect(valuesOf(await cluster.settle(read))).toEqual(['v']);
      const { servingState } = cluster.node('n2').membership;
      expect(servingState).toMatchObject({ isProvisional: true, actor: undefined });
      cluster.loses = () => false;
      await cluster.until(() => servingState.actor !== undefined, 'n2 to be granted');
      expect(servingState.isProvisional).toBe(false);
    });

    it('abandoned reads do not accumulate at a node that may not serve them yet', async () => {
      await cluster.crash('n2');
      await cluster.launch('n2');
      await cluster.pass(100);
      const { servingState } = cluster.node('n2').membership;
      const before = cluster.clock.waiting;
      const all = { r: 'all', timeoutMs: 500 } as const;
      const errors = ['n1', 'n3'].flatMap((id) => [1, 2, 3].map((i) => errorOf(api(id).keys.get(get(`k${i}`, all)))));
      await cluster.pass(10);
      expect(servingState.waitingReads).toBe(6);
      for (const error of errors) expect(await cluster.settle(error)).toMatchObject({ code: 'deadline-exceeded' });
      expect(servingState.waitingReads).toBe(0);
      expect(cluster.clock.waiting).toBeLessThan(before + 20);
    });

    it('a node whose data folder never joined the cluster serves no reads, however long it waits', async () => {
      await cluster.crash('n2');
      cluster.wipe('n2');
      await cluster.launch('n2');
      await cluster.pass(15_000);
      expect(cluster.node('n2').membership.servingState.mayRead).toBe(false);
    });
  });

  it('reads are not provisional while there is a leader that has yet to decide', async () => {
    await cluster.crash('n3');
    // Heartbeats pass, but none of n3's requests.
    cluster.loses = (from, _, message) => from === 'n3' && isRaft(message);
    await cluster.launch('n3');
    await cluster.pass(7000);
    expect(cluster.node('n3').membership.servingState.mayRead).toBe(false);
    cluster.loses = () => false;
    await cluster.until(() => cluster.node('n3').membership.servingState.actor !== undefined, 'n3 to be granted');
  });
});

describe('a write that another owner has to coordinate', () => {
  let key = '';
  let asked = '';
  let forwards: { readonly from: string; readonly to: string }[] = [];

  beforeEach(async () => {
    cluster = new InProcessCluster({ nodes: 4, n: 3 });
    await cluster.start();
    key = 'k';
    asked = cluster.ids.find((id) => !ownersOf(key).includes(id)) ?? '';
    forwards = [];
    cluster.loses = (from, to, message) => {
      if (requestMethod(message) === METHOD.store) forwards.push({ from, to });
      return false;
    };
  });
  const owner = (place: number) => ownersOf(key).at(place) ?? nodeId('');

  it('goes to the first live owner, and no further (hedge-same-write)', async () => {
    await write(asked, put(key, 'v'));
    expect(forwards).toEqual([{ from: asked, to: owner(0) }]);
  });

  it('stays at an owner that has received it', async () => {
    const { context } = await write(owner(1), put(key, 'blind'));
    await write(owner(2), put(key, 'with a context', { context }));
    expect(forwards).toEqual([]);
  });

  it('is also sent to the next owner if it is a delete and the first is unresponsive (hedge-same-write)', async () => {
    const { context } = await write(owner(1), put(key, 'before', { w: 'all' }));
    cluster.pause(owner(0));
    await write(asked, remove(key, { context }));
    expect(forwards.map(({ to }) => to)).toEqual([owner(0), owner(1)]);
    await write(owner(1), put(key, 'v'));
    cluster.resume(owner(0));
    await cluster.pass(50);
    for (const id of ownersOf(key))
      expect(valuesOf(await cluster.settle(api(id).keys.get(get(key, { r: 1 }))))).toEqual(['v']);
  });

  /** Neither a name nor a fixed context could make a second copy of it harmless. */
  const counting = (more: Partial<WriteRequest> = {}): WriteRequest =>
    put(key, '', { change: { kind: 'operate', operation: { type: 'counter', steps: [increment(1)] } }, ...more });

  it('has an unknown outcome, and is not retried, if it is an increment without an idempotency key and its owner is lost', async () => {
    cluster.pause(owner(0));
    const failed = errorOf(api(asked).keys.write(counting()));
    await cluster.pass(200);
    const first = owner(0);
    await cluster.crash(first);
    expect(await cluster.settle(failed)).toMatchObject({
      code: 'quorum-not-met',
      details: { outcome: 'unknown', failed: [{ node: first, reason: 'disconnected' }], pending: [] },
    });
    expect(forwards).toHaveLength(1);
  });

  it('has an unknown outcome if it is an increment without an idempotency key and its owner does not reply in time', async () => {
    cluster.pause(owner(0));
    const { ms, value } = await elapsed(errorOf(api(asked).keys.write(counting({ timeoutMs: 300 }))));
    expect(ms).toBeLessThan(320);
    expect(value.details).toMatchObject({ outcome: 'unknown', acked: [], pending: [owner(0)] });
  });

  it.each([
    ['is not hedged when it is an assignment', 'map', assign('f', 1), 1],
    ['is hedged when it is a removal', 'map', { kind: 'remove', field: 'f', member: undefined }, 2],
    ['is hedged when it is an increment', 'counter', { kind: 'increment', field: '', by: 1 }, 2],
  ] as const)('%s with an idempotency key', async (_, type, step, count) => {
    const { loses } = cluster;
    const slow = owner(0);
    cluster.loses = (from, to, message) =>
      loses(from, to, message) || (to === slow && requestMethod(message) === METHOD.store);
    const change = { kind: 'operate', operation: { type, steps: [step] } } as const;
    const written = api(asked).keys.write(put(key, '', { change, idempotencyKey: 'once', timeoutMs: 500 }));
    await cluster.settle(Promise.allSettled([written]));
    expect(forwards).toHaveLength(count);
  });

  it('goes to the next owner if the first one is down before it is sent', async () => {
    const [first, second] = [owner(0), owner(1)];
    await cluster.crash(first);
    // The link is gone, but the node does not know it yet.
    await write(asked, put(key, 'v'));
    expect(forwards.map(({ to }) => to)).toEqual(expect.arrayContaining([second]));
  });

  it('goes to the next owner if the first one has no incarnation yet, and the first does not forward it (hedge-same-write)', async () => {
    const [first, second] = [owner(0), owner(1)];
    const { loses } = cluster;
    cluster.loses = (from, to, message) => isRaft(message) || loses(from, to, message);
    await cluster.crash(first);
    await cluster.launch(first);
    await cluster.pass(100);
    // As if the news of the lost grant had not arrived yet.
    const { detector } = cluster.node(asked).membership;
    detector.heard(owner(0), cluster.clock.monotonicMs(), { mayCoordinate: true });
    // Nor that of its return.
    detector.peerLateness.setPeers([]);
    const written = await write(asked, counting());
    expect(written.quorum.owners).toBeGreaterThanOrEqual(2);
    expect(forwards).toEqual([first, second].map((to) => ({ from: asked, to })));
  });

  it('is rejected as not applied if no owner can coordinate it', async () => {
    for (const id of [owner(0), owner(1), owner(2)]) cluster.cut(asked, id);
    await cluster.pass(1);
    const error = await errorOf(write(asked, put(key, 'v', { w: 1, sloppy: false })));
    expect(error).toMatchObject({
      code: 'quorum-impossible',
      details: { outcome: 'not_applied', acked: [], pending: [] },
    });
    expect(error.details.failed?.map(({ reason }) => reason)).toEqual(['down', 'down', 'down']);
    expect(ownersOf(key).map((id) => storedAt(id, key))).toEqual([undefined, undefined, undefined]);
  });

  it('gets a timely response from the coordinating owner, which lists the replicas that have or may have it', async () => {
    const silent = owner(2);
    const { loses } = cluster;
    cluster.loses = (from, to, message) =>
      loses(from, to, message) || (to === silent && requestMethod(message) === METHOD.replicate);
    const { ms, value } = await elapsed(errorOf(api(asked).keys.write(put(key, 'v', { w: 'all', timeoutMs: 300 }))));
    expect(ms).toBeLessThan(310);
    expect(value).toMatchObject({ code: 'quorum-not-met', details: { outcome: 'unknown', pending: [silent] } });
    expect(value.details.acked).toHaveLength(2);
  });
});

/** Returns a key whose first owner is this node. */
function keyFirstOwnedBy(node: string): string {
  for (let i = 0; i < 1000; i++) if (ownersOf(`key-${i}`)[0] === node) return `key-${i}`;
  throw new Error(`${node} comes first nowhere`);
}
