/** How the state file gets into the operating system's page cache. */

import { open } from 'node:fs/promises';
import { freemem } from 'node:os';
import { setTimeout as pause } from 'node:timers/promises';
import type { Logger } from '../../platform/contracts/ports.ts';
import type { PageCache } from '../devices.ts';
import { readAhead } from './pages/read-ahead.ts';
import type { StateFiles } from './state-files.ts';

/** Each takes one of LMDB's reader slots. */
const THREADS_MAX = 16;
const WARMED_BYTES = 1 << 20;
/** A file is warmed if it fits into this share of the available memory. */
const WARMED_SHARE = 0.75;

export function pageCacheOf(files: StateFiles, logger: Logger): PageCache {
  const poolSize = Number(process.env.UV_THREADPOOL_SIZE) || 4;
  // A quarter of Node's pool is left to flush the log and commit checkpoints. Neither may queue behind cold reads.
  const threadsOf = (share: number): number => Math.max(1, Math.min(THREADS_MAX, Math.floor(poolSize * share)));
  let lastRead: Promise<void> = Promise.resolve();
  const countError = (): void => void files.coldReads.errors++;
  return {
    get errors() {
      return files.coldReads.errors;
    },
    faults() {
      const { majorPageFault, fsRead } = process.resourceUsage();
      return majorPageFault + fsRead;
    },
    touch: (keys) => files.prefetch(keys),
    threads: threadsOf(1 / 2),
    readAhead(range) {
      // If the page is damaged rather than reused, the scan itself reports that.
      lastRead = lastRead.then(() => readAhead(files.path, range, threadsOf(1 / 4))).catch(countError);
      return lastRead;
    },
    warm: (isStopped = () => false) =>
      warm(files.path, isStopped).catch((err: unknown) => {
        countError();
        logger.warn({ err }, 'the state file cannot be read');
      }),
  };
}

/** Reads the file from end to end, which is far faster than in the order of its keys, in half of the disk's time. */
async function warm(path: string, isStopped: () => boolean): Promise<void> {
  const file = await open(path, 'r');
  try {
    const { size } = await file.stat();
    if (size > WARMED_SHARE * Math.min(freemem(), process.constrainedMemory() || Infinity)) return;
    const buffer = Buffer.allocUnsafeSlow(WARMED_BYTES);
    for (let position = 0; position < size && !isStopped(); position += WARMED_BYTES) {
      const begunMs = performance.now();
      await file.read({ buffer, position });
      const readMs = performance.now() - begunMs;
      if (readMs >= 1) await pause(readMs);
    }
  } finally {
    await file.close();
  }
}
