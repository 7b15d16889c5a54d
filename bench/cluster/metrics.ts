import { until } from '../../src/testing/until.ts';
import { requestText } from './request.ts';

/** Maps the name of each sample, with its labels, to its value. */
export type Metrics = ReadonlyMap<string, number>;

/** Adds up the responses of any number of nodes. */
export function parseMetrics(...texts: readonly string[]): Metrics {
  const sums = new Map<string, number>();
  for (const [, name = '', value] of texts.join('\n').matchAll(/^quorate_(.*) (\S+)$/gm))
    sums.set(name, (sums.get(name) ?? 0) + Number(value));
  return sums;
}

export const metricsOf = async (urls: readonly string[]): Promise<Metrics> =>
  parseMetrics(...(await Promise.all(urls.map((url) => requestText(`${url}/metrics`)))));

/** Throws if there is no such metric: a mistyped name must not look like a zero. */
export function metric(metrics: Metrics, name: string): number {
  const value = metrics.get(name);
  if (value === undefined) throw new Error(`no metric quorate_${name}`);
  return value;
}

const SENT = 'rpc_sent_bytes_total{';

/** Returns the bytes sent between nodes, replies included. */
export function sentBytes(metrics: Metrics): number {
  return [...metrics].reduce((sum, [name, bytes]) => (name.startsWith(SENT) ? sum + bytes : sum), 0);
}

const SETTLED_WITHIN_MS = 600_000;

/** Waits until all writes are in a checkpoint, and nodes that have just started have hashed their partitions. */
export async function settledMetrics(urls: readonly string[]): Promise<Metrics> {
  const isSettled = (all: Metrics) => metric(all, 'store_memtable_entries') + metric(all, 'content_unknown') === 0;
  await until(() => metricsOf(urls).then(isSettled), SETTLED_WITHIN_MS, `${urls} have nothing left to do`);
  return metricsOf(urls);
}
