import { readFileSync, statSync } from 'node:fs';

/** What a process has used since its start, and holds now. */
export interface ProcessReading {
  /** User and system time, microseconds. */
  readonly cpuUs: number;
  /** Resident memory that is no mapped file (RssAnon): heaps, buffers, stacks. */
  readonly anonBytes: number;
  /** Fetched from the disk on its behalf, including read-ahead. */
  readonly readBytes: number;
  /** Sent to the disk on its behalf, in whole pages; without the file system's own journal. */
  readonly writtenBytes: number;
}

/**
 * What processes of this machine use together since the meter was made. Undefined outside Linux, and once one of them
 * has ended.
 */
export class ProcessMeter {
  private readonly before: readonly ProcessReading[] | undefined;

  constructor(private readonly pids: readonly number[]) {
    this.before = readings(pids);
  }

  used(): Omit<ProcessReading, 'anonBytes'> | undefined {
    const { pids, before } = this;
    const now = readings(pids);
    if (before === undefined || now === undefined) return undefined;
    const grown = (name: keyof ProcessReading): number =>
      now.reduce((sum, one, i) => sum + one[name] - (before[i]?.[name] ?? 0), 0);
    return { cpuUs: grown('cpuUs'), readBytes: grown('readBytes'), writtenBytes: grown('writtenBytes') };
  }
}

/** Of each process, in their order; undefined unless all can be read. No process is no reading either. */
export function readings(pids: readonly number[]): readonly ProcessReading[] | undefined {
  if (pids.length === 0) return undefined;
  try {
    return pids.map(reading);
  } catch {
    return undefined;
  }
}

/** Returns the memory of the process that has most. */
export const memoryOf = (pids: readonly number[]): number | undefined =>
  readings(pids)?.reduce((most, { anonBytes }) => Math.max(most, anonBytes), 0);

const LOOKS = 60;

/** Reads {@link memoryOf} from the start to the end of `work`, which takes about `seconds`. */
export async function memoryDuring<T>(pids: readonly number[], seconds: number, work: Promise<T>) {
  const found: { second: number; bytesPerNode: number }[] = [];
  const startMs = performance.now();
  const look = (): void => {
    const [second, bytesPerNode] = [Math.round(performance.now() - startMs) / 1000, memoryOf(pids)];
    if (bytesPerNode !== undefined) found.push({ second, bytesPerNode });
  };
  look();
  const timer = setInterval(look, (1000 * seconds) / LOOKS);
  return [found, await work.finally(() => clearInterval(timer)).finally(look)] as const;
}

/** Fields 14 and 15 of `stat`, of which the first two are cut off. */
const UTIME = 11;
const STIME = 12;
/** USER_HZ is 100 on all architectures that Node runs on. */
const US_PER_TICK = 10_000;

/** See proc(5). */
function reading(pid: number): ProcessReading {
  const file = (name: string): string => readFileSync(`/proc/${pid}/${name}`, 'utf8');
  const numberAfter = (name: string, text: string): number => {
    const found = new RegExp(`^${name}:\\s*(\\d+)`, 'm').exec(text)?.[1];
    if (found === undefined) throw new Error(`no ${name}`);
    return Number(found);
  };
  // The name in parentheses may hold anything, these too.
  const stat = file('stat');
  const fields = stat.slice(stat.lastIndexOf(') ') + 2).split(' ');
  const io = file('io');
  return {
    cpuUs: (Number(fields[UTIME]) + Number(fields[STIME])) * US_PER_TICK,
    anonBytes: numberAfter('RssAnon', file('status')) * 1024,
    readBytes: numberAfter('read_bytes', io),
    writtenBytes: numberAfter('write_bytes', io) - numberAfter('cancelled_write_bytes', io),
  };
}

const SECTOR_BYTES = 512;
/** Of the fields in a block device's `stat` file: sectors written (Documentation/block/stat.rst). */
const SECTORS_WRITTEN = 6;

/**
 * Bytes that everybody has given to the disk of `folder` to write since the machine started. Undefined where Linux does
 * not tell, and in memory. What Linux counts for a process is another thing: of a file that was once written in large
 * pieces, a change of one page counts as the whole piece, four and more times what reaches the disk.
 */
export function diskWrites(folder: string): number | undefined {
  try {
    const { dev } = statSync(folder);
    // 12 and 20 bits, the lowest 8 of the minor number below the major one (makedev(3)).
    const device = `${(dev >>> 8) & 0xfff}:${(dev & 0xff) | ((dev >>> 12) & 0xfff00)}`;
    const sectors = Number(readFileSync(`/sys/dev/block/${device}/stat`, 'utf8').trim().split(/\s+/)[SECTORS_WRITTEN]);
    return Number.isInteger(sectors) ? sectors * SECTOR_BYTES : undefined;
  } catch {
    return undefined;
  }
}
