import { Dice } from '../../simulator/world/chance.ts';
import { type ClusterOptions, RealCluster } from '../support/real-cluster.ts';
import { DiskImage, type FileSystem } from './disk-image.ts';
import { type FaultReport, Findings } from './fault-report.ts';
import { FaultRounds, keepLogs } from './fault-rounds.ts';
import { LinearizableWorkload } from './linearizable-workload.ts';
import { EventualWorkload } from './ordinary-workload.ts';
import { MOMENTS, type Moment, PowerCuts } from './power-cuts.ts';

const TRACED = 'test/cluster/faults/trace-checkpoints.js';
const LINEARIZABLE_CLIENTS = 4;
/** A small memtable makes checkpoints frequent. */
const SETTINGS = 'limits: { valueBytes: 64KiB, objectBytes: 512KiB, memtableBytes: 1MiB }';
/** Writes are acknowledged without a flush, and no early checkpoint saves them. */
const CONTROL_SETTINGS = 'durability: os';
/** The log is still flushed once a second, so a single cut may lose nothing. */
const CONTROL_CUTS: readonly Moment[] = ['at random', 'at random', 'at random'];

export interface PowerCutOptions {
  readonly fileSystem: FileSystem;
  readonly nodes: number;
  readonly seed: number;
  /** New rounds begin for this long. There is always at least one. */
  readonly faultsMs: number;
  /** Keeps images and logs even if nothing is wrong. */
  readonly keep: boolean;
  readonly say: (text: string) => void;
}

/** Runs rounds of power cuts under clients of an eventual and of a linearizable bucket. */
export function runPowerCuts(options: PowerCutOptions): Promise<FaultReport> {
  const { seed, faultsMs, say } = options;
  return onDiskImages(options, { settings: SETTINGS, main: TRACED }, async (cluster, disks) => {
    const findings = new Findings(say);
    const linearizable = await LinearizableWorkload.begin(cluster, seed, findings, LINEARIZABLE_CLIENTS);
    const workloads = [new EventualWorkload(cluster, seed, findings), linearizable];
    const cuts = new PowerCuts(cluster, disks, MOMENTS, new Dice(seed), findings);
    const report = await new FaultRounds(cluster, workloads, cuts, findings).run(seed, faultsMs);
    return { report, keep: options.keep || report.violations.length + report.surprises.length > 0 };
  });
}

/**
 * Cuts the power of a node that does not flush. If that loses nothing, either the cuts or the checks do not work.
 * There are no linearizable clients: Paxos always flushes, which would save the other writes too.
 */
export function runControl(fileSystem: FileSystem, seed: number): Promise<FaultReport> {
  const say = (): void => undefined;
  return onDiskImages(
    { fileSystem, nodes: 1, say },
    { settings: CONTROL_SETTINGS, main: TRACED },
    async (cluster, disks) => {
      const findings = new Findings(say);
      const cuts = new PowerCuts(cluster, disks, CONTROL_CUTS, new Dice(seed), findings);
      const rounds = new FaultRounds(cluster, [new EventualWorkload(cluster, seed, findings)], cuts, findings);
      return { report: await rounds.run(seed, 0), keep: false };
    },
  );
}

type Run = (
  cluster: RealCluster,
  disks: ReadonlyMap<string, DiskImage>,
) => Promise<{ readonly report: FaultReport; readonly keep: boolean }>;

/** Starts the founders of a cluster whose nodes each have a new image as their data folder, and unmounts the images in the end. */
export async function onDiskImages(
  { fileSystem, nodes, say }: Pick<PowerCutOptions, 'fileSystem' | 'nodes' | 'say'>,
  shape: ClusterOptions,
  run: Run,
): Promise<FaultReport> {
  const cluster = await RealCluster.create({ nodes, ...shape });
  const disks = new Map<string, DiskImage>();
  let isKept = true;
  try {
    for (const id of cluster.ids) disks.set(id, await DiskImage.create(cluster.dataFolder(id), fileSystem));
    for (const disk of disks.values()) await disk.mount();
    await cluster.start(cluster.ids.slice(0, shape.founders));
    const { report, keep } = await run(cluster, disks);
    isKept = keep;
    return report;
  } finally {
    // The nodes must end before their disks can be unmounted, and the folder can be removed only after that.
    await cluster.remove(true);
    if (isKept) keepLogs(cluster, say);
    for (const disk of disks.values()) await disk.unmount();
    await cluster.remove(isKept);
  }
}
