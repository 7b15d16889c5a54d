import { setTimeout as pause } from 'node:timers/promises';
import { LocalCluster, type LocalClusterOptions } from '../../src/testing/local-cluster.ts';
import { type ClusterMetrics, settledMetrics } from '../cluster/cluster-metrics.ts';
import { diskWrites, ProcessMeter, readings } from '../cluster/process-meter.ts';
import type { Costs } from '../report/bench-report.ts';
import { median } from '../statistics.ts';
import type { Fill, Load } from './load.ts';

export interface CostsOptions {
  readonly cluster: LocalClusterOptions;
  /** Puts with w=2 and values of `valueBytes`. */
  readonly load: Load;
  readonly fill: Fill;
  readonly valueBytes: number;
  /** Of the load that is counted, put by put. */
  readonly seconds: number;
  /** Of the same load before: a node that was just started has its code still to be compiled. */
  readonly warmupS: number;
  /** Ascending: memory and start are measured with each, all else with the last. */
  readonly keys: readonly number[];
  /** Of the load under which memory is watched. */
  readonly watchedS: number;
  /**
   * Between the last work and `idleS`: for some seconds a node takes twice as much as later, while its heap shrinks.
   */
  readonly restS: number;
  /** Without any load. */
  readonly idleS: number;
  readonly onStep?: (text: string) => void;
}

/** Between the end of the writes and the look at memory: what they left in the heap is collected by then, or counts. */
const MEMORY_REST_MS = 5000;
/** At the memory, while it is watched. */
const LOOKS = 60;
/**
 * Short of the 10 s between two checkpoints: at most one comes in between, and what is written after it is in the log
 * alone.
 */
const BEFORE_START_S = 4;

/** Starts a cluster, measures what it takes for what it does, and removes it. What could not be measured is absent. */
export async function measureCosts(options: CostsOptions): Promise<Costs> {
  const { keys, onStep = () => {}, valueBytes } = options;
  onStep('starting a cluster');
  const cluster = await LocalCluster.start(options.cluster);
  return cluster.during(async () => {
    const memory: { keys: number; bytesPerNode: number }[] = [];
    const start: { keys: number; seconds: number }[] = [];
    // The keys first: the heap that a long load leaves behind is none of what they take.
    for (const count of keys) {
      onStep(`memory with ${count} keys`);
      await options.fill(cluster.urls, count);
      await settledMetrics(cluster.urls);
      await pause(MEMORY_REST_MS);
      const bytesPerNode = largestMemory(cluster);
      if (bytesPerNode !== undefined) memory.push({ keys: count, bytesPerNode });
      onStep(`a start with ${count} keys`);
      start.push({ keys: count, seconds: await startTime(cluster, count, options.load) });
    }
    const all = Math.max(...keys);
    onStep('a node without requests');
    const idleCpuPercent = await idleCpu(cluster, options);
    onStep('what a put takes');
    const perPut = await putCosts(cluster, options, all);
    onStep('memory under a load');
    const memoryOverTime = await memoryUnderLoad(cluster, options, all);
    return {
      valueBytes,
      nodes: cluster.ids.length,
      durability: cluster.durability,
      memory,
      start,
      idleCpuPercent,
      perPut,
      memoryOverTime,
    };
  });
}

/** Of the node that takes most. */
function largestMemory({ pids }: LocalCluster): number | undefined {
  const all = readings(pids);
  return all === undefined ? undefined : Math.max(...all.map(({ anonBytes }) => anonBytes));
}

/**
 * Seconds from the start of a process until it serves: the median of the nodes, each ended by SIGKILL right after a
 * load, and started again at once while the others run. So it replays what its log has and no checkpoint. Its files are
 * still in the page cache. One of the nodes led the metadata group, so that its start waits for an election.
 */
async function startTime(cluster: LocalCluster, keys: number, load: Load): Promise<number> {
  const times: number[] = [];
  for (const id of cluster.ids) {
    await load(cluster.urls, keys, BEFORE_START_S);
    await cluster.kill([id]);
    times.push(await cluster.startOne(id));
    await cluster.meet();
  }
  return Math.round(median(times) * 1000) / 1000;
}

/**
 * Of the busiest node, in percent of one core. The clock of /proc goes by hundredths of a second, so that 10 s tell 0.1
 * %.
 */
async function idleCpu(cluster: LocalCluster, { restS, idleS }: CostsOptions): Promise<number | undefined> {
  await settledMetrics(cluster.urls);
  await pause(restS * 1000);
  const meters = cluster.pids.map((pid) => new ProcessMeter([pid]));
  const startMs = performance.now();
  await pause(idleS * 1000);
  const tookUs = (performance.now() - startMs) * 1000;
  const shares = meters.flatMap((meter) => meter.used()?.cpuUs ?? []).map((cpuUs) => (100 * cpuUs) / tookUs);
  return shares.length === 0 ? undefined : Math.round(Math.max(...shares) * 100) / 100;
}

/**
 * What nodes do for one put, from before the load until checkpoints have taken in all of it. What they do anyway is
 * part of it, for up to 10 s after the load as well: about a hundredth of what a load of 30 s takes. What else writes
 * to the disk counts too.
 */
async function putCosts(cluster: LocalCluster, options: CostsOptions, keys: number): Promise<Costs['perPut']> {
  const { load, valueBytes, seconds, warmupS } = options;
  const { urls } = cluster;
  if (warmupS > 0) await load(urls, keys, warmupS);
  const before = await settledMetrics(urls);
  const meter = new ProcessMeter(cluster.pids);
  const diskBefore = diskWrites(cluster.folder);
  const { operations, clientCpuUs } = await load(urls, keys, seconds);
  const after = await settledMetrics(urls);
  const used = meter.used();
  const diskAfter = diskWrites(cluster.folder);
  if (used === undefined || operations === 0) return undefined;
  const writtenBytes = diskBefore === undefined || diskAfter === undefined ? used.writtenBytes : diskAfter - diskBefore;
  const each = (name: keyof ClusterMetrics): number => (after[name] - before[name]) / operations;
  return {
    valueBytes,
    wireBytes: Math.round(each('sentBytes')),
    diskBytesPerReplica: Math.round(writtenBytes / operations / cluster.n),
    flushes: Math.round(each('flushes') * 1000) / 1000,
    nodeCpuUs: Math.round(used.cpuUs / operations),
    clientCpuUs: Math.round(clientCpuUs),
  };
}

/** Before the load, while it goes on, and at its end. */
async function memoryUnderLoad(
  cluster: LocalCluster,
  { load, watchedS }: CostsOptions,
  keys: number,
): Promise<NonNullable<Costs['memoryOverTime']>> {
  const found: { second: number; bytesPerNode: number }[] = [];
  const startMs = performance.now();
  const look = (): void => {
    const bytesPerNode = largestMemory(cluster);
    const second = Math.round((performance.now() - startMs) / 100) / 10;
    if (bytesPerNode !== undefined) found.push({ second, bytesPerNode });
  };
  look();
  const timer = setInterval(look, Math.max(500, (1000 * watchedS) / LOOKS));
  try {
    await load(cluster.urls, keys, watchedS);
  } finally {
    clearInterval(timer);
  }
  look();
  return found;
}
