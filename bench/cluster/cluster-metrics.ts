import { until } from '../../src/testing/until.ts';
import { get } from './get.ts';
import { metric, parseMetrics, sentBytes } from './metrics.ts';

/**
 * What the nodes of a cluster have done since their starts, all together: differences between two of these are what a
 * load took.
 */
export interface ClusterMetrics {
  /** From node to node, answers included. */
  readonly sentBytes: number;
  /** Of the log. */
  readonly flushes: number;
  readonly logBytes: number;
  readonly checkpointBytes: number;
  /** Changes that are in the log and in no checkpoint yet. */
  readonly waitingChanges: number;
  /** Partitions, each counted once by each owner, of which a hash is still to be made: after a start. */
  readonly unknownContents: number;
}

/** Rejects when a node does not answer, or is none of ours. */
export async function clusterMetrics(urls: readonly string[]): Promise<ClusterMetrics> {
  const all = await Promise.all(urls.map(async (url) => parseMetrics(await get(`${url}/metrics`))));
  const sum = (name: string): number => all.reduce((total, one) => total + metric(one, name), 0);
  return {
    sentBytes: all.reduce((total, one) => total + sentBytes(one), 0),
    flushes: sum('store_flushes'),
    logBytes: sum('store_log_bytes'),
    checkpointBytes: sum('store_checkpoint_bytes'),
    waitingChanges: sum('store_memtable_entries'),
    unknownContents: sum('content_unknown'),
  };
}

const SETTLED_WITHIN_MS = 600_000;

/**
 * Resolves once nodes have nothing left to do after writes or a start: checkpoints, which come every 10 s, have taken
 * in all changes, and the keys were looked through. To the counts of that moment.
 */
export async function settledMetrics(urls: readonly string[]): Promise<ClusterMetrics> {
  let latest: ClusterMetrics | undefined;
  const isSettled = async (): Promise<boolean> => {
    latest = await clusterMetrics(urls);
    return latest.waitingChanges === 0 && latest.unknownContents === 0;
  };
  await until(isSettled, SETTLED_WITHIN_MS, `${urls} have nothing left to do`);
  return latest ?? clusterMetrics(urls);
}
