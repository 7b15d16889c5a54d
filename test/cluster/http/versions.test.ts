/** Values that expire, writes that come again, and the last one that wins, at real nodes. */
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { eventually } from '../../support/eventually.ts';
import { headerOf, jsonOf, type Sent, send } from '../support/http-request.ts';
import { RealCluster } from '../support/real-cluster.ts';

let cluster: RealCluster;
beforeAll(async () => {
  cluster = await RealCluster.create();
  await cluster.start();
});
afterAll(() => cluster.remove());

const IDS = ['n1', 'n2', 'n3'];
const ask = (path: string, sent: Sent = {}, node = 'n1') => send(cluster.httpPort(node), path, sent);
const put = (path: string, body: string, headers = {}, node = 'n1') =>
  ask(path, { method: 'PUT', body, headers }, node);
const configure = async (bucket: string, properties: object) => {
  const headers = { 'Content-Type': 'application/json' };
  expect((await put(`/v1/buckets/${bucket}`, JSON.stringify(properties), headers)).status).toBe(204);
  // Every node knows it.
  for (const node of IDS)
    await eventually(async () => {
      const known = jsonOf(await ask(`/v1/buckets/${bucket}`, {}, node));
      return Object.entries(properties).every(([name, value]) => known[name] === value);
    });
};

describe('a value that expires', () => {
  it('goes by itself, at every node and after a kill', async () => {
    await put('/v1/kv/brief/k?ttl=6s&w=all', 'v');
    expect((await ask('/v1/kv/brief/k', {}, 'n2')).body.toString()).toBe('v');
    await cluster.kill(['n3']);
    await cluster.start(['n3']);
    await eventually(async () => (await ask('/v1/kv/brief/k', {}, 'n1')).status === 404);
    for (const node of IDS) expect((await ask('/v1/kv/brief/k?r=1', {}, node)).status).toBe(404);
  });

  it('may be a matter of its bucket', async () => {
    await configure('short', { ttl: '1s' });
    await put('/v1/kv/short/k', 'v');
    await put('/v1/kv/short/longer?ttl=1h', 'v');
    await eventually(async () => (await ask('/v1/kv/short/k')).status === 404);
    expect((await ask('/v1/kv/short/longer')).status).toBe(200);
  });
});

describe('a write with an Idempotency-Key', () => {
  it('changes nothing when it comes again, wherever, and must be the same one', async () => {
    const once = { 'Idempotency-Key': 'first' };
    await put('/v1/kv/once/k', 'one', once);
    await put('/v1/kv/once/k', 'two');
    for (const node of IDS) expect((await put('/v1/kv/once/k', 'one', once, node)).status).toBe(204);
    expect((await ask('/v1/kv/once/k?r=all')).body.toString()).toBe('two');
    const other = await put('/v1/kv/once/k', 'three', once);
    expect([other.status, jsonOf(other)]).toMatchObject([
      409,
      { code: 'idempotency-mismatch', outcome: 'not_applied' },
    ]);
  });
});

describe('a bucket in which the last write wins', () => {
  it('answers with one value, whatever its writers had seen', async () => {
    await configure('last', { conflict: 'lww' });
    const context = headerOf(await ask('/v1/kv/last/k'), 'causal-context');
    for (const node of IDS) await put('/v1/kv/last/k?w=all', `${node}`, { 'Causal-Context': context }, node);
    const answers = await Promise.all(IDS.map((node) => ask('/v1/kv/last/k', {}, node)));
    expect(answers.map(({ status, body }) => [status, body.toString()])).toEqual(IDS.map(() => [200, 'n3']));
    await ask('/v1/kv/last/k', { method: 'DELETE' }, 'n2');
    expect((await ask('/v1/kv/last/k')).status).toBe(404);
  });
});
