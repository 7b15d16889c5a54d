/** What meets the locks of a coordinator that has died, before its commit or just after. */
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { hasDot } from '../../../src/core/causality/dot-set.ts';
import { objectKey } from '../../../src/core/ids.ts';
import { readChanges } from '../../../src/features/backups/changes/change-format.ts';
import { KeyWriters } from '../../../src/features/backups/changes/key-writers.ts';
import type { ListKeysRequest, TransactionItem } from '../../../src/replication/coordinator/api.ts';
import { backupOf, restoreFolders } from '../../support/backups.ts';
import { connectRedis } from '../../support/cluster-redis.ts';
import { itemsUpTo, LargeList } from '../../support/large-lists.ts';
import { errorOf, valuesOf } from '../../support/requests.ts';
import { ABSENT, add, check, drop, PRESENT, set, TransactionCluster } from '../../support/transactions.ts';

let cluster: TransactionCluster;

beforeEach(async () => {
  cluster = await TransactionCluster.started();
});

afterEach(() => expect([...cluster.fatal.values()]).toEqual([]));

/** The coordinator is killed, and starts again. Its locks are due only after a minute. */
async function leaveLocks(items: readonly TransactionItem[], isCommitted: boolean): Promise<void> {
  void cluster.begin('n1', items, { timeoutMs: 60_000 });
  await (isCommitted ? cluster.untilCommitted() : cluster.untilLocked(items));
  await cluster.crash('n1');
  await cluster.start(['n1']);
  await cluster.pass(500);
  for (const { bucket, key } of items) expect(cluster.lockOf(`${bucket}/${key}`)).toBeDefined();
}

async function listed(request: Partial<ListKeysRequest>): Promise<readonly string[]> {
  const page = await cluster.settle(
    cluster.keys('n2').list({ bucket: 'left', limit: 100, timeoutMs: 2000, values: true, ...request }),
  );
  expect(page.isComplete).toBe(true);
  return page.entries.map(({ key, found }) => (found === undefined ? key : `${key}=${valuesOf(found)}`)).sort();
}

describe.each([true, false])('with a transaction that is committed: %s', (isCommitted) => {
  const either = <T>(committed: T, aborted: T): T => (isCommitted ? committed : aborted);
  const ITEMS = [set('left/changed', 'new'), set('left/created', 'new'), drop('left/deleted')];

  beforeEach(async () => {
    await cluster.transact('n2', [set('left/changed', 'old'), set('left/deleted', 'old')]);
    await cluster.pass(20);
  });

  it('a read from one owner gets the old value at once, and a conditional write the decided one', async () => {
    await leaveLocks(ITEMS, isCommitted);
    expect(valuesOf(await cluster.get('n2', 'left/changed', { r: 1 }))).toEqual(['old']);
    expect(cluster.lockOf('left/changed')).toBeDefined();
    await cluster.write('n3', set('left/created', 'single', { condition: either(PRESENT, ABSENT) }));
    await cluster.write('n3', set('left/deleted', 'single', { condition: either(ABSENT, PRESENT) }));
  });

  it.each([
    [{}, 0],
    [{}, 10],
    [{ values: false }, 0],
    [{ values: false }, 10],
    [{ order: 'partition' }, 0],
  ] as const)('a listing with %o shows all or nothing, after %i earlier ones', async (request, earlier) => {
    for (let listing = 0; listing < earlier; listing++) await listed(request);
    await leaveLocks(ITEMS, isCommitted);
    const entries = either(['changed=new', 'created=new'], ['changed=old', 'deleted=old']);
    expect(await listed(request)).toEqual('values' in request ? entries.map((one) => one.slice(0, -4)) : entries);
  });

  it.each(['now', 'beginning'])('a feed since %s shows nothing uncommitted', async (since) => {
    const { feeds } = cluster.node('n2').api;
    const request = { bucket: 'left', prefix: undefined, since };
    let step = feeds.begin(request);
    if (since === 'now') step = await cluster.settle(feeds.next(request, step));
    await leaveLocks(ITEMS, isCommitted);
    const told = new Set<string>();
    do {
      step = await cluster.settle(feeds.next(request, step, 500));
      for (const event of step.events)
        if (event.kind === 'change' && event.entry.found?.siblings.length)
          told.add(`${event.entry.key}=${valuesOf(event.entry.found)}`);
    } while (step.events.length > 0);
    expect([...told].sort()).toEqual(either(['changed=new', 'created=new'], ['changed=old', 'deleted=old']));
  });

  it('no bucket, count or listing shows the record', async () => {
    await leaveLocks(ITEMS, isCommitted);
    const { others, counted } = await cluster.settle(cluster.keys('n2').listBuckets('', 2000));
    expect(others).toEqual([]);
    expect(counted.usage.map(({ bucket, keys }) => `${bucket} ${keys}`)).toEqual(['ledger 0', 'left 2', 'right 0']);
  });

  it('a value expires only after its unlock, and a locked tombstone is not purged', async () => {
    await cluster.write('n2', set('left/brief', 'old', { ttlMs: 500 }));
    await cluster.write('n2', set('left/gone', 'old'));
    await cluster.write('n2', drop('left/gone'));
    await leaveLocks([set('left/brief', 'new'), set('left/other', 'new')], isCommitted);
    await cluster.pass(40_000);
    expect(valuesOf(await cluster.get('n2', 'left/brief', { r: 1 }))).toEqual([]);
    expect(await cluster.texts('n3', 'left/brief', 'left/other')).toEqual([1, 2].map(() => either('new', undefined)));
    await cluster.pass(25_000);
    await leaveLocks([set('left/gone', 'new')], isCommitted);
    await cluster.pass(40_000);
    expect(await cluster.texts('n3', 'left/gone')).toEqual([either('new', undefined)]);
  });

  it('Redis commands wait, and WATCH notices only an applied write', async () => {
    const [redis, watcher] = [connectRedis(cluster, 'n2'), connectRedis(cluster, 'n3')];
    const send = (connection: typeof redis, line: string) => cluster.settle(connection(...line.split(' ')));
    await send(redis, 'SET count 5');
    await send(watcher, 'WATCH watched');
    await leaveLocks([add('redis/count', 10), set('redis/watched', 'x'), set('redis/read', 'x')], isCommitted);
    expect(await send(redis, 'INCR count')).toBe(either(':16\r\n', ':6\r\n'));
    expect(await send(redis, 'EXISTS read')).toBe(either(':1\r\n', ':0\r\n'));
    await send(watcher, 'MULTI');
    await send(watcher, 'SET watched y');
    expect(await send(watcher, 'EXEC')).toBe(either('*-1\r\n', '*1\r\n+OK\r\n'));
  });

  it('a large collection keeps its pages under a lock, and loses them once it is replaced', async () => {
    const list = new LargeList(cluster, 'queue', 'left');
    await list.send('n2', ['RPUSH', ...itemsUpTo(100)]);
    await leaveLocks([set('left/queue', 'small'), set('left/created', 'x')], isCommitted);
    await cluster.pass(45_000);
    expect(cluster.lockOf('left/queue')).toBeDefined();
    expect(await cluster.texts('n3', 'left/queue')).toEqual([either('small', JSON.stringify(itemsUpTo(100)))]);
    await cluster.pass(15_000);
    expect(list.pagesAt('n2').length > 0).toBe(!isCommitted);
  });

  it.each(['ledger', 'left'])('the deletion of %s leaves the other buckets whole, and no record', async (bucket) => {
    const paths = ['ledger/k', 'left/k', 'right/k'];
    await leaveLocks(
      paths.map((path) => set(path, 'x')),
      isCommitted,
    );
    await cluster.settle(cluster.node('n2').api.deleteBucket(bucket, 20_000));
    await cluster.pass(70_000);
    expect(cluster.locks()).toEqual([]);
    expect(await cluster.texts('n3', ...paths)).toEqual(
      paths.map((path) => (path.startsWith(bucket) ? undefined : either('x', undefined))),
    );
  });

  it('a read settles a lock after the bucket of the first key was deleted', async () => {
    await leaveLocks([set('ledger/k', 'x'), set('right/k', 'x')], isCommitted);
    await cluster.settle(cluster.node('n2').api.deleteBucket('ledger', 20_000));
    expect(await cluster.texts('n3', 'right/k')).toEqual([either('x', undefined)]);
  });

  it('full disks let it be settled', async () => {
    await leaveLocks([...ITEMS, set('left/large', 'x'.repeat(100_000))], isCommitted);
    for (const id of cluster.ids) cluster.disk(id).limit(2 ** 30, 0);
    await cluster.pass(3000);
    expect(await errorOf(cluster.write('n2', set('left/more', 'x'.repeat(100_000))))).toMatchObject({
      code: 'disk-full',
    });
    expect(await cluster.texts('n3', 'left/changed', 'left/created', 'left/deleted')).toEqual(
      either(['new', 'new', undefined], ['old', undefined, 'old']),
    );
    expect((await cluster.texts('n3', 'left/large'))[0]?.length).toBe(either(100_000, undefined));
  });

  it.each([undefined, 32])('a cluster that is restored with %s partitions settles it', async (partitions) => {
    await leaveLocks(ITEMS, isCommitted);
    await cluster.texts('n2', 'left/changed');
    const backups = [];
    for (const id of cluster.ids) backups.push(await backupOf(cluster, id));
    await restoreFolders(cluster, backups, partitions);
    for (const id of cluster.ids) cluster.configs.set(id, { ...cluster.config, partitions: partitions ?? 8 });
    await cluster.start();
    await cluster.pass(5000);
    expect(await listed({})).toEqual(either(['changed=new', 'created=new'], ['changed=old', 'deleted=old']));
  });

  it('undo counts an applied lock as the write of a client, and no other', async () => {
    const poll = (after?: string) =>
      cluster.settle(cluster.node('n2').changes.poll({ follower: 'f', process: 'p', after, ageMs: 0 }));
    const { beginsAt } = await poll();
    const paths = ['changed', 'created', 'deleted', 'checked'];
    const clocks = paths.map((key) =>
      cluster.store('n2').causalClock(cluster.node('n2').api.ringOf('left', key).partition),
    );
    await leaveLocks([...ITEMS, check('left/checked', ABSENT)], isCommitted);
    await cluster.texts('n3', ...paths.map((key) => `left/${key}`));
    await cluster.pass(100);
    const changes = (await poll(beginsAt)).blocks.flatMap((block) => readChanges(block.changes));
    const writes = paths.map((key, index) => {
      const writers = new KeyWriters((_, dot) => hasDot(clocks[index] ?? [], dot), '');
      for (const { change, ...at } of changes) {
        if (change.kind === 'mark') writers.takeMark(change, at);
        else if (change.kind === 'object' || change.kind === 'splice') writers.takeChange(change, at);
      }
      const found = writers.clientWritesOf(objectKey('left', key));
      return found && (Number.isFinite(found.deletedAt) ? 'deleted' : 'changed');
    });
    expect(writes).toEqual(
      either(
        ['changed', 'changed', 'deleted', undefined],
        paths.map(() => undefined),
      ),
    );
  });
});
