/**
 * What programs do with their Redis clients: `node redis-clients.mjs PART PORT`. Ends with 3 if the package is not installed. These packages do not come
 * with Quorate: `.ci/install redis-clients` puts them into a folder, and the test runs a copy of this file there.
 */
import assert from 'node:assert/strict';
import { setTimeout as wait } from 'node:timers/promises';

const [part, port] = process.argv.slice(2);
/** A bucket of its own, also when a test is tried again. */
const ownBucket = `${part}-${process.pid}`.replace(/^@/, '').replaceAll('/', '-');
const url = `redis://${ownBucket}:any@127.0.0.1:${port}`;

const parts = {
  /** The client that most new programs for Node use. */
  '@redis/client': async ({ createClient }) => {
    const client = createClient({ url });
    client.on('error', (error) => console.error(error.message));
    await client.connect();
    assert.equal(await client.set('a', '1'), 'OK');
    assert.equal(await client.incr('a'), 2);
    assert.equal(await client.set('a', '3', { condition: 'NX' }), null);
    await client.hSet('h', { a: '1', b: '2' });
    assert.deepEqual({ ...(await client.hGetAll('h')) }, { a: '1', b: '2' });
    const members = [
      { score: 1.5, value: 'x' },
      { score: 2, value: 'y' },
    ];
    await client.zAdd('z', members);
    assert.deepEqual(await client.zRangeWithScores('z', 0, -1), members);
    assert.deepEqual(await client.multi().set('m', '1').incr('m').get('m').exec(), ['OK', 2, '2']);
    assert.deepEqual(await Promise.all(['a', 'nothing'].map((key) => client.get(key))), ['2', null]);
    const keys = [];
    for await (const some of client.scanIterator({ MATCH: '*' })) keys.push(...some);
    assert.deepEqual(keys.sort(), ['a', 'h', 'm', 'z']);
    const other = client.duplicate();
    await other.connect();
    const job = other.blPop(['jobs', 'more'], 0);
    await client.rPush('jobs', ['x', 'y']);
    assert.deepEqual({ ...(await job) }, { key: 'jobs', element: 'x' });
    assert.deepEqual({ ...(await other.blPop('jobs', 1)) }, { key: 'jobs', element: 'y' });
    assert.equal(await other.blPop('jobs', 0.01), null);
    const first = other.bzPopMin('scores', 0);
    await client.zAdd('scores', members);
    assert.deepEqual({ ...(await first) }, { key: 'scores', ...members[0] });
    await other.watch('a');
    await client.set('a', 'x');
    await assert.rejects(other.multi().set('a', 'y').exec(), /watched/i);
    other.destroy();
    client.destroy();
  },

  /** The client of many frameworks. It greets with RESP3, reads INFO, and sends its scripts by their hashes. */
  ioredis: async ({ default: Redis }) => {
    const client = new Redis(url);
    assert.equal(await client.set('io', '1', 'EX', 100, 'NX'), 'OK');
    assert.equal(await client.set('io', '1', 'EX', 100, 'NX'), null);
    const answers = await client.pipeline().set('p', 'q').get('p').incr('n').incr('n').exec();
    assert.deepEqual(answers, [
      [null, 'OK'],
      [null, 'q'],
      [null, 1],
      [null, 2],
    ]);
    await client.set('binary', Buffer.from([0, 255, 13, 10]));
    assert.deepEqual([...(await client.getBuffer('binary'))], [0, 255, 13, 10]);
    client.defineCommand('release', {
      numberOfKeys: 1,
      lua: 'if redis.call("get",KEYS[1]) == ARGV[1] then return redis.call("del",KEYS[1]) else return 0 end',
    });
    assert.deepEqual([await client.release('p', 'x'), await client.release('p', 'q')], [0, 1]);
    const lua =
      'redis.call("HSET", KEYS[1], "n", ARGV[1]) return {redis.call("HINCRBY", KEYS[1], "n", 2), cjson.encode({1})}';
    client.defineCommand('own', { numberOfKeys: 1, lua });
    assert.deepEqual(
      [await client.own('script', 5), await client.own('script', 6)],
      [
        [7, '[1]'],
        [8, '[1]'],
      ],
    );
    await assert.rejects(client.eval(lua, 2, 'a', 'b'), /limited to a single key/);
    await assert.rejects(client.eval('while true do end', 1, 'script'), /the script was stopped/);
    assert.equal(await client.echo('still there'), 'still there');
    const worker = client.duplicate();
    const job = worker.brpop('jobs', 0);
    await client.lpush('jobs', 'x');
    assert.deepEqual([await job, await worker.blmpop(0.01, 1, 'jobs', 'LEFT')], [['jobs', 'x'], null]);
    worker.disconnect();
    await client.flushdb();
    assert.equal(await client.dbsize(), 0);
    client.disconnect();
  },

  /** A cache with many stores, of which this is one. Its errors are events. */
  '@keyv/redis': async ({ default: KeyvRedis }) => {
    const { default: Keyv } = await import('keyv');
    const cache = new Keyv(new KeyvRedis(`redis://127.0.0.1:${port}/3`), { throwOnErrors: true });
    cache.on('error', (error) => console.error(error.message));
    await cache.set('a', { b: 1 });
    assert.deepEqual(await cache.get('a'), { b: 1 });
    await cache.setMany([
      { key: 'x', value: 1 },
      { key: 'y', value: 2, ttl: 2000 },
    ]);
    assert.deepEqual(await cache.getMany(['x', 'y', 'z']), [1, 2, undefined]);
    assert.deepEqual(await cache.hasMany(['x', 'z']), [true, false]);
    // One answer for all, or one for each, from release to release.
    assert.ok([await cache.delete(['x', 'a'])].flat().every(Boolean));
    await wait(2100);
    assert.equal(await cache.get('y'), undefined);
    await cache.set('c', 1);
    await cache.clear();
    assert.equal(await cache.get('c'), undefined);
    await cache.disconnect();
  },

  /** Locks by scripts. */
  redlock: async ({ default: Redlock }) => {
    const client = await ioredis();
    const lock = await new Redlock([client]).lock('printer', 5000);
    await assert.rejects(new Redlock([client], { retryCount: 0 }).lock('printer', 5000));
    await (await lock.extend(9000)).unlock();
    assert.equal(await client.exists('printer'), 0);
  },

  /** Rate limits by scripts. */
  'rate-limiter-flexible': async ({ RateLimiterRedis }) => {
    const limiter = new RateLimiterRedis({ storeClient: await ioredis(), points: 2, duration: 50 });
    await limiter.consume('ann');
    await limiter.consume('ann');
    await assert.rejects(limiter.consume('ann'), ({ remainingPoints }) => remainingPoints === 0);
  },

  'rate-limit-redis': async ({ RedisStore }) => {
    const client = await ioredis();
    const store = new RedisStore({ sendCommand: (...args) => client.call(...args) });
    store.init({ windowMs: 50_000 });
    assert.equal((await store.increment('ann')).totalHits, 1);
    assert.equal((await store.increment('ann')).totalHits, 2);
    assert.equal((await store.get('ann')).totalHits, 2);
  },
};

async function ioredis() {
  const { default: Redis } = await import('ioredis');
  return new Redis(url);
}

const loaded = await import(part).catch((error) => {
  if (error.code !== 'ERR_MODULE_NOT_FOUND') throw error;
  process.exit(3);
});
// `redlock-before` is an earlier release of `redlock`.
await parts[part.replace(/-before$/, '')](loaded);
process.exit(0);
