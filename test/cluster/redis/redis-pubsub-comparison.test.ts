/** Differential test: random pub/sub commands of several clients have the same effects as on a real Redis. */
import { expect, it, onTestFinished } from 'vitest';
import { encoded, startRedis, TestClient } from '../../support/redis-server.ts';
import { seededRandom } from '../../support/rpc-ports.ts';
import { isInstalled, SEED, startRealRedis } from '../support/real-redis.ts';

const STEPS = 1500;
const CLIENTS = 3;

const random = seededRandom(SEED);
const below = (bound: number): number => Math.floor(random.next() * bound);
const oneOf = <T>(...all: readonly T[]): T => all[below(all.length)] as T;
const channel = (): string => oneOf('a', 'ab', 'b', '\xff');
const pattern = (): string => oneOf('*', 'a*', '[ab]', 'a?');
const some = (one: () => string): string[] => Array.from({ length: below(3) }, one);
const publish = (): string[] => [oneOf('PUBLISH', 'SPUBLISH'), channel(), oneOf('', 'x\r\ny', '\x00\xfe')];

/** Redis 7.0 and later releases differ in whether a client's own message precedes its reply, so one only publishes. */
const ofPublisher = (): string[][] =>
  oneOf(
    [publish()],
    [publish(), publish()],
    [['MULTI'], publish(), ['SET', 'k', 'v'], publish(), ['EXEC']],
    [['EVAL', "redis.call(ARGV[1], ARGV[2], ARGV[3]); return 'done'", ...oneOf(['0'], ['1', 'k']), ...publish()]],
    [['EVAL_RO', 'return redis.call(ARGV[1], ARGV[2], ARGV[3])', '0', ...publish()]],
    [['PUBSUB', oneOf('NUMSUB', 'SHARDNUMSUB'), ...some(channel)]],
    [['PUBSUB', oneOf('CHANNELS', 'SHARDCHANNELS'), ...oneOf([], [pattern()])]],
    [oneOf(['PUBSUB', 'NUMPAT'], ['PUBSUB'], ['PUBSUB', 'X'], ['PUBLISH', 'a'])],
  );

const ofSubscriber = (): string[][] => [
  oneOf(
    [oneOf('SUBSCRIBE', 'SSUBSCRIBE'), ...some(channel)],
    ['PSUBSCRIBE', ...some(pattern)],
    [oneOf('UNSUBSCRIBE', 'SUNSUBSCRIBE'), ...some(channel)],
    ['PUNSUBSCRIBE', ...some(pattern)],
    oneOf(['PING'], ['GET', 'other'], ['RESET'], ['SELECT', '1']),
  ),
];

/** Sends the commands, and returns all that has arrived by their end. */
async function exchange(client: TestClient, commands: readonly string[][]): Promise<string> {
  client.socket.write([...commands, ['PING', '=end=']].map(encoded).join(''), 'latin1');
  return (await client.until('=end=\r\n')).replace(/^-(\S+).*$/gm, '-$1');
}

/** Redis lists channels, matches patterns and ends all subscriptions in the order of its hash tables. */
const unordered = (text: string): string => text.split('\r\n').sort().join(' ');

it.skipIf(!isInstalled).each([2, 3])('agrees with Redis in RESP%i', async (version) => {
  const [real, own] = [await startRealRedis(), await startRedis()];
  const pairs = Array.from({ length: CLIENTS }, () => [real.connect(), new TestClient(own.port)] as const);
  onTestFinished(async () => {
    for (const client of pairs.flat()) client.close();
    await Promise.all([real.stop(), own.server.close()]);
  });
  for (const client of pairs.flat()) await exchange(client, [['HELLO', `${version}`]]);
  let messages = 0;
  for (let step = 0; step < STEPS; step++) {
    const actor = below(CLIENTS);
    const commands = actor === 0 ? ofPublisher() : ofSubscriber();
    for (const index of [actor, 1, 2]) {
      const sent = index === actor ? commands.splice(0) : [];
      const [expected = '', got = ''] = await Promise.all(pairs[index]?.map((one) => exchange(one, sent)) ?? []);
      const hasOrder = sent.length > 0 && sent.every(([name, word]) => word !== undefined && name !== 'PUBSUB');
      const comparable = hasOrder ? String : unordered;
      expect(comparable(got), `step ${step}: ${JSON.stringify(sent)}`).toBe(comparable(expected));
      messages += expected.split('message').length - 1;
      if (sent[0]?.[0] === 'RESET')
        for (const one of pairs[index] ?? []) await exchange(one, [['HELLO', `${version}`]]);
    }
  }
  expect(messages).toBeGreaterThan(100);
});
