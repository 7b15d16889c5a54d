import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { RECORDS_BUCKET } from '../../../src/core/ring/record-keys.ts';
import { PreconditionFailed } from '../../../src/features/linearizable/requests/precondition-failed.ts';
import type { ItemResult } from '../../../src/replication/coordinator/api.ts';
import { errorOf, patchWith } from '../../support/requests.ts';
import {
  ABSENT,
  add,
  check,
  drop,
  named,
  PRESENT,
  RECORDS_GONE_MS,
  set,
  TransactionCluster,
} from '../../support/transactions.ts';

let cluster: TransactionCluster;

beforeEach(async () => {
  cluster = await TransactionCluster.started();
});

afterEach(() => expect([...cluster.fatal.values()]).toEqual([]));

const writtenIn = (result: ItemResult | undefined) => (result?.kind === 'written' ? result.written : undefined);
const many = (count: number) => Array.from({ length: count }, (_, at) => set(`left/${at}`, String(at)));

describe('a transaction', () => {
  it('applies puts, deletes, counters and patches in several buckets, at any node', async () => {
    for (const node of cluster.ids) {
      const [seat, wallet, order, hold] = [`left/seat-${node}`, `right/${node}`, `ledger/${node}`, `left/hold-${node}`];
      await cluster.transact(node, [set(seat, '{"state":"held"}'), add(wallet, 50), set(hold, 'x')]);
      const results = await cluster.transact(node, [
        { ...named(seat), change: patchWith({ state: 'sold' }), condition: PRESENT },
        { ...add(wallet, -20, { min: 0 }), condition: PRESENT },
        set(order, 'gala', { condition: ABSENT }),
        drop(hold),
        check('ledger/closed', ABSENT),
      ]);
      expect(results).toMatchObject([{}, { sum: 30 }, {}, { kind: 'deleted' }, { kind: 'checked' }]);
      expect(await cluster.texts('n2', seat, wallet, order, hold)).toEqual([
        '{"state":"sold"}',
        '30',
        'gala',
        undefined,
      ]);
      for (const [at, path] of [seat, wallet, order].entries()) {
        const [{ dot, fencingToken } = {}] = (await cluster.get('n3', path)).siblings;
        expect(writtenIn(results[at])).toMatchObject({ dot, fencingToken });
      }
    }
  });

  it.each([
    ['a condition', set('right/text', 'new', { condition: ABSENT }), 'precondition-failed'],
    ['a check', check('right/missing', PRESENT), 'precondition-failed'],
    ['a bound', add('right/count', -6, { min: 0 }), 'precondition-failed'],
    ['the condition of a counter', { ...add('right/count', 1), condition: ABSENT }, 'precondition-failed'],
    ['an increment of a text', add('right/text', 1), 'wrong-type'],
    ['a patch of a missing key', { ...named('right/missing'), change: patchWith({ a: 1 }) }, 'not-found'],
    ['a patch', { ...named('right/count'), change: patchWith([{ op: 'test', path: '', value: 4 }]) }, 'patch-failed'],
  ] as const)('changes nothing if %s refuses, and names that item', async (_, refused, code) => {
    await cluster.transact('n1', [add('right/count', 5), set('right/text', 'a text that is too long for a counter')]);
    for (const node of cluster.ids) {
      const error = await errorOf(cluster.transact(node, [set('right/z', 'x'), refused, add('left/a', 1)]));
      expect(error).toMatchObject({ code, details: { item: 1, outcome: 'not_applied' } });
      expect(error.cause instanceof PreconditionFailed).toBe(code === 'precondition-failed');
    }
    expect(await cluster.texts('n2', 'right/z', 'left/a', 'right/count')).toEqual([undefined, undefined, '5']);
  });

  it('leaves the ETag and the fencing token of a key that it checks, or does not get to write', async () => {
    const { written } = await cluster.write('n1', set('left/a', 'x'));
    const unchanged = { kind: 'written-by', dots: written === undefined ? [] : [written.dot] } as const;
    await cluster.transact('n2', [check('left/a', unchanged), set('right/b', 'y')]);
    await errorOf(cluster.transact('n3', [set('left/a', 'z'), check('right/b', ABSENT)]));
    expect((await cluster.get('n1', 'left/a')).siblings).toMatchObject([
      { dot: written?.dot, fencingToken: written?.fencingToken },
    ]);
  });

  it('locks a key whose item changes nothing', async () => {
    await cluster.write('n1', add('right/count', 1));
    const items = [check('left/missing', ABSENT), drop('left/gone'), add('right/count', 0)];
    const result = cluster.begin('n1', items);
    await cluster.untilLocked(items);
    expect((await cluster.settle(result)).items).toMatchObject([{ kind: 'checked' }, { kind: 'deleted' }, { sum: 1 }]);
  });

  it('writes values that expire, and keeps the expiry of a counter', async () => {
    await cluster.transact('n1', [set('left/a', 'x', { ttlMs: 500 }), set('right/count', '1', { ttlMs: 500 })]);
    await cluster.transact('n2', [add('right/count', 1), set('left/b', 'y')]);
    expect(await cluster.texts('n3', 'left/a', 'right/count')).toEqual(['x', '2']);
    await cluster.pass(600);
    expect(await cluster.texts('n3', 'left/a', 'right/count', 'left/b')).toEqual([undefined, undefined, 'y']);
  });

  it('takes 100 keys in one attempt', async () => {
    expect(await cluster.transact('n1', many(100))).toHaveLength(100);
    expect(await cluster.texts('n2', 'left/0', 'left/99')).toEqual(['0', '99']);
    expect(cluster.node('n1').transactions).toEqual({ attempts: 1, aborted: 0, settled: 0 });
  });

  it.each([
    ['no items', [], 'bad-parameter', undefined],
    ['101 items', many(101), 'bad-parameter', undefined],
    ['a key that appears twice', [set('left/a', 'x'), set('left/b', 'x'), check('left/a', ABSENT)], 'bad-parameter', 2],
    ['an ordinary bucket', [set('left/a', 'x'), set('plain/a', 'x')], 'bad-parameter', 1],
    ['the bucket of the records', [set('left/a', 'x'), set(`${RECORDS_BUCKET}/0/a`, 'x')], 'bad-bucket', 1],
  ] as const)('is rejected before any lock for %s', async (_, items, code, item) => {
    for (const idempotencyKey of [undefined, 'order-1']) {
      const error = await errorOf(cluster.transact('n1', items, { idempotencyKey }));
      expect([error.code, error.details.item, error.details.outcome]).toEqual([code, item, 'not_applied']);
    }
    expect(cluster.stored()).toEqual([]);
  });

  it('leaves no lock, and after a while no record, nor the tombstone of a missing key that it has checked', async () => {
    await cluster.transact('n1', [set('left/a', 'x'), check('right/missing', ABSENT)]);
    await errorOf(cluster.transact('n2', [set('left/b', 'x'), check('left/a', ABSENT)]));
    await cluster.pass(50);
    expect(cluster.locks()).toEqual([]);
    await cluster.pass(RECORDS_GONE_MS);
    expect(cluster.stored().map(({ key }) => key)).toEqual(cluster.ids.map(() => 'left\0a'));
  });
});

describe('a read of several keys, or a request of only checks', () => {
  beforeEach(async () => {
    await cluster.write('n1', set('left/a', '1'));
    await cluster.write('n1', set('right/b', '2'));
    await cluster.pass(10);
  });

  it('stores nothing while the keys stay as they are', async () => {
    const before = cluster.stored();
    expect(await cluster.settle(cluster.together('n2', 'right/b', 'left/none', 'left/a'))).toEqual([
      '2',
      undefined,
      '1',
    ]);
    const checks = [check('left/a', PRESENT), check('left/none', ABSENT)];
    expect(await cluster.transact('n2', checks, { idempotencyKey: 'k' })).toEqual(
      checks.map(() => ({ kind: 'checked' })),
    );
    expect(cluster.stored()).toEqual(before);
  });

  it('is not remembered, and fails for a lone check that does not hold', async () => {
    await cluster.transact('n2', [check('left/a', PRESENT)], { idempotencyKey: 'k' });
    await cluster.write('n1', drop('left/a'));
    const error = await errorOf(cluster.transact('n2', [check('left/a', PRESENT)], { idempotencyKey: 'k' }));
    expect(error).toMatchObject({ code: 'precondition-failed', details: { item: 0 } });
  });

  it('sees one moment while transfers go on', async () => {
    let isOver = false;
    const transfers = cluster.ids.map(async (node) => {
      while (!isOver) await cluster.begin(node, [add('left/a', -1), add('right/b', 1)]);
    });
    const sums = new Set<number>();
    const firsts = new Set<string | undefined>();
    for (let turn = 0; turn < 12; turn++) {
      const [a, b] = await cluster.settle(cluster.together(`n${1 + (turn % 3)}`, 'left/a', 'right/b'));
      sums.add(Number(a) + Number(b));
      firsts.add(a);
    }
    isOver = true;
    await cluster.settle(Promise.all(transfers));
    expect([[...sums], firsts.size]).toEqual([[3], 12]);
  });

  it('is rejected if the values are too large together', async () => {
    const paths = ['left/0', 'left/1', 'left/2', 'left/3', 'left/4'];
    for (const path of paths) await cluster.write('n1', set(path, 'x'.repeat(1_000_000)));
    expect(await cluster.settle(cluster.together('n2', ...paths.slice(1)))).toHaveLength(4);
    expect(await errorOf(cluster.settle(cluster.together('n2', ...paths)))).toMatchObject({ code: 'value-too-large' });
  });
});
