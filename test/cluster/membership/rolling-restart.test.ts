/**
 * Every node in turn is told to stop and started again, as an upgrade does it. Clients that use all nodes notice
 * nothing.
 */

import { Agent } from 'node:http';
import { afterAll, beforeAll, expect, it } from 'vitest';
import type { ClientOptions } from '../../../src/client/calls/call-options.ts';
import { QuorateClient } from '../../../src/client/quorate-client.ts';
import { type Answer, send } from '../support/http-request.ts';
import { RealCluster } from '../support/real-cluster.ts';

let cluster: RealCluster;

beforeAll(async () => {
  cluster = await RealCluster.create({ timeouts: { drainNotice: '2s' } });
  await cluster.start();
});
afterAll(() => cluster.remove());

/** How often the balancer looks at `/readyz`. */
const LOOK_MS = 100;

/**
 * A load balancer as they are by default: connections are kept, nodes whose `/readyz` is not 200 get no requests, and a
 * request goes to the next node only when its connection was refused. Whatever else happens is the client's to see.
 */
class Balancer {
  private readonly agent = new Agent({ keepAlive: true });
  private readonly ready: Set<string>;
  private turn = 0;
  private isStopped = false;

  constructor() {
    this.ready = new Set(cluster.ids);
    for (const id of cluster.ids) void this.look(id);
  }

  async send(path: string, body: string): Promise<Answer> {
    for (let attempt = 0; ; attempt++) {
      const ids = [...this.ready];
      const port = cluster.httpPort(ids[this.turn++ % ids.length] ?? 'n1');
      try {
        return await send(port, path, { method: 'PUT', body, agent: this.agent });
      } catch (error) {
        const isRefused = error instanceof Error && 'code' in error && error.code === 'ECONNREFUSED';
        if (!isRefused || attempt === cluster.ids.length) throw error;
      }
    }
  }

  stop(): void {
    this.isStopped = true;
    this.agent.destroy();
  }

  private async look(id: string): Promise<void> {
    while (!this.isStopped) {
      const status = await send(cluster.httpPort(id), '/readyz').then(
        (answer) => answer.status,
        () => 0,
      );
      if (status === 200) this.ready.add(id);
      else this.ready.delete(id);
      await new Promise((resolve) => setTimeout(resolve, LOOK_MS));
    }
  }
}

/** Writes each key to itself, two at a time, until `stop`; returns what went wrong, then and when all is read again. */
async function writeUntil(name: string, write: (key: string) => Promise<unknown>, stop: () => boolean) {
  const failures: string[] = [];
  let written = 0;
  const worker = async (): Promise<void> => {
    while (!stop()) {
      const key = `${name}-${++written}`;
      await write(key).catch((error: unknown) => failures.push(`${key}: ${error}`));
    }
  };
  await Promise.all([worker(), worker()]);
  expect(written).toBeGreaterThan(100);
  const client = new QuorateClient(cluster.ids.map((id) => cluster.url(id)));
  for (let number = 1; number <= written; number++) {
    const key = `${name}-${number}`;
    const found = await client.get('b', key);
    if (found.kind !== 'value' || found.text() !== key) failures.push(`${key} cannot be read again: ${found.kind}`);
  }
  return failures;
}

it('no write fails behind a load balancer, and none with the client of this package', async () => {
  let isOver = false;
  const balancer = new Balancer();
  const balanced = async (key: string): Promise<void> => {
    const { status, body } = await balancer.send(`/v1/kv/b/${key}`, key);
    if (status !== 204) throw new Error(`${status} ${body}`);
  };
  const throughClient = (name: string, options: ClientOptions) => {
    const client = new QuorateClient(
      cluster.ids.map((id) => cluster.url(id)),
      options,
    );
    return writeUntil(
      name,
      (key) => client.put('b', key, key),
      () => isOver,
    );
  };
  const writing = Promise.all([
    writeUntil('balanced', balanced, () => isOver),
    throughClient('shared', {}),
    throughClient('alone', { batch: false }),
  ]);
  for (const id of cluster.ids) {
    const [end] = await cluster.kill([id], 'SIGTERM');
    expect(end?.code).toBe(0);
    await cluster.start([id]);
  }
  isOver = true;
  expect(await writing.finally(() => balancer.stop())).toEqual([[], [], []]);
});
