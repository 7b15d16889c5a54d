import { describe, expect, it } from 'vitest';
import { nodeId } from '../../../src/core/ids.ts';
import type { QuorumLevel } from '../../../src/core/quorum/quorum-spec.ts';
import { LIST_CHANGES } from '../../../src/features/listings/changed-keys.ts';
import type { ListKeysRequest } from '../../../src/replication/coordinator/api.ts';
import { InProcessCluster } from '../../support/in-process-cluster.ts';
import { requestMethod } from '../../support/messages.ts';
import { METHOD } from '../../support/methods.ts';
import { put, remove, valuesOf } from '../../support/requests.ts';

const REPAIRS: readonly unknown[] = [METHOD.sync, METHOD.missing, METHOD.compare, METHOD.hint];
const TIMEOUT_MS = 4000;
const CURRENT = ['added=new', 'changed=new'];
const STALE = ['changed=old', 'deleted=old'];

/** n1 has missed three writes, and is not repaired. */
async function behind(r: QuorumLevel, sloppy = true) {
  const cluster = new InProcessCluster();
  await cluster.start();
  const { api } = cluster.node('n2');
  await cluster.settle(api.putBucket('b', { r, sloppy }, 2000));
  for (const key of ['changed', 'deleted']) await cluster.settle(api.keys.write(put(key, 'old', { w: 'all' })));
  await cluster.stop('n1');
  for (const write of [put('added', 'new'), put('changed', 'new'), remove('deleted')])
    await cluster.settle(api.keys.write(write));
  cluster.loses = (_from, _to, message) => REPAIRS.includes(requestMethod(message));
  await cluster.start(['n1']);
  return { cluster, list: listerOf(cluster, 'n1') };
}

function listerOf(cluster: InProcessCluster, node: string) {
  return async (more: Partial<ListKeysRequest> = {}, withinMs = 0.6 * TIMEOUT_MS) => {
    const request = { bucket: 'b', limit: 1000, values: true, timeoutMs: TIMEOUT_MS, ...more };
    const listing = cluster.node(node).api.keys.list(request);
    const { entries, isComplete, isDegraded = false } = await cluster.settle(listing, withinMs);
    return {
      found: entries.map(({ key, found }) => (found ? `${key}=${valuesOf(found)}` : key)),
      isComplete,
      isDegraded,
    };
  };
}

/** Delays the requests of one method, to all nodes or to one. */
function delay(cluster: InProcessCluster, method: number, ms: number, node?: string): void {
  const { loses } = cluster;
  const delayed = new WeakSet<Uint8Array>();
  cluster.loses = (from, to, message) => {
    if (requestMethod(message) !== method || to !== (node ?? to) || delayed.has(message))
      return loses(from, to, message);
    const copy = Uint8Array.from(message);
    delayed.add(copy);
    cluster.clock.after(ms, () => cluster.send(from, to, copy));
    return true;
  };
}

it.each(['quorum', 'all', 'each_quorum'] as const)("a listing without r has the bucket's: %s", async (r) => {
  const { list } = await behind(r);
  expect(await list({ r: 1 })).toEqual({ found: STALE, isComplete: true, isDegraded: false });
  expect((await list({ values: false })).found).toEqual(['added', 'changed']);
  expect(await list()).toEqual({ found: CURRENT, isComplete: true, isDegraded: false });
});

it.each([1, 'local_quorum'] as const)('it needs no other zone with r: %s', async (r) => {
  const { cluster, list } = await behind(r);
  for (const id of ['n2', 'n3']) cluster.pause(id);
  expect(await list()).toEqual({ found: STALE, isComplete: true, isDegraded: false });
});

it.each([
  ['quorum', ['n2'], CURRENT, false],
  ['all', ['n2'], CURRENT, true],
  ['quorum', ['n2', 'n3'], STALE, true],
] as const)('with r: %s and without %j, it has what the others have', async (r, lost, found, isDegraded) => {
  for (const fault of ['pause', 'crash'] as const) {
    const { cluster, list } = await behind(r);
    for (const id of lost) await cluster[fault](id);
    expect(await list()).toEqual({ found, isComplete: true, isDegraded });
  }
});

it('it waits for owners that are slow but alive', async () => {
  const { cluster, list } = await behind('quorum');
  delay(cluster, METHOD.list, 0.8 * TIMEOUT_MS);
  expect(await list({}, TIMEOUT_MS)).toEqual({ found: CURRENT, isComplete: true, isDegraded: false });
});

it('it has time left to compare the others if a live owner never replies', async () => {
  const { cluster, list } = await behind('all');
  delay(cluster, METHOD.list, 2 * TIMEOUT_MS, 'n3');
  expect(await list({}, TIMEOUT_MS)).toEqual({ found: CURRENT, isComplete: true, isDegraded: true });
});

it('it asks an owner whose heartbeats are late', async () => {
  const { cluster, list } = await behind('all');
  cluster.node('n1').membership.detector.connected(nodeId('n3'));
  expect(await list()).toEqual({ found: CURRENT, isComplete: true, isDegraded: false });
});

it.each([
  { sloppy: true, reverse: false },
  { sloppy: false, reverse: true },
])('a page ends where the time for reading keys does: %j', async ({ sloppy, reverse }) => {
  const { cluster } = await behind('quorum', sloppy);
  const keys = Array.from({ length: 60 }, (_, i) => `k${100 + i}`);
  await cluster.stop('n1');
  await cluster.settle(Promise.all(keys.map((key) => cluster.node('n2').api.keys.write(put(key, 'v')))));
  await cluster.start(['n1']);
  delay(cluster, METHOD.read, 0.4 * TIMEOUT_MS);
  const found: string[] = [];
  let cursor: string | undefined;
  do {
    const request = { bucket: 'b', prefix: 'k', limit: 1000, values: false, timeoutMs: TIMEOUT_MS, cursor, reverse };
    const page = await cluster.settle(cluster.node('n1').api.keys.list(request), 2 * TIMEOUT_MS);
    expect([page.isComplete, page.isDegraded]).toEqual([true, undefined]);
    found.push(...page.entries.map(({ key }) => key));
    cursor = page.cursor;
  } while (cursor !== undefined);
  expect(found).toEqual(reverse ? keys.toReversed() : keys);
});

it.each([true, false])(
  'another zone does not replace a slow owner for local_quorum, with sloppy=%s',
  async (sloppy) => {
    const cluster = new InProcessCluster({ zones: 2 });
    await cluster.start();
    await cluster.settle(cluster.node('n1').api.putBucket('b', { r: 'local_quorum', sloppy }, 2000));
    // n1 and n3 share a zone.
    for (const method of [METHOD.list, LIST_CHANGES.id]) delay(cluster, method, TIMEOUT_MS / 3, 'n3');
    expect(await listerOf(cluster, 'n1')({}, TIMEOUT_MS)).toEqual({ found: [], isComplete: true, isDegraded: false });
  },
);

it('it keeps a key on which the owners differ if its read fails', async () => {
  const { cluster, list } = await behind('quorum');
  cluster.loses = (_from, _to, message) => [...REPAIRS, METHOD.read].includes(requestMethod(message));
  const found = ['added', 'changed'];
  expect(await list({ values: false }, 2 * TIMEOUT_MS)).toEqual({ found, isComplete: true, isDegraded: true });
});

describe('a listing of a strict bucket (strict-buckets)', () => {
  it.each([
    ['quorum', ['n2'], true],
    ['quorum', ['n2', 'n3'], false],
    ['all', ['n2'], false],
    ['each_quorum', ['n2'], false],
    ['local_quorum', ['n2', 'n3'], true],
  ] as const)("needs the bucket's r: with %s and without %j, complete is %s", async (r, lost, isComplete) => {
    for (const fault of ['pause', 'crash'] as const) {
      const { cluster, list } = await behind(r, false);
      for (const id of lost) await cluster[fault](id);
      expect(await list({}, 2 * TIMEOUT_MS)).toMatchObject({ isComplete, isDegraded: false });
      expect(await list({ r: 1 })).toMatchObject({ isComplete: true });
    }
  });

  it('is current at a node that has just returned', async () => {
    const { list } = await behind('quorum', false);
    expect(await list()).toEqual({ found: CURRENT, isComplete: true, isDegraded: false });
  });
});
