import { closeSync, fdatasyncSync, openSync, statfsSync, writeSync } from 'node:fs';
import { availableParallelism, cpus, loadavg, release, totalmem, type } from 'node:os';
import { join } from 'node:path';
import { Workspace } from '../../src/testing/workspace.ts';
import { measureBusyShare } from '../cluster/busy-share.ts';
import { quantile } from '../statistics.ts';
import type { Machine } from './bench-report.ts';
import { isBusy } from './method.ts';
import { percent } from './units.ts';

/** Before the benchmark adds its own. */
const LOAD_AT_START = loadavg()[0] ?? 0;

/** Describes the machine, and warns if it is busy. Call it before starting any node, which would count as load. */
export async function checkMachine(folder?: string): Promise<Machine> {
  const found = await machine(folder);
  if (isBusy(found)) {
    const used = percent(found.busyShare ?? 0);
    // On stdout, so that the warning stays with the figures when they are redirected to a file.
    process.stdout.write(`warning: other programs use ${used} of the processors, so the figures will be unreliable\n`);
  }
  return found;
}

/**
 * This machine, with the disk of `folder`, where the nodes keep their data: not measured when it is undefined. Takes up
 * to 4 s, longer on a slow disk.
 */
export async function machine(folder: string | undefined): Promise<Machine> {
  return {
    cpu: cpus()[0]?.model.trim() ?? 'unknown',
    cores: availableParallelism(),
    memoryBytes: totalmem(),
    kernel: `${type()} ${release()}`,
    node: process.version,
    flush: folder === undefined ? undefined : await flushTimes(folder),
    isDiskInMemory: folder !== undefined && IN_MEMORY.includes(statfsSync(folder).type),
    load: Math.round(LOAD_AT_START * 100) / 100,
    busyShare: await measureBusyShare(),
  };
}

/** File systems that keep files in memory alone, as statfs(2) numbers them on Linux: tmpfs and ramfs. */
const IN_MEMORY: readonly number[] = [0x01021994, 0x858458f6];

const PAGE_BYTES = 4096;
const PAGES = 256;
/** Enough for a p99, unless the disk is so slow that it would take minutes. */
const FLUSHES = 300;
const FLUSHES_MIN = 20;
const WITHIN_MS = 3000;

/**
 * Times of a page's write and its fdatasync, each over a part of the file that was written before, as in the store's
 * log: the file does not grow, so that nothing but data is flushed. Signals are taken between two flushes.
 */
async function flushTimes(folder: string): Promise<NonNullable<Machine['flush']>> {
  const workspace = new Workspace(folder);
  const file = openSync(join(workspace.folder, 'flushed'), 'w');
  const page = Buffer.alloc(PAGE_BYTES, 1);
  try {
    for (let i = 0; i < PAGES; i++) writeSync(file, page, 0, PAGE_BYTES, i * PAGE_BYTES);
    fdatasyncSync(file);
    const times: number[] = [];
    const endMs = performance.now() + WITHIN_MS;
    while (times.length < FLUSHES_MIN || (times.length < FLUSHES && performance.now() < endMs)) {
      const startMs = performance.now();
      writeSync(file, page, 0, PAGE_BYTES, (times.length % PAGES) * PAGE_BYTES);
      fdatasyncSync(file);
      times.push(performance.now() - startMs);
      await new Promise((resolve) => setImmediate(resolve));
    }
    const percentile = (share: number): number => Math.round(quantile(times, share) * 1000) / 1000;
    return { p50Ms: percentile(0.5), p99Ms: percentile(0.99) };
  } finally {
    closeSync(file);
    await workspace.remove();
  }
}
