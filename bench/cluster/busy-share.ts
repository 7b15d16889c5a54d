import { type CpuInfo, cpus } from 'node:os';
import { setTimeout } from 'node:timers/promises';

const WINDOW_MS = 1000;

/** Processor time so far: of each core, and of this process. */
export interface CpuReading {
  readonly cores: readonly CpuInfo['times'][];
  readonly ownMs: number;
}

/** Watches the processors for a second. Unlike the load average, the result ignores work that has already ended. */
export async function measureBusyShare(): Promise<number | undefined> {
  const before = cpuReading();
  await setTimeout(WINDOW_MS);
  return busyShare(before, cpuReading());
}

/** Returns the share of all processor time, 0 to 1, that other processes used. Undefined if the system reports none. */
export function busyShare(before: CpuReading, after: CpuReading): number | undefined {
  const elapsed = (of: (times: CpuInfo['times']) => number): number => {
    const total = ({ cores }: CpuReading): number => cores.reduce((sum, times) => sum + of(times), 0);
    return total(after) - total(before);
  };
  const busyMs = elapsed(({ user, nice, sys, irq }) => user + nice + sys + irq);
  const allMs = busyMs + elapsed(({ idle }) => idle);
  if (allMs <= 0) return undefined;
  // The system counts in ticks, so this process can appear to have used more than all processes together.
  const othersMs = Math.max(0, busyMs - (after.ownMs - before.ownMs));
  return Math.round((100 * othersMs) / allMs) / 100;
}

function cpuReading(): CpuReading {
  const { user, system } = process.cpuUsage();
  return { cores: cpus().map(({ times }) => times), ownMs: (user + system) / 1000 };
}
