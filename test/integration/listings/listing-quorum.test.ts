import { expect, it } from 'vitest';
import type { ListKeysRequest } from '../../../src/coordinator/api.ts';
import type { QuorumLevel } from '../../../src/core/quorum/quorum-spec.ts';
import { InProcessCluster } from '../../support/in-process-cluster.ts';
import { requestMethod } from '../../support/messages.ts';
import { METHOD } from '../../support/methods.ts';
import { put, remove, valuesOf } from '../../support/requests.ts';

const REPAIRS: readonly unknown[] = [METHOD.sync, METHOD.missing, METHOD.compare, METHOD.hint];
const TIMEOUT_MS = 4000;
const CURRENT = ['added=new', 'changed=new'];
const STALE = ['changed=old', 'deleted=old'];

/** n1 has missed three writes, and is not repaired. */
async function behind(r: QuorumLevel) {
  const cluster = new InProcessCluster();
  await cluster.start();
  const { api } = cluster.node('n2');
  await cluster.settle(api.putBucket('b', { r }, 2000));
  for (const key of ['changed', 'deleted']) await cluster.settle(api.keys.write(put(key, 'old', { w: 'all' })));
  await cluster.stop('n1');
  for (const write of [put('added', 'new'), put('changed', 'new'), remove('deleted')])
    await cluster.settle(api.keys.write(write));
  cluster.loses = (_from, _to, message) => REPAIRS.includes(requestMethod(message));
  await cluster.start(['n1']);
  const list = async (more: Partial<ListKeysRequest> = {}) => {
    const request = { bucket: 'b', limit: 1000, values: true, timeoutMs: TIMEOUT_MS, ...more };
    const listing = cluster.node('n1').api.keys.list(request);
    const { entries, isComplete, isDegraded = false } = await cluster.settle(listing, 0.6 * TIMEOUT_MS);
    return {
      found: entries.map(({ key, found }) => (found ? `${key}=${valuesOf(found)}` : key)),
      isComplete,
      isDegraded,
    };
  };
  return { cluster, list };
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
  const { loses } = cluster;
  const delayed = new WeakSet<Uint8Array>();
  cluster.loses = (from, to, message) => {
    if (requestMethod(message) !== METHOD.list || delayed.has(message)) return loses(from, to, message);
    const copy = Uint8Array.from(message);
    delayed.add(copy);
    cluster.clock.after(TIMEOUT_MS / 3, () => cluster.send(from, to, copy));
    return true;
  };
  expect(await list()).toEqual({ found: CURRENT, isComplete: true, isDegraded: false });
});

it('it keeps a key on which the owners differ if its read fails', async () => {
  const { cluster, list } = await behind('quorum');
  cluster.loses = (_from, _to, message) => [...REPAIRS, METHOD.read].includes(requestMethod(message));
  const found = ['added', 'changed', 'deleted'];
  expect(await list({ values: false })).toEqual({ found, isComplete: true, isDegraded: true });
});
