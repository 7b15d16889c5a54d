import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { InProcessCluster } from '../../support/in-process-cluster.ts';
import { MemoryNodeApi } from '../../support/memory-node-api.ts';
import { startRedis, TestClient } from '../../support/redis-server.ts';
import { get } from '../../support/requests.ts';

type Line = string | readonly string[];

/** A cluster in this process, with one Redis client at each node. One node owns no copy of a given key. */
function clusterWithClients() {
  const cluster = new InProcessCluster({ nodes: 4, partitions: 1 });
  const clients = new Map<string, TestClient>();
  const servers: Awaited<ReturnType<typeof startRedis>>[] = [];
  beforeAll(async () => {
    await cluster.start();
    for (const bucket of ['redis', 'redis-1'])
      await cluster.settle(cluster.node('n1').api.putBucket(bucket, { conflict: 'refuse' }, 2000));
    await cluster.pass(50);
    for (const id of cluster.ids) {
      const redis = await startRedis(new MemoryNodeApi(), {}, { api: cluster.node(id).api, clock: cluster.clock });
      servers.push(redis);
      clients.set(id, new TestClient(redis.port));
    }
  });
  afterAll(async () => {
    for (const client of clients.values()) client.close();
    await cluster.settle(Promise.all(servers.map(({ server }) => server.close())));
  });
  /** Returns the last line of the replies. */
  const ask = async (id: string, ...lines: readonly Line[]): Promise<string | undefined> =>
    (await cluster.settle((clients.get(id) as TestClient).ask(...lines))).split('\r\n').at(-2);
  const pass = async (ms: number): Promise<void> => {
    for (let left = ms; left > 0; left -= 50) {
      cluster.clock.advance(49);
      await cluster.pass(1);
    }
  };
  return { cluster, ask, pass };
}

const ABORTED = '*-1';

describe('EXEC', () => {
  const { cluster, ask, pass } = clusterWithClients();
  const TRANSACTIONS = [['SET k mine'], ['EXISTS k'], ['PING'], []];
  const CREATE_AND_DELETE = ['EVAL', "redis.call('SET', KEYS[1], 1) redis.call('DEL', KEYS[1])", '1', 'k'];

  /** Returns whether each kind of transaction was aborted, each through another node. */
  async function aborted(before: readonly Line[], between: () => Promise<unknown>): Promise<readonly boolean[]> {
    const results: boolean[] = [];
    for (const shift of [0, 2]) {
      await ask('n1', 'DEL k');
      for (const line of before) await ask('n1', line);
      for (const id of cluster.ids) await ask(id, 'WATCH k');
      await between();
      // The write comes last, since it changes the key.
      for (const [index, lines] of [...TRANSACTIONS.entries()].reverse())
        results.push((await ask(`n${1 + ((index + shift) % 4)}`, 'MULTI', ...lines, 'EXEC')) === ABORTED);
    }
    return results;
  }

  const oneByOne =
    (...lines: readonly Line[]) =>
    async () => {
      for (const line of lines) await ask('n2', line);
    };

  const deleteBucket = (bucket: string) => cluster.settle(cluster.node('n1').api.deleteBucket(bucket, 5000));
  const createAndDeleteBucket = () => ask('n2', 'SET k 1').then(() => deleteBucket('redis'));

  it.each<[string, readonly Line[], () => Promise<unknown>]>([
    ['was created, and its bucket deleted', [], createAndDeleteBucket],
    ['was created, and its bucket replaced', [], () => createAndDeleteBucket().then(oneByOne('SET other 1'))],
    ['was overwritten with the same value', ['SET k 1'], oneByOne('SET k 1')],
    ['was deleted', ['SET k 1'], oneByOne('DEL k')],
    ['has expired', ['SET k 1 PX 2000'], () => pass(2000)],
    ['has lost a field by expiry', ['HSET k a 1 b 2', 'HPEXPIRE k 2000 FIELDS 1 a'], () => pass(2000)],
    ['was created and deleted', [], oneByOne('SET k 1', 'DEL k')],
    ['was pushed to and popped', [], oneByOne('RPUSH k 1', 'LPOP k')],
    ['was created and deleted in one pipeline', [], () => ask('n2', 'SET k 1', 'DEL k')],
    ['was created and deleted in one script', [], oneByOne(CREATE_AND_DELETE)],
    ['was created and has expired', [], () => ask('n2', 'SET k 1 PX 10').then(() => pass(50))],
  ])('fails if the watched key %s', async (_, before, between) => {
    expect(await aborted(before, between)).toEqual(Array(8).fill(true));
  });

  it.each<[string, readonly Line[], readonly Line[]]>([
    ['has a value', ['SET k 1'], ['GET k', 'SET k 2 NX', 'LPOP k']],
    ['was deleted before', ['SET k 1', 'DEL k'], ['GET k', 'DEL k', 'LPOP k']],
    ['has a field that expires later', ['HSET k a 1 b 2', 'HEXPIRE k 100 FIELDS 1 a'], ['HDEL k c']],
  ])('succeeds if nobody changes a key that %s', async (_, before, between) => {
    expect(await aborted(before, oneByOne(...between))).toEqual(Array(8).fill(false));
  });

  it('succeeds if another bucket was deleted', async () => {
    const between = () => ask('n2', 'SELECT 2', 'SET k 1', 'SELECT 0').then(() => deleteBucket('redis-2'));
    expect(await aborted([], between)).toEqual(Array(8).fill(false));
  });

  it('does not depend on how long the owners remember a delete', async () => {
    const lastWrite = async (key: string) =>
      (await cluster.settle(cluster.node('n1').api.keys.get(get(key, { bucket: 'redis' })))).lastWrite;
    await ask('n3', 'SET kept 1', 'WATCH kept');
    await ask('n4', 'SET earlier 1', 'DEL earlier');
    await ask('n1', 'WATCH gone');
    await oneByOne('SET gone 1', 'DEL gone')();
    expect(await lastWrite('gone')).toBeDefined();
    await pass(55_000);
    await ask('n4', 'WATCH earlier');
    await pass(40_000);
    expect([await lastWrite('gone'), await lastWrite('earlier')]).toEqual([undefined, undefined]);
    expect(await ask('n1', 'MULTI', 'SET gone 2', 'EXEC')).toBe(ABORTED);
    expect(await ask('n3', 'MULTI', 'SET kept 2', 'EXEC')).toBe('+OK');
    expect(await ask('n4', 'MULTI', 'SET earlier 2', 'EXEC')).toBe('+OK');
  });

  it('checks all watched keys for a transaction without keys', async () => {
    await ask('n1', 'WATCH a b c');
    await ask('n2', 'SET b 1');
    expect(await ask('n1', 'MULTI', 'PING', 'EXEC')).toBe(ABORTED);
  });

  it('tells a watched key from its namesake in another database', async () => {
    expect(await ask('n1', 'WATCH twin', 'SELECT 1', 'MULTI', 'SET twin 1', 'EXEC')).toMatch(/^-CROSSSLOT/);
    await ask('n1', 'SELECT 0', 'WATCH twin', 'SELECT 1');
    await ask('n2', 'SET twin 1');
    expect(await ask('n1', 'MULTI', 'EXEC')).toBe(ABORTED);
    await ask('n1', 'SELECT 0');
  });

  it('fails after a WATCH that could not read its key', async () => {
    cluster.loses = () => true;
    expect(await ask('n1', 'WATCH unread')).toMatch(/^-/);
    cluster.loses = () => false;
    await pass(3000);
    expect(await ask('n1', 'MULTI', 'SET unread 1', 'EXEC')).toBe(ABORTED);
  });

  it('has a limit on watched keys', async () => {
    const keys = Array.from({ length: 1025 }, (_, index) => `k${index}`);
    expect(await ask('n1', ['WATCH', ...keys])).toBe('-ERR a connection can watch at most 1024 keys');
  });
});
