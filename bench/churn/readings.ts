import { setTimeout as pause } from 'node:timers/promises';
import { ClientError } from '../../src/client/client-error.ts';
import { QuorateClient } from '../../src/client/quorate-client.ts';
import type { LocalCluster } from '../../src/testing/local-cluster.ts';
import { folderBytes } from '../cluster/folder-size.ts';
import { metric, metricsOf } from '../cluster/metrics.ts';
import { ProcessMeter, readings } from '../cluster/process-meter.ts';
import { requestText } from '../cluster/request.ts';
import { median } from '../statistics.ts';
import type { ChurnedBucket } from './churned-bucket.ts';

/** What the nodes did in an interval, and have at its end. All of them together. */
export interface Reading {
  readonly operationsPerS: number;
  /**
   * The least within the interval, at whose beginning all garbage is collected. NaN outside Linux, as is the processor
   * time.
   */
  readonly memoryBytes: number;
  readonly diskBytes: number;
  readonly objects: number;
  /** Of each bucket: the median within the interval. */
  readonly listingMs: readonly number[];
  readonly cpuUsPerOperation: number;
  readonly errors: number;
}

const LOOK_MS = 1000;

const COLLECT = 'SIGUSR2';
/**
 * Nodes collect all garbage when they get the signal, and compact their heap. By itself, V8 may leave garbage for an
 * hour if little is written, and the gaps between live objects grow and shrink by more than a figure may grow.
 */
const COLLECTOR = `
  import { setFlagsFromString } from 'node:v8';
  import { runInNewContext } from 'node:vm';
  setFlagsFromString('--expose-gc');
  const collect = runInNewContext('gc');
  process.on('${COLLECT}', () => {
    setFlagsFromString('--compact-on-every-full-gc');
    collect();
    setFlagsFromString('--no-compact-on-every-full-gc');
  });`;
/** For the nodes of whose memory there are readings. */
export const COLLECTING_FLAGS = ['--import', `data:text/javascript,${encodeURIComponent(COLLECTOR)}`];

/** Takes `seconds`, or a little longer. */
export async function readingOver(
  seconds: number,
  cluster: LocalCluster,
  buckets: readonly ChurnedBucket[],
): Promise<Reading> {
  const total = (of: (bucket: ChurnedBucket) => number): number => buckets.reduce((sum, one) => sum + of(one), 0);
  const operations = (): number => total((one) => one.operations);
  const errors = (): number => total((one) => one.errors);
  const client = new QuorateClient(cluster.urls);
  const listings = buckets.map((): number[] => []);
  const memory: number[] = [];
  let failedListings = 0;
  const meter = new ProcessMeter(cluster.pids);
  const [startMs, operationsBefore, errorsBefore] = [performance.now(), operations(), errors()];
  await collectInTurn(cluster);
  const leftMs = (): number => startMs + 1000 * seconds - performance.now();
  do {
    const listing = buckets.map(async ({ name }, i) => {
      const beganMs = performance.now();
      // One that fails has taken its time, too.
      if (!(await isListed(client, name))) failedListings++;
      listings[i]?.push(performance.now() - beganMs);
    });
    await Promise.all(listing);
    memory.push((readings(cluster.pids) ?? []).reduce((sum, { anonBytes }) => sum + anonBytes, 0) || Number.NaN);
    await pause(Math.max(0, Math.min(LOOK_MS, leftMs())));
  } while (leftMs() > 0);
  const done = operations() - operationsBefore;
  return {
    operationsPerS: (1000 * done) / (performance.now() - startMs),
    memoryBytes: Math.min(...memory),
    diskBytes: await folderBytes(cluster.folder),
    objects: metric(await metricsOf(cluster.urls), 'objects'),
    listingMs: listings.map(median),
    cpuUsPerOperation: (meter.used()?.cpuUs ?? Number.NaN) / done,
    errors: errors() - errorsBefore + failedListings,
  };
}

/** A collection pauses its node. If two were silent for a second, the third would reject writes for lack of a quorum. */
async function collectInTurn({ pids, urls }: LocalCluster): Promise<void> {
  for (const [i, pid] of pids.entries()) {
    process.kill(pid, COLLECT);
    // Node.js handles signals after the sockets of a tick, so only the second response is sure to follow the collection.
    for (let request = 0; request < 2; request++) await requestText(`${urls[i]}/healthz`);
  }
}

async function isListed(client: QuorateClient, bucket: string): Promise<boolean> {
  try {
    for await (const _ of client.keys(bucket));
    return true;
  } catch (error) {
    if (!(error instanceof ClientError)) throw error;
    return false;
  }
}
