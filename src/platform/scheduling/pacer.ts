import { type Clock, type Store, sleep } from '../contracts/ports.ts';

/** The share of the node's time that concurrent jobs take together. The rest is left to requests. */
const COMMON_SHARE = 1 / 2;
/**
 * A step also seems long if the process was paused or waited for the disk during it. These limit how much of a step
 * delays other jobs, and how long its own job pauses because of it.
 */
const CHARGED_MS_MAX = 100;
const PAUSE_MS_MAX = 1000;
/** How often a job that waits for the store checks whether it may write again. */
export const BACKLOG_POLL_MS = 10;

export interface JobLimits {
  /** The minimum pause after each step. */
  readonly pauseMs?: number;
  /** The maximum share of the node's time. With 1/4, the pause after a step is three times as long as the step. */
  readonly share?: number;
}

/**
 * Paces the background jobs of a node, which share one thread with its requests. A job works in short steps, and pauses
 * after each.
 *
 * 1. A job that runs alone is bound only by its own {@link JobLimits}.
 * 2. Jobs whose steps alternate also share {@link COMMON_SHARE} of the time. Each step reserves its duration, divided
 *    by that share, at the end of a common timeline, and its job pauses until the reservation ends.
 * 3. No job starves: ahead of its reservation is at most one of each other job.
 *
 * Checkpoints are not paced here. Writes are rejected when they fall behind, so they must speed up under load.
 */
export class Pacer {
  private reservedUntilMs = Number.NEGATIVE_INFINITY;
  private lastJob: PacedJob | undefined;

  constructor(readonly clock: Pick<Clock, 'monotonicMs' | 'after'>) {}

  /** The job's first step begins now. A job holds no resources, and need not be ended. */
  job(limits: JobLimits = {}): PacedJob {
    return new PacedJob(this, limits);
  }

  /** @internal Charges a step that has just ended, and returns the pause that the common budget demands. */
  charge(job: PacedJob, stepMs: number): number {
    const nowMs = this.clock.monotonicMs();
    const chargedMs = Math.min(stepMs, CHARGED_MS_MAX);
    const isAlone = job === this.lastJob;
    const fromMs = isAlone ? nowMs - chargedMs : Math.max(nowMs - chargedMs, this.reservedUntilMs);
    this.reservedUntilMs = fromMs + chargedMs / COMMON_SHARE;
    this.lastJob = job;
    return isAlone ? 0 : this.reservedUntilMs - nowMs;
  }
}

/** Times the steps of one job. A `BackgroundJob` takes it as its `pace`. A loop that its caller awaits calls `rest`. */
export class PacedJob {
  private beganMs = 0;

  constructor(
    private readonly pacer: Pacer,
    private readonly limits: JobLimits,
  ) {
    this.beginStep();
  }

  /** Call it also after waiting for something, such as a reply, so that the wait does not count as work. */
  beginStep(): void {
    this.beganMs = this.pacer.clock.monotonicMs();
  }

  get stepMs(): number {
    return this.pacer.clock.monotonicMs() - this.beganMs;
  }

  /** Returns how long the job must pause now, which is at least `minMs`. */
  endStep(minMs = 0): number {
    const { pauseMs = 0, share = 1 } = this.limits;
    const { stepMs } = this;
    return Math.max(minMs, pauseMs, Math.min(PAUSE_MS_MAX, stepMs / share - stepMs), this.pacer.charge(this, stepMs));
  }

  /** Ends a step, pauses, and begins the next once its data is there. */
  async rest(minMs = 0, readAhead?: Promise<void>): Promise<void> {
    await sleep(this.pacer.clock, this.endStep(minMs));
    if (readAhead !== undefined) await readAhead;
    this.beginStep();
  }

  /** Pauses until the job may write (rule clients-first). `isOver` is called once for each pause, and ends the wait. */
  async awaitStore(store: Pick<Store, 'hasBacklog'>, isOver: () => boolean): Promise<void> {
    while (store.hasBacklog && !isOver()) await this.rest(BACKLOG_POLL_MS);
  }
}
