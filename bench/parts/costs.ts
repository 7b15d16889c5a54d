/** The memory, disk, network and processor time that a cluster uses. What the system does not report is absent. */
import { setTimeout as pause } from 'node:timers/promises';
import type { LocalCluster } from '../../src/testing/local-cluster.ts';
import { folderBytes } from '../cluster/folder-size.ts';
import { metric, sentBytes, settledMetrics } from '../cluster/metrics.ts';
import { diskWrites, memoryDuring, memoryOf, ProcessMeter } from '../cluster/process-meter.ts';
import type { Runner } from '../command/runner.ts';
import type { OwnTarget } from '../command/target.ts';
import { measure } from '../load/measure.ts';
import { PUT } from '../load/operations.ts';
import type { Recorder } from '../load/recorder.ts';
import type { Costs } from '../report/bench-report.ts';
import { median } from '../statistics.ts';
import { wayWith } from '../stores/store.ts';

const PLAN = {
  /** Ascending. Memory, disk and start are measured with each, all else with the last. */
  sizes: [100_000, 1_000_000],
  /** Of writes before a kill. Checkpoints are 10 s apart, so the node has a log to replay. */
  beforeKillS: 4,
  /** Before a node counts as idle: at first it takes twice the processor time, while its heap shrinks. */
  restS: 60,
  idleS: 20,
  /** Of the writes whose costs are counted. Long against the checkpoint after them, which counts too. */
  countedS: 30,
  /** Of the writes under which memory is watched. */
  watchedS: 600,
};
/** Lets the nodes collect the garbage of a fill. */
const MEMORY_REST_MS = 5000;

export async function measureCosts(runner: Runner, target: OwnTarget, plan = PLAN): Promise<Costs> {
  const { cluster, store } = target;
  const { value: valueBytes, connections, warmup = 10 } = runner.options;
  const load = { store, mix: PUT, write: wayWith(store.writes, Math.min(2, cluster.n)), valueBytes, connections };
  const put = async (seconds: number, keys = Math.max(...plan.sizes)): Promise<Recorder> => {
    const found = await measure({ ...load, addresses: cluster.urls, keys }, { seconds });
    const { errors } = found.sample();
    if (Object.keys(errors).length > 0) throw new Error(`writes have failed: ${JSON.stringify(errors)}`);
    return found;
  };
  const memory = [];
  const disk = [];
  const start = [];
  // This comes first, because a long load leaves a larger heap behind than the keys need.
  for (const keys of plan.sizes) {
    await runner.fill(target, { keys });
    await pause(MEMORY_REST_MS);
    const bytesPerNode = memoryOf(cluster.pids);
    if (bytesPerNode !== undefined) memory.push({ keys, bytesPerNode });
    disk.push({ keys, bytesPerNode: (await folderBytes(cluster.folder)) / cluster.ids.length });
    runner.say(`costs: a start with ${keys} keys`);
    start.push({ keys, seconds: await startS(cluster, () => put(plan.beforeKillS, keys)) });
  }
  runner.say('costs: an idle node');
  await settledMetrics(cluster.urls);
  await pause(1000 * plan.restS);
  const idleCpuPercent = await highestCpuPercent(cluster, plan.idleS);
  runner.say('costs: a PUT');
  await put(warmup);
  const perPut = await costOfEach(cluster, valueBytes, () => put(plan.countedS));
  runner.say('costs: memory under load');
  const [memoryOverTime] = await memoryDuring(cluster.pids, plan.watchedS, put(plan.watchedS));
  const { ids, durability } = cluster;
  return { valueBytes, nodes: ids.length, durability, memory, disk, start, idleCpuPercent, perPut, memoryOverTime };
}

/** Returns the median time until a killed node serves again. The metadata group's leader waits for an election. */
async function startS(cluster: LocalCluster, write: () => Promise<unknown>): Promise<number> {
  const times: number[] = [];
  for (const id of cluster.ids) {
    await write();
    await cluster.kill([id]);
    times.push(await cluster.startOne(id));
    await cluster.meet();
  }
  return median(times);
}

async function highestCpuPercent({ pids }: LocalCluster, seconds: number): Promise<number | undefined> {
  const meters = pids.map((pid) => new ProcessMeter([pid]));
  await pause(1000 * seconds);
  const usedUs = meters.flatMap((meter) => meter.used()?.cpuUs ?? []);
  return usedUs.length === 0 ? undefined : (100 * Math.max(...usedUs)) / (1e6 * seconds);
}

/** Counts until checkpoints have all the writes. The nodes' idle work counts too, as do other writers to the disk. */
async function costOfEach({ urls, pids, folder, n }: LocalCluster, valueBytes: number, write: () => Promise<Recorder>) {
  const [before, meter, diskBefore] = [await settledMetrics(urls), new ProcessMeter(pids), diskWrites(folder)];
  const found = await write();
  const [after, used, diskAfter] = [await settledMetrics(urls), meter.used(), diskWrites(folder)];
  const { count } = found.latencies;
  if (used === undefined || count === 0) return undefined;
  const writtenBytes = diskBefore === undefined || diskAfter === undefined ? used.writtenBytes : diskAfter - diskBefore;
  return {
    valueBytes,
    wireBytes: (sentBytes(after) - sentBytes(before)) / count,
    diskBytesPerReplica: writtenBytes / count / n,
    flushes: (metric(after, 'store_flushes_total') - metric(before, 'store_flushes_total')) / count,
    nodeCpuUs: used.cpuUs / count,
    clientCpuUs: found.sample().clientCpuUs,
  };
}
