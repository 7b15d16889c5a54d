import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { MemoryNodeApi } from '../../../../test/support/memory-node-api.ts';
import { startRedis, TestClient } from '../../../../test/support/redis-server.ts';
import type { ClientNode } from '../../../admin/api.ts';
import { nodeId } from '../../../core/ids.ts';

/** Three nodes: this is the first, and the last is unreachable. */
class ClusterStore extends MemoryNodeApi {
  override clientNodes(): readonly ClientNode[] {
    return [1, 2, 3].map((number) => {
      const id = nodeId(`n${number}`);
      return {
        id,
        number,
        host: `host-${number}`,
        http: 8080 + number,
        rpc: 9080 + number,
        incarnation: number,
        isReady: number < 3,
      };
    });
  }
}

let redis: Awaited<ReturnType<typeof startRedis>>;
let client: TestClient;

beforeEach(async () => {
  redis = await startRedis(new ClusterStore());
  client = new TestClient(redis.port);
});

afterEach(async () => {
  client.close();
  await redis.server.close();
});

/** Returns the replies without lengths. */
const plain = async (...lines: readonly string[]): Promise<string> =>
  (await client.ask(...lines)).replace(/\$\d+\r\n/g, '').replaceAll('\r\n', ' ');

describe('a client of a cluster', () => {
  it('is told of the nodes that are ready, whichever way it asks', async () => {
    expect(await plain('CLUSTER SLOTS')).toMatch(
      /^\*4 \*3 :0 :5460 \*4 host-1 :8081 [0-9a-f]{40} \*0 .*:13653 :16383 \*4 host-2 :8082 [0-9a-f]{40} \*0 $/,
    );
    expect(await plain('CLUSTER SHARDS')).toMatch(
      /^\*2 \*4 slots \*4 :0 :5460 .* nodes .* endpoint host-2 role master /,
    );
    const [own = '', , away = ''] = (await plain('CLUSTER NODES')).split('\n');
    expect(own).toMatch(/^[0-9a-f]{40} host-1:8081@9081 myself,master - 0 0 1 connected 0-5460 10922-13652$/);
    expect(away).toMatch(/^[0-9a-f]{40} host-3:8083@9083 master,fail - 0 0 3 disconnected$/);
    expect(`${await plain('CLUSTER MYID')}`.trim()).toBe(own.split(' ')[0]);
    expect(await plain('CLUSTER INFO')).toContain('cluster_state:ok ');
    expect(await plain(...['123456789', '{foo}.a', 'a{foo}{b}', '{}foo'].map((key) => `CLUSTER KEYSLOT ${key}`))).toBe(
      ':12739 :12182 :12182 :9500 ',
    );
    expect(await plain('ASKING', 'READONLY')).toBe('+OK +OK ');
  });

  it('finds in COMMAND which arguments are keys', async () => {
    expect(await plain('COMMAND GETKEYS MSET a 1 b 2')).toBe('*2 a b ');
    expect(await plain('COMMAND INFO get')).toMatch(/^\*1 \*10 get :2 \*2 \+readonly \+fast :1 :1 :1 \*0 \*0 \*1 /);
  });
});

describe('a client that means a single server, and asks all the same, is told of no cluster:', () => {
  const disabled = '-ERR This instance has cluster support disabled ';
  it('StackExchange.Redis', async () => {
    const questions = ['CONFIG GET databases', 'SENTINEL MASTERS', 'INFO server', 'CLUSTER NODES', 'SELECT 3'];
    const reply = await plain(...questions);
    expect(reply).toMatch(/^\*2 databases 16 -ERR unknown command 'SENTINEL' .* redis_mode:standalone .* \+OK $/);
    expect(reply).toContain(disabled);
  });

  it.each(['rueidis', 'valkey'])('the library %s for Go', async (name) => {
    expect(await plain(`CLIENT SETINFO LIB-NAME ${name}`, 'CLUSTER SLOTS')).toBe(`+OK ${disabled}`);
    expect(await plain(`CLIENT SETINFO LIB-NAME ${name}`, 'SENTINEL MASTERS')).toContain(' name mymaster ');
  });
});
