import { beforeEach, expect, it } from 'vitest';
import { sha1 } from '../../../src/server/redis/scripts/lua-command.ts';
import { WAIT_MS } from '../../../src/server/redis/scripts/script-exchange.ts';
import { connectRedis, type RedisConnection } from '../../support/cluster-redis.ts';
import { InProcessCluster } from '../../support/in-process-cluster.ts';

const TEXT = "return redis.call('INCR', KEYS[1]) -- \xff";
const SHA = sha1(TEXT);
const RUN = `EVALSHA ${SHA} 1 k`;
const NOSCRIPT = '-NOSCRIPT No matching script. Please use EVAL.';

let cluster: InProcessCluster;
const connections = new Map<string, RedisConnection>();

async function start(ids: readonly string[]): Promise<void> {
  await cluster.start(ids);
  await cluster.pass(500);
  for (const id of ids) connections.set(id, connectRedis(cluster, id));
}

/** Sends a pipeline, and returns its replies on one line. */
async function ask(id: string, ...lines: readonly (string | string[])[]): Promise<string> {
  const replies = lines.map((line) => connections.get(id)?.(...(Array.isArray(line) ? line : line.split(' '))));
  return (await cluster.settle(Promise.all(replies))).join('').replaceAll('\r\n', ' ').trim();
}

beforeEach(async () => {
  cluster = new InProcessCluster({ partitions: 2 });
  await start(cluster.ids);
  await ask('n1', 'SET k 0');
});

it('runs the script of an EVAL at another node, in the order of its pipeline', async () => {
  await ask('n1', ['EVAL', TEXT, '1', 'k']);
  expect(await ask('n2', 'SET k 10', RUN, 'INCRBY k 100', RUN)).toBe('+OK :11 :111 :112');
  expect(await ask('n3', 'MULTI', RUN, 'INCR k', 'EXEC')).toBe('+OK +QUEUED +QUEUED *2 :113 :114');
});

it('finds several scripts at different nodes', async () => {
  await ask('n1', ['EVAL', 'return 1', '0']);
  await ask('n2', ['EVAL', 'return 2', '0']);
  const hashes = [sha1('return 1').toUpperCase(), SHA, 'nonsense', sha1('return 2')];
  expect(await ask('n3', ['SCRIPT', 'EXISTS', ...hashes])).toBe('*4 :1 :0 :0 :1');
});

it('keeps a loaded script through a restart of every node in turn, if it is used', async () => {
  await ask('n1', ['EVAL', TEXT, '1', 'k'], ['SCRIPT', 'LOAD', TEXT]);
  for (const [at, id] of cluster.ids.entries()) {
    await cluster.crash(id);
    await start([id]);
    expect(await ask(id, RUN)).toBe(`:${at + 2}`);
  }
});

it('flushes all nodes', async () => {
  await ask('n1', ['SCRIPT', 'LOAD', TEXT]);
  expect(await ask('n2', RUN, 'SCRIPT FLUSH', RUN)).toBe(`:1 +OK ${NOSCRIPT}`);
  for (const id of cluster.ids) expect(await ask(id, `SCRIPT EXISTS ${SHA}`)).toBe('*1 :0');
});

it('waits once for a node that stands still, and not at all if another has the script', async () => {
  await ask('n2', ['EVAL', 'return 7', '0']);
  cluster.pause('n3');
  const startMs = cluster.clock.monotonicMs();
  expect(await ask('n1', `EVALSHA ${sha1('return 7')} 0`)).toBe(':7');
  expect(cluster.clock.monotonicMs() - startMs).toBeLessThan(WAIT_MS);
  expect(await ask('n1', RUN, RUN, RUN, 'SCRIPT FLUSH')).toBe(`${NOSCRIPT} ${NOSCRIPT} ${NOSCRIPT} +OK`);
  expect(cluster.clock.monotonicMs() - startMs).toBeLessThan(2 * WAIT_MS);
});

it('waits only once even if all peers stand still', async () => {
  for (const id of ['n2', 'n3']) cluster.pause(id);
  const startMs = cluster.clock.monotonicMs();
  for (const n of [1, 2, 3]) await ask('n1', ['SCRIPT', 'LOAD', `return ${n}`]);
  expect(cluster.clock.monotonicMs() - startMs).toBeLessThan(2 * WAIT_MS);
});

it('goes on asking a healthy peer after another has timed out', async () => {
  await ask('n3', ['EVAL', 'return 7', '0']);
  cluster.pause('n2');
  expect(await ask('n1', ['SCRIPT', 'EXISTS', SHA, sha1('return 1'), sha1('return 7')])).toBe('*3 :0 :0 :1');
});
