import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { errorOf, patchWith } from '../../support/requests.ts';
import { ABSENT, add, check, drop, named, set, TransactionCluster } from '../../support/transactions.ts';

let cluster: TransactionCluster;

beforeEach(async () => {
  cluster = await TransactionCluster.started();
});

afterEach(() => expect([...cluster.fatal.values()]).toEqual([]));

const KEYED = { idempotencyKey: 'order-1' };
const TRANSFER = [add('left/a', -1), add('right/b', 1), set('ledger/1', 'a to b', { condition: ABSENT })];

describe('a retry with the same Idempotency-Key', () => {
  it('gets the first results at any node, after many writes and restarts', async () => {
    await cluster.write('n1', set('left/doc', '{}'));
    const patch = { ...named('left/doc'), change: patchWith({ paid: true }) };
    const items = [...TRANSFER, patch, drop('left/gone'), check('right/closed', ABSENT)];
    const first = await cluster.transact('n1', items, KEYED);
    for (let write = 0; write < 30; write++) await cluster.transact('n2', TRANSFER.slice(0, 2));
    await cluster.transact('n3', [set('right/closed', 'x'), set('left/gone', 'back')]);
    for (const id of cluster.ids) await cluster.stop(id);
    await cluster.start();
    for (const id of cluster.ids) expect(await cluster.transact(id, items, KEYED)).toEqual(first);
    expect(await cluster.texts('n1', 'left/a', 'right/b', 'left/gone')).toEqual(['-31', '31', 'back']);
  });

  it('is applied once if it races the first attempt', async () => {
    for (let ms = 0; ms < 12; ms++) {
      const [items, keyed] = [TRANSFER.slice(0, 2), { idempotencyKey: `order-${ms}` }];
      const first = cluster.begin('n1', items, keyed);
      await cluster.pass(ms);
      const results = await cluster.settle(
        Promise.all([first, cluster.begin('n2', items, keyed), cluster.begin('n3', items, keyed)]),
      );
      expect(results).toEqual(cluster.ids.map(() => results[0]));
      expect(results[0].items).toMatchObject([{ sum: -ms - 1 }, { sum: ms + 1 }]);
    }
  });

  it('finishes the commit of a dead coordinator', async () => {
    void cluster.begin('n1', TRANSFER, KEYED);
    await cluster.untilCommitted();
    await cluster.crash('n1');
    expect(await cluster.transact('n2', TRANSFER, KEYED)).toMatchObject([{ sum: -1 }, { sum: 1 }, { kind: 'written' }]);
  });

  it('is rejected if any item differs', async () => {
    await cluster.transact('n1', TRANSFER, KEYED);
    for (const items of [TRANSFER.slice(0, 2), TRANSFER.with(1, add('right/b', 2)), [...TRANSFER, set('left/c', 'x')]])
      expect(await errorOf(cluster.transact('n2', items, KEYED))).toMatchObject({ code: 'idempotency-mismatch' });
    expect(await cluster.texts('n3', 'left/a', 'right/b', 'left/c')).toEqual(['-1', '1', undefined]);
  });

  it('is evaluated anew after a refusal', async () => {
    const items = [add('left/a', -1, { min: 0 }), add('right/b', 1)];
    await errorOf(cluster.transact('n1', items, KEYED));
    await cluster.write('n1', add('left/a', 1));
    expect(await cluster.transact('n2', items, KEYED)).toMatchObject([{ sum: 0 }, { sum: 1 }]);
  });

  it.each(['deleted', 'deleted and created again'])(
    'gets the results that are left after a bucket was %s',
    async (how) => {
      const first = await cluster.transact('n1', TRANSFER, KEYED);
      await cluster.settle(cluster.node('n2').api.deleteBucket('ledger', 20_000));
      if (how !== 'deleted') await cluster.createBucket('ledger');
      await cluster.pass(500);
      expect(await cluster.transact('n3', TRANSFER, KEYED)).toEqual(first.with(2, { kind: 'lost' }));
      expect(await cluster.texts('n1', 'left/a', 'right/b', 'ledger/1')).toEqual(['-1', '1', undefined]);
      expect(cluster.locks()).toEqual([]);
    },
  );
});
