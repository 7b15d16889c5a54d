import { describe, expect, it } from 'vitest';
import { HEDGE_MS_MAX } from '../../../src/core/hedging/hedge-delay.ts';
import { nodeId } from '../../../src/core/ids.ts';
import type { WriteRequest } from '../../../src/replication/coordinator/api.ts';
import { COMMANDS_ON_KEYS } from '../../../src/server/redis/commands/single-key.ts';
import { updateOf } from '../../../src/server/redis/keys/update.ts';
import { decodeReplies } from '../../../src/server/redis/keys/update-replies.ts';
import { encodeReply } from '../../../src/server/redis/protocol/reply.ts';
import { InProcessCluster } from '../../support/in-process-cluster.ts';
import { isReply, requestMethod, withoutDeadline } from '../../support/messages.ts';
import { METHOD } from '../../support/methods.ts';
import { errorOf, get, put, remove, valuesOf } from '../../support/requests.ts';

const inNames = { bucket: 'names' };
const create = (value: string) => put('k', value, { ...inNames, condition: { kind: 'absent' } });
const PAXOS: readonly (number | undefined)[] = [METHOD.agree, METHOD.promise, METHOD.accept];

/** A cluster with a linearizable bucket, and the owners of its key `k` in order. */
async function started(nodes = 3) {
  const cluster = new InProcessCluster({ nodes, partitions: 2 });
  await cluster.start();
  const api = (node: string) => cluster.node(node).api;
  await cluster.settle(api('n1').putBucket('names', { conflict: 'refuse' }, 2000));
  await cluster.pass(50);
  const [first = '', second = '', third = ''] = api('n1').ringOf('names', 'k').owners;
  const write = (request: WriteRequest) => cluster.settle(api(third).keys.write(request));
  const values = async () => valuesOf(await cluster.settle(api(third).keys.get(get('k', inNames))));

  /**
   * The first owner hears nothing of the key until the returned function is called. Then it gets the first write that
   * was forwarded to it, as if its clock had stood still meanwhile.
   */
  function suspendFirst(): () => Promise<void> {
    let held: Uint8Array | undefined;
    cluster.loses = (_from, to, message) => {
      if (to === first && requestMethod(message) === METHOD.agree) held ??= withoutDeadline(message);
      return to === first && PAXOS.includes(requestMethod(message));
    };
    return async () => {
      cluster.loses = () => false;
      if (held === undefined) throw new Error('no write was forwarded');
      cluster.send(third, first, held);
      await cluster.pass(200);
    };
  }
  return { cluster, api, first, second, third, write, values, suspendFirst };
}

describe('a write that reaches its first owner late, by a clock that has stood still', () => {
  it('is not applied again after more writes than a version has receipts', async () => {
    const { write, values, suspendFirst } = await started();
    const resume = suspendFirst();
    await write(put('k', 'late', inNames));
    for (let i = 0; i < 12; i++) await write(put('k', `later ${i}`, inNames));
    await resume();
    expect(await values()).toEqual(['later 11']);
  });

  it('is not applied after its client was told that its condition does not hold', async () => {
    const { cluster, write, values, suspendFirst } = await started();
    const { written } = await write(create('first'));
    const resume = suspendFirst();
    expect(await errorOf(write(create('late')))).toMatchObject({
      code: 'precondition-failed',
      current: { dot: written?.dot, fencingToken: written?.fencingToken },
    });
    await write(remove('k', inNames));
    await cluster.pass(10);
    await resume();
    expect(await values()).toEqual([]);
  });
});

describe('while the first owner of a key is frozen', () => {
  it('the first writes wait for a hedge, and later ones go to the second owner', async () => {
    const { cluster, first, write, values } = await started();
    await write(put('k', 'before', inNames));
    cluster.pause(first);
    const receivers: string[] = [];
    cluster.loses = (_from, to, message) => {
      if (requestMethod(message) === METHOD.agree) receivers.push(to === first ? 'first' : 'second');
      return false;
    };
    for (let i = 0; i < 20; i++) await write(put('k', `v${i}`, { ...inNames, timeoutMs: 4 * HEDGE_MS_MAX }));
    expect(receivers.join(' ')).toMatch(/^(first second ){1,15}second( second)+$/);
    cluster.resume(first);
    await cluster.pass(100);
    expect(await values()).toEqual(['v19']);
  });

  it.each(['read', 'write'])('the owner that gets the hedge of a %s does not wait for it again', async (kind) => {
    const { cluster, api, first, second, third, write } = await started(4);
    const outsider = ['n1', 'n2', 'n3', 'n4'].find((node) => ![first, second, third].includes(node)) ?? '';
    await write(put('k', 'v', inNames));
    await cluster.pass(10);
    cluster.pause(first);
    const asked: string[] = [];
    cluster.loses = (_from, to, message) => requestMethod(message) === METHOD.promise && asked.push(to) < 0;
    const { keys } = api(outsider);
    if (kind === 'read') await cluster.settle(keys.get(get('k', inNames)));
    else await cluster.settle(keys.write(put('k', 'w', inNames)));
    expect(asked).toEqual([third]);
  });

  it('a read gets a ballot if the other two have different versions', async () => {
    const { cluster, api, first, second, third, write } = await started();
    await write(put('k', 'old', inNames));
    cluster.loses = (_from, to, message) => to === third && requestMethod(message) === METHOD.accept;
    await write(put('k', 'new', inNames));
    cluster.pause(first);
    cluster.loses = () => false;
    const read = api(second).keys.get(get('k', { ...inNames, timeoutMs: 8 * HEDGE_MS_MAX }));
    expect(valuesOf(await cluster.settle(read))).toEqual(['new']);
  });
});

it('a request that needs all owners does not hold up the others for its key', async () => {
  const { cluster, api, first, second, third, write } = await started();
  await write(put('k', 'before', inNames));
  cluster.pause(third);
  const blocked = errorOf(api(first).keys.write(put('k', 'all', { ...inNames, w: 'all', timeoutMs: 2000 })));
  await cluster.pass(2 * HEDGE_MS_MAX);
  await cluster.settle(api(second).keys.write(put('k', 'quorum', { ...inNames, timeoutMs: 8 * HEDGE_MS_MAX })));
  expect((await cluster.settle(blocked)).details.outcome).toBe('unknown');
});

it.each([0, 1])('of two slow owners, the less slow one is asked for its promise (owner %i)', async (place) => {
  const { cluster, first, second, third } = await started();
  const [sick = '', delayed = ''] = place === 0 ? [second, third] : [third, second];
  const { api, membership } = cluster.node(first);
  membership.detector.peerLateness.returned(nodeId(sick), cluster.clock.monotonicMs());
  membership.detector.peerLateness.overtaken(nodeId(delayed), cluster.clock.monotonicMs());
  const asked: string[] = [];
  cluster.loses = (_from, to, message) => requestMethod(message) === METHOD.promise && asked.push(to) < 0;
  await cluster.settle(api.keys.write(put('k', 'v', inNames)));
  expect(asked).toEqual([delayed]);
});

it('a Redis command keeps its long reply if a hedge finds it applied', async () => {
  const { cluster, api, first, third, write } = await started();
  await write(put('k', 'before', inNames));
  const held: Uint8Array[] = [];
  cluster.loses = (from, to, message) =>
    from === first && to === third && isReply(message) && held.push(Uint8Array.from(message)) > 0;
  const command = COMMANDS_ON_KEYS.get('GETSET');
  if (command === undefined) throw new Error('there is no GETSET');
  const change = updateOf([{ name: 'GETSET', command, args: ['after'] }], { version: 2, seed: 0 }, 1024);
  const swapped = api(third).keys.write(put('k', '', { ...inNames, change }));
  await cluster.pass(4 * HEDGE_MS_MAX);
  cluster.loses = () => false;
  for (const message of held) cluster.send(first, third, message);
  const { reply = new Uint8Array(0) } = (await cluster.settle(swapped)).updated ?? {};
  expect(decodeReplies(reply).map((one) => encodeReply(one, 2))).toEqual(['$6\r\nbefore\r\n']);
});

it('a repeated delete of a key that had no value leaves a later value alone', async () => {
  const { write, values } = await started();
  const deletion = remove('k', { ...inNames, idempotencyKey: 'a' });
  await write(deletion);
  await write(put('k', 'later', inNames));
  await write(deletion);
  expect(await values()).toEqual(['later']);
});
