import type { ProcessUsage } from '../contracts/ports.ts';

const USAGE_EVERY_MS = 5000;

interface Sample {
  readonly atMs: number;
  /** Processor time since the start of the process. */
  readonly cpuMs: number;
}

/** Samples periodically (1 µs each), so that a reading covers the last 5 to 10 s, independent of earlier ones. */
export class UsageWatch {
  private samples: readonly Sample[] = [sample()];

  constructor() {
    setInterval(() => {
      this.samples = [...this.samples.slice(-1), sample()];
    }, USAGE_EVERY_MS).unref();
  }

  read(): ProcessUsage {
    const [since = sample()] = this.samples;
    const now = sample();
    const cpu = (now.cpuMs - since.cpuMs) / Math.max(1, now.atMs - since.atMs);
    return { cpu: Math.round(cpu * 1000) / 1000, memoryBytes: process.memoryUsage.rss() };
  }
}

function sample(): Sample {
  const { user, system } = process.cpuUsage();
  return { atMs: performance.now(), cpuMs: (user + system) / 1000 };
}

/** With a shorter sampling interval, an idle node would wake up mostly for this. */
const DELAY_EVERY_MS = 1000;
const SAMPLES_KEPT = 60;

/** How late a timer that is due once a second ran during the last minute. Reading it resets nothing. */
export class EventLoopDelay {
  private readonly delaysMs: number[] = [];
  private sampledMs = performance.now();

  constructor() {
    setInterval(() => {
      const nowMs = performance.now();
      this.add(nowMs - this.sampledMs - DELAY_EVERY_MS);
      this.sampledMs = nowMs;
    }, DELAY_EVERY_MS).unref();
  }

  /** Adds a sample. It may be slightly negative, because timers count in whole milliseconds. */
  add(delayMs: number): void {
    this.delaysMs.push(Math.max(0, delayMs));
    if (this.delaysMs.length > SAMPLES_KEPT) this.delaysMs.shift();
  }

  /** `fraction` is from 0 (the minimum) to 1 (the maximum). Returns 0 before the first sample. */
  quantileMs(fraction: number): number {
    const sorted = this.delaysMs.toSorted((a, b) => a - b);
    return sorted[Math.max(0, Math.ceil(fraction * sorted.length) - 1)] ?? 0;
  }

  meanMs(): number {
    return mean(this.delaysMs);
  }

  deviationMs(): number {
    const middle = this.meanMs();
    return Math.sqrt(mean(this.delaysMs.map((delay) => (delay - middle) ** 2)));
  }
}

function mean(numbers: readonly number[]): number {
  return numbers.reduce((sum, number) => sum + number, 0) / Math.max(1, numbers.length);
}
