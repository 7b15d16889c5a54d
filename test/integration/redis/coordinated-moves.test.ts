import { beforeAll, expect, it } from 'vitest';
import { COMMANDS_ON_KEYS } from '../../../src/server/redis/commands/single-key.ts';
import { KEY_ROWS } from '../../../src/server/redis/dispatch/key-rows.ts';
import { Buckets } from '../../../src/server/redis/keys/buckets.ts';
import { updateOf } from '../../../src/server/redis/keys/update.ts';
import { KeyAccess } from '../../../src/server/redis/procedures/procedure.ts';
import { encodeReply } from '../../../src/server/redis/protocol/reply.ts';
import { JUST_SENT } from '../../support/cluster-redis.ts';
import { httpOptions } from '../../support/http-server.ts';
import { InProcessCluster } from '../../support/in-process-cluster.ts';
import { MemoryNodeApi } from '../../support/memory-node-api.ts';
import { isReply } from '../../support/messages.ts';
import { get } from '../../support/requests.ts';

const cluster = new InProcessCluster({ partitions: 2 });

beforeAll(async () => {
  await cluster.start();
  await cluster.settle(cluster.node('n1').api.putBucket('redis', { conflict: 'refuse' }, 2000));
  await cluster.pass(50);
});

/** Runs a command on this node. Returns its reply, even if that is an error. */
async function run(line: string, id: string = 'n1'): Promise<string> {
  const [name = '', ...args] = line.split(' ');
  const { api } = cluster.node(id);
  const procedure = KEY_ROWS[name]?.procedure?.(args, name);
  if (procedure === undefined) {
    const [key = '', ...rest] = args;
    const command = COMMANDS_ON_KEYS.get(name);
    if (command === undefined) throw new Error(name);
    const change = updateOf([{ name, command, args: rest }], { version: 2, seed: 0 }, 1000);
    const terms = { timeoutMs: 2000, context: undefined, returnValue: false };
    await api.keys.write({ bucket: 'redis', key, change, ...terms });
    return '';
  }
  const service = { api, options: { ...httpOptions(new MemoryNodeApi()), clock: cluster.clock } };
  const target = {
    bucket: 'redis',
    version: 2,
    isReadOnly: false,
    deadline: JUST_SENT,
    token: undefined,
    auth: undefined,
  } as const;
  const targets = new Map([...procedure.reads, ...procedure.writes].map((key) => [key, { ...target, key }]));
  const access = new KeyAccess({ service, buckets: new Buckets(api, cluster.clock), written: () => {} }, targets);
  return encodeReply(await procedure.run(access), 2).trim();
}

async function textAt(key: string): Promise<string | undefined> {
  const { siblings } = await cluster.settle(cluster.node('n2').api.keys.get(get(key, { bucket: 'redis' })));
  return siblings[0] && Buffer.from(siblings[0].value).toString();
}

it('one of several clients that rename a key at once has it, and what the others would have replaced is there', async () => {
  for (let round = 0; round < 10; round++) {
    const targets = ['a', 'b', 'c'].map((name) => `${name}${round}`);
    await cluster.settle(Promise.all(['SET batch new', `SET ${targets[0]} old`].map((line) => run(line))));
    const renamed = targets.map((target, index) => run(`RENAME batch ${target}`, cluster.ids[index]));
    const replies = await cluster.settle(Promise.all(renamed));
    expect(replies.toSorted()).toEqual(['+OK', '-ERR no such key', '-ERR no such key']);
    const values = [await textAt('batch')];
    for (const target of targets) values.push(await textAt(target));
    const expected = replies.map((reply, index) => (reply === '+OK' ? 'new' : index === 0 ? 'old' : undefined));
    expect(values).toEqual([undefined, ...expected]);
  }
});

it('several clients that rename a key to the same one do not lose it', async () => {
  for (let round = 0; round < 10; round++) {
    await cluster.settle(run(`SET from${round} new`));
    const line = `${round % 2 === 0 ? 'RENAME' : 'RENAMENX'} from${round} to${round}`;
    await cluster.settle(Promise.all(cluster.ids.map((id) => run(line, id))));
    expect([await textAt(`from${round}`), await textAt(`to${round}`)]).toEqual([undefined, 'new']);
  }
});

it('what others write to a key while it is renamed goes along, or stays under its name', async () => {
  await cluster.settle(run('INCR hits'));
  const increments = Array.from({ length: 20 }, (_, index) => run('INCR hits', cluster.ids[index % 3]));
  await cluster.settle(Promise.all([...increments, run('RENAME hits counted', 'n3')]));
  expect(Number((await textAt('hits')) ?? 0) + Number(await textAt('counted'))).toBe(21);
});

it('a command that stores into one of its sources loses no concurrent write to it', async () => {
  await cluster.settle(run('SADD seen first'));
  const added = Array.from({ length: 9 }, (_, index) => `m${index}`);
  await cluster.settle(Promise.all(added.map((member) => run(`SADD ${member} ${member}`))));
  await cluster.settle(Promise.all(added.map((one, at) => run(`SUNIONSTORE seen seen ${one}`, cluster.ids[at % 3]))));
  expect(JSON.parse((await textAt('seen')) ?? '').toSorted()).toEqual(['first', ...added]);
});

it('a member is moved once', async () => {
  for (let round = 0; round < 10; round++) {
    await cluster.settle(run(`SADD free${round} x y`));
    const moves = cluster.ids.map((id) => run(`SMOVE free${round} taken${round}-${id} x`, id));
    expect((await cluster.settle(Promise.all(moves))).toSorted()).toEqual([':0', ':0', ':1']);
    const taken = await Promise.all(cluster.ids.map((id) => textAt(`taken${round}-${id}`)));
    expect([await textAt(`free${round}`), ...taken.toSorted()]).toEqual(['["y"]', '["x"]', undefined, undefined]);
  }
});

it('no value is lost, whichever answers between nodes are', async () => {
  let seed = 1;
  for (let round = 0; round < 30; round++) {
    const [from, ...targets] = ['old', 'new', 'other'].map((name) => `${name}${round}`);
    await cluster.settle(run(`SET ${from} value`));
    cluster.loses = (_from, _to, message) => {
      seed = (seed * 48_271) % 2_147_483_647;
      return isReply(message) && seed % 5 === 0;
    };
    const renamed = targets.map((target, index) =>
      run(`RENAME ${from} ${target}`, cluster.ids[index]).catch((error: Error) => error.name),
    );
    const replies = await cluster.settle(Promise.all(renamed));
    cluster.loses = () => false;
    await cluster.pass(3000);
    const values: (string | undefined)[] = [];
    for (const target of targets) values.push(await textAt(target));
    expect([await textAt(from ?? ''), ...values]).toContain('value');
    for (const [index, reply] of replies.entries()) if (reply === '+OK') expect(values[index]).toBe('value');
  }
});
