/** A queue at a limit drains, and loses nothing. */

import { describe, expect, it } from 'vitest';
import { WaitingClients } from '../../../src/server/redis/blocking/waiting-clients.ts';
import type { KeyCommand } from '../../../src/server/redis/commands/command.ts';
import { COMMANDS_ON_KEYS } from '../../../src/server/redis/commands/single-key.ts';
import { KeyQueue } from '../../../src/server/redis/keys/key-queue.ts';
import type { Task } from '../../../src/server/redis/keys/task.ts';
import { encodeReply } from '../../../src/server/redis/protocol/reply.ts';
import { JUST_SENT, redisDepsOf } from '../../support/cluster-redis.ts';
import { InProcessCluster } from '../../support/in-process-cluster.ts';

/** Free space of a test disk, whose reserve is 54 MB. */
const IN_RESERVE = 40e6;
const target = {
  bucket: 'redis',
  key: 'k',
  version: 2,
  isReadOnly: false,
  deadline: JUST_SENT,
  token: undefined,
  auth: undefined,
} as const;

/** The clients use a node that is not an owner of the key. */
async function start() {
  const cluster = new InProcessCluster({ nodes: 4, n: 3, partitions: 4 });
  await cluster.start();
  const limitTo = async (valueBytes: number): Promise<void> => {
    await cluster.settle(cluster.node('n1').api.putBucket('redis', { conflict: 'refuse', valueBytes }, 2000));
    await cluster.pass(50);
  };
  await limitTo(1000);
  const leave = async (freeBytes: number): Promise<void> => {
    for (const id of cluster.ids) cluster.disk(id).freeBytes = freeBytes;
    await cluster.pass(2100);
  };
  const deps = {
    ...redisDepsOf(cluster, cluster.node('n1').api.ringOf('redis', 'k').preferenceList[3] ?? ''),
    written: () => {},
    hasCapacity: () => true,
    isClientClosed: () => false,
  };

  /** Sends the commands on a connection of their own. Returns their replies, and of errors only the code. */
  const send = (lines: readonly string[], isTransaction = false): Promise<string[]> => {
    const tasks: Task[] = [];
    const replies = lines.map((line) => {
      const [name = '', ...args] = line.split(' ');
      const command = COMMANDS_ON_KEYS.get(name) as KeyCommand;
      return new Promise<string>((resolve) => {
        const onReply: Task['onReply'] = (reply) => resolve(encodeReply(reply, 2).replace(/ .*|\r\n/g, ''));
        tasks.push({ name, command, args, target, onReply });
      });
    });
    const queue = new KeyQueue(deps);
    if (isTransaction) queue.addAtomic([{ target, tasks, watch: { watched: undefined } }]);
    else for (const task of tasks) queue.add([task]);
    queue.begin();
    return Promise.all(replies);
  };
  const ask = (...lines: readonly string[]) => cluster.settle(send(lines));

  /** Disconnects a blocked client as soon as an item is being taken for it. */
  const vanish = async (name: string): Promise<void> => {
    const left = new Promise<void>((resolve) => {
      const waiter = new WaitingClients(deps).begin([{ name, args: ['k'], target }], 1000, () =>
        queueMicrotask(() => waiter.leave(true, resolve)),
      );
    });
    await cluster.settle(left);
    await cluster.pass(200);
  };
  return { cluster, limitTo, leave, send, ask, vanish };
}

describe('a command that frees space', () => {
  it('succeeds on full disks beside one that is refused, in a pipeline or from another client', async () => {
    const { cluster, leave, send, ask } = await start();
    await ask('RPUSH a b c d e');
    await leave(IN_RESERVE);
    expect(await ask('LPOP', 'RPUSH longer', 'LLEN', 'LPOP')).toEqual(['$1a', '-OOM', ':4', '$1b']);
    const clients = ['RPUSH longer', 'RPUSH longer', 'LPOP', 'RPUSH longer'].map((line) => send([line]));
    expect((await cluster.settle(Promise.all(clients))).flat()).toEqual(['-OOM', '-OOM', '$1c', '-OOM']);
  });

  it('succeeds in a long pipeline that exceeds the size limit', async () => {
    const { ask } = await start();
    await ask('RPUSH a b');
    const pushes = Array.from({ length: 10 }, () => `RPUSH ${'x'.repeat(600)}`);
    expect(await ask('LPOP', ...pushes, 'LPOP')).toEqual(['$1a', ':2', ...Array(9).fill('-ERR'), '$1b']);
  });

  it('is refused with the rest of its transaction', async () => {
    const { cluster, leave, send, ask } = await start();
    await ask('RPUSH a b');
    await leave(IN_RESERVE);
    expect(await cluster.settle(send(['LPOP', 'RPUSH longer'], true))).toEqual(['-OOM', '-OOM']);
    expect(await ask('LLEN')).toEqual([':2']);
  });
});

describe('the item of a blocked client that has disconnected', () => {
  it('returns to a list that is above its size limit', async () => {
    const { limitTo, ask, vanish } = await start();
    await ask('RPUSH a b c');
    await limitTo(5);
    await vanish('BLPOP');
    expect(await ask('LRANGE 0 -1')).toEqual(['*3$1a$1b$1c']);
  });

  it('waits until the disks have space', async () => {
    const { cluster, leave, ask, vanish } = await start();
    await ask('RPUSH a b c');
    await leave(IN_RESERVE);
    await vanish('BLPOP');
    expect(await ask('LLEN')).toEqual([':2']);
    await leave(1e12);
    await cluster.pass(5000);
    expect(await ask('LRANGE 0 -1')).toEqual(['*3$1a$1b$1c']);
  });

  it('does not overwrite a score that was written since', async () => {
    const { cluster, leave, ask, vanish } = await start();
    await ask('ZADD 1 a 2 b');
    await leave(IN_RESERVE);
    await vanish('BZPOPMIN');
    // Together they add no data, so the full disks accept them before the item returns.
    expect(await ask('ZREM b', 'ZADD 9 a')).toEqual([':1', ':1']);
    await leave(1e12);
    await cluster.pass(5000);
    expect(await ask('ZSCORE a')).toEqual(['$19']);
  });
});
