import { z } from 'zod';
import { messageOf } from '../../src/platform/contracts/errors.ts';
import type { LocalCluster } from '../../src/testing/local-cluster.ts';
import { until } from '../../src/testing/until.ts';
import { type Metrics, metric, metricsOf, sentBytes } from '../cluster/metrics.ts';
import { requestJson } from '../cluster/request.ts';
import { fill } from '../load/fill.ts';
import { keyName } from '../load/operations.ts';
import { quorate } from '../stores/quorate.ts';

/** The node that goes and comes back. */
export const AWAY = 'n3';
const HEALED_WITHIN_MS = 300_000;
/** Of the differences that are left after that time. */
const SHOWN_MAX = 10;
const CONNECTIONS = 64;

const Sync = z.object({
  unheard: z.number(),
  partitions: z.array(z.object({ partition: z.number(), peer: z.string() })),
});
const CatchUp = z.object({ partitions: z.array(z.object({ partition: z.number() })) });
const Hints = z.object({ targets: z.array(z.object({ target: z.string() })) });

export type RepairCluster = ReturnType<typeof repairCluster>;

/** Three real nodes, each an owner of every key, one of which can be sent away. */
export function repairCluster(nodes: LocalCluster, valueBytes: number) {
  const { ids } = nodes;
  const staying = ids.filter((id) => id !== AWAY);
  const loadOf = (at: readonly string[], bucket: string) => {
    return { store: quorate(nodes.n, bucket), addresses: at.map((id) => nodes.url(id)), valueBytes };
  };
  const metrics = (of: readonly string[]): Promise<Metrics> => metricsOf(of.map((id) => nodes.url(id)));
  const healing = (isSo: () => Promise<boolean>): Promise<void> => until(isSo, HEALED_WITHIN_MS, String(isSo));

  /** Of a metric of these nodes since their starts, or of the bytes that they sent in calls of these methods. */
  const sum = async (of: readonly string[], what: string | readonly string[]): Promise<number> =>
    typeof what === 'string' ? metric(await metrics(of), what) : sentBytes(await metrics(of), what);

  /**
   * What `some` lack, and what `keepers` keep for others, in words. Undefined while one of `some` has not asked all
   * others.
   */
  const differences = async (some: readonly string[], keepers: readonly string[]) => {
    const view = (id: string, name: string): Promise<unknown> => requestJson(`${nodes.url(id)}/v1/cluster/${name}`);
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
    metrics,
    sum,
    loadOf,
    differences,
    until: healing,

    /** Writes or deletes the keys with these numbers at these nodes, until a majority has acknowledged each. */
    write(at: readonly string[], bucket: string, numbers: readonly number[], isDeleted = (_number: number) => false) {
      const operationOf = (i: number, number = numbers[i] ?? 0) =>
        ({ kind: isDeleted(number) ? 'delete' : 'update', key: keyName(number) }) as const;
      return fill({ ...loadOf(at, bucket), connections: CONNECTIONS, keys: numbers.length, operationOf });
    },

    /** Ends the node with -9, and waits until the others know. */
    async sendAway(): Promise<void> {
      await nodes.kill([AWAY]);
      await healing(async () => (await sum(staying, 'members_up')) === staying.length ** 2);
    },

    /** Resolves once no node knows of any difference from another, nor keeps anything for one. */
    async healed(): Promise<void> {
      let left: readonly string[] | undefined;
      const isHealed = async (): Promise<boolean> => {
        left = await differences(ids, ids);
        return left?.length === 0;
      };
      await until(isHealed, HEALED_WITHIN_MS, 'all replicas are equal').catch((error: unknown) => {
        if (left === undefined) throw error;
        throw new Error(`${messageOf(error)}; last seen: ${left.slice(0, SHOWN_MAX).join(', ')}`);
      });
    },
  };
}

export const range = (from: number, to: number): number[] => Array.from({ length: to - from }, (_, i) => from + i);
