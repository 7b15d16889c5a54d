import type { Clock, Timer } from '../contracts/ports.ts';

/** A background task that chooses the delay before each of its runs. At most one run is pending. */
export class PeriodicTask {
  private timer: Timer | undefined;
  isStopped = false;

  constructor(
    private readonly clock: Pick<Clock, 'after'>,
    private readonly run: () => void,
  ) {}

  /** Schedules the next run, in place of a pending one. Does nothing after {@link PeriodicTask.stop}. */
  runAfter(delayMs: number): void {
    if (this.isStopped) return;
    this.timer?.cancel();
    this.timer = this.clock.after(delayMs, this.run);
  }

  stop(): void {
    this.isStopped = true;
    this.timer?.cancel();
  }
}
