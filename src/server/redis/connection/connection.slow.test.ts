import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { connectTo, readResponses, requestBytes } from '../../../../test/support/http-server.ts';
import { MemoryNodeApi } from '../../../../test/support/memory-node-api.ts';
import { encoded, startRedis, TestClient } from '../../../../test/support/redis-server.ts';
import { StoreError } from '../../../platform/contracts/errors.ts';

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

const lines = (...pending: readonly string[]): string => pending.map((pendingReply) => `${pendingReply}\r\n`).join('');

it('answers commands in their order, whatever the keys', async () => {
  const pendingReply = await client.ask('SET a 1', 'GET a', 'SET b 2', 'INCR a', 'GET b', 'NOSUCH x', 'GET a');
  expect(pendingReply).toBe(
    lines('+OK', '$1\r\n1', '+OK', ':2', '$1\r\n2', "-ERR unknown command 'NOSUCH'", '$1\r\n2'),
  );
});

it('shares its port and its keys with HTTP', async () => {
  await client.ask('HSET cart apples 3');
  const request = requestBytes('GET', '/v1/kv/redis/cart');
  const [pendingReply] = await readResponses(connectTo(redis.port), request);
  expect(pendingReply?.json()).toEqual({ apples: '3' });
  expect(pendingReply?.headers['content-type']).toBe('application/vnd.quorate.hash+json');
});

it('is spoken to in pieces', async () => {
  const bytes = encoded('PING') + encoded('SET key value') + encoded('GET key');
  for (const byte of bytes) {
    client.socket.write(byte, 'latin1');
    await new Promise((resolve) => setImmediate(resolve));
  }
  expect(await client.ask()).toBe(lines('+PONG', '+OK', '$5\r\nvalue'));
});

it('takes a long pipeline whose answers nobody reads before its end', async () => {
  const value = 'x'.repeat(10_000);
  await client.ask(['SET', 'large', value]);
  const count = 2000;
  await takesReplies(encoded('GET large').repeat(count), count * lines(`$10000`, value).length);
});

async function restartWith(bodyBytes: number): Promise<void> {
  client.close();
  await redis.server.close();
  redis = await startRedis(new MemoryNodeApi(), { bodyBytes });
  client = new TestClient(redis.port);
}

describe('with little memory', () => {
  const MIB = 1024 * 1024;

  it('serves a pipeline whose replies would take far more', async () => {
    await restartWith(32 * MIB);
    const value = 'x'.repeat(100_000);
    await client.ask(['SET', 'large', value]);
    await takesReplies(encoded('GET large').repeat(1000), 1000 * lines('$100000', value).length);
  });

  it('serves a pipeline whose commands would take far more', async () => {
    await restartWith(4 * MIB);
    expect(await client.ask(...Array(20_000).fill('INCR n'))).toMatch(/:20000\r\n$/);
  });

  it.each([
    ['DEL', 'keys'],
    ['SUBSCRIBE', 'subscriptions'],
  ])('refuses a %s with too many %s, and goes on', async (name, what) => {
    await restartWith(4 * MIB);
    const names = Array.from({ length: 20_000 }, (_, index) => `k${index}`);
    const refusal = `-ERR limits.bodyBytes has no memory left for so many ${what}: send fewer at a time`;
    expect(await client.ask('SET k0 v', [name, ...names], 'GET k0')).toBe(lines('+OK', refusal, '$1\r\nv'));
  });

  it('disconnects a blocked client that sends too much, instead of overlooking that it leaves', async () => {
    await restartWith(4 * MIB);
    const blocked = new TestClient(redis.port);
    blocked.socket.write(encoded('BLPOP queue 0') + encoded('GET k').repeat(200_000));
    await expect.poll(() => blocked.isClosed).toBe(true);
    expect(await client.ask('RPUSH queue job', 'LPOP queue')).toBe(lines(':1', '$3\r\njob'));
  });
});

/** Sends all commands before it reads, and expects replies of `bytes` bytes in total. */
async function takesReplies(commands: string, bytes: number): Promise<void> {
  const socket = connectTo(redis.port);
  await new Promise<void>((written) => socket.write(commands, 'latin1', () => written()));
  let left = bytes;
  await new Promise<void>((done) =>
    socket.on('data', ({ length }) => {
      left -= length;
      if (left <= 0) done();
    }),
  );
  expect(left).toBe(0);
  socket.destroy();
}

it('answers what is first in a pipeline, however much waits behind it', async () => {
  const keys = Array.from({ length: 200 }, (_, index) => `large${index}`);
  const value = 'x'.repeat(40_000);
  await client.ask(...keys.map((key) => ['SET', key, value]));
  // More than fit into one batch: the last `GET a` waits for the others, and the large reads overtake it.
  const commands = encoded('GET a').repeat(65) + keys.map((key) => encoded(`GET ${key}`)).join('');
  await takesReplies(commands, 65 * lines('$-1').length + keys.length * lines('$40000', value).length);
});

it.each([
  [
    'HTTP behind commands',
    `${encoded('PING')}GET / HTTP/1.1\r\n\r\n`,
    lines('+PONG', '-ERR Protocol error: this is HTTP, not a Redis command'),
  ],
  ['a wrong length', '*1\r\n$x\r\n', lines('-ERR Protocol error: invalid bulk length')],
  [
    'what follows a command on all keys',
    `${encoded('DBSIZE')}${encoded('PING')}*x\r\n`,
    lines(':0', '+PONG', '-ERR Protocol error: invalid multibulk length'),
  ],
])('says what is wrong with %s, and closes the connection', async (_, bytes, pendingReply) => {
  client.socket.write(bytes, 'latin1');
  expect(await client.rest()).toBe(pendingReply);
});

it.each([
  ['PING\r\n', '+PONG'],
  ['\r\nPING\r\n', '+PONG'],
  ['GET nothing\r\n', '$-1'],
  ['RENAME nothing else\r\n', '-ERR no such key'],
  ['WATCH a\r\n', '+OK'],
  ['SET a "1 2"\nGET a\n', '+OK', '$3\r\n1 2'],
  [`\r\n${encoded('PING')}`, '+PONG'],
])('takes %j from somebody who types, or checks the health', async (text, ...pendingReply) => {
  client.socket.end(text, 'latin1');
  expect(await client.rest()).toBe(lines(...pendingReply));
});

it.each(['hello there', 'nonsense', '', 'PING/1'])('leaves the answer to %j to HTTP', async (line) => {
  client.socket.end(`${line}\r\n\r\n`, 'latin1');
  expect(await client.rest()).toMatch(/^(?:HTTP\/1\.1 400 .*)?$/s);
});

/**
 * Requests that a web page can make its browser send: the page chooses the method, path, body and some headers, but
 * every request begins with its request line.
 */
describe('takes no command from a web page, whether HTTP accepts its request or not:', () => {
  const commands = 'SET stolen 1\r\n'.repeat(3);
  const head = 'Host: node\r\nContent-Type: text/plain\r\n';
  const body = `Content-Length: ${commands.length}\r\n\r\n${commands}`;
  it.each([
    ['a form', `POST / HTTP/1.1\r\n${head}${body}`],
    ['a method that is a command', `SET /stolen HTTP/1.1\r\n${head}${body}`],
    ['a command as method and path', `PING stolen HTTP/1.1\r\n${head}${body}`],
    ['a method that begins like an empty command', `*- / HTTP/1.1\r\n${head}${body}`],
    ['a header that is none', `GET / HTTP/1.1\r\n${head}${commands}\r\n`],
    ['a body that is too long', `POST / HTTP/1.1\r\n${head}Content-Length: 1\r\n\r\n1${commands}`],
    ['a greeting for TLS', `\x16\x03\x01\x02\r\n${commands}`],
  ])('%s', async (_, bytes) => {
    for (const disconnect of [
      bytes.length,
      1,
      bytes.indexOf(' ') + 1,
      bytes.indexOf('HTTP'),
      bytes.indexOf('\n') + 1,
    ]) {
      const page = new TestClient(redis.port);
      page.socket.write(bytes.slice(0, disconnect), 'latin1');
      await new Promise((resolve) => setImmediate(resolve));
      page.socket.end(bytes.slice(disconnect), 'latin1');
      expect(await page.rest()).toMatch(/^(?:HTTP\/1\.1 .*|-ERR Protocol error[^\r]*\r\n)?$/s);
    }
    expect(await client.ask('EXISTS stolen')).toBe(lines(':0'));
  });
});

it('refuses a command that is too long, and goes on', async () => {
  expect(await client.ask(['SET', 'a', 'x'.repeat(17 * 1024 * 1024)], 'PING')).toMatch(
    /^-ERR the command has more than \d+ bytes\r\n\+PONG\r\n$/,
  );
  expect(await client.ask(['SET', 'a', 'x'.repeat(2 * 1024 * 1024)])).toMatch(
    /^-ERR the value would have more than 1048576 bytes/,
  );
});

it.each([
  ['GET', "ERR wrong number of arguments for 'get' command"],
  ['GET a b', "ERR wrong number of arguments for 'get' command"],
  ['MSET a', "ERR wrong number of arguments for 'mset' command"],
  ['GET ..', 'ERR a segment of the key is . or ..'],
  ['GET \xff', 'ERR the key is not UTF-8'],
  ['SELECT 16', 'ERR DB index is out of range'],
  ['CLIENT SETNAME a\nb', 'ERR Client names cannot contain spaces, newlines or special characters.'],
  ['XREAD STREAMS news 0', "ERR unknown command 'XREAD'"],
  ['CLIENT TRACKING on', "ERR unknown subcommand 'TRACKING' of CLIENT"],
  ['CLUSTER MEET a 1', "ERR unknown subcommand 'MEET' of CLUSTER"],
  ['EVALSHA abc 1 a', 'NOSCRIPT No matching script. Please use EVAL.'],
])('answers %s with an error', async (line, error) => {
  expect(await client.ask(line, 'PING')).toBe(lines(`-${error}`, '+PONG'));
});

describe('a greeting', () => {
  it('changes the version of the protocol', async () => {
    await client.ask('HSET h a 1');
    const hello = await client.ask('HELLO 3 SETNAME shop', 'CLIENT GETNAME', 'HGETALL h', 'GET nothing');
    expect(hello).toMatch(/^%7\r\n\$6\r\nserver\r\n\$5\r\nredis\r\n/);
    expect(hello).toContain(lines('$5', 'proto', ':3', '$2', 'id', ':1'));
    expect(hello.endsWith(lines('$4\r\nshop', '%1', '$1\r\na', '$1\r\n1', '_'))).toBe(true);
    expect(await client.ask('HELLO 4', 'HELLO 2', 'GET nothing')).toMatch(/^-NOPROTO .*\r\n\*14\r\n(?:.|\s)*\$-1\r\n$/);
  });

  it('counts for the commands behind it', async () => {
    const greeted = await client.ask('HSET h a 1', 'HGETALL h', 'HELLO 3', 'HSET h a 2', 'HGETALL h');
    expect(greeted.endsWith(lines(':0', '%1', '$1\r\na', '$1\r\n2'))).toBe(true);
  });

  it('logs nobody in if another of its options is malformed', async () => {
    await client.ask('SET k redis');
    const pendingReply = await client.ask('HELLO 3 AUTH carts any SETNAME a\nb', 'GET k');
    expect(pendingReply).toMatch(/^-ERR Client names .*\r\n\$5\r\nredis\r\n$/);
  });

  it('chooses the bucket by user and database', async () => {
    await client.ask(
      'HELLO 2 AUTH carts any',
      'SET k carts',
      'SELECT 2',
      'SET k carts-2',
      'AUTH any',
      'SELECT 0',
      'SET k redis',
    );
    for (const bucket of ['carts', 'carts-2', 'redis']) {
      const { siblings } = await redis.store.get({ bucket, key: 'k', timeoutMs: 1 });
      expect(siblings.map(({ value }) => Buffer.from(value).toString())).toEqual([bucket]);
    }
    expect(await client.ask('AUTH a/b x')).toMatch(/^-ERR the user name selects the bucket/);
  });
});

it('refuses buckets that keep siblings', async () => {
  await redis.store.putBucket('redis', { conflict: 'siblings' });
  expect(await client.ask('GET b', 'SET a 1', 'PING')).toBe(
    lines(
      '$-1',
      '-ERR the bucket redis is not for Redis clients, since it keeps siblings: use another database or user name',
      '+PONG',
    ),
  );
  await redis.store.write({
    ...{ bucket: 'redis', key: 'a', timeoutMs: 1, context: undefined, returnValue: false },
    change: { kind: 'put', value: Buffer.from('x'), contentType: '', meta: [] },
  });
  expect(await client.ask('GET a', 'SCAN 0')).toMatch(/^-ERR [^\r]*HTTP[^\r]*\r\n-ERR [^\r]*HTTP[^\r]*\r\n$/);
});

describe('commands on several keys', () => {
  it('answer as one', async () => {
    const pendingReply = await client.ask(
      'MSET a 1 b 2',
      'SADD s x',
      'MGET a nothing s b',
      'DEL a b nothing',
      'EXISTS a s s',
    );
    expect(pendingReply).toBe(lines('+OK', ':1', '*4', '$1\r\n1', '$-1', '$-1', '$1\r\n2', ':2', ':2'));
    expect(await client.ask('SADD t x y', 'SINTER s t', 'SDIFF t s', 'MSETNX a 1 b 2')).toMatch(
      /^:2\r\n\*1\r\n\$1\r\nx\r\n\*1\r\n\$1\r\ny\r\n-CROSSSLOT /,
    );
  });

  it('have an end to what they hold', async () => {
    const members = Array.from({ length: 1000 }, (_, index) => 'x'.repeat(990) + index);
    await client.ask(['SADD', 's', ...members]);
    expect(await client.ask(['SUNION', ...Array.from({ length: 100 }, () => 's')])).toMatch(/^-ERR the reply would/);
    expect(await client.ask(['KEYS', '*'.repeat(3000)])).toMatch(/^-ERR a pattern can have at most/);
  });

  it('are counted for INFO', async () => {
    await client.ask('MSET a 1 b 2', 'SELECT 3', 'SET a 1');
    const keyspace = '# Keyspace\r\ndb0:keys=2,expires=0,avg_ttl=0\r\ndb3:keys=1,expires=0,avg_ttl=0\r\n';
    expect(await client.ask('INFO keyspace')).toBe(lines(`$${keyspace.length}`, keyspace));
    expect(await client.ask('INFO all')).toMatch(/# Server\r\n.*role:master\r\n.*db3:keys=1/s);
    const plain = await client.ask('INFO');
    expect(plain).toContain(keyspace);
    // What `redis-cli --stat` reads.
    for (const field of ['used_memory', 'connected_clients', 'total_commands_processed', 'total_connections_received'])
      expect(plain).toMatch(new RegExp(`\\n${field}:[1-9]\\d*\\r`));
    expect(await client.ask('INFO replication cluster')).toMatch(/^\$\d+\r\n# Replication\r\n[^#]*# Cluster\r\n[^#]*$/);
  });

  it('list and delete all keys', async () => {
    await client.ask('SET a:1 x', 'SADD a:2 x', 'SET b x');
    expect(await client.ask('SCAN 0 MATCH a:* COUNT 1', 'SCAN 0 TYPE set', 'DBSIZE', 'KEYS b')).toBe(
      lines('*2', '$1\r\n0', '*2', '$3\r\na:1', '$3\r\na:2', '*2', '$1\r\n0', '*1', '$3\r\na:2', ':3', '*1', '$1\r\nb'),
    );
    expect(await client.ask('SCAN 0 COUNT 0')).toBe(lines('-ERR syntax error'));
    // Later commands wait for it.
    expect(await client.ask('FLUSHDB', 'GET b', 'SET c 1', 'DBSIZE')).toBe(lines('+OK', '$-1', '+OK', ':1'));
  });
});

describe('a transaction', () => {
  it('on one key is one change', async () => {
    const pendingReply = await client.ask('MULTI', 'INCR n', 'INCR n', 'EXPIRE n 5', 'EXEC', 'GET n');
    expect(pendingReply).toBe(lines('+OK', '+QUEUED', '+QUEUED', '+QUEUED', '*3', ':1', ':2', ':1', '$1\r\n2'));
  });

  it('takes commands without a key, and goes on after a second MULTI or WATCH', async () => {
    const pendingReply = await client.ask(
      'MULTI',
      'PING',
      'MULTI',
      'SET a 1',
      'WATCH a',
      'PERSIST a',
      'CLIENT no',
      'EXEC',
    );
    const rejected = ['-ERR MULTI calls can not be nested', '+QUEUED', '-ERR WATCH inside MULTI is not allowed'];
    const pending = ['*4', '+PONG', '+OK', ':0', "-ERR unknown subcommand 'no' of CLIENT"];
    expect(pendingReply).toBe(lines('+OK', '+QUEUED', ...rejected, '+QUEUED', '+QUEUED', ...pending));
    expect(await client.ask('WATCH a', 'SET a 2', 'MULTI', 'UNWATCH', 'EXEC', 'MULTI', 'SELECT 1', 'EXEC')).toMatch(
      /\+QUEUED\r\n\*-1\r\n\+OK\r\n-ERR SELECT is not supported[^\r]*\r\n-EXECABORT/,
    );
  });

  it('fails if its key has changed since it was watched', async () => {
    expect(await client.ask('SET n 1', 'WATCH n', 'GET n')).toBe(lines('+OK', '+OK', '$1\r\n1'));
    const other = new TestClient(redis.port);
    await other.ask('SET n 5');
    other.close();
    expect(await client.ask('MULTI', 'SET n 2', 'EXEC', 'GET n')).toBe(lines('+OK', '+QUEUED', '*-1', '$1\r\n5'));
    expect(await client.ask('WATCH n', 'MULTI', 'SET n 2', 'EXEC')).toBe(lines('+OK', '+OK', '+QUEUED', '*1', '+OK'));
    expect(await client.ask('WATCH x', 'MULTI', 'GET x', 'EXEC')).toBe(lines('+OK', '+OK', '+QUEUED', '*1', '$-1'));
  });

  it('still depends on the watched keys after an EXEC without MULTI', async () => {
    const other = new TestClient(redis.port);
    await client.ask('WATCH n');
    await other.ask('SET n 5');
    other.close();
    expect(await client.ask('EXEC', 'DISCARD', 'MULTI', 'GET n', 'EXEC')).toMatch(/\+QUEUED\r\n\*-1\r\n$/);
  });

  it('on several keys has only what can be repeated', async () => {
    expect(await client.ask('MULTI', 'MSET a 1 b 2', 'EXPIRE a 5', 'GET b', 'EXEC')).toBe(
      lines('+OK', '+QUEUED', '+QUEUED', '+QUEUED', '*3', '+OK', ':1', '$1\r\n2'),
    );
    expect(await client.ask('MULTI', 'INCR a', 'INCR b', 'EXEC', 'GET a')).toMatch(
      /^\+OK\r\n\+QUEUED\r\n\+QUEUED\r\n-CROSSSLOT [^\r]*\r\n\$1\r\n1\r\n$/,
    );
    expect(await client.ask('WATCH a', 'MULTI', 'SET b 1', 'EXEC')).toContain('-CROSSSLOT ');
  });

  it('has an end to its answer', async () => {
    await client.ask(['SET', 'large', 'x'.repeat(1_000_000)]);
    const reads = Array.from({ length: 100 }, () => 'GET large');
    expect(await client.ask('MULTI', ...reads, 'EXEC')).toMatch(
      /\+QUEUED\r\n-ERR the reply would have more [^\r]*\r\n$/,
    );
  });

  it('is not carried out if a command was too long', async () => {
    const pendingReply = await client.ask(
      'MULTI',
      'SET a 1',
      ['SET', 'a', 'x'.repeat(17 * 1024 * 1024)],
      'EXEC',
      'GET a',
    );
    expect(pendingReply).toMatch(/-ERR the command has more than \d+ bytes\r\n-EXECABORT [^\r]*\r\n\$-1\r\n$/);
  });

  it('is not carried out if a command was refused', async () => {
    expect(await client.ask('MULTI', 'SET a 1', 'NOSUCH', 'EXEC', 'EXISTS a', 'EXEC')).toBe(
      lines(
        '+OK',
        '+QUEUED',
        "-ERR unknown command 'NOSUCH'",
        '-EXECABORT Transaction discarded because of previous errors.',
        ':0',
        '-ERR EXEC without MULTI',
      ),
    );
    expect(await client.ask('MULTI', 'SET a 1', 'DISCARD', 'EXISTS a')).toBe(lines('+OK', '+QUEUED', '+OK', ':0'));
  });
});

it('QUIT ends the connection after the answers', async () => {
  client.socket.write(encoded('SET a 1') + encoded('QUIT') + encoded('SET a 2'), 'latin1');
  expect(await client.rest()).toBe(lines('+OK', '+OK'));
});

it('finishes what was read when the node stops', async () => {
  let finishRead: (() => void) | undefined;
  class SlowStore extends MemoryNodeApi {
    override async get(...request: Parameters<MemoryNodeApi['get']>): ReturnType<MemoryNodeApi['get']> {
      await new Promise<void>((resolve) => {
        finishRead = resolve;
      });
      return super.get(...request);
    }
  }
  const other = await startRedis(new SlowStore());
  const [busy, idle] = [new TestClient(other.port), new TestClient(other.port)];
  await idle.ask('PING');
  await busy.ask('PING');
  busy.socket.write(encoded('GET a'), 'latin1');
  await expect.poll(() => finishRead).toBeDefined();
  const drained = other.server.drain(60_000);
  expect(await idle.rest()).toBe('');
  finishRead?.();
  await drained;
  expect(await busy.rest()).toBe(lines('$-1'));
});

it('answers what it has read if the client only closes its sending side', async () => {
  client.socket.end(encoded('SET a 1') + encoded('DBSIZE') + encoded('INCR a'), 'latin1');
  expect(await client.rest()).toBe(lines('+OK', ':1', ':2'));
});

it('says that the node is not ready yet, and goes on', async () => {
  class NewStore extends MemoryNodeApi {
    override consistency(): never {
      throw new StoreError('not-ready', 'this node does not know its cluster yet');
    }
  }
  const other = await startRedis(new NewStore());
  const early = new TestClient(other.port);
  const pendingReply = '-LOADING this node does not know its cluster yet';
  expect(await early.ask('GET a', 'SET b 1', 'MGET a b', 'DBSIZE', 'PING', 'SELECT 0')).toBe(
    lines(pendingReply, pendingReply, pendingReply, pendingReply, pendingReply, '+OK'),
  );
  early.close();
  await other.server.close();
});
