/** No limit refuses a write that adds no data, whichever node receives it. */

import { describe, expect, it } from 'vitest';
import type { BucketProperties } from '../../../src/core/cluster/bucket-properties.ts';
import type { Step } from '../../../src/core/crdt/operation.ts';
import type { WriteRequest } from '../../../src/replication/coordinator/api.ts';
import { COMMANDS_ON_KEYS } from '../../../src/server/redis/commands/single-key.ts';
import { updateOf } from '../../../src/server/redis/keys/update.ts';
import { decodeReplies } from '../../../src/server/redis/keys/update-replies.ts';
import { encodeReply } from '../../../src/server/redis/protocol/reply.ts';
import { InProcessCluster } from '../../support/in-process-cluster.ts';
import { requestMethod } from '../../support/messages.ts';
import { METHOD } from '../../support/methods.ts';
import { errorOf, get, put, remove, valuesOf } from '../../support/requests.ts';

/** Free space of a test disk, whose reserve is 54 MB. */
const IN_RESERVE = 40e6;
const RESERVE_NEARLY_USED = 8e6;
const REJECTED = { code: 'disk-full', details: { outcome: 'not_applied' } };

/** Four nodes, so that one is not an owner of the key. */
async function start(properties: BucketProperties = {}) {
  const cluster = new InProcessCluster({ nodes: 4, n: 3, partitions: 4 });
  await cluster.start();
  const configure = async (next: BucketProperties): Promise<void> => {
    await cluster.settle(cluster.node('n1').api.putBucket('b', next, 2000));
    await cluster.pass(50);
  };
  await configure(properties);
  const [first = '', second = '', third = '', outsider = ''] = cluster.node('n1').api.ringOf('b', 'k').preferenceList;
  const write = (request: WriteRequest, node = outsider) => cluster.settle(cluster.node(node).api.keys.write(request));
  const read = (r = 3) => cluster.settle(cluster.node(outsider).api.keys.get(get('k', { r })));
  const leave = async (freeBytes: number, ids: readonly string[] = cluster.ids): Promise<void> => {
    for (const id of ids) cluster.disk(id).freeBytes = freeBytes;
    await cluster.pass(2100);
  };
  const redis = async (line: string, node = outsider): Promise<string> => {
    const [name = '', ...args] = line.split(' ');
    const command = COMMANDS_ON_KEYS.get(name);
    if (command === undefined) throw new Error(name);
    const change = updateOf([{ name, command, args }], { version: 2, seed: 0 }, 1 << 20);
    const { updated } = await write(put('k', '', { change }), node);
    return encodeReply(decodeReplies(updated?.reply ?? new Uint8Array())[0] ?? null, 2).trim();
  };
  return { cluster, first, second, third, configure, write, read, leave, redis };
}

const onSet = (kind: 'add' | 'remove', members: readonly string[], more: Partial<WriteRequest> = {}): WriteRequest => {
  const steps = members.map((member): Step => ({ kind, field: '', member }));
  return put('k', '', { change: { kind: 'operate', operation: { type: 'set', steps } }, ...more });
};

describe('on full disks', () => {
  it.each(['siblings', 'lww', 'refuse'] as const)('a value shrinks, but does not grow (%s)', async (conflict) => {
    const { cluster, write, read, leave } = await start({ conflict });
    await write(put('k', 'abcdefgh', { w: 3 }));
    await leave(IN_RESERVE);
    let value = 'abcdefgh';
    for (const node of cluster.ids) {
      expect(await errorOf(write(put('k', `${value}+`), node))).toMatchObject(REJECTED);
      value = value.slice(1);
      const { quorum } = await write(put('k', value, { w: 3, idempotencyKey: node }), node);
      expect(quorum.owners).toBe(3);
    }
    expect(valuesOf(await read())).toEqual(['efgh']);
    expect(await errorOf(write(put('new', '')))).toMatchObject(REJECTED);
  });

  it('a delete that leaves a tombstone reaches all owners, even without any free space', async () => {
    const { write, read, leave } = await start({ conflict: 'lww' });
    await write(put('k', 'a', { w: 3 }));
    await leave(0);
    expect((await write(remove('k', { w: 3, idempotencyKey: 'once' }))).quorum.owners).toBe(3);
    expect(valuesOf(await read())).toEqual([]);
  });

  it('siblings are resolved', async () => {
    const { write, read, leave } = await start();
    const { context } = await write(put('k', 'first'));
    for (const value of ['left', 'right']) await write(put('k', value, { context, w: 3 }));
    await leave(IN_RESERVE);
    await write(put('k', 'left,right', { context: (await read()).context, w: 3 }));
    expect(valuesOf(await read())).toEqual(['left,right']);
  });

  it('a set loses members, but gains none', async () => {
    const { cluster, write, read, leave } = await start();
    await write(onSet('add', [...cluster.ids, 'stays'], { w: 3 }));
    await leave(IN_RESERVE);
    expect(await errorOf(write(onSet('add', ['new'])))).toMatchObject(REJECTED);
    for (const node of cluster.ids) await write(onSet('remove', [node], { w: 3, idempotencyKey: node }), node);
    expect(valuesOf(await read())).toEqual(['["stays"]']);
  });

  it('a removal from a large set needs space to rewrite the rest, and its delete needs none', async () => {
    const { write, read, leave } = await start();
    await write(
      onSet(
        'add',
        Array.from({ length: 500 }, (_, index) => `member ${index}`),
        { w: 3 },
      ),
    );
    await leave(0);
    expect(await errorOf(write(onSet('remove', ['member 0'])))).toMatchObject(REJECTED);
    await leave(RESERVE_NEARLY_USED);
    await write(onSet('remove', ['member 0'], { w: 3 }));
    await leave(0);
    await write(remove('k', { w: 3 }));
    expect((await read()).siblings).toEqual([]);
  });

  it('a queue can be drained, even after writes of the same size have used their share of the reserve', async () => {
    const { redis, leave } = await start({ conflict: 'refuse' });
    await redis('RPUSH a b c');
    await leave(IN_RESERVE);
    expect(await errorOf(redis('RPUSH d'))).toMatchObject(REJECTED);
    expect([await redis('EXPIRE 1000'), await redis('LPOP')]).toEqual([':1', '$1\r\na']);
    await leave(RESERVE_NEARLY_USED);
    expect(await errorOf(redis('LSET 0 x'))).toMatchObject(REJECTED);
    expect([await redis('LPOP'), await redis('LPOP')]).toEqual(['$1\r\nb', '$1\r\nc']);
  });

  it('a linearizable write is not started if only a minority has space', async () => {
    const { cluster, second, third, write, read, leave } = await start({ conflict: 'refuse' });
    await write(put('k', 'old', { w: 3 }));
    await leave(IN_RESERVE, [second, third]);
    for (const node of cluster.ids) expect(await errorOf(write(put('k', 'longer'), node))).toMatchObject(REJECTED);
    expect(valuesOf(await read())).toEqual(['old']);
  });

  it('a key shrinks although a full owner has missed its growth', async () => {
    const { first, second, redis, leave } = await start({ conflict: 'refuse' });
    await redis('RPUSH a');
    await leave(IN_RESERVE, [first]);
    await redis('RPUSH b c d', first);
    await redis('RPUSH e', first);
    await leave(IN_RESERVE);
    expect(await errorOf(redis('RPUSH f', first))).toMatchObject(REJECTED);
    expect([await redis('LPOP', first), await redis('LPOP', second)]).toEqual(['$1\r\na', '$1\r\nb']);
  });

  it('a key stays readable if only its coordinator had space for the last write', async () => {
    const { cluster, first, second, third, write, read, leave } = await start({ conflict: 'refuse' });
    await write(put('k', 'old', { w: 3 }));
    // There is space for small values, so nobody knows that these owners are nearly full.
    let freeBytes = 54e6;
    await leave(freeBytes, [second, third]);
    while (!cluster.store(second).hasSpaceFor(100_000) || !cluster.store(third).hasSpaceFor(100_000)) {
      freeBytes += 200_000;
      await leave(freeBytes, [second, third]);
    }
    const large = 'x'.repeat(900_000);
    // Otherwise the next owner would find the write, and complete it.
    cluster.loses = (_from, _to, message) => requestMethod(message) === METHOD.agree;
    expect(await errorOf(write(put('k', large), first))).toMatchObject({ details: { outcome: 'unknown' } });
    cluster.loses = () => false;
    expect(valuesOf(await read(2)).map(({ length }) => length)).toEqual([large.length]);
  });
});

describe('above a size limit that was lowered', () => {
  it("Redis commands shrink a value at its coordinator, but don't grow it", async () => {
    const { configure, redis } = await start({ conflict: 'refuse' });
    await redis('RPUSH aaaa bbbb cccc dddd');
    await configure({ conflict: 'refuse', valueBytes: 10 });
    expect(await redis('RPUSH e')).toBe('-ERR the value would have more than 29 bytes');
    expect([await redis('EXPIRE 100'), await redis('LPOP')]).toEqual([':1', '$4\r\naaaa']);
    expect(await redis('RPUSH aaaa')).toBe('-ERR the value would have more than 22 bytes');
  });

  it('a set loses members, but gains none', async () => {
    const { configure, write, read } = await start();
    await write(onSet('add', ['a', 'b', 'c'], { w: 3 }));
    await configure({ valueBytes: 1 });
    expect(await errorOf(write(onSet('add', ['d'])))).toMatchObject({ code: 'value-too-large' });
    await write(onSet('remove', ['a'], { idempotencyKey: 'once' }));
    expect(valuesOf(await read())).toEqual(['["b","c"]']);
  });
});
