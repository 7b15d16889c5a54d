import { afterEach, beforeAll, describe, expect, it } from 'vitest';
import type { WriteRequest } from '../../../src/replication/coordinator/api.ts';
import { COMMANDS_ON_KEYS } from '../../../src/server/redis/commands/single-key.ts';
import { updateOf } from '../../../src/server/redis/keys/update.ts';
import { decodeReplies, repliesFromShortReply } from '../../../src/server/redis/keys/update-replies.ts';
import { encodeReply } from '../../../src/server/redis/protocol/reply.ts';
import { InProcessCluster } from '../../support/in-process-cluster.ts';
import { isReply, requestMethod } from '../../support/messages.ts';
import { METHOD } from '../../support/methods.ts';
import { errorOf, get } from '../../support/requests.ts';

const IN_REDIS = { bucket: 'redis' };

describe('commands at the coordinator of their key', () => {
  const cluster = new InProcessCluster({ partitions: 2 });
  const api = (node: string) => cluster.node(node).api;

  function request(key: string, ...lines: readonly string[]): WriteRequest {
    const steps = lines.map((line) => {
      const [name = '', ...args] = line.split(' ');
      const command = COMMANDS_ON_KEYS.get(name);
      if (command === undefined) throw new Error(name);
      return { name, command, args };
    });
    const change = updateOf(steps, { version: 2, seed: 0 }, 1000);
    return { bucket: 'redis', key, change, timeoutMs: 2000, context: undefined, returnValue: false };
  }

  async function repliesTo(sent: WriteRequest, node = 'n1', count = 1): Promise<readonly string[]> {
    const { updated } = await api(node).keys.write(sent);
    const { reply, shortReply = 0 } = updated ?? {};
    const replies = reply === undefined ? repliesFromShortReply(shortReply, count) : decodeReplies(reply);
    return replies.map((reply) => encodeReply(reply, 2).trim());
  }

  const run = (key: string, line: string, node = 'n1') => cluster.settle(repliesTo(request(key, line), node));
  const valuesAt = async (key: string) => {
    const { siblings } = await cluster.settle(api('n2').keys.get(get(key, IN_REDIS)));
    return siblings.map(({ value }) => Buffer.from(value).toString());
  };

  beforeAll(async () => {
    await cluster.start();
    await cluster.settle(api('n2').putBucket('redis', { conflict: 'refuse' }, 2000));
    await cluster.pass(50);
  });

  afterEach(() => {
    cluster.loses = () => false;
  });

  it('count each increment once, whichever nodes they come to', async () => {
    const increments = Array.from({ length: 200 }, (_, i) =>
      repliesTo(request('hits', 'INCR'), cluster.ids[i % 3] ?? 'n1'),
    );
    const replies = (await cluster.settle(Promise.all(increments))).flat();
    expect(new Set(replies).size).toBe(200);
    expect(replies).toContain(':200');
    expect(await valuesAt('hits')).toEqual(['200']);
  });

  it('change nothing where nothing changes', async () => {
    await run('name', 'SET ann');
    const methods: (number | undefined)[] = [];
    cluster.loses = (_from, _to, message) => {
      methods.push(requestMethod(message));
      return false;
    };
    expect([await run('name', 'SET bob NX', 'n2'), await run('name', 'SETNX bob', 'n3')]).toEqual([['$-1'], [':0']]);
    expect(methods).not.toContain(METHOD.accept);
    expect(await valuesAt('name')).toEqual(['ann']);
  });

  it('keep the end of a value, or take it away', async () => {
    await run('short', 'SET 1 PX 60000');
    const expiresMs = async () =>
      (await cluster.settle(api('n3').keys.get(get('short', IN_REDIS)))).siblings[0]?.expiresMs;
    const first = await expiresMs();
    expect(first).toBeGreaterThan(0);
    await run('short', 'INCR', 'n2');
    expect(await expiresMs()).toBe(first);
    await run('short', 'PERSIST', 'n2');
    expect(await expiresMs()).toBeUndefined();
  });

  it('begin anew once a value has expired, and give new ones the life that their bucket says', async () => {
    await run('window', 'SET 5 PX 50');
    await cluster.pass(100);
    expect([await run('window', 'PTTL'), await run('window', 'INCR', 'n2')]).toEqual([[':-2'], [':1']]);
    await cluster.settle(api('n1').putBucket('redis', { conflict: 'refuse', ttl: '1h' }, 2000));
    await cluster.pass(50);
    await run('window', 'INCR');
    expect(await run('window', 'TTL')).toEqual([':-1']);
    await run('window', 'SET 1');
    expect(await run('window', 'TTL', 'n3')).toEqual([':3600']);
    await cluster.settle(api('n1').putBucket('redis', { conflict: 'refuse' }, 2000));
  });

  it('go together, and each has its answer', async () => {
    const sent = request('list', 'RPUSH a b', 'LPOP', 'LLEN', 'GET');
    expect(await cluster.settle(repliesTo(sent, 'n3'))).toEqual([
      ':2',
      '$1\r\na',
      ':1',
      '-WRONGTYPE Operation against a key holding the wrong kind of value',
    ]);
  });

  it.each([
    ['INCR', ':1', '1'],
    ['SETNX a', ':1', 'a'],
    ['SET a NX', '+OK', 'a'],
    ['GETSET b', '$-1', 'b'],
  ])('are not done twice if the answer to %s is lost, and still have it', async (line, reply, value) => {
    const key = `lost ${line}`;
    // The client's node is not the key's coordinator.
    const [first = 'n1'] = api('n1').ringOf('redis', key).preferenceList;
    const asked = cluster.ids.find((id) => id !== first) ?? 'n1';
    let isLost = false;
    cluster.loses = (from, to, message) => {
      isLost ||= from === first && to === asked && isReply(message);
      return isLost && from === first && to === asked;
    };
    const onReply = repliesTo(request(key, line), asked);
    await cluster.pass(1500);
    expect(await cluster.settle(onReply)).toEqual([reply]);
    cluster.loses = () => false;
    expect(await valuesAt(key)).toEqual([value]);
    expect(isLost).toBe(true);
  });

  it('are refused in a bucket that keeps siblings', async () => {
    const error = await cluster.settle(errorOf(api('n1').keys.write({ ...request('a', 'INCR'), bucket: 'carts' })));
    expect(error).toMatchObject({ code: 'wrong-type', details: { outcome: 'not_applied' } });
  });
});
