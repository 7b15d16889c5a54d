import { beforeEach, describe, expect, it } from 'vitest';
import type { WriteRequest } from '../../../src/replication/coordinator/api.ts';
import { add } from '../../support/crdts.ts';
import { InProcessCluster } from '../../support/in-process-cluster.ts';
import { requestMethod } from '../../support/messages.ts';
import { METHOD } from '../../support/methods.ts';
import { errorOf, get, put, valuesOf } from '../../support/requests.ts';

let cluster: InProcessCluster;
/** The names of the requests between nodes that carry writes. */
let sent: string[];
const api = (node: string) => cluster.node(node).api;
const KEYS = Array.from({ length: 20 }, (_, i) => `k${i}`);
const nameOf = (number: number | undefined) => Object.entries(METHOD).find(([, one]) => one === number)?.[0] ?? '';

function writeAll(node: string, requests: readonly WriteRequest[]) {
  return cluster.settle(Promise.all(api(node).keys.writeAll(requests)));
}

describe('the writes of a batch', () => {
  beforeEach(async () => {
    cluster = new InProcessCluster();
    await cluster.start();
    // Wait until the nodes count as steady.
    await cluster.pass(5000);
    sent = [];
    cluster.loses = (from, to, message) => {
      const name = nameOf(requestMethod(message));
      if (/^(summary|store|replicate|hint)/.test(name)) sent.push(`${from} ${name} ${to}`);
      return false;
    };
  });

  it('need one message to each other owner for their reads, and one for their values', async () => {
    const requests = KEYS.map((key) => put(key, `of ${key}`, { w: 3 }));
    const results = await writeAll('n1', requests);
    expect(results.map(({ quorum }) => quorum.owners)).toEqual(KEYS.map(() => 3));
    const expected = ['n2', 'n3'].flatMap((to) => [`n1 summaryAll ${to}`, `n1 replicateAll ${to}`]);
    expect(sent.toSorted()).toEqual(expected.toSorted());
    for (const key of KEYS)
      expect(valuesOf(await cluster.settle(api('n2').keys.get(get(key, { r: 1 }))))).toEqual([`of ${key}`]);
  });

  it('succeed or fail independently', async () => {
    await cluster.crash('n3');
    await cluster.pass(1);
    const requests = [
      put('all', 'v', { w: 3 }),
      put('made up', 'v', { context: 'no token' }),
      ...KEYS.map((key) => put(key, 'v')),
    ];
    const [all, madeUp, ...others] = api('n1').keys.writeAll(requests);
    const rejected = Promise.all([all, madeUp].map((one) => errorOf(Promise.resolve(one))));
    expect((await cluster.settle(rejected)).map(({ code }) => code)).toEqual(['quorum-impossible', 'bad-context']);
    for (const { quorum } of await cluster.settle(Promise.all(others))) expect(quorum.owners).toBe(2);
  });

  it('send only the changes of a large set to its owners, in one message each', async () => {
    const members = Array.from({ length: 300 }, (_, i) => `member ${i}`);
    const toSet = (...added: readonly string[]): WriteRequest => ({
      ...put('set', '', { w: 3, idempotencyKey: added[0] }),
      change: { kind: 'operate', operation: { type: 'set', steps: added.map((member) => add(member)) } },
    });
    await writeAll('n1', [toSet(...members)]);
    sent = [];
    await writeAll('n1', [toSet('new')]);
    expect(sent.filter((line) => line.includes('replicate'))).toHaveLength(2);
  });

  it('move to another owner together if the first one rejects them', async () => {
    cluster.disk('n2').isFull = true;
    const results = await writeAll(
      'n1',
      KEYS.map((key) => put(key, 'v')),
    );
    expect(results.map(({ quorum }) => quorum.owners)).toEqual(KEYS.map(() => 2));
    for (const key of KEYS)
      expect(valuesOf(await cluster.settle(api('n3').keys.get(get(key, { r: 1 }))))).toEqual(['v']);
  });
});

it('a large batch is not hedged just because it takes longer than a single write', async () => {
  cluster = new InProcessCluster({ nodes: 4 });
  await cluster.start();
  await cluster.settle(api('n1').putBucket('b', { conflict: 'refuse' }, 5000));
  await cluster.pass(2000);
  const keys = Array.from({ length: 600 }, (_, i) => `k${i}`);
  const ofSlowOwner = keys.filter((key) => api('n1').ringOf('b', key).owners[0] === 'n2');
  const asked = new Set<string>();
  cluster.loses = (_, to, message) => nameOf(requestMethod(message)).startsWith('agree') && !asked.add(to);
  cluster.pause('n2');
  const results = Promise.all(api('n1').keys.writeAll(ofSlowOwner.map((key) => put(key, 'v'))));
  await cluster.pass(80);
  expect([ofSlowOwner.length > 100, [...asked]]).toEqual([true, ['n2']]);
  expect(await cluster.settle(results)).toHaveLength(ofSlowOwner.length);
});
