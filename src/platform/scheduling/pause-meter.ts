import type { Clock, Timer } from '../contracts/ports.ts';

const TICK_MS = 20;
/** Scheduling and garbage collection delay a timer of a healthy process by less than this. */
export const LATE_MS = 20;

/**
 * Measures how long this process could not react: it was stopped, had no processor, or was blocked by its own work. A
 * pause shows as a late timer, so up to {@link TICK_MS} of each go unnoticed. The timer runs only while `isWanted`,
 * because an idle node would wake up mostly for it.
 */
export class PauseMeter {
  private timer: Timer | undefined;
  private dueMs = 0;
  private endedMs = 0;
  private longestMs = 0;

  constructor(
    private readonly clock: Pick<Clock, 'monotonicMs' | 'after'>,
    private readonly isWanted: () => boolean,
  ) {}

  /** Begins to measure, unless it does already. */
  start(): void {
    if (this.timer !== undefined) return;
    this.dueMs = this.clock.monotonicMs() + TICK_MS;
    this.timer = this.clock.after(TICK_MS, this.tick);
  }

  stop(): void {
    this.timer?.cancel();
    this.timer = undefined;
  }

  /** The sum of all measured pauses. It includes one that has just ended, even before the timer has run. */
  pausedMs(nowMs: number): number {
    return this.endedMs + this.overdueMs(nowMs);
  }

  /** The longest pause since the last call. */
  takeLongestMs(nowMs: number): number {
    const longestMs = Math.max(this.longestMs, this.overdueMs(nowMs));
    this.longestMs = 0;
    return longestMs;
  }

  private overdueMs(nowMs: number): number {
    return this.timer !== undefined && nowMs - this.dueMs >= LATE_MS ? nowMs - this.dueMs : 0;
  }

  private readonly tick = (): void => {
    const pauseMs = this.overdueMs(this.clock.monotonicMs());
    this.endedMs += pauseMs;
    this.longestMs = Math.max(this.longestMs, pauseMs);
    this.timer = undefined;
    if (this.isWanted()) this.start();
  };
}
