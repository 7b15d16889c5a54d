import { describe, expect, it } from 'vitest';
import { partition } from '../../../src/core/ids.ts';
import { isPageKey } from '../../../src/core/pages/page-keys.ts';
import { connectRedis } from '../../support/cluster-redis.ts';
import { InProcessCluster } from '../../support/in-process-cluster.ts';
import { requestMethod } from '../../support/messages.ts';
import { METHOD } from '../../support/methods.ts';

const range = (length: number, from = 0): number[] => Array.from({ length }, (_, index) => from + index);
const item = (number: number): string => `${number}`.padEnd(100, '.');
const items = (length: number, from = 0): string[] => range(length, from).map(item);
const listOf = (all: readonly string[]): string =>
  `*${all.length}\r\n${all.map((one) => `$${one.length}\r\n${one}\r\n`).join('')}`;
const wordsIn = (reply: string): string[] => reply.split('\r\n').filter((line) => line !== '' && !/^[*$]/.test(line));

/** One partition, with three owners, the proposer first, and one other node. */
async function start() {
  const cluster = new InProcessCluster({ nodes: 4, n: 3, partitions: 1, remembersWrites: true });
  await cluster.start();
  await cluster.settle(cluster.node('n1').api.putBucket('redis', { conflict: 'refuse' }, 2000));
  await cluster.pass(1000);
  const [first = '', second = '', third = '', outsider = ''] = cluster
    .node('n1')
    .api.ringOf('redis', 'k').preferenceList;
  const on = (id: string) => {
    const connection = connectRedis(cluster, id);
    return (line: string, more: readonly string[] = []) => cluster.settle(connection(...line.split(' '), ...more));
  };
  const pagesAt = (id: string): number =>
    cluster
      .store(id)
      .scan(partition(0), undefined, 1e6)
      .filter(({ key }) => isPageKey(key)).length;
  return { cluster, first, second, third, outsider, on, run: on(outsider), pagesAt, owners: [first, second, third] };
}

describe('a large collection', () => {
  it('costs as many bytes for a change with 20,000 members as with 2,000', async () => {
    const { cluster, first, run } = await start();
    const logBytesOf = async (key: string, size: number): Promise<number> => {
      await run(
        `HSET ${key}`,
        range(size).flatMap((number) => [`f${number}`, item(number)]),
      );
      const before = cluster.store(first).stats().logBytes;
      for (const step of range(200)) await run(`HSET ${key} f${(step * 7919) % size} changed${step}`);
      return cluster.store(first).stats().logBytes - before;
    };
    expect(await logBytesOf('large', 20_000)).toBeLessThan(1.5 * (await logBytesOf('small', 2000)));
    expect(await run('HGET large f7919')).toBe('$8\r\nchanged1\r\n');
  });

  it('is served by an owner that has missed its changes, which fetches only the pages that it needs', async () => {
    const { cluster, first, third, on, run, pagesAt } = await start();
    const isRepair = (message: Uint8Array): boolean =>
      [METHOD.missing, METHOD.compare, METHOD.changePages].some((one) => one === requestMethod(message));
    cluster.loses = (from, to, message) => (from === third || to === third) && isRepair(message);
    await run('RPUSH k', items(5000));
    expect(pagesAt(third)).toBe(0);
    await cluster.crash(first);
    await cluster.pass(3000);
    let fetches = 0;
    cluster.loses = (from, _to, message) => {
      fetches += Number(requestMethod(message) === METHOD.fetchPages);
      return from === third && requestMethod(message) !== METHOD.changePages && isRepair(message);
    };
    expect(await on(third)('LINDEX k 2500')).toBe(`$100\r\n${item(2500)}\r\n`);
    expect(fetches).toBeLessThan(8);
    expect(await on(third)('LPOP k 100')).toBe(listOf(items(100)));
    expect(await run('LRANGE k 0 -1')).toBe(listOf(items(4900, 100)));
  });

  it('is not changed unless a majority has the new pages, and those of the attempt are swept', async () => {
    const { cluster, owners, run, pagesAt } = await start();
    await run('RPUSH k', items(1000));
    await cluster.pass(10_000);
    const before = owners.map(pagesAt);
    cluster.loses = (_from, _to, message) => requestMethod(message) === METHOD.changePages;
    expect(await run('RPUSH k', items(1000, 1000))).toMatch(/^-/);
    cluster.loses = () => false;
    await cluster.pass(60_000);
    expect(owners.map(pagesAt)).toEqual(before);
    expect(await run('LRANGE k 0 -1')).toBe(listOf(items(1000)));
  });

  it('returns to an owner that has lost its disk', async () => {
    const { cluster, first, second, third, on, run, pagesAt } = await start();
    await run(
      'ZADD k',
      range(3000).flatMap((number) => [`${number}`, item(number)]),
    );
    await cluster.crash(first);
    cluster.wipe(first);
    await cluster.start([first]);
    await cluster.pass(20_000);
    expect(pagesAt(first)).toBe(pagesAt(second));
    await cluster.crash(third);
    cluster.loses = (_from, _to, message) => requestMethod(message) === METHOD.fetchPages;
    expect(await on(first)('ZRANGE k 0 -1')).toBe(listOf(items(3000)));
  });

  it.each([
    ['DEL k', ':1'],
    ['LTRIM k 0 9', '+OK'],
    ['SET k text', '+OK'],
    ['PEXPIRE k 100', ':1'],
  ])('leaves no page after %s', async (line, reply) => {
    const { cluster, owners, run, pagesAt } = await start();
    await run('RPUSH k', items(2000));
    await cluster.pass(10_000);
    expect(await run(line)).toBe(`${reply}\r\n`);
    await cluster.pass(45_000);
    expect(owners.map(pagesAt)).toEqual([0, 0, 0]);
  });

  it('outlives the key that it was renamed from, and the sweeps of both', async () => {
    const { cluster, first, run, pagesAt } = await start();
    await run('SADD a', items(2000));
    const pages = pagesAt(first);
    expect(await run('RENAME a b')).toBe('+OK\r\n');
    expect(await run(`SMOVE b c ${item(7)}`)).toBe(':1\r\n');
    await cluster.pass(60_000);
    expect(pagesAt(first)).toBe(pages);
    expect(await run('SUNIONSTORE d b c')).toBe(':2000\r\n');
    await cluster.pass(60_000);
    expect(wordsIn(await run('SMEMBERS d')).sort()).toEqual(items(2000).sort());
    expect(await run('SCARD b')).toBe(':1999\r\n');
  });

  it('is scanned in steps, which return every member that stays', async () => {
    const { run } = await start();
    await run('SADD k', items(1000));
    const seen = new Set<string>();
    let steps = 0;
    for (let cursor = '0'; cursor !== '0' || steps === 0; steps++) {
      const [next = '', ...found] = wordsIn(await run(`SSCAN k ${cursor} COUNT 50`));
      for (const one of found) seen.add(one);
      await run('SADD k', items(10, 1000 + 10 * steps));
      cursor = next;
    }
    expect(items(1000).filter((one) => !seen.has(one))).toEqual([]);
    expect(steps).toBeGreaterThan(19);
  });

  it('serves blocked clients, scripts and expiring fields at a node that has no page', async () => {
    const { cluster, run } = await start();
    await run('RPUSH k', items(2000));
    expect(await run('BRPOP k 1')).toBe(listOf(['k', item(1999)]));
    expect(await run('BLPOP k 1')).toBe(listOf(['k', item(0)]));
    await run(
      'HSET h',
      range(10_000).flatMap((number) => [`f${number}`, `${number}`]),
    );
    const script =
      "local sum = 0 for i = 1, 300 do sum = sum + redis.call('HGET', KEYS[1], 'f' .. 30 * i) end return sum";
    for (const name of ['EVAL', 'EVAL_RO']) expect(await run(name, [script, '1', 'h'])).toBe(':1354500\r\n');
    await run(
      'HPEXPIRE h 500 FIELDS 1000',
      range(1000).map((number) => `f${number}`),
    );
    await cluster.pass(600);
    expect([await run('HLEN h'), await run('HGET h f5')]).toEqual([':9000\r\n', '$-1\r\n']);
  });

  it('hides expired fields without removing them all at once', async () => {
    const { cluster, first, run } = await start();
    await run(
      'HSET h',
      range(3000).flatMap((number) => [`f${number}`, '1']),
    );
    await run(
      'HPEXPIRE h 500 FIELDS 2998',
      range(2998).map((number) => `f${number}`),
    );
    await cluster.pass(600);
    expect(wordsIn(await run('HKEYS h')).sort()).toEqual(['f2998', 'f2999']);
    expect(await run('HRANDFIELD h')).toMatch(/f299[89]/);
    const before = cluster.store(first).stats().logBytes;
    expect(await run('HINCRBY h f2000 5')).toBe(':5\r\n');
    expect(cluster.store(first).stats().logBytes - before).toBeLessThan(50_000);
    expect([await run('HTTL h FIELDS 2 f2000 f2001'), await run('HLEN h')]).toEqual(['*2\r\n:-1\r\n:-2\r\n', ':3\r\n']);
    const script = "redis.call('HDEL', KEYS[1], 'f2000', 'f2998', 'f2999') return redis.call('EXISTS', KEYS[1])";
    expect(await run('EVAL', [script, '1', 'h'])).toBe(':0\r\n');
  });

  it('is intersected with a small set without being read, and is whole in scripts', async () => {
    const { cluster, run } = await start();
    await run('SADD k', items(8000));
    await run('SADD small', [item(5), 'other']);
    let fetches = 0;
    cluster.loses = (_from, _to, message) => {
      fetches += Number(requestMethod(message) === METHOD.fetchPages);
      return false;
    };
    expect([await run('SINTER k small'), await run('SDIFF small k')]).toEqual([listOf([item(5)]), listOf(['other'])]);
    expect(fetches).toBeLessThan(6);
    expect(await run('EVAL', ["return #redis.call('SUNION', KEYS[1])", '1', 'k'])).toBe(':8000\r\n');
  });

  it('keeps the items of a pop whose reply would be too long', async () => {
    const { run } = await start();
    for (const step of range(18)) await run('RPUSH k', [`${step}`.padEnd(1e6, '.')]);
    expect(await run('LPOP k 18')).toMatch(/^-ERR the reply would have more .* nothing was changed/);
    expect(await run('LLEN k')).toBe(':18\r\n');
  });

  it('gets a large write although storing its pages outlasts the hedge delay', async () => {
    const { cluster, run } = await start();
    await run('RPUSH k', items(1000));
    const late = new Set<Uint8Array>();
    cluster.loses = (from, to, message) => {
      if (requestMethod(message) !== METHOD.changePages || late.has(message)) return false;
      const copy = Uint8Array.from(message);
      late.add(copy);
      cluster.clock.after(250, () => cluster.send(from, to, copy));
      return true;
    };
    for (const step of range(5))
      expect(await run('RPUSH k', items(30, 1000 + 30 * step))).toBe(`:${1030 + 30 * step}\r\n`);
  });

  it('is bound by the limit of its bucket, and each member by that of values', async () => {
    const { cluster, run } = await start();
    expect(await run('RPUSH k', ['x'.repeat(2 ** 20 + 1)])).toBe(
      '-ERR the value would have more than 1048576 bytes\r\n',
    );
    await run('RPUSH k', items(2000));
    await run('SADD s', items(2000));
    await cluster.settle(cluster.node('n1').api.putBucket('redis', { conflict: 'refuse', valueBytes: 100_000 }, 2000));
    await cluster.pass(100);
    expect(await run('RPUSH k more')).toMatch(/^-ERR the value would have more than \d+ bytes/);
    expect(await run('SUNIONSTORE t s')).toBe('-ERR the value would have more than 100000 bytes\r\n');
    expect(await run('LPOP k')).toBe(`$100\r\n${item(0)}\r\n`);
  });

  it('drains on a full disk', async () => {
    const { cluster, run } = await start();
    await run('RPUSH k', items(1500));
    for (const id of cluster.ids) cluster.disk(id).freeBytes = 40e6;
    await cluster.pass(2100);
    expect(await run('RPUSH k more')).toMatch(/^-OOM/);
    for (const step of range(30)) expect(await run('LPOP k 50')).toBe(listOf(items(50, 50 * step)));
  });
});
