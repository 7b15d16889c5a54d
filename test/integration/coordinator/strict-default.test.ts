/** What requests without parameters get from a cluster without settings, while its network is cut. */

import { describe, expect, it } from 'vitest';
import type { WriteRequest } from '../../../src/replication/coordinator/api.ts';
import { InProcessCluster } from '../../support/in-process-cluster.ts';
import { errorOf, get, incrementBy, put, remove, valuesOf } from '../../support/requests.ts';

const KEYS = Array.from({ length: 30 }, (_, i) => `k${i}`);
const NOTICED_MS = 4000;

async function started(nodes: number) {
  const cluster = new InProcessCluster({ nodes, partitions: 16 });
  await cluster.start();
  const api = (node: string) => cluster.node(node).api;
  const linksOf = (side: readonly string[]) =>
    side.flatMap((one) => cluster.ids.filter((id) => !side.includes(id)).map((other) => [one, other] as const));
  return {
    cluster,
    api,
    write: (node: string, request: WriteRequest) => cluster.settle(api(node).keys.write(request)),
    read: async (node: string, key: string) => valuesOf(await cluster.settle(api(node).keys.get(get(key)))),
    hintCount: () => cluster.ids.reduce((sum, id) => sum + cluster.node(id).hints.count, 0),
    /** Returns what mends the cut. */
    async cutOff(side: readonly string[]): Promise<() => void> {
      for (const link of linksOf(side)) cluster.cut(...link);
      await cluster.pass(NOTICED_MS);
      return () => {
        for (const link of linksOf(side)) cluster.mend(...link);
      };
    },
  };
}

describe('five nodes that are split into two and three', () => {
  const SMALL = ['n1', 'n2'];

  it.each([
    { change: 'put', request: (key: string) => put(key, 'new'), left: ['new'] },
    { change: 'delete', request: (key: string) => remove(key), left: [] },
  ])('serve a $change and its read only on the side with most owners, and hand it off later', async (row) => {
    const { cluster, api, write, read, hintCount, cutOff } = await started(5);
    for (const key of KEYS) await write('n1', put(key, 'old', { w: 'all' }));
    const mend = await cutOff(SMALL);

    const serving = new Set<string>();
    for (const key of KEYS) {
      const ownersInSmall = api('n1')
        .ringOf('b', key)
        .owners.filter((id) => SMALL.includes(id));
      const [most, few] = ownersInSmall.length === 2 ? ['n1', 'n5'] : ['n5', 'n1'];
      serving.add(most);
      expect((await write(most, row.request(key))).quorum.fallbacks).toBe(0);
      expect(await read(most, key)).toEqual(row.left);
      for (const request of [put(key, 'refused'), remove(key)])
        expect((await errorOf(write(few, request))).details.outcome).toBe('not_applied');
      expect((await errorOf(read(few, key))).code).toBe('quorum-impossible');
    }
    expect(serving.size).toBe(2);
    expect(hintCount()).toBeGreaterThan(0);

    mend();
    await cluster.until(() => hintCount() === 0, 'the hints to be delivered');
    for (const key of KEYS)
      for (const owner of api('n1').ringOf('b', key).owners) {
        const own = await cluster.settle(api(owner).keys.get(get(key, { r: 1 })));
        expect(valuesOf(own), `${key} at ${owner}`).toEqual(row.left);
      }
  });
});

it('a listing at a node that is cut off is incomplete, unless it asks for one owner', async () => {
  const { cluster, api, write, cutOff } = await started(3);
  await write('n1', put('deleted', 'v', { w: 'all' }));
  await cutOff(['n1']);
  await write('n2', remove('deleted'));
  await write('n2', put('new', 'v'));
  const list = async (node: string, more: { readonly r?: 1 } = {}) => {
    const request = { bucket: 'b', limit: 10, values: false, timeoutMs: 2000, ...more };
    const { entries, isComplete } = await cluster.settle(api(node).keys.list(request));
    return { keys: entries.map(({ key }) => key), isComplete };
  };
  expect(await list('n1')).toEqual({ keys: ['deleted'], isComplete: false });
  expect(await list('n1', { r: 1 })).toEqual({ keys: ['deleted'], isComplete: true });
  expect(await list('n2')).toEqual({ keys: ['new'], isComplete: true });
});

describe('the error of a missed quorum', () => {
  it.each(['siblings', 'refuse'] as const)(
    'has the owners, their codes and the kind of bucket: %s',
    async (conflict) => {
      const { cluster, api, write, read, cutOff } = await started(5);
      await cluster.settle(api('n1').putBucket('b', { conflict }, 5000));
      await write('n1', put('k', 'v'));
      const { owners } = api('n1').ringOf('b', 'k');
      const [alone = '', ...others] = owners;
      await cutOff([alone]);
      for (const request of [() => read(alone, 'k'), () => write(alone, put('k', 'w'))]) {
        const { details } = await errorOf(request());
        expect(details).toMatchObject({ owners, linearizable: conflict === 'refuse' });
        const failed = details.failed?.map(({ node, code }) => `${node} ${code}`);
        expect(failed?.sort()).toEqual(others.map((node) => `${node} unreachable`).sort());
      }
    },
  );

  it('calls a peer `not-ready` that has not reached the voters since its start', async () => {
    const { cluster, api, write } = await started(5);
    const [starting = '', ...others] = api('n1').ringOf('b', 'k').owners;
    const [outsider = '', last = ''] = cluster.ids.filter((id) => id !== starting && !others.includes(id));
    for (const id of [starting, ...others, last]) await cluster.crash(id);
    await cluster.launch(starting);
    await cluster.pass(NOTICED_MS);
    const { details } = await errorOf(write(outsider, put('k', 'v', { w: 1 })));
    expect(details.failed).toContainEqual(expect.objectContaining({ node: starting, code: 'not-ready' }));
  });

  it('calls a peer `declined` that was to coordinate the write, and reaches too few owners itself', async () => {
    const { cluster, api, write } = await started(4);
    const { owners } = api('n1').ringOf('b', 'k');
    const outsider = cluster.ids.find((id) => !owners.includes(id)) ?? '';
    // The coordinator of a retry looks for its receipt at a majority.
    const increment = put('k', '', { change: incrementBy(1), idempotencyKey: 'a' });
    for (const [i, one] of owners.entries()) for (const other of owners.slice(i + 1)) cluster.cut(one, other);
    await cluster.pass(NOTICED_MS);
    const { details } = await errorOf(write(outsider, increment));
    expect(details).toMatchObject({ owners, linearizable: false, outcome: 'not_applied' });
    expect(details.failed?.map(({ code }) => code)).toEqual(['declined', 'declined', 'declined']);
  });
});
