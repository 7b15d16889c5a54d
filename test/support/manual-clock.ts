import { invariant } from '../../src/core/invariant.ts';
import type { Clock, Timer } from '../../src/platform/contracts/ports.ts';

interface Pending {
  readonly atMs: number;
  readonly task: () => void;
}

/**
 * A fake clock for tests, which only moves when told to.
 *
 * 1. Tasks run in order of their time, with the clock at exactly that time. Those of the same time run in the order in
 *    which they were scheduled.
 * 2. A task that is scheduled during `advance` runs in the same call if it is due.
 * 3. Tasks run only within `advance`.
 */
export class ManualClock implements Clock {
  private nowMs = 0;
  /** Sorted by time, then by the order of scheduling. */
  private readonly pending: Pending[] = [];

  constructor(private readonly startWallMs = Date.UTC(2020, 0, 1)) {}

  wallMs(): number {
    return this.nowMs + this.startWallMs;
  }

  monotonicMs(): number {
    return this.nowMs;
  }

  after(delayMs: number, task: () => void): Timer {
    const entry: Pending = { atMs: this.nowMs + Math.max(0, delayMs), task };
    const later = this.pending.findIndex((other) => other.atMs > entry.atMs);
    this.pending.splice(later < 0 ? this.pending.length : later, 0, entry);
    return { cancel: () => this.remove(entry) };
  }

  /** Advances both clocks by `ms`, and runs the tasks that become due. */
  advance(ms: number): void {
    invariant(ms >= 0, 'time does not go back');
    const untilMs = this.nowMs + ms;
    for (let next = this.pending[0]; next !== undefined && next.atMs <= untilMs; next = this.pending[0]) {
      this.remove(next);
      this.nowMs = next.atMs;
      next.task();
    }
    this.nowMs = untilMs;
  }

  /** The time until the next task is due. Infinite if there is none. */
  get idleMs(): number {
    return (this.pending[0]?.atMs ?? Number.POSITIVE_INFINITY) - this.nowMs;
  }

  /** The number of scheduled tasks. */
  get waiting(): number {
    return this.pending.length;
  }

  private remove(entry: Pending): void {
    const index = this.pending.indexOf(entry);
    if (index >= 0) this.pending.splice(index, 1);
  }
}
