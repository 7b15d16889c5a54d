/** Two counters under five workers, while nodes are killed and cut off from each other. */
import { setTimeout as wait } from 'node:timers/promises';
import { expect, it } from 'vitest';
import { QuorateClient } from '../../../src/client/quorate-client.ts';
import { Dice } from '../../simulator/world/chance.ts';
import { eventually } from '../../support/eventually.ts';
import { times } from '../../support/times.ts';
import { agreement } from '../faults/agreement.ts';
import { type FaultKind, Nemesis, PACES } from '../faults/nemesis.ts';
import { RealCluster } from '../support/real-cluster.ts';

const WORKERS = 5;
const ROUNDS = times({ all: 1, long: 20 });
const KINDS: readonly FaultKind[] = ['kill one', 'kill in a split', 'split 2 from 3', 'cut one off', 'flap'];
const AGREEMENT_MS = 60_000;
/** Between two increments of a worker: nodes that are started have to have processors too. */
const THINK_MS = 10;

/** Repeats the increment under its name until it is acknowledged. */
async function countSurely(client: QuorateClient, idempotencyKey: string): Promise<void> {
  const increment = async (): Promise<boolean> => {
    const counted = client.counter('b', 'sure').increment(1, { idempotencyKey });
    return counted.then(
      () => true,
      () => false,
    );
  };
  await eventually(increment, { what: `the increment "${idempotencyKey}" is acknowledged` });
}

/** Sends an increment once, without a name. */
async function countOnce(url: string): Promise<'acked' | 'not_applied' | 'unknown'> {
  const headers = { 'Content-Type': 'application/json' };
  const sent = fetch(`${url}/v1/types/counter/b/once`, { method: 'POST', headers, body: '{"increment":1}' });
  // The node is away, or was killed with the request in its hands.
  const answer = await sent.catch(() => undefined);
  if (answer?.status === 204) return 'acked';
  const problem = (await answer?.json().catch(() => undefined)) as { outcome?: string } | undefined;
  return problem?.outcome === 'not_applied' ? 'not_applied' : 'unknown';
}

it('counters are exact, whatever happens to the nodes', { timeout: 3_600_000 }, async () => {
  const cluster = await RealCluster.create({ nodes: 5, n: 3, isProxied: true });
  try {
    await cluster.start();
    const urls = cluster.ids.map((id) => cluster.url(id));
    const nemesis = new Nemesis(cluster, new Dice(21), PACES.brisk, () => undefined);
    let isOver = false;
    let sure = 0;
    const once = { acked: 0, not_applied: 0, unknown: 0 };
    const workers = Array.from({ length: WORKERS }, async (_, i) => {
      const own = [...urls.slice(i), ...urls.slice(0, i)];
      const client = new QuorateClient(own);
      for (let count = 0; !isOver; count++) {
        await countSurely(client, `worker ${i}, ${count}`);
        sure++;
        once[await countOnce(own[0] ?? '')]++;
        await wait(THINK_MS);
      }
    });
    for (let round = 0; round < ROUNDS; round++) await nemesis.round(KINDS);
    isOver = true;
    await Promise.all(workers);
    await agreement(cluster, AGREEMENT_MS);
    process.stdout.write(`${JSON.stringify({ sure, once, faults: Object.fromEntries(nemesis.totals) })}\n`);
    expect(Math.min(sure, once.acked)).toBeGreaterThan(0);
    for (const url of urls) {
      const client = new QuorateClient([url]);
      expect(await client.counter('b', 'sure').get({ r: 'all' })).toBe(sure);
      const counted = await client.counter('b', 'once').get({ r: 'all' });
      expect(counted).toBeGreaterThanOrEqual(once.acked);
      expect(counted).toBeLessThanOrEqual(once.acked + once.unknown);
    }
  } finally {
    await cluster.remove();
  }
});
