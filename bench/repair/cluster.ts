import { Agent } from 'node:http';
import { setTimeout as pause } from 'node:timers/promises';
import { z } from 'zod';
import type { LocalCluster } from '../../src/testing/local-cluster.ts';
import { until } from '../../src/testing/until.ts';
import { ask, get, getJson } from '../cluster/get.ts';
import { type Metrics, metric, parseMetrics, sentBytes } from '../cluster/metrics.ts';

/** The node that goes and comes back. */
export const AWAY = 'n3';
const HEALED_WITHIN_MS = 300_000;
const WRITE_ATTEMPTS = 100;
const RETRY_MS = 20;

const Sync = z.object({
  unheard: z.number(),
  partitions: z.array(z.object({ partition: z.number(), peer: z.string() })),
});
const CatchUp = z.object({ partitions: z.array(z.object({ partition: z.number() })) });
const Hints = z.object({ targets: z.array(z.object({ target: z.string() })) });

export type RepairCluster = ReturnType<typeof repairCluster>;

/** Three real nodes, each an owner of every key, one of which can be sent away. */
export function repairCluster(nodes: LocalCluster) {
  const { ids } = nodes;
  const staying = ids.filter((id) => id !== AWAY);
  const agent = new Agent({ keepAlive: true });
  const metrics = async (id: string): Promise<Metrics> => parseMetrics(await get(`${nodes.url(id)}/metrics`));
  const healing = (isSo: () => Promise<boolean>): Promise<void> => until(isSo, HEALED_WITHIN_MS, String(isSo));

  /** Of a metric of these nodes since their starts, or of the bytes that they sent in calls of these methods. */
  const sum = async (of: readonly string[], what: string | readonly string[]): Promise<number> => {
    const all = await Promise.all(of.map(metrics));
    return all.reduce((total, one) => total + (typeof what === 'string' ? metric(one, what) : sentBytes(one, what)), 0);
  };

  /** To the status of the answer; 0: none came. */
  const askFor = (id: string, method: string, path: string, body?: Uint8Array): Promise<number> => {
    const answer = ask(`${nodes.url(id)}/v1/kv/${path}`, { method, body, agent });
    return answer.then(({ status }) => status).catch(() => 0);
  };

  /**
   * What `some` lack, and what `keepers` keep for others, in words. Undefined while one of `some` has not asked all
   * others.
   */
  const differences = async (some: readonly string[], keepers: readonly string[]) => {
    const view = (id: string, name: string): Promise<unknown> => getJson(`${nodes.url(id)}/v1/cluster/${name}`);
    const found: string[] = [];
    for (const id of some) {
      const { unheard, partitions } = Sync.parse(await view(id, 'sync'));
      if (unheard > 0) return undefined;
      found.push(...partitions.map(({ partition, peer }) => `${partition} of ${id} differs from ${peer}`));
      const unserved = CatchUp.parse(await view(id, 'catch-up')).partitions;
      found.push(...unserved.map(({ partition }) => `${partition} of ${id} is not served`));
    }
    for (const id of keepers) {
      const { targets } = Hints.parse(await view(id, 'hints'));
      found.push(...targets.map(({ target }) => `hints of ${id} for ${target}`));
    }
    return found;
  };

  return {
    nodes,
    ids,
    staying,
    agent,
    metrics,
    sum,
    ask: askFor,
    differences,
    until: healing,

    /** Until a majority has acknowledged it: what is written here may be written twice. Without a value it deletes. */
    async write(id: string, key: string, value?: Uint8Array): Promise<void> {
      const method = value === undefined ? 'DELETE' : 'PUT';
      for (let attempt = 1; ; attempt++) {
        const status = await askFor(id, method, `${key}?w=2`, value);
        if (status === 204) return;
        if (attempt === WRITE_ATTEMPTS) throw new Error(`${method} ${key} at ${id}: ${status} after ${attempt} times`);
        await pause(RETRY_MS);
      }
    },

    /** Ends the node with -9, and waits until the others know. */
    async sendAway(): Promise<void> {
      await nodes.kill([AWAY]);
      await healing(async () => (await sum(staying, 'members_up')) === staying.length ** 2);
    },

    /** Resolves once no node knows of any difference from another, nor keeps anything for one. */
    healed: () => healing(async () => (await differences(ids, ids))?.length === 0),
  };
}

/** Does `work` for `from` .. `to` - 1, 64 at a time. */
export async function each(from: number, to: number, work: (i: number) => Promise<void>): Promise<void> {
  let next = from;
  const worker = async (): Promise<void> => {
    while (next < to) await work(next++);
  };
  await Promise.all(Array.from({ length: 64 }, worker));
}
