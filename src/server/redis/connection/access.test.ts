import { connect } from 'node:tls';
import { afterEach, beforeEach, expect, it, vi } from 'vitest';
import { encoded, startRedis, TestClient } from '../../../../test/support/redis-server.ts';
import { parseScope } from '../../../core/access/access-rules.ts';
import type { ClusterAccess } from '../../../core/cluster/access.ts';
import { certificateAuthority } from '../../../platform/system/certificate-authority.ts';
import { systemRandom } from '../../../platform/system/system-random.ts';
import { newToken } from '../../serving/guard.ts';
import { KEY_ROWS } from '../dispatch/key-rows.ts';

const OPERATOR = 'qt_operator_0123456789012345678901234567890123456789012';
const REJECTED = '-NOAUTH Authentication required.\r\n';
const random = systemRandom();
let access: ClusterAccess;
let redis: Awaited<ReturnType<typeof startRedis>>;
let client: TestClient;

beforeEach(async () => {
  access = { isClosed: true, tokens: [] };
  redis = await startRedis(undefined, {}, { access: { operatorTokens: [OPERATOR], state: () => access } });
  client = new TestClient(redis.port);
});
afterEach(async () => {
  client.close();
  await redis.server.close();
});

/** Adds a token with these rights to the cluster. */
function tokenFor(read: readonly string[], write: readonly string[]): string {
  const { token, ...kept } = newToken((length) => random.bytes(length));
  const rules = { read: read.map(parseScope), write: write.map(parseScope), metrics: false, admin: false };
  access = { ...access, tokens: [...access.tokens, { ...kept, name: kept.id, rules }] };
  return token;
}

/** Returns the replies to the commands. The `AUTH` after them ensures that the closing `ECHO` is answered. */
async function repliesTo(...lines: readonly string[]): Promise<string> {
  client.socket.write([...lines, `AUTH ${OPERATOR}`, 'ECHO =end='].map(encoded).join(''));
  return (await client.until('$5\r\n=end=\r\n')).slice(0, -'+OK\r\n'.length);
}

it('nobody gets into a closed cluster without a token', async () => {
  expect(await repliesTo('GET a', 'PING', 'HELLO 3', 'AUTH wrong', 'HELLO 3 AUTH carts qt_123_456')).toMatch(
    /^(?:-NOAUTH Authentication required\.\r\n){2}-NOAUTH HELLO must[^\r]*\r\n(?:-WRONGPASS [^\r]*\r\n){2}$/,
  );
});

it('a token gives its rights to keys, for as long as it is there', async () => {
  const token = tokenFor(['carts'], ['carts/eu/']);
  expect(
    await repliesTo(
      `AUTH carts ${token}`,
      'SET eu/1 a',
      'GET us/1',
      'SET us/1 a',
      'SELECT 1',
      'GET eu/1',
      'SELECT 0',
      'KEYS *',
      'FLUSHDB',
    ),
  ).toBe(
    [
      '+OK',
      '+OK',
      '$-1',
      '-NOPERM the token lacks the right: write carts/us/1',
      '+OK',
      '-NOPERM the token lacks the right: read carts-1/eu/1',
      '+OK',
      '*1',
      '$4',
      'eu/1',
      '-NOPERM the token lacks the right: write carts',
      '',
    ].join('\r\n'),
  );
  await client.ask(`AUTH carts ${token}`);
  access = { isClosed: true, tokens: [] };
  client.socket.write(encoded('GET eu/1'));
  expect(await client.until('\r\n')).toMatch(/^-NOAUTH /);
});

it('who takes a value from one key to another needs the rights to both', async () => {
  const token = tokenFor(['carts/open/'], ['carts/eu/']);
  await repliesTo(`AUTH carts ${OPERATOR}`, 'MSET eu/1 a us/1 b open/1 c');
  expect(
    await repliesTo(
      `AUTH carts ${token}`,
      'COPY open/1 eu/2',
      'RENAME eu/2 eu/3',
      'COPY us/1 eu/4',
      'RENAME open/1 eu/4',
      'BLPOP open/1 0',
    ),
  ).toBe(
    [
      ...['+OK', ':1', '+OK', '-NOPERM the token lacks the right: read carts/us/1'],
      ...Array.from({ length: 2 }, () => '-NOPERM the token lacks the right: write carts/open/1'),
      '',
    ].join('\r\n'),
  );
});

it('a blocked client is served by the rights with which it began, whatever it has sent since', async () => {
  const worker = new TestClient(redis.port);
  const login = `AUTH carts ${tokenFor([], ['carts'])}`;
  await repliesTo(`AUTH carts ${OPERATOR}`, 'RPUSH jobs a');
  expect(await worker.ask(login, 'BLPOP jobs 0', 'SELECT 1')).toBe('+OK\r\n*2\r\n$4\r\njobs\r\n$1\r\na\r\n+OK\r\n');

  const onReply = worker.ask('SELECT 0', 'BLPOP jobs 0', `AUTH carts ${tokenFor([], ['carts'])}`);
  await expect.poll(() => repliesTo('INFO clients')).toContain('blocked_clients:1');
  access = { ...access, tokens: access.tokens.slice(1) };
  await repliesTo(`AUTH carts ${OPERATOR}`, 'RPUSH jobs b');
  expect(await onReply).toMatch(/^\+OK\r\n-NOAUTH /);
  worker.close();
});

/** Commands whose arguments are checked before their rights. All others are valid with `1` for each argument. */
const VALID_ARGUMENTS: Readonly<Record<string, string>> = {
  BITOP: 'AND 1 1',
  BLMOVE: '1 1 LEFT LEFT 1',
  BLMPOP: '1 1 1 LEFT',
  BZMPOP: '1 1 1 MIN',
  COPY: '1 2',
  LMOVE: '1 1 LEFT LEFT',
  LMPOP: '1 1 LEFT',
  MEMORY: 'USAGE 1',
  OBJECT: 'ENCODING 1',
  ZMPOP: '1 1 MIN',
};

it('no command reaches the store without the right to its keys', async () => {
  await repliesTo(`AUTH carts ${OPERATOR}`, 'SET 1 a');
  const login = `AUTH carts ${tokenFor([], ['carts/eu/'])}`;
  const spies = (['get', 'write', 'writeAll', 'list', 'usageOf'] as const).map((name) =>
    vi.spyOn(redis.store.keys, name),
  );
  const onKeys = Object.entries(KEY_ROWS)
    .filter(([name]) => !name.includes(' '))
    .map(([name, { arity }]) => `${name} ${VALID_ARGUMENTS[name] ?? Array(arity[0]).fill(1).join(' ')}`);
  const onSeveral = [
    'MGET eu/1 1',
    'SUNIONSTORE eu/1 eu/2 1',
    'SORT eu/1 STORE 1',
    'SORT 1 STORE eu/1',
    'WATCH eu/1 1',
  ];
  const others = ['EVAL return 1 1', 'SCAN 0', 'KEYS *', 'DBSIZE', 'RANDOMKEY', 'INFO keyspace', 'FLUSHDB', 'FLUSHALL'];
  for (const line of [...onKeys, ...onSeveral, ...others])
    expect(await repliesTo(login, line), line).toMatch(/^\+OK\r\n-NOPERM [^\r]*\r\n$/);
  expect(spies.flatMap(({ mock }) => mock.calls)).toEqual([]);
});

it('commands that wait behind a blocked one do not run once their token is removed', async () => {
  await repliesTo(`AUTH carts ${OPERATOR}`, 'SET a secret', 'SADD s secret');
  const worker = new TestClient(redis.port);
  const waiting = [
    'GET a',
    'SET a b',
    'SINTER s s',
    'RENAME a b',
    'WATCH a',
    'KEYS *',
    'PUBLISH c x',
    'PUBSUB CHANNELS',
  ];
  const login = `AUTH carts ${tokenFor([], ['carts'])}`;
  const onReply = worker.ask(
    login,
    'BLPOP jobs 0',
    ...waiting,
    'BLPOP jobs 0',
    'GET a',
    `AUTH carts ${OPERATOR}`,
    'GET a',
  );
  await expect.poll(() => repliesTo('INFO clients')).toContain('blocked_clients:1');
  access = { ...access, tokens: [] };
  await repliesTo(`AUTH carts ${OPERATOR}`, 'RPUSH jobs a');
  const replies = (await onReply).split('\r\n').map((line) => line.split(' ')[0]);
  expect(replies).toEqual(['+OK', ...Array(waiting.length + 3).fill('-NOAUTH'), '+OK', '$6', 'secret', '']);
  expect(await repliesTo(`AUTH carts ${OPERATOR}`, 'LLEN jobs')).toBe('+OK\r\n:1\r\n');
  worker.close();
});

it.each(
  [
    ['INFO', 'CLIENT INFO', 'CLUSTER NODES', 'SCRIPT FLUSH', 'EVAL return 0'].map((line) => [line, []] as const),
    [['EXEC', ['MULTI', 'INFO']] as const],
  ].flat(),
)('a removed token does not allow %s either', async (line, before) => {
  for (const earlier of [`AUTH carts ${tokenFor([], ['carts'])}`, ...before]) {
    client.socket.write(encoded(earlier));
    await client.until('\r\n');
  }
  access = { ...access, tokens: [] };
  expect(await repliesTo(line)).toMatch(/^-NOAUTH [^\r]*\r\n$/);
});

it('whoever deletes all databases needs the right to each', async () => {
  const [both, one] = [tokenFor([], ['carts', 'carts-1']), tokenFor([], ['carts'])];
  const flush = [`AUTH carts ${one}`, 'FLUSHALL', `AUTH carts ${both}`, 'DBSIZE', 'SELECT 1', 'DBSIZE', 'FLUSHALL'];
  expect(await repliesTo(`AUTH carts ${both}`, 'SET a 1', 'SELECT 1', 'SET a 1', 'SELECT 0', ...flush, 'DBSIZE')).toBe(
    [
      ...['+OK', '+OK', '+OK', '+OK', '+OK', '+OK', '-NOPERM the token lacks the right: write carts-1', '+OK'],
      ...[':1', '+OK', ':1', '+OK', ':0', ''],
    ].join('\r\n'),
  );
});

it('a plain INFO counts the keys of only those databases that the client may read', async () => {
  await repliesTo(`AUTH carts ${OPERATOR}`, 'SET a 1', 'SELECT 1', 'SET a 1', 'SELECT 0');
  const databasesFor = async (token: string) => {
    const reply = await repliesTo(`AUTH carts ${token}`, 'INFO');
    expect(reply).toContain('redis_version:');
    return reply.match(/db\d+(?=:keys)/g) ?? [];
  };
  expect(await databasesFor(OPERATOR)).toEqual(['db0', 'db1']);
  expect(await databasesFor(tokenFor(['carts-1'], []))).toEqual(['db1']);
  expect(await databasesFor(tokenFor(['carts/a'], []))).toEqual([]);
  expect(await databasesFor(tokenFor(['others'], []))).toEqual([]);
});

it('only administrators see the clients of other buckets', async () => {
  const other = new TestClient(redis.port);
  await other.ask(`AUTH payments ${OPERATOR}`);
  const listed = await repliesTo(`AUTH carts ${tokenFor([], ['carts'])}`, 'CLIENT LIST');
  expect(listed).toContain('bucket=carts');
  expect(listed).not.toContain('payments');
  expect(await client.ask('CLIENT LIST')).toContain('bucket=payments');
  other.close();
});

it('strangers get little memory', async () => {
  client.socket.write('*11\r\n');
  expect(await client.rest()).toBe('-ERR Protocol error: a command can have at most 10 arguments\r\n');
  client = new TestClient(redis.port);
  client.socket.write(encoded(['SET', 'a', 'x'.repeat(20_000)]) + encoded('GET a'));
  expect(await client.until(REJECTED)).toBe('-ERR the command has more than 16384 bytes\r\n');
});

it('clients may be encrypted', async () => {
  const authority = certificateAuthority(Buffer.alloc(32, 1));
  const validity = { fromMs: Date.now() - 60_000, untilMs: Date.now() + 3_600_000 };
  const certificate = authority.issue('n1', ['127.0.0.1'], validity);
  let isClosed = false;
  const secured = await startRedis(
    undefined,
    {},
    {},
    { certificate: async () => certificate, rejectsPlain: () => isClosed },
  );
  const socket = connect({ port: secured.port, host: '127.0.0.1', ca: authority.cert });
  const encrypted = new TestClient(secured.port, socket);
  const plain = new TestClient(secured.port);
  expect([await encrypted.ask('SET a 1'), await plain.ask('GET a')]).toEqual(['+OK\r\n', '$1\r\n1\r\n']);
  isClosed = true;
  const rejected = new TestClient(secured.port);
  rejected.socket.write(encoded('HELLO 3'));
  expect(await rejected.rest()).toMatch(
    /^-ERR this cluster accepts only encrypted connections: [^\r]*rediss:[^\r]*\r\n$/,
  );
  encrypted.close();
  plain.close();
  await secured.server.close();
});

it('channels follow the rights of their bucket, also in scripts and for as long as a subscription lasts', async () => {
  const token = tokenFor(['carts/news/'], ['carts/eu/']);
  const denied = [
    'PUBLISH news/1 x',
    'SUBSCRIBE news/1 us/1',
    'PSUBSCRIBE n*',
    'PUBSUB CHANNELS',
    'PUBSUB NUMSUB us/1',
  ];
  expect(await repliesTo(`AUTH carts ${token}`, ...denied, "EVAL redis.call('PUBLISH','us/1','x') 0")).toMatch(
    /^\+OK\r\n(?:-NOPERM [^\r]*\r\n){6}$/,
  );
  const subscriber = new TestClient(redis.port);
  subscriber.socket.write([`AUTH carts ${token}`, 'PSUBSCRIBE eu/*'].map(encoded).join(''));
  await subscriber.until(':1\r\n');
  expect(await repliesTo(`AUTH carts ${token}`, 'PUBLISH eu/1 before')).toBe('+OK\r\n:1\r\n');
  await subscriber.until('before\r\n');
  access = { ...access, tokens: [] };
  expect(await repliesTo(`AUTH carts ${OPERATOR}`, 'PUBLISH eu/1 after')).toBe('+OK\r\n:0\r\n');
  expect(await subscriber.rest()).toBe('');
});
