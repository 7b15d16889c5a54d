import { afterAll, beforeAll, beforeEach, expect, it } from 'vitest';
import { startRedis, TestClient } from '../../../../test/support/redis-server.ts';

let redis: Awaited<ReturnType<typeof startRedis>>;
let client: TestClient;
beforeAll(async () => {
  redis = await startRedis();
  client = new TestClient(redis.port);
});
afterAll(async () => {
  client.close();
  await redis.server.close();
});
beforeEach(async () => {
  await client.ask('FLUSHDB');
});

const linesOf = async (...lines: readonly string[]): Promise<readonly string[]> =>
  (await client.ask(...lines)).split('\r\n').slice(0, -1);

it('a list is turned, and emptied by commands that count their keys', async () => {
  await client.ask('RPUSH list a b c', 'ZADD scores 1 x');
  expect(await linesOf('RPOPLPUSH list list', 'LMOVE list list LEFT RIGHT', 'LMPOP 1 list RIGHT')).toEqual([
    '$1',
    'c',
    '$1',
    'c',
    '*2',
    '$4',
    'list',
    '*1',
    '$1',
    'c',
  ]);
  expect(await linesOf('ZMPOP 1 scores MIN')).toEqual(['*2', '$6', 'scores', '*1', '*2', '$1', 'x', '$1', '1']);
});

it('one key at a time', async () => {
  const replies = await linesOf(
    'RPOPLPUSH a b',
    'LMOVE a b LEFT LEFT',
    'LMPOP 2 a b LEFT',
    'ZMPOP 0 a MIN',
    'LMOVE a a',
  );
  expect(replies.map((reply) => reply.split(' ')[0])).toEqual([
    '-CROSSSLOT',
    '-CROSSSLOT',
    '-CROSSSLOT',
    '-ERR',
    '-ERR',
  ]);
});

it('scripts call them in the same form', async () => {
  await client.ask('RPUSH list a b');
  const turned = ['EVAL', "return redis.call('RPOPLPUSH',KEYS[1],KEYS[1])", '1', 'list'];
  const taken = ['EVAL', "return redis.call('LMPOP',1,KEYS[1],'LEFT')[2]", '1', 'list'];
  expect(await client.ask(turned, taken)).toBe('$1\r\nb\r\n*1\r\n$1\r\nb\r\n');
});
