import { beforeAll, beforeEach, expect, it } from 'vitest';
import type { Waiter } from '../../../src/server/redis/blocking/waiter.ts';
import type { WaitingClients } from '../../../src/server/redis/blocking/waiting-clients.ts';
import { COMMANDS_ON_KEYS } from '../../../src/server/redis/commands/single-key.ts';
import { KEY_ROWS } from '../../../src/server/redis/dispatch/key-rows.ts';
import { updateOf } from '../../../src/server/redis/keys/update.ts';
import { encodeReply } from '../../../src/server/redis/protocol/reply.ts';
import { JUST_SENT, redisDepsOf } from '../../support/cluster-redis.ts';
import { InProcessCluster } from '../../support/in-process-cluster.ts';
import { isChanged, isReply } from '../../support/messages.ts';
import { get } from '../../support/requests.ts';

const cluster = new InProcessCluster({ nodes: 4, partitions: 4 });
let clients: ReadonlyMap<string, WaitingClients>;

beforeAll(async () => {
  await cluster.start();
  await cluster.settle(cluster.node('n1').api.putBucket('redis', { conflict: 'refuse' }, 2000));
  await cluster.pass(50);
});

beforeEach(() => {
  cluster.loses = () => false;
  clients = new Map(cluster.ids.map((id) => [id, redisDepsOf(cluster, id).waiting]));
});

/** Starts a blocking command on this node. */
function begin(id: string, line: string): Waiter {
  const [name = '', ...words] = line.split(' ');
  const call = KEY_ROWS[name]?.blocking?.(words, name);
  const all = clients.get(id);
  if (call === undefined || all === undefined) throw new Error(line);
  const target = {
    bucket: 'redis',
    version: 2,
    isReadOnly: false,
    deadline: JUST_SENT,
    token: undefined,
    auth: undefined,
  } as const;
  const keys = call.keys.map((key) => ({ name: call.name, args: call.argsFor(key), target: { ...target, key } }));
  return all.begin(keys, call.timeoutMs, () => {});
}

const replyTo = async (waiter: Waiter): Promise<string> =>
  encodeReply(await waiter.reply, 2)
    .replaceAll('\r\n', ' ')
    .trim();

async function run(id: string, line: string): Promise<void> {
  const [name = '', key = '', ...args] = line.split(' ');
  const command = COMMANDS_ON_KEYS.get(name);
  if (command === undefined) throw new Error(name);
  const change = updateOf([{ name, command, args }], { version: 2, seed: 0 }, 1000);
  const terms = { timeoutMs: 2000, context: undefined, returnValue: false };
  await cluster.node(id).api.keys.write({ bucket: 'redis', key, change, ...terms });
}

/** Returns a key that this node does not own. */
function keyWithout(id: string, prefix: string): string {
  const { api } = cluster.node(id);
  for (let index = 0; ; index++) {
    const key = `${prefix}${index}`;
    if (!api.ringOf('redis', key).owners.some((owner) => owner === id)) return key;
  }
}

it('clients of every node are told of what comes, also where the node owns nothing of the key', async () => {
  for (const id of cluster.ids) {
    const key = keyWithout('n4', `told-${id}-`);
    const onReply = replyTo(begin(id, `BLPOP ${key} 0`));
    await cluster.pass(50);
    await cluster.settle(run('n2', `RPUSH ${key} a`));
    expect(await cluster.settle(onReply)).toBe(`*2 $${key.length} ${key} $1 a`);
  }
});

it('a client is given what came even if nobody has told its node', async () => {
  const key = keyWithout('n4', 'untold');
  const onReply = replyTo(begin('n4', `BLPOP ${key} 0`));
  await cluster.pass(50);
  cluster.loses = (_from, _to, message) => isChanged(message);
  await cluster.settle(run('n1', `RPUSH ${key} a`));
  expect(await cluster.settle(onReply, 5000)).toBe(`*2 $${key.length} ${key} $1 a`);
});

/** Runs workers on these nodes that take items until `isDone`. Returns the items and the errors. */
async function workAll(line: string, each: number, isDone: () => boolean, ids = cluster.ids) {
  const got: string[] = [];
  const errors: string[] = [];
  const work = async (id: string): Promise<void> => {
    while (!isDone()) {
      const reply = await replyTo(begin(id, line));
      if (reply.startsWith('-')) errors.push(reply);
      else if (reply !== '*-1') got.push(reply.split(' ').at(-1) ?? '');
    }
  };
  await Promise.all(ids.flatMap((id) => Array.from({ length: each }, () => work(id))));
  return { got, errors };
}

it.each([1, 2, 3])('each item is given once, whichever answers between nodes are lost (%i)', async (first) => {
  let seed = first;
  let isDone = false;
  const work = workAll(`BLPOP shared${first} 0.5`, 3, () => isDone);
  cluster.loses = (_from, _to, message) => {
    seed = (seed * 48_271) % 2_147_483_647;
    return isReply(message) && seed % 30 === 0;
  };
  const pushed: string[] = [];
  for (let index = 0; index < 150; index++) {
    const sent = run(cluster.ids[index % 4] ?? 'n1', `RPUSH shared${first} ${index}`);
    await cluster.settle(
      sent.then(
        () => pushed.push(String(index)),
        () => {},
      ),
    );
  }
  cluster.loses = () => false;
  await cluster.pass(3000);
  isDone = true;
  const { got, errors } = await cluster.settle(work);
  expect(errors.filter((error) => !/^-TRYAGAIN /.test(error))).toEqual([]);
  expect(new Set(got).size).toBe(got.length);
  expect(got).toEqual(expect.arrayContaining(pushed));
});

it('a client that goes away takes nothing with it, whenever that is', async () => {
  for (const [index, id] of cluster.ids.entries())
    for (let delayMs = 0; delayMs < 20; delayMs++) {
      const key = `gone-${index}-${delayMs}`;
      const waiter = begin(id, `BLMPOP 0 1 ${key} ${delayMs % 2 === 0 ? 'LEFT' : 'RIGHT'} COUNT 2`);
      let reply: string | undefined;
      void replyTo(waiter).then((answer) => {
        reply = answer;
      });
      const pushed = run('n1', `RPUSH ${key} a b c`);
      await cluster.pass(delayMs);
      let isLeft = false;
      waiter.leave(true, () => {
        isLeft = true;
      });
      await cluster.settle(pushed);
      await cluster.pass(30);
      const { siblings } = await cluster.settle(cluster.node('n2').api.keys.get(get(key, { bucket: 'redis' })));
      const left = siblings[0] && Buffer.from(siblings[0].value).toString();
      if (reply === undefined) expect([isLeft, left]).toEqual([true, '["a","b","c"]']);
      else expect([isLeft, left]).toEqual([false, delayMs % 2 === 0 ? '["c"]' : '["a"]']);
    }
});

it('no item is lost or given twice when owners crash', async () => {
  let isDone = false;
  // No client uses the node that crashes.
  const asked = cluster.ids.slice(0, 3);
  const work = workAll('BRPOP crashing other 0.3', 2, () => isDone, asked);
  const pushed: string[] = [];
  for (let index = 0; index < 120; index++) {
    if (index % 40 === 10) await cluster.crash('n4');
    if (index % 40 === 30) await cluster.start(['n4']);
    const sent = run(asked[index % 3] ?? 'n1', `LPUSH ${index % 2 === 0 ? 'crashing' : 'other'} ${index}`);
    await cluster.settle(
      sent.then(
        () => pushed.push(String(index)),
        () => {},
      ),
    );
  }
  await cluster.pass(3000);
  isDone = true;
  const { got } = await cluster.settle(work);
  expect(new Set(got).size).toBe(got.length);
  expect(got).toEqual(expect.arrayContaining(pushed));
});
