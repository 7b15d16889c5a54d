/** Writes that begin together share a machine. Each must still fare as it would alone. */

import { beforeEach, describe, expect, it } from 'vitest';
import type { WriteRequest, WriteResult } from '../../../src/replication/coordinator/api.ts';
import { increment } from '../../support/crdts.ts';
import { InProcessCluster } from '../../support/in-process-cluster.ts';
import { requestCount, requestMethod, requestOf } from '../../support/messages.ts';
import { METHOD } from '../../support/methods.ts';
import { errorOf, get, put, remove, valuesOf } from '../../support/requests.ts';

let cluster: InProcessCluster;
const api = (node: string) => cluster.node(node).api;
const KEYS = Array.from({ length: 12 }, (_, i) => `k${i}`);
const write = (node: string, request: WriteRequest) => cluster.settle(api(node).keys.write(request));
const valuesAt = async (node: string, key: string, more = {}) =>
  valuesOf(await cluster.settle(api(node).keys.get(get(key, more))));

/** For each write its number of owners, or the code of its error. */
function outcomesOf(results: readonly Promise<WriteResult>[]): Promise<readonly (number | string)[]> {
  const outcomeOf = (result: Promise<WriteResult>) =>
    result.then(
      ({ quorum }) => quorum.owners,
      async () => (await errorOf(result)).code,
    );
  return cluster.settle(Promise.all(results.map(outcomeOf)));
}

/** The number of writes in each message of these methods, from now on. */
function countWrites(single: number, batch: number): number[] {
  const counts: number[] = [];
  cluster.loses = (_, __, message) => {
    const request = requestOf(message);
    if (request?.method === single) counts.push(1);
    if (request?.method === batch) counts.push(requestCount(request));
    return false;
  };
  return counts;
}

describe.each([
  ['at an owner', 3],
  ['at any node', 5],
])('a lane %s', (_, nodes) => {
  beforeEach(async () => {
    cluster = new InProcessCluster({ nodes, partitions: 8 });
    await cluster.start();
    await cluster.pass(5000);
  });

  it('gives each write its own value and context', async () => {
    const results = await cluster.settle(Promise.all(KEYS.map((key) => api('n1').keys.write(put(key, `of ${key}`)))));
    const deletes = KEYS.map((key, at) => remove(key, { context: results[at]?.context }));
    for (const key of KEYS) expect(await valuesAt('n2', key)).toEqual([`of ${key}`]);
    expect(await outcomesOf(api('n1').keys.writeAll(deletes))).toEqual(KEYS.map(() => 2));
    for (const key of KEYS) expect(await valuesAt('n3', key)).toEqual([]);
  });

  it('fails only the write that meets another type (current-key-first)', async () => {
    const operation = { type: 'counter', steps: [increment(1)] } as const;
    await write('n2', { ...put('k3', '', { w: 3 }), change: { kind: 'operate', operation } });
    const outcomes = await outcomesOf(api('n1').keys.writeAll(KEYS.map((key) => put(key, 'v'))));
    expect(outcomes).toEqual(KEYS.map((key) => (key === 'k3' ? 'wrong-type' : 2)));
  });

  it('applies no write again that another owner has applied, and all the others (idempotent-retries)', async () => {
    const keyed = (key: string) => put(key, 'first', { idempotencyKey: key });
    for (const key of ['k2', 'k7']) {
      await write('n2', keyed(key));
      await write('n2', put(key, 'later'));
    }
    expect(await outcomesOf(api('n1').keys.writeAll(KEYS.map(keyed)))).toEqual(KEYS.map(() => 2));
    for (const key of KEYS) expect(await valuesAt('n3', key)).toEqual([['k2', 'k7'].includes(key) ? 'later' : 'first']);
  });

  it('keeps a hint for each write, also for those that have left it (hint-for-slow-owner)', async () => {
    const withSibling = await write('n1', put('k5', 'small', { w: 3 }));
    await write('n1', put('k5', 'x'.repeat(8000), { w: 3, context: withSibling.context }));
    const reads = KEYS.map((key) => (key === 'k5' ? withSibling : api('n1').keys.get(get(key))));
    const contexts = await cluster.settle(Promise.all(reads));
    await cluster.pass(50);
    cluster.loses = (_from, to, message) =>
      to === 'n3' && [METHOD.replicate, METHOD.replicateAll].some((method) => method === requestMethod(message));
    const puts = KEYS.map((key, at) => put(key, 'v', { context: contexts[at]?.context, timeoutMs: 200 }));
    expect(await outcomesOf(api('n1').keys.writeAll(puts))).toEqual(KEYS.map(() => 2));
    await cluster.pass(250);
    const hinted = cluster.ids.reduce((sum, id) => sum + cluster.node(id).hints.count, 0);
    const missed = KEYS.filter((key) =>
      api('n1')
        .ringOf('b', key)
        .owners.some((id) => id === 'n3'),
    );
    expect([missed.includes('k5'), hinted]).toEqual([true, missed.length]);
  });
});

it('single writes that are forwarded do not wait for each other (prefetch-keeps-order)', async () => {
  cluster = new InProcessCluster({ nodes: 4, partitions: 4 });
  await cluster.start();
  await cluster.pass(5000);
  const forwarded = KEYS.filter(
    (key) =>
      !api('n1')
        .ringOf('b', key)
        .owners.some((id) => id === 'n1'),
  );
  const counts = countWrites(METHOD.store, METHOD.storeAll);
  await outcomesOf(forwarded.map((key) => api('n1').keys.write(put(key, 'v'))));
  await outcomesOf(api('n1').keys.writeAll(forwarded.map((key) => put(key, 'v'))));
  expect([forwarded.length > 1, counts]).toEqual([true, [...forwarded.map(() => 1), forwarded.length]]);
});

describe('the writes of one step', () => {
  beforeEach(async () => {
    cluster = new InProcessCluster();
    await cluster.start();
    await cluster.pass(5000);
  });

  it('keep their own deadlines', async () => {
    cluster.loses = (_, __, message) =>
      [METHOD.replicate, METHOD.replicateAll].some((one) => one === requestMethod(message));
    const ends = [100, 1000, 100].map(async (timeoutMs, at) => {
      const startMs = cluster.clock.monotonicMs();
      await errorOf(api('n1').keys.write(put(`k${at}`, 'v', { timeoutMs })));
      return Math.round((cluster.clock.monotonicMs() - startMs) / 100);
    });
    expect(await cluster.settle(Promise.all(ends))).toEqual([1, 10, 1]);
  });

  it('do not fail with one that meets a bug', async () => {
    const { replicas } = cluster.node('n1');
    const storeWrite = replicas.storeWrite.bind(replicas);
    replicas.storeWrite = (one, actor) => {
      if (one.key.endsWith('k1')) throw new RangeError('a bug');
      return storeWrite(one, actor);
    };
    const results = api('n1').keys.writeAll(['k0', 'k1', 'k2'].map((key) => put(key, 'v')));
    const outcomes = await cluster.settle(Promise.allSettled(results));
    expect(outcomes.map(({ status }) => status)).toEqual(['fulfilled', 'rejected', 'fulfilled']);
  });

  it('keep their own quorums', async () => {
    await cluster.crash('n3');
    await cluster.pass(1);
    const results = ([3, 2, 3, 1] as const).map((w, at) => api('n1').keys.write(put(`k${at}`, 'v', { w })));
    expect(await outcomesOf(results)).toEqual(['quorum-impossible', 2, 'quorum-impossible', 1]);
  });

  it('do not wait for each other if they have one key, and leave one value (ranked-races)', async () => {
    const counts = countWrites(METHOD.replicate, METHOD.replicateAll);
    await cluster.settle(Promise.all(KEYS.map((value) => api('n1').keys.write(put('k', value)))));
    expect(counts).toEqual([KEYS.length, KEYS.length]);
    expect(await valuesAt('n2', 'k', { r: 3 })).toEqual([KEYS.at(-1)]);
  });

  it('fill messages of a limited size', async () => {
    const counts = countWrites(METHOD.replicate, METHOD.replicateAll);
    const puts = Array.from({ length: 600 }, (_, i) => put(`k${i}`, 'v', { w: 3 }));
    await cluster.settle(Promise.all(api('n1').keys.writeAll(puts)));
    expect(counts.toSorted((a, b) => a - b)).toEqual([88, 88, 256, 256, 256, 256]);
  });
});
