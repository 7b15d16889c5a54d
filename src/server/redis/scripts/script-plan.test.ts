import { once } from 'node:events';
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
  await client.ask('SCRIPT FLUSH');
});

const ADD = 'return redis.call("INCRBY",KEYS[1],ARGV[1])';
const SHA = 'b1f7a8a4a9ae4a1cb4bd6a2a2f7a8a4a9ae4a1cb';

it('is sent once, and named by its hash then', async () => {
  const loaded = await client.ask(['SCRIPT', 'LOAD', ADD]);
  const sha = loaded.split('\r\n')[1] ?? '';
  expect(sha).toMatch(/^[0-9a-f]{40}$/);
  const replies = await client.ask(
    ['EVALSHA', sha, '1', 'sum', '2'],
    ['EVALSHA', sha.toUpperCase(), '1', 'sum', '3'],
    ['SCRIPT', 'EXISTS', sha, SHA],
    'SCRIPT FLUSH',
    ['EVALSHA', sha, '1', 'sum', '3'],
    ['EVAL', ADD, '1', 'sum', '3'],
    ['EVALSHA', sha, '1', 'sum', '3'],
  );
  const missing = '-NOSCRIPT No matching script. Please use EVAL.\r\n';
  expect(replies).toBe(`:2\r\n:5\r\n*2\r\n:1\r\n:0\r\n+OK\r\n${missing}:8\r\n:11\r\n`);
});

it('has one key, or none', async () => {
  const replies = await client.ask(
    ['EVAL', 'return {#KEYS,ARGV[1]}', '0', 'a'],
    ['EVAL', 'return redis.call("GET","a")', '0'],
    ['EVAL', 'return 1', '2', 'a', 'b'],
    ['EVAL', 'return 1', '3', 'a'],
    ['EVAL', 'return 1', 'x'],
    ['EVAL', 'return 1', '-1'],
    ['EVAL_RO', 'return redis.call("EXISTS",KEYS[1])', '1', 'a'],
    ['SCRIPT', 'LOAD', 'return )'],
  );
  expect(replies.split('\r\n').map((line) => line.slice(0, 60))).toEqual([
    ...['*2', ':0', '$1', 'a'],
    '-ERR scripts can only access the one key that they declare, ',
    '-CROSSSLOT Atomic operations are limited to a single key, wh',
    "-ERR Number of keys can't be greater than number of args",
    '-ERR value is not an integer or out of range',
    "-ERR Number of keys can't be negative",
    ':0',
    '-ERR Error compiling script (new function): user_script:1: u',
    '',
  ]);
});

it('without a key lets other clients be served between it and the next one', async () => {
  const other = new TestClient(redis.port);
  await other.ask('PING');
  const endless = ['EVAL', 'while true do end', '0'];
  const onReply = client.ask(...Array.from({ length: 50 }, () => endless)).then(() => 'scripts');
  await once(client.socket, 'data');
  expect(await Promise.race([onReply, other.ask('PING')])).toBe('+PONG\r\n');
  await onReply;
  other.close();
});

it('is a step of a transaction', async () => {
  const script = ['EVAL', 'return redis.call("APPEND",KEYS[1],ARGV[1])', '1', 'text', 'ab'];
  const none = ['EVAL', 'return 7', '0'];
  expect(await client.ask('MULTI', script, none, 'GET text', 'EXEC')).toMatch(/\*3\r\n:2\r\n:7\r\n\$2\r\nab\r\n$/);
  expect(await client.ask('MULTI', none, 'EXEC')).toMatch(/\*1\r\n:7\r\n$/);
  const broken = ['EVAL', 'error("broken")', '0'];
  expect(await client.ask('MULTI', broken, 'GET text', 'EXEC')).toMatch(/\*2\r\n-ERR [^\r]*\r\n\$2\r\nab\r\n$/);
});
