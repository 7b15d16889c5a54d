import { describe, expect, it } from 'vitest';
import { decodeContainer } from '../../../src/core/causality/container.ts';
import { objectKey, partition } from '../../../src/core/ids.ts';
import { headWithReceipts } from '../../../src/core/versions/version.ts';
import type { WriteRequest } from '../../../src/replication/coordinator/api.ts';
import { InProcessCluster } from '../../support/in-process-cluster.ts';
import { requestMethod } from '../../support/messages.ts';
import { METHOD } from '../../support/methods.ts';
import { get, put, remove, valuesOf } from '../../support/requests.ts';

async function start(nodes = 4) {
  const cluster = new InProcessCluster({ partitions: 1, nodes, zones: 1 });
  await cluster.start();
  await cluster.pass(1500);
  const api = (node: string) => cluster.node(node).api;
  const owners = api('n1').ringOf('b', 'k').owners as readonly string[] as [string, string, string];
  const stranger = cluster.ids.find((id) => !owners.includes(id)) ?? '';
  const write = (node: string, request: WriteRequest) => cluster.settle(api(node).keys.write(request));
  await write(stranger, put('other', 'v', { timeoutMs: 60_000, w: 'all' }));
  return {
    cluster,
    owners,
    stranger,
    write,
    read: (node: string, r: 1 | 'all') => cluster.settle(api(node).keys.get(get('k', { r }))),
    /** Each owner overwrites another key with a receipt meanwhile, which keeps syncs and proofs going. */
    async passBusy(ms: number) {
      for (let left = ms; left > 0; left -= 2000) {
        for (const owner of owners) await write(owner, put('other', 'v', { w: 1, sloppy: false }));
        await cluster.pass(2000);
      }
    },
    /** By owner, the number of receipts in each sibling. */
    receipts: () =>
      owners.map((id) => {
        const stored = cluster.store(id).read(partition(0), objectKey('b', 'k')) ?? new Uint8Array(0);
        return decodeContainer(stored).siblings.map(({ version }) => headWithReceipts(version).receipts.length);
      }),
  };
}

describe('a key that forwarded puts occasionally overwrite', () => {
  it.each([
    { when: 'on nine nodes', nodes: 9, left: 1 },
    { when: 'if they have contexts', hasContext: true, left: 1 },
    { when: 'if they have an Idempotency-Key', isKeyed: true, left: 4 },
    { when: 'if they have a long timeout', timeoutMs: 6000, left: 4 },
  ])('keeps $left of 4 receipts $when', async ({ nodes, hasContext, isKeyed, timeoutMs = 2000, left }) => {
    const { cluster, stranger, write, passBusy, receipts } = await start(nodes);
    let context: string | undefined;
    for (let i = 0; i < 4; i++) {
      if (i > 1) await passBusy(30_000);
      const written = await write(
        stranger,
        put('k', 'v', { context, timeoutMs, idempotencyKey: isKeyed ? `${i}` : undefined }),
      );
      if (hasContext) context = written.context;
    }
    await cluster.pass(100);
    expect(receipts()).toEqual([[left], [left], [left]]);
  });
});

describe('a delete long after a hedged put removes the copy that its client has not read (drop-on-proof)', () => {
  it.each([
    { reader: 0, isSynced: true },
    { reader: 1, isSynced: true },
    { reader: 1, isSynced: false },
  ] as const)('%o', async ({ reader, isSynced }) => {
    const { cluster, owners, stranger, write, read, passBusy } = await start();
    const lost: readonly unknown[] = [METHOD.replicate, METHOD.sync];
    cluster.loses = (from, to, message) =>
      (from === owners[0] || to === owners[0]) && lost.includes(requestMethod(message));
    await write(stranger, put('k', 'hedged', { sloppy: false }));
    expect(valuesOf(await read(owners[0], 1))).toEqual(['hedged']);
    const { context } = await read(owners[reader], 1);
    if (isSynced) cluster.loses = () => false;
    await passBusy(30_000);
    await write(owners[1], remove('k', { context, sloppy: false }));
    cluster.loses = () => false;
    await cluster.pass(6000);
    expect(valuesOf(await read(owners[2], 'all'))).toEqual([]);
  });
});
