/** Many earlier copies of puts appear late, after their retries (rule retries-stay-remembered). */

import { describe, expect, it } from 'vitest';
import { decodeContainer } from '../../../src/core/causality/container.ts';
import { marksIn, PAGE_MARKS } from '../../../src/core/idempotency/mark-pages.ts';
import { objectKey, partition } from '../../../src/core/ids.ts';
import { headWithReceipts } from '../../../src/core/versions/version.ts';
import type { WriteRequest } from '../../../src/replication/coordinator/api.ts';
import { backupOf, restoreFolders } from '../../support/backups.ts';
import { InProcessCluster } from '../../support/in-process-cluster.ts';
import { requestMethod } from '../../support/messages.ts';
import { METHOD } from '../../support/methods.ts';
import { errorOf, get, put, remove, valuesOf } from '../../support/requests.ts';

const COPYING: readonly unknown[] = [METHOD.sync, METHOD.unchanged, METHOD.missing, METHOD.compare, METHOD.replicate];
const times = (count: number) => Array.from({ length: count }, (_, i) => i);

/** Five nodes. `stalled`, `other` and `third` own the key, and `outsider` forwards to `stalled` first. */
async function start() {
  const cluster = new InProcessCluster({ nodes: 5, partitions: 1, zones: 5 });
  await cluster.start();
  await cluster.pass(1500);
  const [stalled = '', other = '', third = '', outsider = ''] = cluster.node('n1').api.ringOf('b', 'k').preferenceList;
  const write = (node: string, request: WriteRequest) =>
    cluster.settle(cluster.node(node).api.keys.write({ sloppy: false, ...request }));
  const keyed = (name: string, ageMs: number, more = {}) => put('k', name, { idempotencyKey: name, ageMs, ...more });
  /** From now on, no write reaches or leaves the stalled owner, except those that it coordinates. */
  const withholdWrites = () => {
    cluster.loses = (from, to, message) =>
      (from === stalled || to === stalled) && [...COPYING, METHOD.hint].includes(requestMethod(message));
  };
  const cutOff = () => {
    for (const id of cluster.ids) if (id !== stalled) cluster.cut(stalled, id);
  };
  const receiptsAt = (node: string) => {
    const stored = cluster.store(node).read(partition(0), objectKey('b', 'k')) ?? new Uint8Array();
    const heads = decodeContainer(stored).siblings.map(({ version }) => headWithReceipts(version));
    return heads.map((head) => [...head.receipts, ...marksIn(head)]);
  };
  return {
    ...{ cluster, stalled, other, third, outsider, write, keyed, withholdWrites, cutOff, receiptsAt },
    /** The stalled owner stores the first attempts, and another owner their retries. */
    async abandonAndRetry(callers: number) {
      withholdWrites();
      for (const i of times(callers)) await errorOf(write(stalled, keyed(`c${i}`, 0, { timeoutMs: 20 })));
      cutOff();
      // The stalled owner holds only the last attempt, so its retry must be the one that is easiest to forget.
      for (const i of times(callers).toReversed()) await write(other, keyed(`c${i}`, 500));
    },
    /** The stalled owner stores a forwarded put, and another owner the retry that the same node forwards. */
    async forwardAndRetry() {
      const { context } = await write(other, put('k', 'old', { w: 'all' }));
      withholdWrites();
      await errorOf(write(outsider, keyed('forwarded', 0, { context, timeoutMs: 20 })));
      expect(receiptsAt(stalled).flat()).toHaveLength(1);
      cutOff();
      await write(outsider, keyed('forwarded', 500, { context }));
    },
    async heal() {
      cluster.loses = () => false;
      for (const id of cluster.ids) if (id !== stalled) cluster.mend(stalled, id);
      await cluster.pass(6000);
    },
    read: async (r: 2 | 'all' = 'all', at = third) =>
      valuesOf(await cluster.settle(cluster.node(at).api.keys.get(get('k', { r })))),
  };
}

type Started = Awaited<ReturnType<typeof start>>;

describe.each([
  ['80 abandoned attempts', ({ abandonAndRetry }: Started) => abandonAndRetry(80)],
  ['a forwarded first attempt', ({ forwardAndRetry }: Started) => forwardAndRetry()],
])('%s', (_, leaveCopies) => {
  async function afterLaterWrites(last = remove('k')) {
    const started = await start();
    const { outsider, write, keyed } = started;
    await leaveCopies(started);
    for (const i of times(12)) await write(outsider, put('k', `plain ${i}`));
    for (const i of times(12)) await write(outsider, keyed(`keyed ${i}`, 0));
    await write(outsider, last);
    return started;
  }

  it.each([
    ['a delete', remove('k'), []],
    ['a put', put('k', 'last'), ['last']],
  ])('cannot undo %s', async (_, last, expected) => {
    const { heal, read } = await afterLaterWrites(last);
    await heal();
    expect(await read()).toEqual(expected);
  });

  it('cannot undo a delete after a restore', async () => {
    const { cluster, heal, read } = await afterLaterWrites();
    const backups = await Promise.all(cluster.ids.map((id) => backupOf(cluster, id)));
    for (const id of cluster.ids) await cluster.crash(id);
    await restoreFolders(cluster, backups);
    await Promise.all(cluster.ids.map((id) => cluster.launch(id)));
    await heal();
    expect(await read()).toEqual([]);
  });

  it('cannot undo a delete on full disks', async () => {
    const { cluster, heal, read } = await afterLaterWrites();
    for (const freeBytes of [8e6, 1e12]) {
      for (const id of cluster.ids) cluster.disk(id).freeBytes = freeBytes;
      await cluster.pass(2100);
      await heal();
    }
    expect(await read()).toEqual([]);
  });

  it('cannot undo a delete at an owner that returns while two nodes are down', async () => {
    const { cluster, stalled, third, outsider, heal, read } = await afterLaterWrites();
    for (const id of [stalled, third, outsider]) await cluster.crash(id);
    await cluster.launch(stalled);
    await heal();
    expect(await read(2, stalled)).toEqual([]);
  });
});

it('a write whose coordinator has missed the retries, and whose context names few of them, loses no mark', async () => {
  const { cluster, stalled, other, third, write, keyed, withholdWrites, heal, read } = await start();
  withholdWrites();
  let context: string | undefined;
  for (const i of times(40)) {
    ({ context } = await write(other, keyed(`c${i}`, 500, { context })));
    await write(other, put('neighbour', 'leaves a gap'));
  }
  await write(stalled, put('k', 'last', { context, w: 1 }));
  await heal();
  await cluster.crash(third);
  await write(other, keyed('c0', 0));
  expect(await read(2, other)).toEqual(['last']);
});

it('the mark of a retry goes once no copy can arrive', async () => {
  const { cluster, other, outsider, write, keyed, forwardAndRetry, heal, receiptsAt } = await start();
  const marks = () => receiptsAt(other).flatMap((all) => all.filter(({ isRetry }) => isRetry)).length;
  await forwardAndRetry();
  await heal();
  for (const i of times(12)) await write(outsider, keyed(`${i}`, 0, { w: 'all' }));
  expect(marks()).toBe(1);
  // The first put asks for the proof, and the second one finds it.
  for (const ms of [660_000, 6000]) {
    await cluster.pass(ms);
    await write(outsider, put('k', 'later', { w: 'all' }));
  }
  expect(marks()).toBe(0);
});

it('a key with 1,000 recent retries refuses one more, and later forgets the oldest although an owner stays away', async () => {
  const { cluster, other, outsider, write, keyed, cutOff, receiptsAt, read } = await start();
  const names = () => receiptsAt(other).flatMap((all) => all.map(({ idempotencyKey }) => idempotencyKey));
  cutOff();
  for (const i of times(1000)) await write(other, keyed(`c${i}`, 500));
  for (const node of [other, outsider])
    for (const request of [keyed('more', 500), remove('k', { idempotencyKey: 'more', ageMs: 500 })]) {
      const { code, message, details } = await errorOf(write(node, request));
      expect([code, details.outcome]).toEqual(['overloaded', 'not_applied']);
      expect(message).toContain('1000 retries in 10 minutes');
    }
  await write(other, keyed('first attempt', 0));
  await write(other, keyed('c0', 900));
  expect([await read(2), names().length]).toEqual([['first attempt'], 1001]);

  await cluster.pass(600_000);
  for (const i of times(3 * PAGE_MARKS)) await write(other, keyed(`more ${i}`, 500));
  await cluster.pass(60_000);
  expect(['c0', 'c64', 'more 0'].map((name) => names().includes(name))).toEqual([false, true, true]);
});

describe('pages of marks', () => {
  async function afterRetries(count: number) {
    const started = await start();
    for (const i of times(count)) await started.write(started.other, started.keyed(`c${i}`, 500, { w: 'all' }));
    await started.cluster.pass(1000);
    return started;
  }

  it('are not sent with later puts', async () => {
    const sentBytes = async (retries: number) => {
      const { cluster, other, write, keyed } = await afterRetries(retries);
      let bytes = 0;
      cluster.loses = (_from, _to, message) => {
        bytes += message.length;
        return false;
      };
      for (const i of times(20)) await write(other, keyed(`later ${i}`, 0, { w: 'all' }));
      return bytes;
    };
    const [few, many] = [await sentBytes(10), await sentBytes(10 + 10 * PAGE_MARKS)];
    expect(many).toBeLessThan(2 * few);
  });

  it('outlast a delete and its context, and then go by themselves', async () => {
    const { cluster, stalled, other, third, write, keyed, receiptsAt, read } = await afterRetries(3 * PAGE_MARKS);
    const { context } = await cluster.settle(cluster.node(other).api.keys.get(get('k', { r: 'all' })));
    await write(third, remove('k', { context, w: 'all' }));
    await write(stalled, keyed('c0', 0));
    expect(await read()).toEqual([]);
    expect(receiptsAt(stalled).flat()).toHaveLength(3 * PAGE_MARKS);
    await cluster.pass(660_000);
    expect(cluster.ids.flatMap((id) => cluster.store(id).scan(partition(0), undefined, 1))).toEqual([]);
  });

  it('reach an owner that has missed them with the next put', async () => {
    const { cluster, stalled, other, write, keyed, withholdWrites, receiptsAt } = await start();
    withholdWrites();
    for (const i of times(2 * PAGE_MARKS)) await write(other, keyed(`c${i}`, 500));
    cluster.loses = (_from, _to, message) =>
      requestMethod(message) !== METHOD.replicate && [...COPYING, METHOD.hint].includes(requestMethod(message));
    await write(other, put('k', 'later', { w: 'all' }));
    expect(
      new Set(
        receiptsAt(stalled)
          .flat()
          .map(({ idempotencyKey }) => idempotencyKey),
      ).size,
    ).toBe(2 * PAGE_MARKS);
  });
});
