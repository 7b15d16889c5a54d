/** Many callers, each of which waits for its response. Every message takes 1 ms of virtual time. */
import { afterEach, beforeEach, expect, it } from 'vitest';
import { sum } from '../../../src/core/lists.ts';
import type { TransactionItem } from '../../../src/replication/coordinator/api.ts';
import { randomOf } from '../../support/in-process-cluster.ts';
import { get, incrementBy, put } from '../../support/requests.ts';
import { add, TransactionCluster } from '../../support/transactions.ts';

let cluster: TransactionCluster;

beforeEach(async () => {
  cluster = await TransactionCluster.started();
});

afterEach(() => expect([...cluster.fatal.values()]).toEqual([]));

interface Caller {
  done: number;
  failed: number;
  longestMs: number;
}

async function keepCalling(forMs: number, call: () => Promise<unknown>): Promise<Caller> {
  const caller = { done: 0, failed: 0, longestMs: 0 };
  for (const endMs = cluster.nowMs + forMs; cluster.nowMs < endMs; ) {
    const startedMs = cluster.nowMs;
    const isDone = await call().then(Boolean, () => false);
    if (!isDone) caller.failed++;
    else if (cluster.nowMs <= endMs) caller.done++;
    caller.longestMs = Math.max(caller.longestMs, cluster.nowMs - startedMs);
  }
  return caller;
}

function callers(count: number, forMs: number, itemsOf: (caller: number) => readonly TransactionItem[]) {
  const call = (caller: number) => () => cluster.begin(`n${1 + (caller % 3)}`, itemsOf(caller));
  return Promise.all(Array.from({ length: count }, (_, caller) => keepCalling(forMs, call(caller))));
}

const total = (all: readonly Caller[], field: 'done' | 'failed'): number => sum(all.map((one) => one[field]));
const counted = (field: 'attempts' | 'aborted'): number =>
  sum(cluster.ids.map((id) => cluster.node(id).transactions[field]));

function randomTransfers(accounts: number): () => readonly TransactionItem[] {
  const { next } = randomOf('transfers');
  return () => {
    const from = Math.floor(accounts * next());
    const to = (from + 1 + Math.floor((accounts - 1) * next())) % accounts;
    return [add(`left/${from}`, -1), add(`left/${to}`, 1)];
  };
}

it.each(['ledger', 'right'])(
  '64 callers queue for one account beside their own in %s, and take turns',
  async (bucket) => {
    const itemsOf = (caller: number) => [add('left/busy', 1), add(`${bucket}/${caller}`, -1)];
    const alone = await cluster.settle(callers(1, 2000, itemsOf));
    const all = await cluster.settle(callers(64, 2000, itemsOf));
    const turns = all.map(({ done }) => done);
    expect([total(all, 'failed'), counted('aborted')]).toEqual([0, 0]);
    expect(total(all, 'done')).toBeGreaterThan(total(alone, 'done') / 2);
    expect(Math.max(...turns) - Math.min(...turns)).toBeLessThanOrEqual(1);
    expect(await cluster.texts('n1', 'left/busy')).toEqual([String(counted('attempts'))]);
  },
);

it('single requests pass between the transactions on a busy key', async () => {
  const transactions = callers(32, 1000, (caller) => [add('left/busy', 1), add(`right/${caller}`, -1)]);
  const singles = await cluster.settle(
    Promise.all([
      keepCalling(1000, () => cluster.keys('n2').get(get('busy', { bucket: 'left' }))),
      keepCalling(1000, () => cluster.keys('n3').write(put('busy', '', { bucket: 'left', change: incrementBy(1) }))),
    ]),
  );
  expect(total(await cluster.settle(transactions), 'failed') + total(singles, 'failed')).toBe(0);
  expect(Math.min(...singles.map(({ done }) => done))).toBeGreaterThan(30);
});

it('a key with more callers than it can serve in time keeps most of its rate', async () => {
  const itemsOf = (caller: number) => [add('left/busy', 1), add(`right/${caller}`, -1)];
  const alone = await cluster.settle(callers(1, 1000, itemsOf));
  const before = Number((await cluster.texts('n1', 'left/busy'))[0]);
  const all = await cluster.settle(callers(300, 3000, itemsOf));
  expect(total(all, 'failed')).toBeGreaterThan(0);
  expect(total(all, 'done')).toBeGreaterThan(0.7 * 3 * total(alone, 'done'));
  expect(Number((await cluster.texts('n1', 'left/busy'))[0])).toBeGreaterThan(before);
});

it('64 callers on 10,000 accounts have no timeout, and under 1 % of their attempts are aborted', async () => {
  const all = await cluster.settle(callers(64, 400, randomTransfers(10_000)));
  expect(total(all, 'failed')).toBe(0);
  expect(total(all, 'done')).toBeGreaterThan(1500);
  expect(counted('aborted')).toBeLessThan(counted('attempts') / 100);
});

it('64 callers on 10 accounts neither deadlock nor fail', async () => {
  const all = await cluster.settle(callers(64, 2000, randomTransfers(10)));
  expect([total(all, 'failed'), counted('aborted')]).toEqual([0, 0]);
  const balances = await cluster.texts('n1', ...Array.from({ length: 10 }, (_, account) => `left/${account}`));
  expect(sum(balances.map(Number))).toBe(0);
});
