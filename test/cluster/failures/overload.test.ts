/** More requests than a real node can serve. */
import { Agent } from 'node:http';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { LocalCluster } from '../../../src/testing/local-cluster.ts';
import { benchmarked } from '../../support/benchmarked.ts';
import { type Answer, headerOf, jsonOf, send } from '../support/http-request.ts';

const KEYS = 400;
/**
 * Each asks for all keys again and again, which keeps a node busy for milliseconds. Fewer would all be served in time.
 */
const CLIENTS = 2000;
/** A node at rest takes 100 MB. */
const MEMORY_MB_MAX = 600;

let cluster: LocalCluster;
beforeAll(async () => {
  // Not the shared cluster, whose memory depends on what other tests have stored in it.
  cluster = await LocalCluster.start({ settings: { timeouts: { request: '30s' } } });
});
afterAll(() => cluster.remove());

it('is refused in part with 429, and leaves nothing behind', async () => {
  const ports = cluster.ids.map((id) => cluster.httpPort(id));
  const [port = 0] = ports;
  const items = Array.from({ length: KEYS }, (_, i) => ({ op: 'put', key: `k${i}`, value: 'x'.repeat(100) }));
  const headers = { 'Content-Type': 'application/json' };
  await send(port, '/v1/batch/overload', { method: 'POST', headers, body: JSON.stringify({ items }) });

  const agent = new Agent({ keepAlive: true, maxFreeSockets: CLIENTS });
  // All connect first. A busy node accepts connections slowly, so the load would otherwise take minutes to build up.
  await Promise.all(Array.from({ length: CLIENTS }, () => send(port, '/healthz', { agent })));
  const answers = new Map<number, Answer>();
  const isEnough = (): boolean => answers.has(200) && answers.has(429);
  const client = async (): Promise<void> => {
    while (!isEnough()) {
      // A node that holds many answers cuts the connection of whoever has taken nothing for a while. This process may
      // be too busy to take them.
      const answer = await send(port, `/v1/kv/overload?values=true&limit=${KEYS}`, { agent }).catch(() => undefined);
      if (answer !== undefined) answers.set(answer.status, answer);
    }
  };
  const clients = Promise.all(Array.from({ length: CLIENTS }, client));
  let peakBytes = 0;
  while (!isEnough()) {
    for (const path of ['/healthz', '/v1/cluster']) expect((await send(port, path)).status).toBe(200);
    const metrics = (await send(port, '/metrics')).body.toString();
    peakBytes = Math.max(peakBytes, Number(/^process_resident_memory_bytes (\S+)/m.exec(metrics)?.[1]));
  }
  benchmarked('memory of an overloaded node, in MB', peakBytes / 1e6, MEMORY_MB_MAX);
  await clients;
  agent.destroy();
  const refused = answers.get(429);
  if (refused === undefined) throw new Error('nothing was refused');
  expect([headerOf(refused, 'retry-after'), jsonOf(refused)]).toMatchObject(['1', { code: 'overloaded' }]);
  for (const port of ports) expect((await send(port, '/v1/kv/overload/k1')).status).toBe(200);
});
