import { backoffMs } from '../../core/backoff.ts';
import { FatalError, messageOf } from '../../platform/contracts/errors.ts';
import type { Clock, Compaction, Logger } from '../../platform/contracts/ports.ts';
import type { Pacer } from '../../platform/scheduling/pacer.ts';
import type { CompactingTable, CompactionPace } from './compacting-table.ts';

export interface CompactorDeps {
  readonly table: CompactingTable;
  readonly clock: Clock;
  readonly pacer: Pacer;
  readonly logger: Logger;
  readonly diskFreeBytes: () => Promise<number>;
  /** Fewer free bytes in the file are not worth a compaction. */
  readonly gainBytesMin: number;
}

/** The pause after a compaction: some workloads fill and empty the file all the time. Each failure doubles it. */
const PAUSE = { firstMs: 60_000, maxMs: 6 * 3_600_000 };
/** If the data has shrunk to this share since the last check, deletes are still arriving. */
const SHRINKING = 0.99;
/** The copy leaves as much disk space as it takes, up to this. */
const MARGIN_BYTES_MAX = 512 << 20;
const SLICE_MS = 2;
/** The wait for the disk counts as part of a step, so this also limits the compaction's share of the disk. */
const PACE = { share: 1 / 4 };

/**
 * Decides when the state file is compacted, and how fast. It is due when more than half of it is free, so a compaction
 * writes fewer bytes than it frees.
 */
export class Compactor implements Compaction {
  completed = 0;
  failures = 0;
  private failuresInRow = 0;
  private pausedUntilMs = 0;
  /** The pause ends early if the data shrinks below this: the last compaction came in the middle of the deletes. */
  private resumeBelowBytes = 0;
  private lastUsedBytes = 0;
  private lacksSpace = false;
  private running: Promise<void> | undefined;
  private isStopped = false;
  private endRest = (): void => {};

  constructor(private readonly deps: CompactorDeps) {}

  get isRunning(): boolean {
    return this.running !== undefined;
  }

  async isDue(): Promise<boolean> {
    const { table, clock, logger, diskFreeBytes, gainBytesMin } = this.deps;
    if (this.isStopped || this.isRunning) return false;
    const { bytes, reusable } = table.space();
    const usedBytes = bytes - reusable;
    const isShrinking = usedBytes < this.lastUsedBytes * SHRINKING;
    this.lastUsedBytes = usedBytes;
    const isPaused = clock.monotonicMs() < this.pausedUntilMs && usedBytes >= this.resumeBelowBytes;
    if (isShrinking || isPaused || reusable <= usedBytes || reusable < gainBytesMin) return false;
    // The space monitor reports a disk that cannot be queried.
    const freeBytes = await diskFreeBytes().catch(() => undefined);
    if (freeBytes === undefined) return false;
    const neededBytes = usedBytes + marginFor(usedBytes);
    if (freeBytes < neededBytes && !this.lacksSpace)
      logger.warn(
        { bytes, freeBytes, neededBytes },
        'the state file is mostly free, but too little disk space is left to compact it',
      );
    this.lacksSpace = freeBytes < neededBytes;
    return !this.lacksSpace;
  }

  run(): Promise<void> {
    if (this.isStopped) return Promise.resolve();
    this.running ??= this.compact().finally(() => {
      this.running = undefined;
    });
    return this.running;
  }

  async stop(): Promise<void> {
    this.isStopped = true;
    this.endRest();
    // The caller of `run` gets the error.
    await this.running?.catch(() => {});
  }

  private async compact(): Promise<void> {
    const { table, clock, logger } = this.deps;
    const beganMs = clock.monotonicMs();
    const { bytes, reusable } = table.space();
    logger.info({ bytes, usedBytes: bytes - reusable }, 'compacting the state file');
    try {
      await table.compact(this.pace());
      this.completed++;
      this.failuresInRow = 0;
      this.resumeBelowBytes = (bytes - reusable) / 2;
      const tookMs = Math.round(clock.monotonicMs() - beganMs);
      logger.info({ bytesBefore: bytes, bytes: table.space().bytes, tookMs }, 'compacted the state file');
    } catch (error) {
      if (error instanceof FatalError) throw error;
      if (this.isStopped) return;
      this.failures++;
      this.failuresInRow++;
      this.resumeBelowBytes = 0;
      logger.warn({ reason: messageOf(error), retryMs: this.pauseMs }, 'could not compact the state file');
    }
    this.pausedUntilMs = clock.monotonicMs() + this.pauseMs;
  }

  private get pauseMs(): number {
    return backoffMs(PAUSE, this.failuresInRow);
  }

  private pace(): CompactionPace {
    const job = this.deps.pacer.job(PACE);
    return {
      shouldYield: () => job.stepMs >= SLICE_MS,
      rest: async () => {
        await this.rest(job.endStep());
        job.beginStep();
      },
      check: async (copiedBytes) => {
        await this.check(copiedBytes);
        job.beginStep();
      },
    };
  }

  /** Ends early when the store closes. */
  private rest(ms: number): Promise<void> {
    return new Promise((resolve) => {
      if (this.isStopped) return resolve();
      const timer = this.deps.clock.after(ms, resolve);
      this.endRest = () => {
        timer.cancel();
        resolve();
      };
    });
  }

  /** Requires only half the margin, so that a compaction that has just begun survives small changes. */
  private async check(copiedBytes: number): Promise<void> {
    const { table, diskFreeBytes } = this.deps;
    const { bytes, reusable } = table.space();
    const usedBytes = bytes - reusable;
    const neededBytes = Math.max(0, usedBytes - copiedBytes) + marginFor(usedBytes) / 2;
    if ((await diskFreeBytes()) < neededBytes) throw new Error('too little disk space is left for the copy');
    if (this.isStopped) throw new Error('the store is closing');
  }
}

function marginFor(usedBytes: number): number {
  return Math.min(MARGIN_BYTES_MAX, usedBytes);
}
