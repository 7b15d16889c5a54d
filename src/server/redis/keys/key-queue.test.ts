import { afterEach, beforeEach, expect, it } from 'vitest';
import { MemoryNodeApi } from '../../../../test/support/memory-node-api.ts';
import { startRedis, TestClient } from '../../../../test/support/redis-server.ts';

/** Records which operations are in flight concurrently. None completes before the next event-loop tick. */
class WatchedStore extends MemoryNodeApi {
  readonly together: string[] = [];
  private underWay: string[] = [];

  override async get(...[request]: Parameters<MemoryNodeApi['get']>): ReturnType<MemoryNodeApi['get']> {
    return this.take(`get ${request.key}`, () => super.get(request));
  }

  override writeAll(requests: Parameters<MemoryNodeApi['writeAll']>[0]): ReturnType<MemoryNodeApi['writeAll']> {
    return requests.map((request) => this.take(`write ${request.key}`, () => this.write(request)));
  }

  private async take<T>(name: string, work: () => Promise<T>): Promise<T> {
    if (this.underWay.length === 0) this.together.push('');
    this.underWay.push(name);
    this.together.push([this.together.pop(), name].filter(Boolean).join(', '));
    await new Promise((resolve) => setImmediate(resolve));
    const result = await work();
    this.underWay = this.underWay.filter((one) => one !== name);
    return result;
  }
}

let redis: Awaited<ReturnType<typeof startRedis>>;
let store: WatchedStore;
let client: TestClient;

beforeEach(async () => {
  store = new WatchedStore();
  redis = await startRedis(store);
  client = new TestClient(redis.port);
  // Its first write opens the bucket.
  await client.ask('SET a 1');
  store.together.length = 0;
});

afterEach(async () => {
  client.close();
  await redis.server.close();
});

it.each([
  ['a write begins when the one before it is done', ['SET job:7 x', 'LPUSH queue 7'], ['write job:7', 'write queue']],
  ['a read waits for a write to another key', ['SET a 1', 'GET b'], ['write a', 'get b']],
  ['a write waits for a read of another key', ['GET a', 'SET b 1'], ['get a', 'write b']],
  ['reads go together', ['GET a', 'MGET b c', 'GET a', 'GET d'], ['get a, get b, get c, get d']],
  ['commands on one key go together', ['SET a 1', 'GET a', 'INCR a', 'SET b 1'], ['write a', 'write b']],
  ['but not past another key', ['SET a 1', 'SET b 1', 'SET a 2'], ['write a', 'write b', 'write a']],
  ['a read that became a write holds up others', ['GET a', 'SET a 1', 'GET b'], ['write a', 'get b']],
  ['the keys of a command go together', ['SET a 1', 'MSET a 2 b 2', 'DEL a b'], ['write a', 'write a, write b']],
  ['a watched key is looked at before it is written', ['WATCH a', 'GET a', 'SET a 1'], ['get a, get a', 'write a']],
])('%s', async (_, commands, together) => {
  await client.ask(...commands);
  expect(store.together.slice(0, together.length)).toEqual(together);
});

it('a transaction on several keys goes together', async () => {
  await client.ask('SET c 1', 'MULTI', 'SET a 1', 'SET b 1', 'EXEC', 'GET a');
  expect(store.together).toEqual(['write c', 'write a, write b', 'get a']);
});

it('the last value of a key stays that one command names very often', async () => {
  const pairs = Array.from({ length: 200 }, (_, index) => ['a', String(index)]).flat();
  expect(await client.ask(['MSET', ...pairs], 'GET a')).toBe('+OK\r\n$3\r\n199\r\n');
});
