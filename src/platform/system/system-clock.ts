import { uptime } from 'node:os';
import { performance } from 'node:perf_hooks';
import type { Clock, Timer } from '../contracts/ports.ts';

/** In running time. The system freezes processes well before a suspension, and resumes them well after it. */
const COMPARE_MS = 1;
/** A larger difference is not a mere adjustment of the clock. */
const JUMP_MS = 100;
/** Some systems report their uptime in whole seconds. */
const UPTIME_GRAIN_MS = 1000;

export interface MachineTimes {
  wallMs(): number;
  /** Does not count while the machine is suspended. */
  runningMs(): number;
  /** Counts while the machine is suspended. A hundred times as slow to read as the others. */
  uptimeMs(): number;
}

const MACHINE: MachineTimes = {
  wallMs: () => Date.now(),
  runningMs: () => performance.now(),
  uptimeMs: () => uptime() * 1000,
};

/**
 * Monotonic time that includes suspensions of the machine, like `CLOCK_BOOTTIME` of Linux. Node's own monotonic time
 * excludes them (`CLOCK_MONOTONIC`), so deadlines and TTLs would last longer here than on other nodes.
 *
 * The wall clock jumps at the end of a suspension. So it is compared with the running time often, and the uptime, which
 * is slow to read, only after a jump.
 */
export class ContinuousTime {
  private comparedMs: number;
  /** The wall clock minus the running time. `uptimeAheadMs` is the same for the uptime. */
  private wallAheadMs: number;
  private readonly uptimeAheadMs: number;
  private suspendedMs = 0;

  constructor(private readonly times = MACHINE) {
    this.comparedMs = times.runningMs();
    this.wallAheadMs = times.wallMs() - this.comparedMs;
    this.uptimeAheadMs = times.uptimeMs() - this.comparedMs;
  }

  nowMs(): number {
    const runningMs = this.times.runningMs();
    if (runningMs - this.comparedMs >= COMPARE_MS) this.compare(runningMs);
    return runningMs + this.suspendedMs;
  }

  private compare(runningMs: number): void {
    this.comparedMs = runningMs;
    const wallAheadMs = this.times.wallMs() - runningMs;
    if (Math.abs(wallAheadMs - this.wallAheadMs) < JUMP_MS) return;
    this.wallAheadMs = wallAheadMs;
    const suspendedMs = this.times.uptimeMs() - runningMs - this.uptimeAheadMs;
    if (suspendedMs - this.suspendedMs > UPTIME_GRAIN_MS) this.suspendedMs = suspendedMs;
  }
}

/** The maximum delay of a system timer. With a longer one it would fire immediately. */
const TIMER_MS_MAX = 2 ** 31 - 1;

const time = new ContinuousTime();

/** The machine's clocks. Timers keep the process alive until they have run or are cancelled. */
export const systemClock: Clock = {
  wallMs: () => Date.now(),
  monotonicMs: () => time.nowMs(),
  after: (delayMs, task) => (delayMs <= TIMER_MS_MAX ? new OneTimer(delayMs, task) : chainOfTimers(delayMs, task)),
};

/** A class, since every request creates a timer: it takes 100 bytes less than a closure that cancels it. */
class OneTimer implements Timer {
  private readonly handle: NodeJS.Timeout;

  constructor(delayMs: number, task: () => void) {
    this.handle = setTimeout(task, Math.max(0, delayMs));
  }

  cancel(): void {
    clearTimeout(this.handle);
  }
}

function chainOfTimers(delayMs: number, task: () => void): Timer {
  let current: Timer = new OneTimer(TIMER_MS_MAX, () => {
    current = systemClock.after(delayMs - TIMER_MS_MAX, task);
  });
  return { cancel: () => current.cancel() };
}
