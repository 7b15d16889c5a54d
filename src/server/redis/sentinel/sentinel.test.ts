/** Sends what the source of each library sends to a sentinel, and checks what that source checks. */
import { afterEach, beforeEach, describe, expect, it, onTestFinished } from 'vitest';
import { MemoryNodeApi } from '../../../../test/support/memory-node-api.ts';
import { encoded, startRedis, TestClient } from '../../../../test/support/redis-server.ts';
import type { ClientNode } from '../../../admin/api.ts';
import { parseScope } from '../../../core/access/access-rules.ts';
import type { ClusterAccess } from '../../../core/cluster/access.ts';
import { nodeId } from '../../../core/ids.ts';
import { systemRandom } from '../../../platform/system/system-random.ts';
import { newToken } from '../../serving/guard.ts';

/** Three nodes: this is the first, and the last has run longest. */
class ClusterStore extends MemoryNodeApi {
  readonly away = new Set<number>();

  override clientNodes(): readonly ClientNode[] {
    return [1, 2, 3].map((number) => {
      const addresses = { host: `n${number}`, http: 8081, rpc: 9081, announced: { host: 'out', http: number } };
      return {
        id: nodeId(`n${number}`),
        number,
        ...addresses,
        incarnation: 9 - number,
        isReady: !this.away.has(number),
      };
    });
  }
}

let store: ClusterStore;
let access: ClusterAccess;
let redis: Awaited<ReturnType<typeof startRedis>>;

beforeEach(async () => {
  store = new ClusterStore();
  access = { isClosed: false, tokens: [] };
  redis = await startRedis(store, {}, { access: { operatorTokens: [], state: () => access } });
});
afterEach(() => redis.server.close());

function connect(): TestClient {
  const client = new TestClient(redis.port);
  onTestFinished(() => client.close());
  return client;
}

const plain = (text: string): string => text.replace(/\$\d+\r\n/g, '').replaceAll('\r\n', ' ');
const ask = async (...lines: readonly string[]): Promise<string> => plain(await connect().ask(...lines));

/** Returns a function that returns what has arrived since its last call. */
async function listen(...lines: readonly string[]): Promise<() => Promise<string>> {
  const client = connect();
  const arrived = async (): Promise<string> => {
    client.socket.write(encoded('PING =end='));
    return plain(await client.until('$5\r\n=end=\r\n')).replace(/\*2 pong $/, '');
  };
  client.socket.write(lines.map(encoded).join(''));
  expect(await arrived()).not.toMatch(/-(ERR|NOPERM|NOAUTH|WRONGPASS)/);
  return arrived;
}

async function failOver(...login: readonly string[]): Promise<void> {
  store.away.add(3);
  expect(await ask(...login, 'SENTINEL get-master-addr-by-name mymaster')).toContain('*2 out 2 ');
}

it('names the master, whatever the client calls it, and the other nodes that are ready', async () => {
  store.away.add(2);
  expect(await ask('SENTINEL get-master-addr-by-name any')).toBe('*2 out 3 ');
  expect(await ask('SENTINEL MASTERS')).toMatch(/^\*1 \*16 name mymaster ip out port 3 .* flags master /);
  expect(await ask('SENTINEL MASTER any')).toMatch(/^\*16 name any ip out port 3 .* num-other-sentinels 1 /);
  expect(await ask('SENTINEL SENTINELS any')).toMatch(/^\*1 \*10 name [0-9a-f]{40} ip out port 3 /);
  expect(await ask('SENTINEL REPLICAS any')).toBe('*0 ');
});

describe('a failover is published', () => {
  it('to Jedis, without anybody asking', async () => {
    const arrived = await listen('SENTINEL get-master-addr-by-name shop', 'SUBSCRIBE +switch-master');
    store.away.add(3);
    let all = '';
    await expect.poll(async () => (all += await arrived())).toContain('message +switch-master shop out 3 out 2 ');
  });

  it('to go-redis, which asks on another connection', async () => {
    await ask('HELLO 3', 'SENTINEL get-master-addr-by-name shop', 'SENTINEL sentinels shop');
    const arrived = await listen('HELLO 3', 'SUBSCRIBE +switch-master +replica-reconf-done');
    await failOver();
    expect(await arrived()).toContain('>3 message +switch-master shop out 3 out 2 ');
    expect(await arrived()).toBe('');
  });

  it('to Lettuce, which has asked another node', async () => {
    const arrived = await listen('PSUBSCRIBE *');
    await failOver();
    expect(await arrived()).toContain('*4 pmessage * failover-end ');
  });

  it('before a node that stops disconnects its subscribers', async () => {
    const client = connect();
    client.socket.write(encoded('SUBSCRIBE +switch-master'));
    await client.until(':1\r\n');
    store.away.add(3);
    await redis.server.close();
    expect(plain(await client.rest())).toBe('*3 message +switch-master mymaster out 3 out 2 ');
  });

  it('to any token, without the names that other buckets use', async () => {
    const { token, ...kept } = newToken((length) => systemRandom().bytes(length));
    const rules = { read: [parseScope('carts/eu/')], write: [], metrics: false, admin: false };
    access = { isClosed: true, tokens: [{ ...kept, name: 'app', rules }] };
    await ask(`AUTH other ${token}`, 'SENTINEL get-master-addr-by-name hidden');
    const arrived = await listen(`AUTH ${token}`, 'SUBSCRIBE +switch-master +sentinel');
    await failOver(`AUTH ${token}`);
    expect(await arrived()).toBe('*3 message +switch-master mymaster out 3 out 2 ');
  });

  it('by no client', async () => {
    const script = ['EVAL', "return redis.call('PUBLISH', '+switch-master', 'x')", '0'];
    const replies = await connect().ask('PUBLISH +switch-master x', script);
    expect(replies.match(/-ERR the channel \+switch-master is reserved/g)).toHaveLength(2);
  });
});

describe('StackExchange.Redis', () => {
  const handshake = ['SENTINEL MASTERS', 'INFO replication', 'INFO server'];

  it('finds a sentinel on its connections to sentinels', async () => {
    expect(await ask(...handshake)).toContain(' redis_mode:sentinel ');
  });

  it.each([
    ['by default', ['CLIENT SETNAME app', 'CONFIG GET databases']],
    ['without CONFIG', ['CLIENT SETNAME app']],
    ['without CLIENT', ['CONFIG GET databases']],
  ])('finds a master on its connections for data, %s', async (_, first) => {
    expect(await ask(...first, ...handshake, 'ROLE')).toMatch(/ role:master .* redis_mode:standalone .* \*3 master /);
  });
});
