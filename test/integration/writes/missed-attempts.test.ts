import fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import type { WriteRequest } from '../../../src/replication/coordinator/api.ts';
import { InProcessCluster } from '../../support/in-process-cluster.ts';
import { requestMethod } from '../../support/messages.ts';
import { METHOD } from '../../support/methods.ts';
import { errorOf, get, put, remove, valuesOf } from '../../support/requests.ts';
import { runs } from '../../support/times.ts';

const EXCHANGES: readonly unknown[] = [METHOD.sync, METHOD.missing, METHOD.compare, METHOD.hint];
const COPIES: readonly unknown[] = [METHOD.replicate, METHOD.replicateAll];

/** Owners that converge only through requests. */
async function start(n: number, conflict: 'siblings' | 'lww' = 'siblings', nodes = n) {
  const cluster = new InProcessCluster({ nodes, n, partitions: 1, sloppy: nodes > n });
  for (const id of cluster.ids)
    cluster.configs.set(id, { ...cluster.config, limits: { ...cluster.config.limits, siblings: 100 } });
  await cluster.start();
  const api = (node: string) => cluster.node(node).api;
  await cluster.settle(api('n1').putBucket('b', { conflict }, 2000));
  await cluster.pass(3000);
  let missing: readonly string[] = [];
  const sent: unknown[] = [];
  cluster.loses = (_, to, message) => {
    const method = requestMethod(message);
    sent.push(method);
    return EXCHANGES.includes(method) || (COPIES.includes(method) && missing.includes(to));
  };
  return {
    cluster,
    owners: api('n1').ringOf('b', 'k').owners as readonly string[] as [string, string, string, ...string[]],
    read: (node: string, key = 'k') => cluster.settle(api(node).keys.get(get(key, { r: 'all' }))),
    /** The owners `missedBy` are not sent the write. Returns how many reads it took. */
    async write(node: string, request: WriteRequest, missedBy: readonly string[] = []) {
      [missing, sent.length] = [missedBy, 0];
      const { context } = await cluster.settle(api(node).keys.write(request));
      await cluster.pass(5);
      missing = [];
      return { context, reads: sent.filter((method) => method === METHOD.summary).length };
    },
  };
}

describe('a retry without a context, whose coordinator has missed the first attempt (idempotent-retries)', () => {
  const once = put('k', 'once', { idempotencyKey: 'a' });

  /** Returns the cluster once its first owner holds `other`, and has missed that `once` was written and deleted. */
  async function afterDelete() {
    const all = await start(3);
    const [first, second] = all.owners;
    const { context: empty } = await all.read(first);
    const { context } = await all.write(second, { ...once, context: empty }, [first]);
    await all.write(second, remove('k', { context }), [first]);
    await all.write(first, put('k', 'other', { context: empty }), [second]);
    return all;
  }

  it('keeps the value that its coordinator holds', async () => {
    const { owners, read, write } = await afterDelete();
    await write(owners[0], once);
    expect(valuesOf(await read(owners[0]))).toEqual(['other']);
  });

  it('keeps that value even if the other owners reply to its read before its coordinator', async () => {
    const { cluster, owners, read, write } = await afterDelete();
    const [first] = owners;
    const { context } = await cluster.settle(cluster.node(first).api.keys.get(get('k', { r: 1 })));
    cluster.disk(first).hold();
    await write(first, put('k', 'unflushed', { context }));
    await write(first, once);
    cluster.disk(first).release();
    expect(valuesOf(await read(first))).toEqual(['unflushed']);
  });

  it('keeps the value of an owner that also missed the first attempt', async () => {
    const { owners, read, write } = await start(5);
    const [first, second, third] = owners;
    const { context } = await read(first);
    await write(third, { ...once, context }, [first, second]);
    await write(second, put('k', 'other', { context }), [first]);
    await write(first, once);
    expect(valuesOf(await read(first)).toSorted()).toEqual(['once', 'other']);
  });

  it('keeps a later value when it is sent twice, although its coordinator held nothing', async () => {
    const { owners, read, write } = await start(3);
    const [first, second] = owners;
    const { context } = await read(first);
    await write(second, { ...once, context }, [first]);
    await write(second, put('k', 'other', { context }), [first]);
    await write(first, once);
    await write(first, once);
    expect(valuesOf(await read(first)).toSorted()).toEqual(['once', 'other']);
  });

  it('does not win again under last-write-wins, although its coordinator does not know that it is stale', async () => {
    const { owners, read, write } = await start(3, 'lww');
    const [first, second] = owners;
    const { context } = await read(first);
    await write(second, { ...once, context }, [first]);
    await write(second, put('k', 'later', { context }), [first]);
    await write(first, { ...once, context });
    expect(valuesOf(await read(first))).toEqual(['later']);
  });
});

it('a write reads first only if it has no context', async () => {
  const { owners, write } = await start(3);
  const [first] = owners;
  const readsOf = async (more: Partial<WriteRequest>) => (await write(first, put('k', 'v', more))).reads;
  expect(await readsOf({ idempotencyKey: 'twice' })).toBe(1);
  expect(await readsOf({ idempotencyKey: 'alone', w: 1 })).toBe(1);
  // Each owner is in a zone of its own.
  expect(await readsOf({ idempotencyKey: 'in its zone', w: 'local_quorum' })).toBe(0);
  const { context, reads } = await write(first, put('k', 'v'));
  expect(reads).toBe(1);
  expect(await readsOf({ idempotencyKey: 'has seen', context })).toBe(0);
});

it('a first attempt whose read fails late does not undo writes that followed its retry', async () => {
  const { cluster, owners, read, write } = await start(3, 'lww');
  const [first, second, third] = owners;
  const { context } = await read(first);
  const once = put('k', 'once', { idempotencyKey: 'a', context });
  const { loses } = cluster;
  cluster.loses = (from, to) => from === first || to === first;
  const attempt = errorOf(cluster.node(first).api.keys.write(once));
  await write(second, once);
  await write(second, put('k', 'later', { context }));
  await cluster.pass(300);
  for (const other of [second, third]) cluster.cut(first, other);
  expect(await cluster.settle(attempt)).toMatchObject({ details: { outcome: 'not_applied' } });
  cluster.loses = loses;
  for (const other of [second, third]) cluster.mend(first, other);
  await cluster.pass(3000);
  expect(valuesOf(await read(first))).toEqual(['later']);
});

it('a write is not applied if its coordinator stops during the read', async () => {
  const { cluster, owners, read } = await start(3);
  cluster.loses = (_, __, message) => requestMethod(message) === METHOD.summary;
  const attempt = errorOf(cluster.node(owners[0]).api.keys.write(put('k', 'v', { idempotencyKey: 'a' })));
  await cluster.stop(owners[0]);
  expect(await cluster.settle(attempt)).toMatchObject({ details: { retryable: true } });
  cluster.loses = () => false;
  await cluster.start([owners[0]]);
  expect(valuesOf(await read(owners[0]))).toEqual([]);
});

it("a fallback's hint does not count as an owner's response to the read", async () => {
  const { cluster, owners, read, write } = await start(3, 'siblings', 5);
  const [first, second, third] = owners;
  const { context } = await read(first);
  const once = put('k', 'once', { idempotencyKey: 'a' });
  await write(second, { ...once, context }, [first]);
  await cluster.crash(second);
  const isSlow = (to: string, method: unknown) => to === third && method === METHOD.summary;
  cluster.loses = (_, to, message) => requestMethod(message) === METHOD.sync || isSlow(to, requestMethod(message));
  await cluster.pass(300);
  await write(first, put('k', 'other', { context }));
  await expect(write(first, once)).rejects.toMatchObject({ details: { outcome: 'not_applied' } });
  cluster.loses = () => false;
  await cluster.start([second]);
  expect(valuesOf(await read(third)).toSorted()).toEqual(['once', 'other']);
});

it('a write that reads first is not delayed by a minority that hangs', async () => {
  for (const hanging of [
    [1, 2],
    [3, 4],
  ]) {
    const { cluster, owners, write } = await start(5);
    for (const index of hanging) cluster.pause(owners[index] as string);
    const { reads } = await write(owners[0], put('k', 'v', { idempotencyKey: 'a', timeoutMs: 300 }));
    expect(reads).toBeGreaterThanOrEqual(2);
  }
});

it.each(['crash', 'pause'] as const)(
  'a sloppy quorum accepts a write with an Idempotency-Key after a %s of most owners',
  async (fault) => {
    const cluster = new InProcessCluster({ nodes: 5, n: 3, partitions: 1, sloppy: true });
    await cluster.start();
    const [first = '', ...others] = cluster.node('n1').api.ringOf('b', 'k').owners;
    for (const other of others) await cluster[fault](other);
    await cluster.pass(1500);
    const { quorum } = await cluster.settle(cluster.node(first).api.keys.write(put('k', 'v', { idempotencyKey: 'a' })));
    expect(quorum).toMatchObject({ owners: 1, fallbacks: 1 });
  },
);

const anyStep = fc.record({
  kind: fc.constantFrom('adds', 'adds', 'replaces', 'deletes', 'retries', 'retries'),
  at: fc.nat({ max: 4 }),
  /** Which earlier write is replaced, deleted or retried. */
  earlier: fc.nat({ max: 7 }),
  missedBy: fc.nat({ max: 4 }),
});

it.each([3, 4, 5])('with n=%i, no retry undoes a later write, whichever minority misses each write', async (n) => {
  const { owners, read, write } = await start(n);
  const minority = Math.floor((n - 1) / 2);
  let keys = 0;
  const anyRun = fc.asyncProperty(fc.array(anyStep, { minLength: 3, maxLength: 8 }), async (steps) => {
    const key = `k${keys++}`;
    const { context: empty } = await read(owners[0], key);
    const written: { request: WriteRequest; text: string; context: string }[] = [];
    const values = new Set<string>();
    // To choose their coordinators, first attempts have a context. Retries have none, so they may replace older values.
    let lastRetried = 0;
    for (const [i, { kind, at, earlier, missedBy }] of steps.entries()) {
      const node = owners[at % n] as string;
      const others = owners.filter((one) => one !== node);
      const missing = [...others, ...others].slice(missedBy % others.length).slice(0, minority);
      const old = written[earlier % written.length];
      if (kind === 'retries') {
        if (old !== undefined) await write(node, old.request);
        lastRetried = Math.max(lastRetried, Number(old?.text ?? 0));
        continue;
      }
      const replaced = kind === 'adds' ? undefined : old;
      if (replaced !== undefined) values.delete(replaced.text);
      const [text, more] = [`${i}`, { idempotencyKey: `${i}` }];
      const request = kind === 'deletes' ? remove(key, more) : put(key, text, more);
      const { context } = await write(node, { ...request, context: replaced?.context ?? empty }, missing);
      if (kind !== 'deletes') values.add(text);
      written.push({ request, text, context });
    }
    const shown = valuesOf(await read(owners[0], key));
    expect(shown.toSorted()).toEqual([...values].filter((one) => Number(one) >= lastRetried || shown.includes(one)));
  });
  await fc.assert(anyRun, { numRuns: runs(300) });
});
