/** A node stands still. What clients sent it meanwhile, and gave up, must not undo what has followed. */
import { afterAll, beforeAll, expect, it } from 'vitest';
import { eventually } from '../../support/eventually.ts';
import { type Answer, jsonOf, type Sent, send } from '../support/http-request.ts';
import { RealCluster } from '../support/real-cluster.ts';

const REQUEST_MS = 1000;
const JSON_TYPE = { 'Content-Type': 'application/json' };

let cluster: RealCluster;

beforeAll(async () => {
  cluster = await RealCluster.create({ timeouts: { request: `${REQUEST_MS}ms` } });
  await cluster.start();
});
afterAll(() => cluster.remove());

const ask = (id: string, path: string, sent?: Sent): Promise<Answer> => send(cluster.httpPort(id), path, sent);

const counted = async (id: string): Promise<unknown> =>
  JSON.parse((await ask(id, '/v1/types/counter/b/counted?r=3')).body.toString());

/** Each is sent to the node that stands still, and to another one when its client has given up. */
const CHANGES: readonly (readonly [path: string, sent: Sent])[] = [
  ['/v1/kv/b/deleted', { method: 'DELETE' }],
  ['/v1/kv/b/put', { method: 'PUT', body: 'old' }],
  ['/v1/kv/b/put-with-key', { method: 'PUT', body: 'old', headers: { 'Idempotency-Key': 'once' } }],
  ['/v1/types/counter/b/counted', { method: 'POST', body: '{"increment":1}', headers: JSON_TYPE }],
  ['/v1/buckets/b', { method: 'PUT', body: '{"ttl":"30d"}', headers: JSON_TYPE }],
  ['/v1/cluster/settings', { method: 'PUT', body: '{"r":"one"}', headers: JSON_TYPE }],
];
const LINES = {
  method: 'POST',
  body: '{"op":"delete","key":"line"}\n',
  headers: { 'Content-Type': 'application/x-ndjson' },
};
const ITEMS = { method: 'POST', body: '{"items":[{"op":"delete","key":"item"}]}', headers: JSON_TYPE };
const KEYS = ['deleted', 'put', 'put-with-key', 'line', 'item'];

it('is asked by clients that give up, and carries nothing of it out', async () => {
  cluster.freeze('n3');
  const givenUp = [
    ...CHANGES,
    ['/v1/cluster/drain', { method: 'POST' }] as const,
    ['/v1/batch/b', LINES] as const,
    ['/v1/batch/b', ITEMS] as const,
  ].map(([path, sent]) => ask('n3', path, { ...sent, withinMs: 300 }));
  expect((await Promise.allSettled(givenUp)).map(({ status }) => status)).toEqual(givenUp.map(() => 'rejected'));
  for (const [path, sent] of CHANGES) await eventually(async () => (await ask('n1', path, sent)).status === 204);
  for (const key of KEYS) expect((await ask('n1', `/v1/kv/b/${key}`, { method: 'PUT', body: 'new' })).status).toBe(204);
  const settings = { method: 'PUT', body: '{"r":"all"}', headers: JSON_TYPE };
  expect((await ask('n1', '/v1/cluster/settings', settings)).status).toBe(204);
  expect((await ask('n1', '/v1/buckets/b', { method: 'PUT', body: '{"ttl":"60d"}', headers: JSON_TYPE })).status).toBe(
    204,
  );
  await new Promise((resolve) => setTimeout(resolve, 2 * REQUEST_MS));
  cluster.thaw('n3');
  // It takes changes again once nothing is left of what was sent before.
  await eventually(async () => (await ask('n3', '/v1/kv/b/probe', { method: 'DELETE' })).status === 204);
  for (const key of KEYS) {
    const { status, body } = await ask('n3', `/v1/kv/b/${key}?r=3`);
    expect([key, status, body.toString()]).toEqual([key, 200, 'new']);
  }
  expect(await counted('n3')).toBe(1);
  expect(jsonOf(await ask('n3', '/v1/buckets/b'))).toMatchObject({ ttl: '60d' });
  expect(jsonOf(await ask('n3', '/v1/cluster'))).toMatchObject({ settings: { r: 'all' } });
  expect((await ask('n3', '/readyz')).status).toBe(200);
});

it('leads the metadata group, and makes no change that was answered with an error before it went on', async () => {
  const leader = String(jsonOf(await ask('n1', '/v1/cluster')).leader);
  const [other = ''] = cluster.ids.filter((id) => id !== leader);
  const change = (path: string, body: string) => ask(other, path, { method: 'PUT', body, headers: JSON_TYPE });
  cluster.freeze(leader);
  expect((await change('/v1/cluster/settings?timeout=300ms', '{"w":"all"}')).status).toBe(503);
  cluster.thaw(leader);
  // What the leader had put into its log before this one is applied before it.
  await eventually(async () => (await change('/v1/buckets/later', '{"ttl":"1d"}')).status === 204);
  expect(jsonOf(await ask(other, '/v1/cluster'))).toMatchObject({ settings: { w: 'quorum' } });
});
