import { afterEach, beforeEach, expect, it } from 'vitest';
import { connectTo } from '../../../../test/support/http-server.ts';
import { encoded, startRedis, TestClient } from '../../../../test/support/redis-server.ts';

let redis: Awaited<ReturnType<typeof startRedis>>;
const clients: TestClient[] = [];

beforeEach(async () => {
  redis = await startRedis();
});

afterEach(async () => {
  for (const client of clients.splice(0)) client.close();
  await redis.server.close();
});

const connect = (): TestClient => clients[clients.push(new TestClient(redis.port)) - 1] as TestClient;
/** Replies without their lengths, on one line. */
const words = (text: string): string =>
  text
    .replace(/\$\d+\r\n/g, '')
    .replaceAll('\r\n', ' ')
    .trim();
const ask = async (client: TestClient, ...lines: (string | string[])[]) => words(await client.ask(...lines));

/** Works in subscribed mode too. */
async function send(client: TestClient, ...lines: string[]): Promise<string> {
  client.socket.write([...lines, 'PING =end='].map(encoded).join(''), 'latin1');
  return words(await client.until('$5\r\n=end=\r\n')).replace(/ ?\*2 pong$/, '');
}

it('keeps the order of a pipeline, although writes take time', async () => {
  const [subscriber, publisher] = [connect(), connect()];
  await send(subscriber, 'SUBSCRIBE c');
  const transaction = (...lines: string[]) => ['MULTI', ...lines, 'EXEC'];
  await publisher.ask(
    ...['SET k 1', 'PUBLISH c 1', ...transaction('PUBLISH c 2'), ...transaction('SET k 2', 'PUBLISH c 3')],
    ...[
      ['EVAL', "redis.call('PUBLISH', 'c', 4)", '1', 'k'],
      ['EVAL', "redis.call('PUBLISH', 'c', 5)", '0'],
    ],
    'PUBLISH c 6',
  );
  expect(await send(subscriber)).toBe([1, 2, 3, 4, 5, 6].map((n) => `*3 message c ${n}`).join(' '));
});

it('lets earlier commands end before it subscribes, and judges later ones after that', async () => {
  expect(await ask(connect(), 'SET k 1', 'PUBLISH c early', 'SUBSCRIBE c', 'GET k', 'UNSUBSCRIBE', 'GET k')).toMatch(
    /^\+OK :0 \*3 subscribe c :1 -ERR Can't execute 'get'.* \*3 unsubscribe c :0 1$/,
  );
});

it('replies in the protocol version of a HELLO that had to wait', async () => {
  expect(
    await ask(
      connect(),
      'SUBSCRIBE c',
      'UNSUBSCRIBE',
      'HELLO 3',
      'CLIENT GETNAME',
      'EXISTS k',
      'MULTI',
      'GET k',
      'EXEC',
      'MGET k',
    ),
  ).toMatch(/ \*1 _ \*1 _$/);
});

it('runs nothing after a QUIT that had to wait', async () => {
  const client = connect();
  client.socket.write(['SUBSCRIBE c', 'UNSUBSCRIBE', 'QUIT', 'SET k 1'].map(encoded).join(''));
  expect(words(await client.rest())).toBe('*3 subscribe c :1 *3 unsubscribe c :0 +OK');
  expect(await ask(connect(), 'EXISTS k')).toBe(':0');
});

it('pushes messages in RESP3 while a command blocks', async () => {
  const [subscriber, publisher] = [connect(), connect()];
  await subscriber.ask('HELLO 3', 'SUBSCRIBE c');
  subscriber.socket.write(encoded('BLPOP list 0'));
  await expect.poll(() => publisher.ask('INFO clients')).toContain('blocked_clients:1');
  await publisher.ask('PUBLISH c now');
  expect(words(await subscriber.until('now\r\n'))).toBe('>3 message c');
});

it('publishes nothing of a transaction that is not executed', async () => {
  const [subscriber, publisher] = [connect(), connect()];
  await send(subscriber, 'SUBSCRIBE c');
  await publisher.ask('WATCH k', 'SET k 1', 'MULTI', 'PUBLISH c watched', 'EXEC');
  await publisher.ask('MULTI', 'PUBLISH c aborted', 'NOSUCH', 'EXEC', 'MULTI', 'PUBLISH c discarded', 'DISCARD');
  expect(await send(subscriber)).toBe('');
});

it('shares channels between databases, but not between users', async () => {
  await send(connect(), 'AUTH carts any', 'SELECT 3', 'SUBSCRIBE c');
  const counts = ['PUBLISH c x', 'PUBSUB CHANNELS'];
  expect(await ask(connect(), ...counts, 'AUTH carts any', ...counts)).toBe(':0 *0 +OK :1 *1 c');
});

it('forgets the subscriptions of a client that has gone', async () => {
  const [subscriber, other] = [connect(), connect()];
  await send(subscriber, 'SUBSCRIBE c', 'PSUBSCRIBE c*', 'SSUBSCRIBE c');
  expect(await ask(other, 'CLIENT LIST')).toContain('sub=1 psub=1 ssub=1');
  subscriber.close();
  await expect.poll(() => ask(other, 'PUBSUB CHANNELS', 'PUBSUB NUMPAT', 'PUBSUB SHARDCHANNELS')).toBe('*0 :0 *0');
});

it('disconnects a subscriber that reads nothing, and serves the others', async () => {
  const [reader, publisher, stalled] = [connect(), connect(), connectTo(redis.port)];
  stalled.on('error', () => {}).write(encoded('SUBSCRIBE c'));
  await send(reader, 'SUBSCRIBE c');
  await expect.poll(() => ask(publisher, 'PUBSUB NUMSUB c')).toBe('*2 c :2');
  const counts: string[] = [];
  for (let i = 0; i < 100 && counts.at(-1) !== ':1'; i++) {
    counts.push(await ask(publisher, ['PUBLISH', 'c', `${'x'.repeat(500_000)}<${i}>`]));
    await reader.until(`<${i}>`);
  }
  expect([counts.length > 32, counts.at(-1)]).toEqual([true, ':1']);
  stalled.destroy();
});

it.each([
  [['PUBLISH', 'c', 'x'.repeat(2 ** 20 + 1)], 'a message can have at most 1048576 bytes'],
  [['PUBLISH', 'c'.repeat(2049), 'x'], 'a channel can have at most 2048 bytes'],
  [['SUBSCRIBE', 'a', 'c'.repeat(2049)], 'a channel can have at most 2048 bytes'],
  [['PSUBSCRIBE', ...Array.from({ length: 10_001 }, (_, i) => `${i}*`)], 'at most 10000 different patterns'],
  [['EVAL', "for i = 1, 3 do redis.call('PUBLISH', 'c', ARGV[1]) end", '0', 'x'.repeat(400_000)], 'at most 1048576'],
])('names its limits, and leaves no subscription behind: %#', async (command, problem) => {
  const reply = await ask(connect(), command, 'PUBSUB CHANNELS', 'PUBSUB NUMPAT');
  expect(reply).toMatch(new RegExp(`^-ERR .*${problem}.* \\*0 :0$`));
});
