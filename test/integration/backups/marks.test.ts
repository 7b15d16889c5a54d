/** What `undo` concludes from the nodes' recordings: has a client written a key since a moment? */
import { beforeEach, describe, expect, it } from 'vitest';
import { hasDot } from '../../../src/core/causality/dot-set.ts';
import { objectKey, partition } from '../../../src/core/ids.ts';
import { readChanges, type TimedChange } from '../../../src/features/backups/changes/change-format.ts';
import { KeyWriters } from '../../../src/features/backups/changes/key-writers.ts';
import { idempotencyKeyOfUndo } from '../../../src/features/backups/changes/marks.ts';
import type { WriteRequest } from '../../../src/replication/coordinator/api.ts';
import { COMMANDS_ON_KEYS } from '../../../src/server/redis/commands/single-key.ts';
import { updateOf } from '../../../src/server/redis/keys/update.ts';
import { EVAL } from '../../../src/server/redis/scripts/lua-command.ts';
import { InProcessCluster } from '../../support/in-process-cluster.ts';
import { errorOf, get, incrementBy, put, remove, TOMBSTONES_GONE_MS } from '../../support/requests.ts';

const UNDO = '0123456789abcdef';
const KEY = objectKey('b', 'k');

let cluster: InProcessCluster;
let positions: Map<string, string | undefined>;

async function start(conflict: 'refuse' | 'siblings', nodes = 3): Promise<void> {
  cluster = new InProcessCluster({ nodes, partitions: 1 });
  await cluster.start();
  await cluster.settle(cluster.node('n1').api.putBucket('b', { conflict }, 5000));
  positions = new Map();
}

/** `process`: undefined for a follower of release 0.15.0. */
async function poll(id: string, process: string | undefined): Promise<readonly TimedChange[]> {
  const request = { follower: 'f', process, after: positions.get(id), ageMs: 0 };
  const { blocks, beginsAt } = await cluster.settle(cluster.node(id).changes.poll(request));
  positions.set(id, beginsAt ?? blocks.at(-1)?.position);
  return blocks.flatMap(({ changes }) => readChanges(changes));
}

const running = () => cluster.ids.filter((id) => cluster.isRunning(id));

/** Takes a moment. The result reads what the running nodes have recorded since. */
async function moment(): Promise<() => Promise<KeyWriters>> {
  for (const id of running()) await poll(id, 'p');
  await cluster.pass(100);
  const clocks = running().map((id) => cluster.store(id).causalClock(partition(0)));
  const writers = new KeyWriters((_, dot) => clocks.some((clock) => hasDot(clock, dot)), UNDO);
  return async () => {
    for (const id of running()) {
      for (const { change, ...at } of await poll(id, 'p')) {
        if (change.kind === 'mark') writers.takeMark(change, at);
        else if (change.kind === 'object' || change.kind === 'splice') writers.takeChange(change, at);
      }
    }
    return writers;
  };
}

const keys = (id = 'n1') => cluster.node(id).api.keys;
const write = (request: WriteRequest, id?: string) => cluster.settleWrite(keys(id).write(request));
const writesSince = async (since: () => Promise<KeyWriters>) => (await since()).clientWritesOf(KEY);
const DELETED = { deletedAt: expect.toSatisfy(Number.isFinite) };
const CHANGED = { deletedAt: Infinity, changedAt: expect.toSatisfy(Number.isFinite) };

function redis(...[name = '', ...args]: readonly string[]): WriteRequest {
  const steps = [{ name, command: COMMANDS_ON_KEYS.get(name) ?? EVAL, args }];
  return put('k', '', { change: updateOf(steps, { version: 2, seed: 0 }, 1 << 20) });
}

describe('in a linearizable bucket', () => {
  beforeEach(() => start('refuse'));

  it('a removal that finds nothing counts, and no other command that changes nothing', async () => {
    const lua = (call: string) => ['EVAL', `return redis.call(${call})`, 'k'];
    const split = (all: readonly string[]) => all.map((line) => line.split(' '));
    const cases = [
      [DELETED, split(['DEL', 'UNLINK', 'GETDEL', 'DELEX', 'EXPIRE 0', 'PEXPIREAT 1', 'SET v PXAT 1'])],
      [DELETED, [lua("'DEL', KEYS[1]")]],
      [CHANGED, split(['HDEL f', 'HGETDEL FIELDS 1 f', 'HEXPIRE 0 FIELDS 1 f', 'SREM m', 'ZREM m', 'LREM 0 m'])],
      [CHANGED, [...split(['LTRIM 1 0', 'ZREMRANGEBYSCORE 0 9']), lua("'SREM', KEYS[1], 'm'")]],
      [undefined, split(['LPOP', 'SPOP', 'ZPOPMIN', 'EXPIRE 9', 'PERSIST', 'SET v XX', 'DELEX IFEQ v', 'LREM x m'])],
      [undefined, [lua("'GET', KEYS[1]")]],
    ] as const;
    for (const [expected, commands] of cases) {
      for (const command of commands) {
        const since = await moment();
        await write(redis(...command));
        expect({ command, writes: await writesSince(since) }).toMatchObject({ writes: expected });
      }
    }
  });

  it('the removal of a missing member counts, and leaves the ETag', async () => {
    await write(redis('SADD', 'a'));
    const before = await cluster.settle(keys().get(get('k')));
    const since = await moment();
    await write(redis('SREM', 'b'));
    expect(await writesSince(since)).toMatchObject(CHANGED);
    expect((await cluster.settle(keys().get(get('k')))).siblings).toEqual(before.siblings);
  });

  it.each([
    ['SADD a', 'SADD a', CHANGED],
    ['ZADD 1 a', 'ZADD 1 a', CHANGED],
    ['ZADD 1 a', 'ZADD NX 2 a', undefined],
  ])('after %s, %s counts unless a condition refuses it', async (first, again, expected) => {
    await write(redis(...first.split(' ')));
    const since = await moment();
    await write(redis(...again.split(' ')));
    expect({ writes: await writesSince(since) }).toMatchObject({ writes: expected });
  });

  it.each(['n1', 'n2', 'n3'])('a delete of a missing key outlasts a crash of %s just after its reply', async (id) => {
    const since = await moment();
    await cluster.settle(keys().write(remove('k')));
    await cluster.crash(id);
    expect(await writesSince(since)).toMatchObject(DELETED);
  });

  it('it does so if its proposer has just crashed, and records nothing', async () => {
    const since = await moment();
    for (const id of cluster.ids) {
      await cluster.crash(id);
      await cluster.start([id]);
      await cluster.pass(5000);
      await write(remove(id), id);
      expect((await since()).clientWritesOf(objectKey('b', id))).toMatchObject(DELETED);
    }
  });

  it('a delete that shares its round with a later put counts', async () => {
    await write(put('k', 'v'));
    const since = await moment();
    const undone = put('k', 'old', { idempotencyKey: idempotencyKeyOfUndo(UNDO, 'k'), ageMs: 0 });
    await cluster.settle(Promise.all(keys().writeAll([put('k', 'first'), remove('k'), undone])));
    const writers = await since();
    expect(writers.clientWritesOf(KEY)?.deletedAt).toBeLessThan(Infinity);
    expect(writers.ownWritesOf(KEY)).toHaveLength(1);
  });

  it('refusals, expiries, and an owner that catches up do not count', async () => {
    await cluster.stop('n3');
    await write(put('k', 'v', { ttlMs: 3000 }));
    const since = await moment();
    await cluster.pass(5000);
    await cluster.start(['n3']);
    const refused = errorOf(cluster.settle(keys().write(remove('k', { condition: { kind: 'present' } }))));
    expect((await refused).code).toBe('precondition-failed');
    await cluster.pass(2 * TOMBSTONES_GONE_MS);
    expect(await writesSince(since)).toBeUndefined();
    expect(cluster.store('n3').read(partition(0), KEY)).toBeUndefined();
  });

  it('a follower of release 0.15.0 gets only the records that it knows', async () => {
    await poll('n1', undefined);
    await poll('n2', undefined);
    await poll('n3', undefined);
    await write(redis('HDEL', 'f'));
    const kinds = (await poll('n2', undefined)).map(({ change }) => change.kind);
    expect([kinds.includes('delete-request'), kinds.includes('mark')]).toEqual([true, false]);
  });

  it('without a follower, a removal that finds nothing stores nothing', async () => {
    await write(remove('k'));
    await write(redis('HDEL', 'f'));
    expect(cluster.ids.flatMap((id) => cluster.store(id).causalClock(partition(0)))).toEqual([]);
  });
});

describe('in an eventual bucket', () => {
  beforeEach(() => start('siblings'));

  it('a write that only its coordinator had counts, even if its mark is lost', async () => {
    const since = await moment();
    cluster.cut('n1', 'n2');
    cluster.cut('n1', 'n3');
    await cluster.settle(keys().write(remove('k', { w: 1, r: 1 })));
    await cluster.crash('n1');
    cluster.mend('n1', 'n2');
    cluster.mend('n1', 'n3');
    await cluster.start(['n1']);
    await cluster.pass(30_000);
    expect(await writesSince(since)).toBeDefined();
  });

  it('the purge of a bucket does not count', async () => {
    await write(put('k', 'v'));
    const since = await moment();
    await cluster.settle(cluster.node('n1').api.deleteBucket('b', 5000));
    await cluster.until(() => cluster.ids.every((id) => !cluster.store(id).read(partition(0), KEY)), 'the purge');
    expect(await writesSince(since)).toBeUndefined();
  });

  it('an undo knows its own writes, and takes those of another undo for a client’s', async () => {
    const since = await moment();
    const by = (undo: string) => ({ change: incrementBy(1), idempotencyKey: idempotencyKeyOfUndo(undo, 'k') });
    await write(put('k', '', by(UNDO)));
    const writers = await since();
    expect([writers.clientWritesOf(KEY), writers.ownWritesOf(KEY).length]).toEqual([undefined, 1]);
    await write(put('k', '', by('f'.repeat(16))));
    expect(await writesSince(since)).toMatchObject(CHANGED);
  });
});

it('records the removal of a missing key on five nodes with two down', async () => {
  await start('refuse', 5);
  const since = await moment();
  const owners: readonly string[] =
    cluster
      .node('n1')
      .membership.view?.servingOwnersOf(partition(0))
      .map(({ id }) => id) ?? [];
  const [outsider = '', receiver] = cluster.ids.filter((id) => !owners.includes(id));
  for (const id of [outsider, owners[0] ?? '']) await cluster.crash(id);
  await cluster.pass(10_000);
  await write(remove('k'), receiver);
  expect(await writesSince(since)).toMatchObject(DELETED);
});
