import { Fifo } from '../../core/fifo.ts';
import type { Clock } from '../contracts/ports.ts';

/** A request waits for several ticks at its nodes, so long work delays it by a multiple of this time. */
export const TICK_BUDGET_MS = 2;
/** A new job begins after this time, even if those that have begun use up every tick. Then one of those has a step. */
export const BEGIN_INTERVAL_MS = 50;
/** A message is handled in one tick, and its reply is sent in the next. Neither must wait for another step. */
const FREE_TICKS = 2;
const ENTRIES_PER_CHECK = 128;

interface Step {
  readonly sinceMs: number;
  run(): void;
}

/**
 * Shares a few milliseconds of each event-loop tick among all long work that clients wait for, such as scans (rule
 * short-ticks). If each job yielded by itself, a tick would grow with the number of jobs.
 *
 * 1. Jobs that have begun take turns, with at most one step each in a tick.
 * 2. New jobs begin in order, in the time that is left. So under load few jobs are open, and these finish soon.
 * 3. A tick with long work runs at least one step, and is followed by up to {@link FREE_TICKS} without any. A step
 *    cannot be interrupted: it ends by itself once the budget is spent.
 *
 * A job holds no resources, and need not be ended. Background jobs have the `Pacer` instead.
 */
export class TickBudget {
  private readonly begun = new Fifo<Step>();
  private readonly unbegun = new Fifo<Step>();
  private isScheduled = false;
  private endMs = Number.NEGATIVE_INFINITY;
  private lastBeginMs = Number.NEGATIVE_INFINITY;
  private lastStepBeganJob = false;

  /** `nextTick` is `setImmediate` on a real event loop, where a timer would leave the node idle for a millisecond. */
  constructor(
    private readonly clock: Pick<Clock, 'monotonicMs' | 'after'>,
    private readonly nextTick: (task: () => void) => unknown = (task) => clock.after(0, task),
  ) {}

  /** Whether long work must wait for {@link nextStep} before it continues. */
  get isSpent(): boolean {
    return this.clock.monotonicMs() >= this.endMs;
  }

  /** As {@link isSpent}, for a loop that has handled `count` entries of some microseconds. A short one never waits. */
  isSpentAfter(count: number): boolean {
    return count > 0 && count % ENTRIES_PER_CHECK === 0 && this.isSpent;
  }

  /** How long the oldest step has been waiting. */
  get delayMs(): number {
    const nowMs = this.clock.monotonicMs();
    return nowMs - Math.min(this.begun.first?.sinceMs ?? nowMs, this.unbegun.first?.sinceMs ?? nowMs);
  }

  /** Resolves when a new job may begin. */
  firstStep(): Promise<void> {
    return this.waitIn(this.unbegun);
  }

  /** Yields to other work, and resolves when the job may continue. */
  nextStep(): Promise<void> {
    return this.waitIn(this.begun);
  }

  private waitIn(queue: Fifo<Step>): Promise<void> {
    this.schedule();
    return new Promise((run) => queue.push({ sinceMs: this.clock.monotonicMs(), run }));
  }

  private schedule(): void {
    if (!this.isScheduled) this.runAfter(FREE_TICKS, this.clock.monotonicMs() + TICK_BUDGET_MS);
    this.isScheduled = true;
  }

  /** Leaves some ticks to requests, unless these take as long as the budget. */
  private runAfter(ticks: number, latestMs: number): void {
    this.nextTick(() => {
      if (ticks > 0 && this.clock.monotonicMs() < latestMs) this.runAfter(ticks - 1, latestMs);
      else void this.runTick();
    });
  }

  private async runTick(): Promise<void> {
    const { begun, unbegun } = this;
    const nowMs = this.clock.monotonicMs();
    this.endMs = nowMs + TICK_BUDGET_MS;
    let [begunLeft, unbegunLeft] = [begun.size, unbegun.size];
    do {
      const isOverdue = nowMs - Math.max(this.lastBeginMs, unbegun.first?.sinceMs ?? nowMs) >= BEGIN_INTERVAL_MS;
      this.lastStepBeganJob = begunLeft === 0 || (isOverdue && !this.lastStepBeganJob);
      if (this.lastStepBeganJob) {
        unbegunLeft--;
        this.lastBeginMs = nowMs;
        unbegun.shift()?.run();
      } else {
        begunLeft--;
        begun.shift()?.run();
      }
      // The step runs in a microtask, before this function continues.
      await undefined;
    } while (begunLeft + unbegunLeft > 0 && !this.isSpent);
    this.isScheduled = false;
    if (begun.size + unbegun.size > 0) this.schedule();
  }
}
