/** Nodes of the previous release and of this one serve together, and none is sent a message that it cannot read. */
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { QuorateClient } from '../../../src/client/quorate-client.ts';
import { clusterSecret, newSecret } from '../../../src/platform/system/cluster-secret.ts';
import { TestClient } from '../../support/redis-server.ts';
import { releasedProgram } from '../../support/releases.ts';
import { send } from '../support/http-request.ts';
import { RealCluster } from '../support/real-cluster.ts';

const released = await releasedProgram();

describe('a rolling upgrade from the release before', () => {
  let cluster: RealCluster;
  const secret = newSecret();
  beforeAll(async () => {
    cluster = await RealCluster.create({ timeouts: { drainNotice: '0ms' } });
    const ready = (id: string) =>
      cluster.says(cluster.launch(id, cluster.file, released), new RegExp(`^ready ${id} `, 'm'));
    await Promise.all(cluster.ids.map(ready));
    // Each node gets it with the upgrade, and speaks without it to those that are still to come.
    cluster.setSecret(secret);
  });
  afterAll(() => cluster.remove());

  const upgrade = async (id: string): Promise<void> => {
    await cluster.kill([id], 'SIGTERM');
    await cluster.start([id]);
  };
  /** Where a reader of changes is at this node, which goes on from another one's cursor. */
  const cursorAt = async (id: string, since = 'now'): Promise<string> => {
    for await (const event of new QuorateClient([cluster.url(id)]).changes('b', { since }))
      if (event.kind === 'cursor') return event.cursor;
    throw new Error(`${id} has ended the feed`);
  };
  const redis = async (id: string, ...lines: readonly string[]): Promise<string> => {
    const client = new TestClient(cluster.httpPort(id));
    try {
      return await client.ask(...lines);
    } finally {
      client.close();
    }
  };
  let increments = 0;
  /** Every node reads what every other one has written. */
  const exchange = async (round: string): Promise<void> => {
    for (const id of cluster.ids) await new QuorateClient([cluster.url(id)]).put('b', `${round} ${id}`, round);
    // The coordinator of each key computes the change, whichever release it has.
    for (const id of cluster.ids)
      expect(await redis(id, 'INCR one', 'INCR two', 'INCR three')).toBe(`:${++increments}\r\n`.repeat(3));
    for (const id of cluster.ids) {
      const client = new QuorateClient([cluster.url(id)]);
      for (const writer of cluster.ids) {
        const found = await client.get('b', `${round} ${writer}`);
        expect(found.kind === 'value' && found.text()).toBe(round);
      }
    }
  };

  it('serves throughout, and gives out cursors that every node can read', async () => {
    await exchange('before');
    await upgrade('n1');
    await upgrade('n2');
    await exchange('between');
    const between = await cursorAt('n1', await cursorAt('n3', await cursorAt('n1')));
    expect(cluster.ids.map((id) => cluster.process(id).isRunning)).toEqual([true, true, true]);

    await upgrade('n3');
    const client = new QuorateClient([cluster.url('n3')]);
    await cursorAt('n2', between);
    await exchange('after');
    const isEncrypted = async () => (await client.cluster()).access?.waitsFor.length === 0;
    await expect.poll(isEncrypted).toBe(true);
    const [token] = clusterSecret(secret, 'the test').operatorTokens;
    const close = { method: 'POST', headers: { Authorization: `Bearer ${token}` } };
    expect((await send(cluster.httpPort('n1'), '/v1/cluster/close', close)).status).toBe(204);
  });
});
