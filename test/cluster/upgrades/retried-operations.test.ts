/** Nodes of both releases forward, read for and repeat each other's operations, and recognise each other's receipts. */
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { QuorateClient } from '../../../src/client/quorate-client.ts';
import { releasedProgram } from '../../support/releases.ts';
import { send } from '../support/http-request.ts';
import { RealCluster } from '../support/real-cluster.ts';

const released = await releasedProgram();
/** Enough for each node to own some, and to forward others. */
const KEYS = ['a', 'b', 'c', 'd', 'e', 'f'];

describe('during a rolling upgrade of five nodes', () => {
  let cluster: RealCluster;
  beforeAll(async () => {
    cluster = await RealCluster.create({ nodes: 5, timeouts: { drainNotice: '0ms' } });
    await cluster.start(cluster.ids, released);
  });
  afterAll(() => cluster.remove());

  /** Sends all attempts of one operation at once, each to another node. `ages` has their `Idempotency-Age`. */
  async function attempt(path: string, operation: object, name: string, ages: readonly (number | undefined)[]) {
    const responses = cluster.ids.map((id, i) => {
      const age = ages[i % ages.length];
      const headers = { 'Idempotency-Key': name, ...(age !== undefined && { 'Idempotency-Age': `${age}` }) };
      const body = JSON.stringify(operation);
      const request = { method: 'POST', headers: { ...headers, 'Content-Type': 'application/json' }, body };
      return send(cluster.httpPort(id), `/v1/types/${path}${path.includes('?') ? '&' : '?'}sloppy=false`, request);
    });
    expect((await Promise.all(responses)).map(({ status }) => status)).toEqual(cluster.ids.map(() => 204));
  }

  /** Increments twice, and adds an element that stays and one that is removed. */
  async function operate(key: string, round: number, ages: readonly (number | undefined)[]) {
    await attempt(`counter/counters/${key}`, { increment: 1 }, `plain ${round}`, ages);
    await attempt(`counter/counters/${key}?ttl=1h`, { increment: 10 }, `expiring ${round}`, ages);
    await attempt(`set/sets/${key}`, { add: [`kept ${round}`, `removed ${round}`] }, `add ${round}`, ages);
    await attempt(`set/sets/${key}`, { remove: [`removed ${round}`] }, `remove ${round}`, ages);
  }

  const retry = (id: string, key: string, name: string) =>
    send(cluster.httpPort(id), `/v1/kv/values/${key}?sloppy=false`, {
      ...{ method: 'PUT', body: name },
      headers: { 'Idempotency-Key': name, 'Idempotency-Age': '500' },
    });

  /** Each node forwards or stores a plain put and a retry. The repetition of the first retry must change nothing. */
  async function overwrite(key: string, round: number) {
    for (const id of cluster.ids) {
      expect((await retry(id, key, `${round} ${id}`)).status).toBe(204);
      const put = await send(cluster.httpPort(id), `/v1/kv/values/${key}?sloppy=false`, { method: 'PUT', body: id });
      expect(put.status).toBe(204);
    }
    for (const id of cluster.ids) expect((await retry(id, key, '0 n1')).status).toBe(204);
    expect(await valueAtEachNode(key)).toEqual(cluster.ids.map(() => 'n5'));
  }

  async function valueAtEachNode(key: string): Promise<readonly string[]> {
    const answers = await Promise.all(
      cluster.ids.map((id) => send(cluster.httpPort(id), `/v1/kv/values/${key}?r=all`)),
    );
    return answers.map(({ body }) => String(body));
  }

  it('values, sets and counters stay exact, although each operation goes to all nodes, and again after the next upgrade', async () => {
    const kept: string[] = [];
    for (const [round, id] of [...cluster.ids, undefined].entries()) {
      await Promise.all(KEYS.map((key) => operate(key, round, [0, 500, undefined])));
      await Promise.all(KEYS.map((key) => overwrite(key, round)));
      kept.push(`kept ${round}`);
      if (id !== undefined) {
        await cluster.kill([id], 'SIGTERM');
        await cluster.start([id]);
      }
      await Promise.all(KEYS.map((key) => operate(key, round, [5000, undefined])));
      for (const reader of cluster.ids) {
        const client = new QuorateClient([cluster.url(reader)]);
        const valuesOf = async (key: string) => [
          await client.counter('counters', key).get({ sloppy: false }),
          [...(await client.set('sets', key).get({ sloppy: false }))],
        ];
        expect(await Promise.all(KEYS.map(valuesOf))).toEqual(KEYS.map(() => [11 * kept.length, kept]));
      }
    }
  });

  it('and after it, a key remembers many retries, also those from before', async () => {
    for (let i = 0; i < 70; i++) expect((await retry('n1', 'a', `later ${i}`)).status).toBe(204);
    for (const name of ['later 0', '0 n1']) expect((await retry('n2', 'a', name)).status).toBe(204);
    expect(await valueAtEachNode('a')).toEqual(cluster.ids.map(() => 'later 69'));
  });
});
