/** What the puts of a key cost while it remembers almost as many retries as it may (rule retries-stay-remembered). */

import { createHash } from 'node:crypto';
import { expect, it } from 'vitest';
import { configOf, randomOf } from '../support/in-process-cluster.ts';
import { put } from '../support/requests.ts';
import { MeteredCluster } from './metered-cluster.ts';

const NODES = 3;
const RETRIES = 990;
const PUTS = 192;
const PAUSE_MS_MAX = 6;

/** Returns a function that puts one key through all nodes, and tells the bytes that they log and send for each put. */
async function start() {
  const config = configOf(NODES, 3, 1, 3);
  const cluster = new MeteredCluster({ ...config, limits: { ...config.limits, siblings: 100 } });
  await cluster.start();
  await cluster.pass(6000);
  const random = randomOf('pauses');
  let named = 0;
  // As long as a UUID, and with as little in common.
  const nextName = (): string => createHash('sha256').update(`${named++}`).digest('hex').slice(0, 36);

  return async (puts: number, clients: number, ageMs: number) => {
    const client = async (_: unknown, at: number): Promise<void> => {
      const { keys } = cluster.node(config.nodes[at % NODES]?.id).api;
      for (let i = at; i < puts; i += clients) {
        await cluster.sleep(random.next() * PAUSE_MS_MAX);
        await keys.write(put('k', 'v', { idempotencyKey: nextName(), ageMs }));
      }
    };
    const usage = await cluster.meter(() => cluster.settle(Promise.all(Array.from({ length: clients }, client))));
    const sentBytes = [...usage.traffic.values()].reduce((sum, { bytes }) => sum + bytes, 0);
    return { logged: usage.loggedBytes / puts, total: (usage.loggedBytes + sentBytes) / puts };
  };
}

it(`${RETRIES} retries add little to the bytes of a key's puts`, async () => {
  const bytesOf = await start();
  await bytesOf(16, 1, 0);
  const before = { busy: await bytesOf(PUTS, 32, 0), alone: await bytesOf(PUTS, 1, 0) };
  // Owners that take retries at the same time seal the same marks, so the key's bytes repeat.
  const retries = await bytesOf(RETRIES, 6, 50);
  const after = { busy: await bytesOf(PUTS, 32, 0), alone: await bytesOf(PUTS, 1, 0) };

  expect(retries.total).toBeLessThan(2 * before.busy.total);
  expect(after.busy.logged).toBeLessThan(1.5 * before.busy.logged);
  expect(after.busy.total).toBeLessThan(2 * before.busy.total);
  // Each put still carries the marks that do not fill a page.
  expect(after.alone.total).toBeLessThan(3 * before.alone.total);
});
