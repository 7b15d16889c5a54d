/** Rule lasting-receipts. No retry here sends its age. */
import { expect, it } from 'vitest';
import { RECEIPTS_MS } from '../../../src/core/idempotency/receipt-quotas.ts';
import { nodeId } from '../../../src/core/ids.ts';
import type { WriteRequest } from '../../../src/replication/coordinator/api.ts';
import { InProcessCluster, type InProcessOptions } from '../../support/in-process-cluster.ts';
import { requestMethod } from '../../support/messages.ts';
import { METHOD } from '../../support/methods.ts';
import { errorOf, get, put, remove, valuesOf } from '../../support/requests.ts';

const bucket = 'orders';
/** Its value is its `Idempotency-Key`. */
const keyed = (name: string, more: Partial<WriteRequest> = {}) =>
  put('k', name, { bucket, idempotencyKey: name, ...more });
const names = (prefix: string, count: number) => Array.from({ length: count }, (_, i) => `${prefix}${i}`);
/** After a crash, an acceptor waits until its clock has passed the timestamps that it had reserved. */
const RECOVERY_MS = 3000;

async function start(options: InProcessOptions = {}) {
  const cluster = new InProcessCluster({ partitions: 1, ...options });
  await cluster.start();
  await cluster.settle(cluster.node('n1').api.putBucket(bucket, { conflict: 'refuse' }, 2000));
  await cluster.pass(400);
  const running = () => cluster.ids.filter((id) => cluster.isRunning(id) && !cluster.fatal.has(id));
  let turn = 0;
  /** Of each running node in turn. */
  const keys = () => cluster.node(running()[turn++ % running().length] ?? '').api.keys;
  const write = (request: WriteRequest) => cluster.settle(keys().write(request));
  const values = async () => valuesOf(await cluster.settle(keys().get(get('k', { bucket }))));
  const fences = new Map<string, unknown>();
  return {
    cluster,
    write,
    values,
    keys,
    owners: cluster.node('n1').api.ringOf(bucket, 'k').owners as readonly string[] as [string, string, string],
    archived: (id: string) => cluster.store(id).metaWithPrefix('receipts/'),
    async writeAll(all: readonly string[]) {
      for (const name of all) fences.set(name, (await write(keyed(name))).written?.fencingToken);
    },
    /** Each retry gets its first response and changes nothing, and a new write is applied. */
    async expectAllRemembered() {
      const before = await values();
      for (const [name, fence] of fences)
        expect([name, (await write(keyed(name))).written?.fencingToken]).toEqual([name, fence]);
      expect(await values()).toEqual(before);
      await write(keyed('new'));
      expect(await values()).toEqual(['new']);
    },
    async restartAll(how: 'stop' | 'crash' = 'stop') {
      const ids = running();
      for (const id of ids) await cluster[how](id);
      await cluster.start(ids);
      await cluster.pass(RECOVERY_MS);
    },
  };
}

it.each(['stop', 'crash'] as const)(
  'receipts outlast a %s of all nodes, whatever writes have followed',
  async (how) => {
    const { write, writeAll, restartAll, expectAllRemembered } = await start();
    await writeAll(names('a', 30));
    for (const name of names('unnamed', 30)) await write(put('k', name, { bucket }));
    await restartAll(how);
    await expectAllRemembered();
  },
);

it('a reused Idempotency-Key is detected in the archive', async () => {
  const { cluster, keys, writeAll, restartAll } = await start();
  await writeAll(names('a', 30));
  await restartAll();
  const other = keys().write(put('k', 'other', { bucket, idempotencyKey: 'a0' }));
  expect(await cluster.settle(errorOf(other))).toMatchObject({ code: 'idempotency-mismatch' });
});

it('each owner completes its archive, although each has missed writes, and one has lost its folder', async () => {
  const { cluster, owners, writeAll, restartAll, expectAllRemembered } = await start();
  for (const id of owners) {
    await cluster.crash(id);
    if (id === owners[1]) cluster.wipe(id);
    await cluster.pass(RECOVERY_MS);
    await writeAll(names(id, 30));
    await cluster.start([id]);
    await cluster.pass(2 * RECOVERY_MS);
  }
  await cluster.stop(owners[0]);
  await restartAll();
  await expectAllRemembered();
});

it('an owner that has just returned leaves retries to the others, with two of five nodes down', async () => {
  const { cluster, owners, writeAll, expectAllRemembered } = await start({ nodes: 5 });
  await cluster.stop(cluster.ids.find((id) => !owners.includes(id)) ?? '');
  await cluster.stop(owners[0]);
  await writeAll(names('a', 30));
  cluster.loses = (_from, _to, message) => requestMethod(message) === METHOD.fetchReceipts;
  await cluster.start([owners[0]]);
  await cluster.stop(owners[1]);
  await expectAllRemembered();
});

it.each([
  ['deleted', remove('k', { bucket })],
  ['expired', put('k', 'brief', { bucket, ttlMs: 1000 })],
])('receipts outlast their key, if it is %s', async (_, last) => {
  const { cluster, write, values, writeAll, restartAll, expectAllRemembered } = await start();
  await writeAll(names('a', 20));
  for (const name of names('unnamed', 20)) await write(put('k', name, { bucket }));
  await write(last);
  await cluster.pass(2000);
  for (const id of cluster.ids) cluster.wallAheadMs.set(id, RECEIPTS_MS - 30_000);
  await cluster.pass(5000);
  await restartAll();
  expect(await values()).toEqual([]);
  await expectAllRemembered();
});

it('receipts move with their key, even from its only owner', async () => {
  const { cluster, owners, writeAll, expectAllRemembered } = await start({ n: 1 });
  await writeAll(names('a', 40));
  const { api } = cluster.node(cluster.ids.find((id) => id !== owners[0]) ?? '');
  await cluster.settle(api.changes.stage({ kind: 'leave', id: nodeId(owners[0]) }, 5000));
  const { epoch } = await cluster.settle(api.changes.plan());
  await cluster.settle(api.changes.apply(epoch, 5000));
  await cluster.until(() => cluster.fatal.has(owners[0]), 'the owner to leave');
  await cluster.stop(owners[0]);
  await expectAllRemembered();
});

it('a hot key remembers thousands of concurrent writes', async () => {
  const { cluster, keys, values, restartAll } = await start();
  const send = async (round: number) => {
    const written = await cluster.settle(Promise.all(names(`${round} `, 60).map((name) => keys().write(keyed(name)))));
    return written.map((one) => one.written?.fencingToken);
  };
  const fences = [];
  for (let round = 0; round < 50; round++) fences.push(await send(round));
  const last = await values();
  await restartAll('crash');
  for (const round of [0, 17, 33, 49]) expect(await send(round)).toEqual(fences[round]);
  expect(await values()).toEqual(last);
});

it('a write that may be a retry is rejected if no owner had space for the receipts, but a first attempt is not', async () => {
  const { cluster, keys, write, values, writeAll, restartAll } = await start();
  await writeAll(['a00']);
  for (const id of cluster.ids) cluster.disk(id).isFull = true;
  await cluster.pass(2000);
  for (const name of names('gone', 30)) await write(remove('k', { bucket, idempotencyKey: name, ageMs: 0 }));
  for (const id of cluster.ids) cluster.disk(id).isFull = false;
  await restartAll();
  const error = await cluster.settle(errorOf(keys().write(keyed('a00'))));
  expect(error).toMatchObject({ code: 'not-ready', details: { outcome: 'not_applied' } });
  expect(await values()).toEqual([]);
  await write(keyed('first', { ageMs: 0 }));
});

it('the archive is emptied after ten minutes, and writes without an Idempotency-Key add nothing to it', async () => {
  const { cluster, write, writeAll, archived } = await start();
  for (const name of names('unnamed', 30)) await write(put('k', name, { bucket }));
  expect(archived('n1')).toEqual([]);
  await writeAll(names('a', 30));
  expect(archived('n1')).toHaveLength(2);
  for (const id of cluster.ids) cluster.wallAheadMs.set(id, RECEIPTS_MS + 60_000);
  await cluster.until(() => cluster.ids.every((id) => archived(id).length === 0), 'the receipts to go');
  await writeAll(['later']);
});
