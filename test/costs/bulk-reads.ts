/** Counts the cost of reading a whole small bucket, which must not grow with the number of partitions. */

import { nodeId } from '../../src/core/ids.ts';
import { invariant } from '../../src/core/invariant.ts';
import { LoadProgress } from '../../src/features/feeds/load-progress.ts';
import type { Node } from '../../src/node/node.ts';
import { connectRedis } from '../support/cluster-redis.ts';
import { configOf } from '../support/in-process-cluster.ts';
import { put } from '../support/requests.ts';
import { MeteredCluster } from './metered-cluster.ts';

export interface BulkCost {
  /** Of listings and queries for changes, between all nodes. */
  readonly messages: number;
  /** The steps of a feed, or the replies of a scan. */
  readonly steps: number;
}

const METHODS = ['list', 'changes'];
const FEED_KEYS = 10;
const SCAN_KEYS = 2000;
const REST_MS = 6000;

export async function countBulkReads(nodes: number, partitions = 256): Promise<ReadonlyMap<string, BulkCost>> {
  const cluster = new MeteredCluster(configOf(nodes, 3, partitions, 3));
  await cluster.start();
  await cluster.pass(REST_MS);
  const node = cluster.node(nodeId('n1'));
  await cluster.settle(node.api.putBucket('redis', { conflict: 'refuse' }, 5000));
  for (const [bucket, length] of Object.entries({ small: FEED_KEYS, redis: SCAN_KEYS })) {
    const writes = Array.from({ length }, (_, i) => put(`key-${i}`, 'v', { bucket }));
    await cluster.settle(Promise.all(node.api.keys.writeAll(writes)));
  }
  await cluster.pass(REST_MS);
  const costOf = async (read: () => Promise<number>): Promise<BulkCost> => {
    let steps = 0;
    const { traffic } = await cluster.meter(async () => {
      steps = await cluster.settle(read());
    });
    return { messages: METHODS.reduce((sum, method) => sum + (traffic.get(method)?.messages ?? 0), 0), steps };
  };
  return new Map([
    ['feed of 10 keys until loaded', await costOf(() => loadFeed(node))],
    ['SCAN of 2,000 keys, COUNT 1000', await costOf(() => scan(cluster))],
  ]);
}

async function loadFeed({ api: { feeds } }: Node): Promise<number> {
  const request = { bucket: 'small', prefix: undefined, since: 'beginning' };
  const progress = new LoadProgress(request.since, () => feeds.loadGoal(request));
  let [step, steps, keys] = [feeds.begin(request), 0, 0];
  for (; !(await progress.isLoadedAfter(step)); steps++) {
    step = await feeds.next(request, step, progress.waitMs);
    keys += step.events.filter(({ kind }) => kind === 'change').length;
  }
  invariant(keys === FEED_KEYS, 'the feed has each key once');
  return steps;
}

async function scan(cluster: MeteredCluster): Promise<number> {
  const redis = connectRedis({ node: (id) => cluster.node(nodeId(id)), clock: cluster.clock }, 'n1');
  const names: string[] = [];
  let [cursor, steps] = ['0', 0];
  do {
    const lines = (await redis('SCAN', cursor, 'COUNT', '1000')).split('\r\n');
    cursor = lines[2] ?? '0';
    names.push(...lines.filter((line) => line.startsWith('key-')));
    steps++;
  } while (cursor !== '0');
  invariant(names.length === SCAN_KEYS && new Set(names).size === SCAN_KEYS, 'the scan has each key once');
  return steps;
}
