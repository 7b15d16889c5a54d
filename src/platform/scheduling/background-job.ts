import type { Clock, Store, Timer } from '../contracts/ports.ts';
import { BACKLOG_POLL_MS, type PacedJob } from './pacer.ts';

/** What a step says about the next one. */
export interface Progress {
  readonly kind: 'busy' | 'idle' | 'done';
  readonly nextMs: number;
}

/** More work is left. The next step follows after the job's pause, which is at least `pauseMs`. */
export const busy = (pauseMs = 0): Progress => ({ kind: 'busy', nextMs: pauseMs });
/** Nothing is due. The job looks again after this time, or when it is woken. */
export const idle = (forMs: number): Progress => ({ kind: 'idle', nextMs: forMs });
/** Nothing is left. The job has no timer until it is woken. */
export const DONE: Progress = { kind: 'done', nextMs: Infinity };

export interface JobOptions {
  /** Limits the job's share of the time. An asynchronous step is charged only until its first `await`. */
  readonly pace?: PacedJob;
  /**
   * No step begins while this store has a backlog (rule clients-first). A step that rewrites records of any size also
   * checks before each of them.
   */
  readonly writesTo?: Pick<Store, 'hasBacklog'>;
}

/**
 * Runs a background job, which is a function that does one step. The job begins with its first {@link wake}. A class
 * that is one job extends this one.
 *
 * 1. Steps never overlap, and none begins after {@link stop}.
 * 2. A wake ends idleness, but never the pause after a step. So no caller can make a job exceed its share.
 * 3. No wake is lost, and none postpones a step. One that comes during a step counts from the end of that step.
 *
 * A step handles the errors that it expects. Any other is a bug, and ends the process.
 */
export class BackgroundJob {
  isStopped = false;
  /** Resolves when the latest asynchronous step has ended. */
  lastStep: Promise<void> | undefined;
  private timer: Timer | undefined;
  private dueMs = Infinity;
  private pausedUntilMs = -Infinity;
  /** Only during a step: the shortest delay that a wake has asked for. */
  private wakeDelayMs: number | undefined;

  constructor(
    private readonly clock: Pick<Clock, 'after' | 'monotonicMs'>,
    private readonly doStep: () => Progress | Promise<Progress>,
    private readonly options: JobOptions = {},
  ) {}

  /** Asks for a step after `delayMs`, unless one is due earlier. */
  wake(delayMs = 0): void {
    if (this.wakeDelayMs !== undefined) this.wakeDelayMs = Math.min(this.wakeDelayMs, delayMs);
    else this.schedule(Math.max(delayMs, this.pausedUntilMs - this.clock.monotonicMs()));
  }

  /** An asynchronous step in progress goes on, and must check {@link isStopped} after it has waited. */
  stop(): void {
    this.isStopped = true;
    this.timer?.cancel();
  }

  private schedule(delayMs: number): void {
    const dueMs = this.clock.monotonicMs() + delayMs;
    if (this.isStopped || dueMs >= this.dueMs) return;
    this.dueMs = dueMs;
    this.timer?.cancel();
    this.timer = this.clock.after(delayMs, () => this.runStep());
  }

  private runStep(): void {
    const { pace, writesTo } = this.options;
    this.timer = undefined;
    this.dueMs = this.wakeDelayMs = Infinity;
    if (writesTo?.hasBacklog) return this.endStep(busy(BACKLOG_POLL_MS), 0);
    pace?.beginStep();
    const progress = this.doStep();
    const pacedMs = pace?.endStep() ?? 0;
    if (progress instanceof Promise) this.lastStep = progress.then((awaited) => this.endStep(awaited, pacedMs));
    else this.endStep(progress, pacedMs);
  }

  private endStep({ kind, nextMs }: Progress, pacedMs: number): void {
    const pauseMs = Math.max(pacedMs, kind === 'busy' ? nextMs : 0);
    const delayMs = Math.min(nextMs, this.wakeDelayMs ?? Infinity);
    this.wakeDelayMs = undefined;
    this.pausedUntilMs = this.clock.monotonicMs() + pauseMs;
    this.schedule(Math.max(pauseMs, delayMs));
  }
}
