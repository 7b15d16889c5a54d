/** Quotas, large values, full disks, changes of owners, and the upgrade. */
import { afterEach, expect, it } from 'vitest';
import { OWN_VERSIONS } from '../../../src/platform/rpc/transport/handshake.ts';
import { errorOf, put } from '../../support/requests.ts';
import { delayLinks } from '../../support/slow-links.ts';
import { add, check, drop, named, PRESENT, set, TransactionCluster } from '../../support/transactions.ts';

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

it.each([
  ['a lock that puts, or its unlock', set('left/a', text(6000))],
  ['a lock that deletes', drop('left/a')],
])('a quota rejects a write that shares the round of a transaction: %s', async (_, item) => {
  cluster = await TransactionCluster.started();
  await cluster.write('n1', set('left/a', text(6000)));
  await cluster.settle(cluster.node('n1').api.changeBucket('left', { quotaBytes: 7000 }, 5000));
  await cluster.pass(2000);
  const [proposer = 'n1'] = cluster.ownersOf('left/a');
  const write = (bytes: number) => cluster.keys(proposer).write(put('a', text(bytes), { bucket: 'left' }));
  for (let ms = 0; ms < 10; ms++) {
    // The first write keeps the proposer busy, so that the following requests share a round.
    const others = [write(6000), cluster.begin(proposer, [item, check('right/none', PRESENT)])];
    const ended = Promise.allSettled(others);
    if (ms > 0) await cluster.pass(ms);
    expect(await errorOf(cluster.settle(write(11_000)))).toMatchObject({ code: 'quota-exceeded' });
    await cluster.settle(ended);
    await cluster.pass(50);
  }
});

it('a read of many large keys stops at the limit, and only its first pass fetches values', async () => {
  cluster = await TransactionCluster.started({ nodes: 5 });
  const isRemote = (owners: readonly string[]) => !owners.includes('n1');
  const paths = Array.from({ length: 100 }, (_, at) => cluster.pathWith(`left/${at}-`, isRemote));
  const valueBytes = 200_000;
  for (const path of paths) await cluster.write('n2', set(path, text(valueBytes)));
  await cluster.pass(100);
  let bytes = 0;
  delayLinks(cluster, (_, to, message) => {
    if (to === 'n1') bytes += message.length;
    return 1;
  });
  const valuesFetchedBy = async (work: Promise<unknown>): Promise<number> => {
    bytes = 0;
    await cluster.settle(work);
    await cluster.pass(50);
    return Math.round(bytes / valueBytes);
  };
  const tooLarge = errorOf(cluster.together('n1', ...paths));
  expect(await valuesFetchedBy(tooLarge)).toBeLessThan(60);
  expect(await tooLarge).toMatchObject({ code: 'value-too-large' });
  expect(await valuesFetchedBy(cluster.together('n1', ...paths.slice(0, 10)))).toBe(10);
  const checks = paths.map((path) => check(path, PRESENT));
  expect(await valuesFetchedBy(cluster.begin('n1', checks))).toBe(0);
});

it('a page of a listing ends at its limit of bytes, also among locked keys', async () => {
  cluster = await TransactionCluster.started();
  const paths = ['left/0', 'left/1', 'left/2', 'left/3', 'left/4'];
  for (const path of paths) await cluster.write('n2', set(path, text(600_000)));
  const items = paths.map(drop);
  void cluster.begin('n1', items, { timeoutMs: 60_000 });
  await cluster.untilLocked(items);
  await cluster.crash('n1');
  const pages: string[][] = [];
  let cursor: string | undefined;
  do {
    const request = { bucket: 'left', limit: 100, timeoutMs: 2000, values: true, ...(cursor && { cursor }) };
    const page = await cluster.settle(cluster.keys('n2').list(request));
    pages.push(page.entries.map(({ key }) => key));
    cursor = page.cursor;
  } while (cursor !== undefined);
  expect(pages[0]).toEqual(['0', '1']);
  expect(pages.flat()).toEqual(paths.map((path) => named(path).key));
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
