import { afterEach, beforeEach, expect, it } from 'vitest';
import { startRedis, TestClient } from '../../../../test/support/redis-server.ts';

let redis: Awaited<ReturnType<typeof startRedis>>;
let client: TestClient;

beforeEach(async () => {
  redis = await startRedis();
  client = new TestClient(redis.port);
});

afterEach(async () => {
  client.close();
  await redis.server.close();
});

const linesOf = async (...lines: readonly string[]): Promise<string> =>
  (await client.ask(...lines)).replaceAll('\r\n', ' ').trim();

it('RENAME takes fields and expiry along', async () => {
  await client.ask('HSET session:1 user ann', 'EXPIRE session:1 1800', 'SET session:2 old');
  expect(await linesOf('RENAME session:1 session:2', 'HGET session:2 user', 'TTL session:2', 'EXISTS session:1')).toBe(
    '+OK $3 ann :1800 :0',
  );
  expect(await linesOf('RENAME session:1 session:2', 'RENAME session:2 session:2', 'PERSIST session:2')).toBe(
    '-ERR no such key +OK :1',
  );
});

it('RENAME and COPY keep the ends of fields', async () => {
  await client.ask('HSET a f 1', 'HEXPIRE a 100 FIELDS 1 f', 'RENAME a b', 'COPY b c', 'HSET c g 1');
  expect(await linesOf('HTTL b FIELDS 1 f', 'TTL b', 'HTTL c FIELDS 2 f g', 'TTL c')).toBe(
    '*1 :100 :-1 *2 :100 :-1 :-1',
  );
  expect(await linesOf('HPEXPIRE b 1 FIELDS 1 f')).toBe('*1 :1');
  await expect.poll(() => linesOf('EXISTS b', 'HLEN b')).toBe(':0 :0');
});

it('RENAMENX and COPY leave what is there, unless they are told to replace it', async () => {
  await client.ask('SET a 1', 'SET b 2');
  expect(await linesOf('RENAMENX a b', 'RENAMENX a a', 'COPY a b', 'GET b')).toBe(':0 :0 :0 $1 2');
  expect(await linesOf('COPY a b REPLACE', 'GET b', 'COPY x c', 'COPY a c', 'MGET a c')).toBe(
    ':1 $1 1 :0 :1 *2 $1 1 $1 1',
  );
  expect(await linesOf('RENAMENX a d', 'EXISTS a', 'COPY b b', 'COPY b c DB 1', 'COPY b c X')).toBe(
    ':1 :0 -ERR source and destination objects are the same -ERR COPY to another database is not supported -ERR syntax error',
  );
});

it('SMOVE moves a member', async () => {
  await client.ask('SADD a x y', 'SADD b z', 'SET text x');
  expect(await linesOf('SMOVE a b x', 'SMOVE a b x', 'SMEMBERS a', 'SMEMBERS b')).toBe(':1 :0 *1 $1 y *2 $1 z $1 x');
  expect(await linesOf('SMOVE a c y', 'EXISTS a', 'SMOVE b text z', 'SCARD b')).toBe(
    ':1 :0 -WRONGTYPE Operation against a key holding the wrong kind of value :2',
  );
});

it('sets are combined and stored', async () => {
  await client.ask('SADD a x y', 'SADD b y z', 'SET c 1', 'EXPIRE c 100');
  expect(await linesOf('SINTERSTORE c a b', 'SMEMBERS c', 'TTL c', 'SUNIONSTORE a a b', 'SCARD a')).toBe(
    ':1 *1 $1 y :-1 :3 :3',
  );
  expect(await linesOf('SDIFFSTORE c c a', 'EXISTS c', 'SINTERCARD 2 a b', 'SINTERCARD 2 a b LIMIT 1')).toBe(
    ':0 :0 :2 :1',
  );
});

it('sorted sets are combined by their scores, and sets with them', async () => {
  await client.ask('ZADD a 1 x 2 y', 'ZADD b 10 y 20 z', 'SADD s x');
  expect(await linesOf('ZUNION 2 a b WEIGHTS 1 0.5 WITHSCORES', 'ZINTER 2 a b AGGREGATE MAX WITHSCORES')).toBe(
    '*6 $1 x $1 1 $1 y $1 7 $1 z $2 10 *2 $1 y $2 10',
  );
  expect(await linesOf('ZDIFF 2 a s', 'ZINTERCARD 2 a b', 'ZUNIONSTORE c 2 a s', 'ZSCORE c x')).toBe(
    '*1 $1 y :1 :2 $1 2',
  );
  expect(await linesOf('ZRANGESTORE c a 1 inf BYSCORE LIMIT 1 1', 'ZRANGE c 0 -1')).toBe(':1 *1 $1 y');
});

it('SORT and BITOP store what they make', async () => {
  await client.ask('RPUSH list 3 1 2', 'SET a abc', 'SET b !');
  expect(await linesOf('SORT list DESC STORE sorted', 'LRANGE sorted 0 -1')).toBe(':3 *3 $1 3 $1 2 $1 1');
  expect(await linesOf('BITOP XOR c a b', 'GET c', 'BITOP AND c a b', 'BITOP NOT c c', 'BITOP AND c a', 'GET c')).toBe(
    ':3 $3 @bc :3 :3 :3 $3 abc',
  );
});

it('what was written before is read, and the commands behind wait', async () => {
  expect(await linesOf('SET a 1', 'RENAME a b', 'INCR b', 'COPY b c', 'GET c')).toBe('+OK +OK :2 :1 $1 2');
});

it.each([
  ['RENAME a', "-ERR wrong number of arguments for 'rename' command"],
  ['SMOVE a b', "-ERR wrong number of arguments for 'smove' command"],
  ['ZUNION 3 a b', '-ERR syntax error'],
  ['ZUNION 0 a', "-ERR at least 1 input key is needed for 'zunion' command"],
  ['ZDIFF 1 a WEIGHTS 1', '-ERR syntax error'],
  ['ZUNIONSTORE a 1 b WITHSCORES', '-ERR syntax error'],
  ['ZINTER 1 a AGGREGATE toString', '-ERR syntax error'],
  ['BITOP constructor a b', '-ERR syntax error'],
  ['SORT a STORE', '-ERR syntax error'],
  ['SINTERCARD 1 a LIMIT -1', "-ERR LIMIT can't be negative"],
])('%s is refused', async (line, reply) => {
  expect(await linesOf(line)).toBe(reply);
});

it('none is part of a transaction', async () => {
  expect(await linesOf('MULTI', 'RENAME a b', 'EXEC')).toMatch(
    /^\+OK -ERR RENAME is not supported within MULTI -EXECABORT/,
  );
});
