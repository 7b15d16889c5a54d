import { describe, expect, it } from 'vitest';
import { partition } from '../../../src/core/ids.ts';
import { TIMEOUT_MS_MAX } from '../../../src/core/timeout.ts';
import type { WriteRequest } from '../../../src/replication/coordinator/api.ts';
import { InProcessCluster } from '../../support/in-process-cluster.ts';
import { requestMethod } from '../../support/messages.ts';
import { METHOD } from '../../support/methods.ts';
import { errorOf, get, put, remove, TOMBSTONES_GONE_MS, valuesOf } from '../../support/requests.ts';

const COPYING: readonly unknown[] = [METHOD.sync, METHOD.unchanged, METHOD.missing, METHOD.compare, METHOD.replicate];

async function start() {
  const cluster = new InProcessCluster({ nodes: 3, partitions: 1 });
  await cluster.start();
  await cluster.pass(1500);
  const write = (node: string, request: WriteRequest) => cluster.settle(cluster.node(node).api.keys.write(request));
  const readAt = (node: string, r: 1 | 2 | 'all' = 2) =>
    cluster.settle(cluster.node(node).api.keys.get(get('k', { r })));
  /** Writes no longer travel on these links. Reads do. */
  const withhold = (isHeld: (from: string, to: string) => boolean) => {
    cluster.loses = (from, to, message) => isHeld(from, to) && COPYING.includes(requestMethod(message));
  };
  return {
    ...{ cluster, write, readAt, withhold },
    records: () => cluster.ids.map((id) => cluster.store(id).scan(partition(0), undefined, 10).length),
    /** n1 reads a majority and stores `late`, which reaches no other node. Nor does any write reach n1. */
    async storeLate() {
      withhold((from, to) => from === 'n1' || to === 'n1');
      expect((await errorOf(write('n1', put('k', 'late', { timeoutMs: 50 })))).details.outcome).toBe('unknown');
      await cluster.pass(10);
    },
    /** What every owner shows once all have exchanged everything. */
    async settled() {
      cluster.loses = () => false;
      await cluster.pass(6000);
      const shown = [];
      for (const id of cluster.ids) shown.push(valuesOf(await readAt(id, 1)));
      return shown;
    },
  };
}

type Started = Awaited<ReturnType<typeof start>>;

/** Each writes a value that outranks `late` at n2 and n3, and ends it. The results are what is left. */
const ENDINGS: Record<string, (started: Started) => Promise<readonly string[]>> = {
  'a delete': async ({ write }) => {
    await write('n2', put('k', 'winner'));
    await write('n2', remove('k'));
    return [];
  },
  'a delete with a context': async ({ write }) => {
    await write('n2', remove('k', { context: (await write('n2', put('k', 'winner'))).context }));
    return [];
  },
  'puts and a delete with contexts': async ({ write }) => {
    let { context } = await write('n2', put('k', 'winner'));
    for (const node of ['n3', 'n2']) ({ context } = await write(node, put('k', node, { context })));
    await write('n3', remove('k', { context }));
    return [];
  },
  'a put with a context': async ({ write }) => {
    await write('n2', put('k', 'heir', { context: (await write('n2', put('k', 'winner'))).context }));
    return ['heir'];
  },
  'its expiry': async ({ cluster, write }) => {
    await write('n2', put('k', 'winner', { ttlMs: 1000 }));
    await cluster.pass(10_000);
    return [];
  },
};

describe('a put that arrives after its winner has gone (deletes-are-ranked)', () => {
  it.each(Object.entries(ENDINGS))('by %s is never shown', async (_, end) => {
    const started = await start();
    await started.storeLate();
    const left = await end(started);
    started.withhold((_from, to) => to === 'n1');
    await started.cluster.pass(3000);
    for (const node of ['n2', 'n3']) expect(valuesOf(await started.readAt(node, 1))).toEqual(left);
    expect(await started.settled()).toEqual([left, left, left]);
  });

  it.each(Object.entries(ENDINGS))('by %s is not shown after a long outage either', async (_, end) => {
    const started = await start();
    await started.storeLate();
    await started.cluster.crash('n1');
    const left = await end(started);
    await started.cluster.pass(2 * TOMBSTONES_GONE_MS);
    await started.cluster.start(['n1']);
    expect(await started.settled()).toEqual([left, left, left]);
  });

  it.each([10, 2000])('stays hidden if the owner that deletes a winner of %i bytes has never had it', async (bytes) => {
    const { cluster, write, readAt, withhold, storeLate, settled } = await start();
    await storeLate();
    const { context } = await write('n2', put('k', 'w'.repeat(bytes)));
    await write('n1', remove('k', { context, w: 1 }));
    const sync = (method: unknown) => method !== METHOD.replicate && COPYING.includes(method);
    cluster.loses = (_from, _to, message) => sync(requestMethod(message));
    expect(valuesOf(await readAt('n1'))).toEqual([]);
    withhold((_from, to) => to === 'n1');
    await cluster.pass(3000);
    expect(await settled()).toEqual([[], [], []]);
  });

  it('stays hidden if a delete with w=1, which keeps no rank, reaches the owners of the winner first', async () => {
    const { cluster, write, readAt, withhold, storeLate, settled } = await start();
    await storeLate();
    const { context } = await write('n2', put('k', 'winner'));
    await write('n2', remove('k', { context, w: 1 }));
    await cluster.pass(3000);
    withhold((_from, to) => to === 'n1');
    await cluster.pass(3000);
    for (const node of ['n2', 'n3']) expect(valuesOf(await readAt(node, 1))).toEqual([]);
    expect(await settled()).toEqual([[], [], []]);
  });
});

it('a put that follows a delete stays, although the clock of the delete was ahead', async () => {
  const { cluster, write, settled } = await start();
  cluster.wallAheadMs.set('n2', 900);
  await write('n2', remove('k'));
  await write('n1', put('k', 'next'));
  expect(await settled()).toEqual([['next'], ['next'], ['next']]);
});

it('a put that follows a delete with w=1 stays, although it has missed that delete and its clock', async () => {
  const { cluster, write, withhold, settled } = await start();
  cluster.wallAheadMs.set('n1', 400);
  withhold((from) => from === 'n1');
  await write('n1', remove('k', { w: 1 }));
  for (const id of ['n2', 'n3']) cluster.cut('n1', id);
  await write('n2', put('k', 'next'));
  for (const id of ['n2', 'n3']) cluster.mend('n1', id);
  expect(await settled()).toEqual([['next'], ['next'], ['next']]);
});

it('so does one that follows a put and its delete, both with w=1', async () => {
  const { cluster, write, settled } = await start();
  cluster.wallAheadMs.set('n1', 400);
  let hasRead = false;
  cluster.loses = (from, _to, message) => {
    if (from !== 'n1') return false;
    hasRead ||= requestMethod(message) === METHOD.replicate;
    return hasRead || requestMethod(message) !== METHOD.summary;
  };
  const { context } = await write('n1', put('k', 'first', { w: 1 }));
  await write('n1', remove('k', { context, w: 1 }));
  const [tombstones] = cluster.store('n1').scan(partition(0), undefined, 1);
  await write('n2', put('k', 'next'));
  expect([tombstones, await settled()]).toEqual([undefined, [['next'], ['next'], ['next']]]);
});

it('a delete hides no concurrent put that has a context', async () => {
  const { write, readAt, withhold, settled } = await start();
  const { context } = await readAt('n1');
  withhold((from, to) => from === 'n1' || to === 'n1');
  await write('n1', put('k', 'concurrent', { context, w: 1 }));
  await write('n2', remove('k'));
  expect(await settled()).toEqual([['concurrent'], ['concurrent'], ['concurrent']]);
});

describe('a tombstone', () => {
  it.each(Object.entries(ENDINGS).filter(([name]) => name !== 'a put with a context'))(
    'of %s goes by itself, but not while a put may still begin',
    async (_, end) => {
      const started = await start();
      await end(started);
      await started.cluster.pass(TIMEOUT_MS_MAX - 11_000);
      expect(started.records()).toEqual([1, 1, 1]);
      await started.cluster.pass(30_000);
      expect(started.records()).toEqual([0, 0, 0]);
    },
  );

  it('waits for a node that is down', async () => {
    const { cluster, write, records } = await start();
    await cluster.stop('n1');
    await write('n2', remove('k'));
    await cluster.pass(2 * TOMBSTONES_GONE_MS);
    await cluster.start(['n1']);
    expect(records().slice(1)).toEqual([1, 1]);
    await cluster.pass(2 * TOMBSTONES_GONE_MS);
    expect(records()).toEqual([0, 0, 0]);
  });

  it('does not keep its bucket from becoming linearizable', async () => {
    const { cluster, write, readAt, records } = await start();
    for (const key of ['k', 'other']) {
      await write('n1', put(key, 'by mistake'));
      await write('n1', remove(key, { w: 'all' }));
    }
    await cluster.settle(cluster.node('n1').api.putBucket('b', { conflict: 'refuse' }, 2000));
    expect(valuesOf(await readAt('n2'))).toEqual([]);
    await write('n2', put('k', 'first', { condition: { kind: 'absent' } }));
    await cluster.pass(TOMBSTONES_GONE_MS);
    expect([valuesOf(await readAt('n3')), records()]).toEqual([['first'], [1, 1, 1]]);
  });
});
