import { afterEach, beforeEach, expect, it } from 'vitest';
import { MemoryNodeApi } from '../../../../test/support/memory-node-api.ts';
import { encoded, startRedis, TestClient } from '../../../../test/support/redis-server.ts';
import { StoreError } from '../../../platform/contracts/errors.ts';
import type { GetRequest, GetResult } from '../../../replication/coordinator/api.ts';

let redis: Awaited<ReturnType<typeof startRedis>>;
let client: TestClient;
let worker: TestClient;

beforeEach(async () => {
  redis = await startRedis();
  client = new TestClient(redis.port);
  worker = new TestClient(redis.port);
});

afterEach(async () => {
  client.close();
  worker.close();
  await redis.server.close();
});

const lines = (reply: string): string => reply.replaceAll('\r\n', ' ').trim();
const linesOf = async (...sent: readonly string[]): Promise<string> => lines(await client.ask(...sent));

it.each([
  ['BLPOP jobs 0', 'RPUSH jobs a b', '*2 $4 jobs $1 a'],
  ['BRPOP none jobs 0', 'RPUSH jobs a b', '*2 $4 jobs $1 b'],
  ['BLMPOP 0 2 none jobs LEFT COUNT 5', 'RPUSH jobs a b', '*2 $4 jobs *2 $1 a $1 b'],
  ['BLMOVE jobs jobs LEFT RIGHT 0', 'RPUSH jobs a b', '$1 a'],
  ['BRPOPLPUSH jobs jobs 0', 'RPUSH jobs a b', '$1 b'],
  ['BZPOPMIN jobs 0', 'ZADD jobs 1 a 2.5 b', '*3 $4 jobs $1 a $1 1'],
  ['BZPOPMAX jobs 0', 'ZADD jobs 1 a 2.5 b', '*3 $4 jobs $1 b $3 2.5'],
  ['BZMPOP 0 1 jobs MAX COUNT 2', 'ZADD jobs 1 a 2.5 b', '*2 $4 jobs *2 *2 $1 b $3 2.5 *2 $1 a $1 1'],
])('%s gets what was there, and else waits for it', async (wait, push, reply) => {
  await client.ask(push);
  expect(lines(await worker.ask(wait))).toBe(reply);
  await client.ask('DEL jobs');
  const onReply = worker.ask(wait);
  await client.ask('PING');
  await client.ask(push);
  expect(lines(await onReply)).toBe(reply);
});

it('the first of several keys that has something counts, and one of another type is an error', async () => {
  await client.ask('RPUSH b 1', 'RPUSH c 2', 'SET text x');
  expect(await linesOf('BLPOP a c b 0', 'BLPOP a a b text 0', 'BLPOP a text b 0')).toBe(
    '*2 $1 c $1 2 *2 $1 b $1 1 -WRONGTYPE Operation against a key holding the wrong kind of value',
  );
});

it('clients get items in the order in which they came', async () => {
  const workers = Array.from({ length: 5 }, () => new TestClient(redis.port));
  const replies: Promise<string>[] = [];
  for (const one of workers) {
    replies.push(one.ask('BLPOP jobs 0'));
    await client.ask('PING');
  }
  await client.ask('RPUSH jobs 0 1');
  await client.ask('RPUSH jobs 2 3 4 5');
  const items = await Promise.all(replies);
  expect(items.map((reply) => lines(reply).at(-1))).toEqual(['0', '1', '2', '3', '4']);
  expect(await linesOf('LRANGE jobs 0 -1')).toBe('*1 $1 5');
  for (const one of workers) one.close();
});

it('a client that waits for several keys gets one item', async () => {
  const onReply = worker.ask('BLPOP a b 0', 'PING');
  await client.ask('PING');
  await client.ask('RPUSH a 1', 'RPUSH b 2');
  const reply = lines(await onReply);
  expect(['*2 $1 a $1 1 +PONG', '*2 $1 b $1 2 +PONG']).toContain(reply);
  expect(await linesOf('LLEN a', 'LLEN b')).toBe(reply.includes('a') ? ':0 :1' : ':1 :0');
});

it('a key that has got another type since it was seen is an error', async () => {
  await client.ask('RPUSH jobs a b c');
  expect(await linesOf('BLPOP jobs 0')).toBe('*2 $4 jobs $1 a');
  expect(await linesOf('SET jobs x', 'BLPOP jobs 0')).toMatch(/^\+OK -WRONGTYPE /);
});

it('what a client sends behind such a command waits with it', async () => {
  const onReply = worker.ask('SET a 1', 'BLPOP jobs 0', 'INCR a');
  await expect.poll(() => linesOf('GET a')).toBe('$1 1');
  await client.ask('RPUSH jobs x');
  expect(lines(await onReply)).toBe('+OK *2 $4 jobs $1 x :2');
});

it.each(['BLPOP jobs 0.001', 'BLMOVE jobs jobs LEFT LEFT 0.001', 'BZMPOP 0.001 2 a b MIN', 'BLPOP a b 1e-9'])(
  '%s says in the end that nothing came',
  async (line) => {
    expect(await linesOf(line, 'PING')).toBe('*-1 +PONG');
    expect(await linesOf('HELLO 3', line)).toMatch(/ _$/);
  },
);

it.each([
  ['BLPOP jobs', "-ERR wrong number of arguments for 'blpop' command"],
  ['BLMOVE a b LEFT LEFT 0', expect.stringMatching(/^-CROSSSLOT .* BLMOVE from one list to another$/)],
  ['BLPOP jobs -1', '-ERR timeout is negative'],
  ['BLPOP jobs soon', '-ERR timeout is not a float or out of range'],
  ['BRPOP jobs inf', '-ERR timeout is out of range'],
  ['BLMPOP 1 2 jobs LEFT', '-ERR syntax error'],
  ['BLMPOP 1 1 jobs UP', '-ERR syntax error'],
  ['BZMPOP 1 0 jobs MIN', '-ERR numkeys should be greater than 0'],
])('%s is refused', async (line, reply) => {
  expect(await linesOf(line)).toEqual(reply);
});

it('clients wait for so many keys at most', async () => {
  const keys = Array.from({ length: 1000 }, (_, index) => `key${index}`);
  expect(await linesOf(`BLPOP ${keys.join(' ')} one 0`)).toBe('-ERR a client can block on at most 1000 keys');
  const workers = Array.from({ length: 20 }, () => new TestClient(redis.port));
  const replies = workers.map((one) => one.ask(['BLPOP', ...keys, '0']));
  await expect.poll(() => linesOf('INFO clients')).toContain('blocked_clients:20');
  expect(await linesOf('BLPOP one 0')).toBe('-TRYAGAIN the clients of this node can block on at most 20000 keys');
  await client.ask(['RPUSH', 'key7', ...keys.slice(0, 20)]);
  const items = (await Promise.all(replies)).map((reply) => lines(reply).split(' ').at(-1));
  expect(new Set(items)).toEqual(new Set(keys.slice(0, 20)));
  expect(await linesOf('BLPOP one 0.01')).toBe('*-1');
  for (const one of workers) one.close();
});

it('in transactions and scripts nothing waits', async () => {
  await client.ask('RPUSH jobs a b');
  expect(await linesOf('MULTI', 'BLPOP jobs 0', 'BLPOP jobs 0', 'BLPOP jobs 0', 'EXEC')).toBe(
    '+OK +QUEUED +QUEUED +QUEUED *3 *2 $4 jobs $1 a *2 $4 jobs $1 b *-1',
  );
  expect(await linesOf('MULTI', 'BLPOP a b 0', 'DISCARD')).toMatch(/^\+OK -CROSSSLOT .* BLPOP on 2 keys \+OK$/);
  const script = ['EVAL', "return redis.call('BLPOP', KEYS[1], 0)", '1', 'jobs'];
  expect(lines(await client.ask(script))).toBe('$-1');
});

it('QUIT behind such a command waits with it', async () => {
  worker.socket.write(['BLPOP jobs 0', 'SET a 1', 'QUIT'].map(encoded).join(''));
  await client.ask('RPUSH jobs x');
  expect(lines(await worker.rest())).toBe('*2 $4 jobs $1 x +OK +OK');
});

it('a client that has gone gets nothing, and its connection is closed', async () => {
  worker.socket.write('*3\r\n$5\r\nBLPOP\r\n$4\r\njobs\r\n$1\r\n0\r\n');
  await expect.poll(() => linesOf('INFO clients')).toContain('blocked_clients:1');
  worker.socket.end();
  expect(await worker.rest()).toBe('');
  expect(await linesOf('INFO clients')).toContain('blocked_clients:0');
  await client.ask('RPUSH jobs a');
  expect(await linesOf('LLEN jobs')).toBe(':1');
});

it('a node that stops closes the connections of those that wait', async () => {
  worker.socket.write('*1\r\n$4\r\nPING\r\n*3\r\n$5\r\nBLPOP\r\n$4\r\njobs\r\n$1\r\n0\r\n');
  await expect.poll(() => linesOf('INFO clients')).toContain('blocked_clients:1');
  client.close();
  await redis.server.close();
  expect(await worker.rest()).toBe('+PONG\r\n');
});

/** A store whose reads fail while `isFaulty` is set. */
class FaultyStore extends MemoryNodeApi {
  readonly failure = new StoreError('quorum-impossible', 'too few owners can be reached');
  isFaulty = false;
  failures = 0;

  override async get(request: GetRequest): Promise<GetResult> {
    if (!this.isFaulty) return super.get(request);
    this.failures++;
    throw this.failure;
  }
}

/** A store that is slow to read the key `slow`. */
class UnevenStore extends MemoryNodeApi {
  override async get(request: GetRequest): Promise<GetResult> {
    for (let turn = 0; request.key === 'slow' && turn < 20; turn++) await new Promise(setImmediate);
    return super.get(request);
  }
}

it('the first key that has something counts, however long it takes to read', async () => {
  const { server, port } = await startRedis(new UnevenStore());
  const one = new TestClient(port);
  await one.ask('RPUSH slow 1 2 3', 'RPUSH fast 1 2 3');
  // Now the node remembers what is left in both lists.
  await one.ask('BLPOP slow 0', 'BLPOP fast 0');
  expect(lines(await one.ask('BLPOP slow fast 0', 'BLPOP none slow fast 0'))).toBe('*2 $4 slow $1 2 *2 $4 slow $1 3');
  one.close();
  await server.close();
});

it('clients wait through a fault, and are told of it when their time is over', async () => {
  const store = new FaultyStore();
  const { server, port } = await startRedis(store);
  const [one, other] = [new TestClient(port), new TestClient(port)];
  await one.ask('RPUSH jobs a');
  store.isFaulty = true;
  expect(lines(await one.ask('BLPOP jobs 0.05'))).toBe('-TRYAGAIN too few owners can be reached');
  const onReply = other.ask('BLPOP jobs 0');
  await expect.poll(() => store.failures).toBeGreaterThan(2);
  store.isFaulty = false;
  expect(lines(await onReply)).toBe('*2 $4 jobs $1 a');
  // Reads are retried after a pause, not in a busy loop.
  expect(store.failures).toBeLessThan(20);
  for (const client of [one, other]) client.close();
  await server.close();
});
