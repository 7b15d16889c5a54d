/** Programs that know nothing of Quorate, and their Redis clients as their packages have them. */
import { execFile } from 'node:child_process';
import { randomUUID } from 'node:crypto';
import { promisify } from 'node:util';
import { beforeAll, describe, expect, it } from 'vitest';
import type { LocalCluster } from '../../../src/testing/local-cluster.ts';
import { sharedCluster } from '../support/shared-cluster.ts';
import { besideItsPackages, MISSING, PYTHON } from './redis-packages.ts';

const run = promisify(execFile);

let cluster: LocalCluster;
beforeAll(async () => {
  cluster = await sharedCluster();
});

const portOf = (node: string): string => String(cluster.httpPort(node));
describe.each([
  ['@redis/client', process.execPath, 'redis-clients.mjs', 'n1'],
  ['ioredis', process.execPath, 'redis-clients.mjs', 'n2'],
  ['@keyv/redis', process.execPath, 'redis-clients.mjs', 'n3'],
  ['redlock', process.execPath, 'redis-clients.mjs', 'n1'],
  ['rate-limiter-flexible', process.execPath, 'redis-clients.mjs', 'n2'],
  ['rate-limit-redis', process.execPath, 'redis-clients.mjs', 'n3'],
  ['redlock-before', process.execPath, 'redis-clients.mjs', 'n3'],
  ['rate-limiter-flexible-before', process.execPath, 'redis-clients.mjs', 'n1'],
  ['rate-limit-redis-before', process.execPath, 'redis-clients.mjs', 'n2'],
  ['redis-py', PYTHON, 'redis_clients.py', 'n1'],
  ['django', PYTHON, 'redis_clients.py', 'n2'],
])('%s', (part, program, script, node) => {
  it('does all that programs do with it', async ({ skip }) => {
    const failure = await run(program, [besideItsPackages(script), part, portOf(node)]).then(
      () => undefined,
      (error: { code?: unknown; stderr?: string }) => error,
    );
    if (failure?.code !== MISSING && failure?.code !== 'ENOENT') return expect(failure?.stderr).toBeUndefined();
    console.warn(`skipped: ${part} is not installed`);
    skip();
  });
});

describe('the tools of Redis', () => {
  const tool = async (name: string, ...args: readonly string[]): Promise<string | undefined> => {
    try {
      return (await run(name, [...args])).stdout;
    } catch (error) {
      if ((error as { code?: unknown }).code !== 'ENOENT') throw error;
      console.warn(`skipped: ${name} is not installed`);
      return undefined;
    }
  };

  it('redis-cli sends whatever it is told', async ({ skip }) => {
    // A bucket of its own, also when this is tried again.
    const bucket = `redis-cli-${randomUUID()}`;
    const cli = (...args: readonly string[]) =>
      tool('redis-cli', '--no-auth-warning', '--user', bucket, '--pass', 'any', '-p', portOf('n3'), ...args);
    const first = await cli('SET', 'a', '1');
    if (first === undefined) return skip();
    expect(first).toBe('OK\n');
    expect([await cli('INCR', 'a'), await cli('--scan'), await cli('-3', 'HSET', 'h', 'f', 'v')]).toEqual([
      ...['2\n', 'a\n', '1\n'],
    ]);
    expect(await cli('-3', 'HGETALL', 'h')).toBe('f v\n');
    expect(await cli('XADD', 's', '*', 'a', 'b')).toContain("ERR unknown command 'XADD'");
    expect(await cli('FLUSHDB')).toBe('OK\n');
  });

  it('redis-benchmark finishes, one by one and in pipelines', async ({ skip }) => {
    for (const pipeline of ['1', '16']) {
      const args = ['-p', portOf('n1'), '--csv', '-n', '320', '-c', '4', '-P', pipeline, '-r', '100'];
      const table = await tool('redis-benchmark', ...args, '-t', 'set,get,incr,lpush,hset,mset');
      if (table === undefined) return skip();
      const rows = table.split('\n').filter((line) => /^"[^"]+","\d/.test(line));
      expect(rows.map((row) => row.split('"')[1]?.split(' ')[0])).toEqual([
        'SET',
        'GET',
        'INCR',
        'LPUSH',
        'HSET',
        'MSET',
      ]);
    }
  });
});
