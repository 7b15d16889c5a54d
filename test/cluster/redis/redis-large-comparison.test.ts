/** Differential test: random commands on collections that grow into pages and shrink again agree with a real Redis. */
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { seededRandom } from '../../support/rpc-ports.ts';
import { RealCluster } from '../support/real-cluster.ts';
import { Client, isInstalled, type RealRedis, SEED, startRealRedis } from '../support/real-redis.ts';

const STEPS = 800;
const NAMES = 6000;

const random = seededRandom(SEED);
const below = (bound: number): number => Math.floor(random.next() * bound);
const oneOf = <T>(...all: readonly T[]): T => all[below(all.length)] as T;
const name = (): string => `${below(NAMES)}`.padEnd(40, '\xe9');
const some = (most: number, one: () => string): string => Array.from({ length: 1 + below(most) }, one).join(' ');
const position = (): number => oneOf(0, 1, -1, below(3000), -below(3000), below(30));
const score = (): string =>
  oneOf(`${below(200) - 100}`, `${below(2000) / 8}`, `${below(5)}`, '0', oneOf('inf', '-inf'));
const bound = (): string => oneOf('', '(') + score();
const lex = (): string => oneOf('-', '+', `[${name()}`, `(${name()}`, `[${below(10)}`, `(${below(100)}`);
const limit = (): string => oneOf('', ` LIMIT ${below(300) - 5} ${below(40) - 3}`);
const side = (): string => oneOf('LEFT', 'RIGHT');

interface Workload {
  readonly grow: () => string;
  readonly shrink: () => string;
  readonly other: () => string;
  /** Returns everything in a defined order. */
  readonly all: string;
}

const every = Array.from({ length: NAMES }, (_, index) => `${index}`.padEnd(40, '\xe9')).join(' ');

const WORKLOADS: Readonly<Record<string, Workload>> = {
  list: {
    grow: () => `${oneOf('LPUSH', 'RPUSH')} k ${some(200, name)}`,
    shrink: () => oneOf(`LPOP k ${below(300)}`, `RPOP k ${below(300)}`, `LTRIM k ${below(200)} ${-1 - below(200)}`),
    other: () =>
      oneOf(
        `LRANGE k ${position()} ${position()}`,
        `LINDEX k ${position()}`,
        `LSET k ${position()} ${name()}`,
        `LINSERT k ${oneOf('BEFORE', 'AFTER')} ${name()} ${name()}`,
        `LREM k ${below(5) - 2} ${name()}`,
        `LPOS k ${name()} RANK ${oneOf(1, 2, -1, -2)} COUNT ${below(3)} MAXLEN ${oneOf(0, below(3000))}`,
        `LMOVE k k ${side()} ${side()}`,
        `LMPOP 1 k ${side()} COUNT ${1 + below(5)}`,
        oneOf('LPOP k', 'RPOP k', 'LLEN k', 'SORT k BY nosort LIMIT 3 1'),
      ),
    all: 'LRANGE k 0 -1',
  },
  hash: {
    grow: () => `HSET k ${some(200, () => `${name()} ${oneOf(name(), `${below(100)}`)}`)}`,
    shrink: () => `HDEL k ${some(1500, name)}`,
    other: () =>
      oneOf(
        `HGET k ${name()}`,
        `HMGET k ${some(20, name)}`,
        `HINCRBY k ${name()} ${below(9)}`,
        `HSETNX k ${name()} x`,
        `HSTRLEN k ${name()}`,
        'HLEN k',
      ),
    all: `HMGET k ${every}`,
  },
  set: {
    grow: () => `SADD k ${some(200, name)}`,
    shrink: () => `SREM k ${some(1500, name)}`,
    other: () =>
      oneOf(
        `SMISMEMBER k ${some(20, name)}`,
        `SMOVE ${oneOf('k other', 'other k')} ${name()}`,
        oneOf('SCARD k', 'SCARD other', 'SINTERCARD 2 k other', 'COPY k other REPLACE', 'SDIFFSTORE other other k'),
      ),
    all: `SMISMEMBER k ${every}`,
  },
  'sorted set': {
    grow: () => `ZADD k ${oneOf('', 'GT CH ', 'NX ')}${some(200, () => `${score()} ${name()}`)}`,
    shrink: () =>
      oneOf(
        `ZREM k ${some(900, name)}`,
        `ZPOPMIN k ${below(200)}`,
        `ZPOPMAX k ${below(200)}`,
        `ZREMRANGEBYRANK k ${below(50)} ${below(300)}`,
        `ZREMRANGEBYSCORE k ${bound()} ${bound()}`,
      ),
    other: () =>
      oneOf(
        `ZRANGE k ${position()} ${position()}${oneOf('', ' REV')}${oneOf('', ' WITHSCORES')}`,
        `ZRANGE k ${bound()} ${bound()} BYSCORE${oneOf('', ' REV')}${limit()}`,
        `${oneOf('ZRANK', 'ZREVRANK', 'ZSCORE')} k ${name()}`,
        `ZCOUNT k ${bound()} ${bound()}`,
        `ZINCRBY k ${below(40) / 4} ${name()}`,
        oneOf(
          `ZRANGESTORE other k ${position()} ${position()}`,
          'ZUNIONSTORE other 2 k other AGGREGATE MAX',
          'ZINTER 2 k other WITHSCORES',
          'ZDIFF 2 k other',
        ),
      ),
    all: 'ZRANGE k 0 -1 WITHSCORES',
  },
  'sorted set with one score': {
    grow: () => `ZADD k ${some(200, () => `7 ${name()}`)}`,
    shrink: () => `ZREMRANGEBYLEX k [${below(10)} (${below(100)}`,
    other: () =>
      oneOf(`ZRANGE k ${lex()} ${lex()} BYLEX${oneOf('', ' REV')}${limit()}`, `ZLEXCOUNT k ${lex()} ${lex()}`),
    all: 'ZRANGE k 0 -1',
  },
};

describe.skipIf(!isInstalled)('large collections, compared with Redis', () => {
  let redis: RealRedis;
  let cluster: RealCluster;

  beforeAll(async () => {
    // The fourth node owns no replica of some keys.
    [redis, cluster] = await Promise.all([
      startRealRedis(),
      RealCluster.create({ nodes: 4, timeouts: { request: '20s' } }),
    ]);
    await cluster.start();
  });

  afterAll(() => Promise.all([redis.stop(), cluster.remove()]));

  it.each(Object.entries(WORKLOADS))('a %s', async (_, { grow, shrink, other, all }) => {
    const theirs = redis.connect();
    const ours = cluster.ids.map((id) => new Client(cluster.httpPort(id)));
    const compare = async (line: string): Promise<void> => {
      const command = line.split(' ');
      const [actual, expected] = await Promise.all([oneOf(...ours).send(command), theirs.send(command)]);
      expect(actual, line.slice(0, 200)).toBe(expected);
    };
    await compare('DEL k other');
    for (let step = 0; step < STEPS; step++) {
      const isGrowing = step % (STEPS / 2) < STEPS / 4;
      await compare(random.next() < 0.3 ? (isGrowing ? grow : shrink)() : other());
      if (step % 100 === 99) await compare(all);
    }
    for (const { socket } of [theirs, ...ours]) socket.destroy();
  });
});
