/** Puts at a node that does not own their key, in a bucket that keeps siblings (rule forward-once). */
import { describe, expect, it } from 'vitest';
import { decodeContainer } from '../../../src/core/causality/container.ts';
import { objectKey, partition } from '../../../src/core/ids.ts';
import { GENERATED_PREFIX } from '../../../src/core/versions/receipt.ts';
import { headWithReceipts } from '../../../src/core/versions/version.ts';
import type { WriteRequest } from '../../../src/replication/coordinator/api.ts';
import { InProcessCluster } from '../../support/in-process-cluster.ts';
import { requestMethod } from '../../support/messages.ts';
import { METHOD } from '../../support/methods.ts';
import { errorOf, get, put, remove, valuesOf } from '../../support/requests.ts';

/** Five nodes. `outsider` forwards a put with a context to `first`. */
async function start() {
  const cluster = new InProcessCluster({ nodes: 5, partitions: 1, zones: 5 });
  await cluster.start();
  await cluster.pass(1500);
  const [first = '', second = '', third = '', outsider = ''] = cluster.node('n1').api.ringOf('b', 'k').preferenceList;
  const begin = (request: WriteRequest, node = outsider) => cluster.node(node).api.keys.write(request);
  const write = (request: WriteRequest, node = outsider) => cluster.settle(begin(request, node));
  const { context } = await write(put('k', 'old', { w: 'all' }));
  const forwards: string[] = [];
  const loseIf = (loses: typeof cluster.loses): void => {
    cluster.loses = (from, to, message) => {
      if (requestMethod(message) === METHOD.store) forwards.push(to);
      return loses(from, to, message);
    };
  };
  loseIf(() => false);
  return {
    ...{ cluster, first, second, third, outsider, context, forwards, begin, write, loseIf },
    read: async () => valuesOf(await cluster.settle(cluster.node(outsider).api.keys.get(get('k', { r: 'all' })))),
    receiptCount() {
      const { siblings } = decodeContainer(cluster.store(first).read(partition(0), objectKey('b', 'k')) ?? Buffer.of());
      return siblings.flatMap(({ version }) => headWithReceipts(version).receipts).length;
    },
  };
}

it('a put that was acknowledged stays deleted, although its owner was slow and the next one is cut off', async () => {
  const { cluster, first, second, outsider, context, begin, write, loseIf, read } = await start();
  loseIf((from, to) => from === second || (to === second && from !== outsider));
  cluster.pause(first);
  const slow = begin(put('k', 'slow', { context }));
  await cluster.pass(30);
  cluster.resume(first);
  await cluster.settle(slow);
  for (let i = 0; i < 10; i++) await write(put('k', `${i}`));
  await write(remove('k'));
  loseIf(() => false);
  await cluster.pass(6000);
  expect(await read()).toEqual([]);
});

it('a put leaves no receipt', async () => {
  const { write, receiptCount } = await start();
  await write(put('k', 'v', { w: 'all' }));
  expect(receiptCount()).toBe(0);
});

it('a put waits through a pause of its own node, which makes no owner suspect', async () => {
  const { cluster, first, outsider, context, begin, read } = await start();
  cluster.pause(first);
  const waiting = begin(put('k', 'v', { context, timeoutMs: 10_000 }));
  await cluster.pass(10);
  cluster.pause(outsider);
  await cluster.pass(3000);
  cluster.resume(outsider);
  await cluster.pass(200);
  cluster.resume(first);
  await cluster.settle(waiting);
  expect(await read()).toEqual(['v']);
});

describe('if the first owner has just frozen', () => {
  it('a put with a context goes to no other one, and ends once that owner is suspected', async () => {
    const { cluster, first, context, forwards, write } = await start();
    cluster.pause(first);
    expect(await errorOf(write(put('k', 'v', { context, timeoutMs: 10_000 })))).toMatchObject({
      code: 'quorum-not-met',
      details: { outcome: 'unknown', failed: [{ node: first, code: 'unreachable', reason: 'suspect' }], pending: [] },
    });
    expect(forwards).toEqual([first]);
  });

  it.each(['a put without a context', 'a retry with a context'])('%s goes to another one', async (kind) => {
    const { cluster, first, second, context, forwards, write } = await start();
    cluster.pause(first);
    await write(put('k', 'v', kind.includes('retry') ? { context, idempotencyKey: 'a', ageMs: 500 } : {}));
    expect(forwards).toEqual([second]);
  });
});

it('the receipts of puts that release 0.13.0 has named stay until they are spent', async () => {
  const { cluster, first, write, receiptCount } = await start();
  const overwrite = () => write(put('k', 'v', { w: 'all' }), first);
  for (const name of 'abc') await write(put('k', name, { idempotencyKey: `${GENERATED_PREFIX}2 ${name}` }), first);
  await overwrite();
  expect(receiptCount()).toBe(3);
  // The first put asks for the proof, and the second one finds it.
  for (const ms of [660_000, 6000]) {
    await cluster.pass(ms);
    await overwrite();
  }
  expect(receiptCount()).toBe(0);
});
