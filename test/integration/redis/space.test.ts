/** Large collections take space in proportion to their members, and give it back even on a full disk. */

import { describe, expect, it } from 'vitest';
import { partition } from '../../../src/core/ids.ts';
import { invariant } from '../../../src/core/invariant.ts';
import { isPageKey, pageNameIn } from '../../../src/core/pages/page-keys.ts';
import { connectRedis } from '../../support/cluster-redis.ts';
import { InProcessCluster } from '../../support/in-process-cluster.ts';
import { get } from '../../support/requests.ts';

/** Its reserve is 400 kB. */
const DISK_BYTES = 8e6;
/** The sweeper's grace period, and a tick before and after it. */
const SWEEP_MS = 8000;

const range = (length: number, from = 0): number[] => Array.from({ length }, (_, index) => from + index);
const member = (number: number): string => `${number}`.padEnd(200, '.');
const field = (number: number): string => `f${number}`;
const fields = (numbers: readonly number[], value: string): string[] => numbers.flatMap((one) => [field(one), value]);

async function start(nodes: number) {
  const cluster = new InProcessCluster({ nodes, partitions: 1 });
  await cluster.start();
  const { api } = cluster.node('n1');
  const configure = async (properties = {}): Promise<void> => {
    await cluster.settle(api.putBucket('redis', { conflict: 'refuse', ...properties }, 2000));
    await cluster.pass(100);
  };
  await configure();
  const connection = connectRedis(cluster, 'n1');
  const run = (line: string, more: readonly string[] = []) => cluster.settle(connection(...line.split(' '), ...more));
  const pages = () =>
    cluster
      .store('n1')
      .scan(partition(0), undefined, Infinity)
      .filter(({ key }) => isPageKey(key));
  return {
    cluster,
    api,
    run,
    configure,
    pageNames: () => pages().map(({ key }) => pageNameIn(key)),
    pageBytes: () => pages().reduce((sum, { object }) => sum + (object?.length ?? 0), 0),
    /** Repeats a command for as long as three sweeps take. */
    async insist(line: string, more: readonly string[] = []): Promise<void> {
      let reply = await run(line, more);
      for (let ms = 0; reply.startsWith('-') && ms < 3 * SWEEP_MS; ms += 500) {
        await cluster.pass(500);
        reply = await run(line, more);
      }
      expect(reply).not.toMatch(/^-/);
    },
    /** Leaves half of the reserve, unless the node frees space by itself. */
    async fillDisks(): Promise<void> {
      await cluster.pass(11_000);
      for (const id of cluster.ids) cluster.disk(id).limit(DISK_BYTES, -200_000);
      await cluster.pass(2100);
    },
    /** Begins a long read of the key `k`, and returns the function that ends it. */
    async hold(node = 'n1'): Promise<() => void> {
      const request = { ...get('k', { bucket: 'redis' }), paged: true };
      const [found] = (await cluster.settle(cluster.node(node).api.keys.get(request))).siblings;
      invariant(found?.pages !== undefined, 'the collection is large');
      return found.pages.hold(found.value);
    },
  };
}

const ENTRIES = {
  HSET: (number: number) => [field(number), member(number)],
  SADD: (number: number) => [member(number)],
  RPUSH: (number: number) => [member(number)],
  ZADD: (number: number) => [`${number}`, member(number)],
};

describe('on a full disk', () => {
  const STEP = 4;
  const removals: readonly [line: string, keyof typeof ENTRIES, name?: (number: number) => string][] = [
    ['HDEL k', 'HSET', field],
    [`HEXPIRE k 0 FIELDS ${STEP}`, 'HSET', field],
    ['SREM k', 'SADD', member],
    [`SPOP k ${STEP}`, 'SADD'],
    ['ZREM k', 'ZADD', member],
    [`ZPOPMAX k ${STEP}`, 'ZADD'],
    [`ZREMRANGEBYRANK k 1 ${STEP}`, 'ZADD'],
    ['LPOP k 50', 'RPUSH'],
    ['LTRIM k 75 -76', 'RPUSH'],
  ];

  it.each(removals)('%s goes on, and frees space', async (line, add, name) => {
    const { cluster, run, insist, fillDisks, pageBytes } = await start(1);
    await run(`${add} k`, range(add === 'RPUSH' ? 10_000 : 3000).flatMap(ENTRIES[add]));
    await fillDisks();
    const before = pageBytes();
    for (const step of range(16)) await insist(line, name && range(STEP, STEP * step).map(name));
    await cluster.pass(SWEEP_MS);
    expect(pageBytes()).toBeLessThan(before);
  });

  it.each(['crash', 'pause'] as const)('each removal frees space, also after the %s of an owner', async (fault) => {
    const { cluster, run, insist, fillDisks, pageBytes } = await start(3);
    await run('SADD k', range(10_000).map(member));
    await fillDisks();
    await cluster[fault]('n3');
    const before = pageBytes();
    for (const step of range(10)) await insist('SREM k', range(STEP, STEP * step).map(member));
    await cluster.pass(SWEEP_MS);
    expect(pageBytes()).toBeLessThan(before - 10 * STEP * member(0).length);
  });

  it('garbage goes that was too little for a sweep before', async () => {
    const { cluster, run, insist, fillDisks } = await start(1);
    await run('RPUSH k', range(12_000).map(member));
    await cluster.pass(2000);
    await run('LTRIM k 2000 -1');
    await fillDisks();
    await insist('SET other value');
  });

  it('a removal whose pages do not fit stores none of them', async () => {
    const { cluster, run, fillDisks, pageBytes } = await start(1);
    await run('SADD k', range(10_000).map(member));
    await fillDisks();
    cluster.disk('n1').limit(DISK_BYTES, 500_000);
    await cluster.pass(1100);
    const before = pageBytes();
    expect(await run('SREM k', range(4000).map(member))).toMatch(/^-OOM/);
    expect(pageBytes()).toBe(before);
  });

  it('overwrites leave part of the reserve to removals', async () => {
    const { cluster, run } = await start(3);
    await run('HSET k', range(1000).flatMap(ENTRIES.HSET));
    for (const id of cluster.ids) cluster.disk(id).freeBytes = 10e6;
    await cluster.pass(2100);
    expect(await run('HSET k', fields(range(100), member(-1)))).toMatch(/^-OOM/);
    expect(await run('HDEL k', range(100).map(field))).toBe(':100\r\n');
  });

  it.each(['DEL k', 'PEXPIRE k 100', 'the deletion of the bucket'])('%s makes room, despite a reader', async (line) => {
    const { cluster, api, run, insist, fillDisks, hold } = await start(1);
    await run('RPUSH k', range(2000).map(member));
    await hold();
    await fillDisks();
    expect(await run('SET other value')).toMatch(/^-OOM/);
    await (line.includes('bucket') ? cluster.settle(api.deleteBucket('redis', 5000)) : insist(line));
    await insist('SET other value');
  });
});

describe('the pages of large members go', () => {
  const LARGE = 'x'.repeat(50_000);

  it('if few bytes of edits have removed them', async () => {
    const { cluster, run, pageBytes } = await start(1);
    await run('HSET k', fields(range(40), LARGE));
    for (const number of range(36)) await run('HDEL k', [field(number)]);
    await cluster.pass(2 * SWEEP_MS);
    expect(pageBytes()).toBeLessThan(2 * 4 * LARGE.length);
  });

  it('if they are few among the pages', async () => {
    const { cluster, run, pageBytes } = await start(1);
    await run('HSET k', [...range(4000).flatMap(ENTRIES.HSET), 'large', LARGE.repeat(10)]);
    await cluster.pass(2000);
    const before = pageBytes();
    for (const number of range(6)) await run('HSET k large', [LARGE.repeat(10) + number]);
    await cluster.pass(2 * SWEEP_MS);
    expect(pageBytes()).toBeLessThan(1.3 * before);
  });
});

describe('a reader', () => {
  it('keeps the pages of its version until it ends, and no others', async () => {
    const { cluster, run, pageNames, hold } = await start(3);
    const overwrite = (number: number) => run('HSET k', fields(range(500), member(number)));
    await overwrite(0);
    const held = pageNames();
    const release = await hold('n3');
    for (const number of range(5, 1)) await overwrite(number);
    await run('DEL k');
    // All owners have swept by then.
    await cluster.pass(40_000);
    expect(pageNames()).toEqual(held);
    release();
    await cluster.pass(2 * SWEEP_MS);
    expect(pageNames()).toEqual([]);
  });

  it('keeps pages that were found to be garbage before its first notice', async () => {
    const { cluster, run, pageNames, hold } = await start(1);
    await run('RPUSH k', range(500).map(member));
    const held = pageNames();
    await cluster.pass(500);
    await hold();
    await run('DEL k');
    await cluster.pass(2 * SWEEP_MS);
    expect(pageNames()).toEqual(held);
  });
});

describe('a quota', () => {
  it('counts the members of a collection, and not its replaced pages', async () => {
    const { cluster, api, run, configure, pageBytes } = await start(1);
    await run('ZADD k', range(500).flatMap(ENTRIES.ZADD));
    const stored = pageBytes();
    expect((await cluster.settle(api.keys.usageOf('redis', 2000))).bytes / stored).toBeCloseTo(1, 1);
    await configure({ quotaBytes: Math.round(1.1 * stored) });
    for (const step of range(30)) {
      expect(await run('ZADD k', range(10, 500 + 10 * step).flatMap(ENTRIES.ZADD))).toBe(':10\r\n');
      await run('ZPOPMIN k 10');
    }
    expect(await run('ZADD k', range(100, 1000).flatMap(ENTRIES.ZADD))).toMatch(/^-OOM/);
    await run('DEL k');
    expect(await run('ZADD k', range(500).flatMap(ENTRIES.ZADD))).toBe(':500\r\n');
  });

  it('is not exceeded by copies whose pages are stored at the same time', async () => {
    const { cluster, run, configure, pageBytes } = await start(1);
    await run('RPUSH k', range(2000).map(member));
    await configure({ quotaBytes: Math.round(2.5 * pageBytes()) });
    const copies = range(4).map((number) => connectRedis(cluster, 'n1')('COPY', 'k', `copy${number}`));
    const replies = await cluster.settle(Promise.all(copies));
    expect(replies.map((reply) => reply.slice(0, 4).trim()).sort()).toEqual(['-OOM', '-OOM', '-OOM', ':1']);
  });
});
