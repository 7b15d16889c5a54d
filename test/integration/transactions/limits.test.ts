/** Quotas, full disks, changes of owners, and the upgrade. */
import { afterEach, expect, it } from 'vitest';
import { OWN_VERSIONS } from '../../../src/platform/rpc/transport/handshake.ts';
import { errorOf } from '../../support/requests.ts';
import { add, check, drop, PRESENT, set, TransactionCluster } from '../../support/transactions.ts';

let cluster: TransactionCluster;

afterEach(() => expect([...cluster.fatal.values()]).toEqual([]));

const text = (bytes: number): string => 'x'.repeat(bytes);

it('a quota counts the new value of a lock, and lets a transaction shrink a full bucket', async () => {
  cluster = await TransactionCluster.started();
  await cluster.transact('n1', [set('left/a', text(6000)), set('left/b', text(3000))]);
  await cluster.settle(cluster.node('n1').api.changeBucket('left', { quotaBytes: 10_000 }, 5000));
  await cluster.pass(2000);
  await cluster.transact('n2', [set('left/a', text(6500)), add('right/count', 1)]);
  const error = await errorOf(cluster.transact('n2', [add('right/count', 1), set('left/c', text(2000))]));
  expect(error).toMatchObject({ code: 'quota-exceeded', details: { item: 1, outcome: 'not_applied' } });
  await cluster.settle(cluster.node('n1').api.changeBucket('left', { quotaBytes: 2000 }, 5000));
  await cluster.pass(2000);
  // Its abort leaves the larger value, which must not count as growth.
  const refused = await errorOf(cluster.transact('n3', [set('left/a', 'x'), check('left/c', PRESENT)]));
  expect(refused.code).toBe('precondition-failed');
  await cluster.transact('n3', [set('left/a', 'x'), drop('left/b')]);
  expect(await cluster.texts('n1', 'left/a', 'left/b', 'right/count')).toEqual(['x', undefined, '1']);
});

it('full disks take no new value, however small, but transactions that check and delete', async () => {
  cluster = await TransactionCluster.started();
  await cluster.transact('n1', [set('left/a', text(50_000)), set('right/b', 'x')]);
  for (const id of cluster.ids) cluster.disk(id).limit(2 ** 30, -100_000);
  await cluster.pass(3000);
  const error = await errorOf(cluster.transact('n2', [drop('right/b'), set('left/new', 'x')]));
  expect(error).toMatchObject({ code: 'disk-full', details: { item: 1, outcome: 'not_applied' } });
  await cluster.transact('n2', [drop('left/a'), check('right/b', PRESENT)]);
  expect(await cluster.texts('n3', 'left/a', 'right/b', 'left/new')).toEqual([undefined, 'x', undefined]);
});

it('transfers go on, and stay whole, while all partitions get other owners', async () => {
  cluster = await TransactionCluster.started({ nodes: 5 });
  const [a, b] = ['left/a', 'right/b'];
  let [isOver, done] = [false, 0];
  const transfers = ['n1', 'n4'].map(async (node) => {
    for (; !isOver; done++) await cluster.begin(node, [add(a, -1), add(b, 1)]).then(() => cluster.sleep(30));
  });
  const { api } = cluster.node('n1');
  await cluster.settle(api.changes.stage({ kind: 'replication', n: 4 }, 5000));
  await cluster.settle(api.changes.apply(api.cluster().epoch, 5000));
  await cluster.until(() => [a, b].every((path) => cluster.ownersOf(path).length === 4), 'the new owners');
  await cluster.pass(2000);
  isOver = true;
  await cluster.settle(Promise.all(transfers));
  expect(await cluster.texts('n5', a, b)).toEqual([`-${done}`, `${done}`]);
});

it('transactions get 503 until all members have this release, and single requests are served', async () => {
  cluster = new TransactionCluster();
  cluster.versions.set('n3', { ...OWN_VERSIONS, latest: OWN_VERSIONS.least });
  await cluster.start();
  await cluster.createBucket('left');
  await cluster.pass(3000);
  const items = [add('left/a', 1), add('left/b', 1)];
  const expected = {
    code: 'not-ready',
    message: expect.stringContaining('upgrade'),
    details: { outcome: 'not_applied' },
  };
  expect(await errorOf(cluster.transact('n1', items))).toMatchObject(expected);
  expect(await errorOf(cluster.settle(cluster.together('n2', 'left/a', 'left/b')))).toMatchObject(expected);
  expect(cluster.stored()).toEqual([]);
  await cluster.write('n1', add('left/a', 1));
  await cluster.stop('n3');
  cluster.versions.delete('n3');
  await cluster.start(['n3']);
  await cluster.pass(3000);
  expect(await cluster.transact('n1', items)).toMatchObject([{ sum: 2 }, { sum: 1 }]);
});
