import { createHistogram, type RecordableHistogram } from 'node:perf_hooks';
import type { Sample } from '../report/bench-report.ts';
import type { Failure, OperationKind } from '../stores/store.ts';

/**
 * Counts the operations of one or more turns. A turn lasts until its last operation has ended, so a stall or a backlog
 * at its end counts for both the latencies and the rate. The time between turns does not count.
 */
export class Recorder {
  /** Processor time of the servers, if somebody has watched them. */
  serverCpuUs: number | undefined;
  /** Of all successful operations, in microseconds. */
  readonly latencies = newLatencies();
  elapsedMs = 0;
  turnStartMs = 0;
  private clientCpuUs = 0;
  private readonly reads = newLatencies();
  private readonly writes = newLatencies();
  private readonly errors: Record<Failure, number> = {};

  /** `items`: the operations in each request. */
  constructor(
    private readonly items = 1,
    private readonly nowMs = () => performance.now(),
  ) {}

  async turn(work: (startMs: number) => Promise<void>): Promise<void> {
    const before = process.cpuUsage();
    this.turnStartMs = this.nowMs();
    await work(this.turnStartMs);
    this.elapsedMs += this.nowMs() - this.turnStartMs;
    const { user, system } = process.cpuUsage(before);
    this.clientCpuUs += user + system;
  }

  succeeded(latencyMs: number, kind?: OperationKind): void {
    recordMs(this.latencies, latencyMs);
    if (kind !== undefined) recordMs(kind === 'read' || kind === 'scan' ? this.reads : this.writes, latencyMs);
  }

  failed(why: Failure): void {
    this.errors[why] = (this.errors[why] ?? 0) + 1;
  }

  sample(): Sample {
    const { latencies, reads, writes, serverCpuUs } = this;
    const count = latencies.count * this.items;
    const seconds = this.elapsedMs / 1000;
    return {
      seconds,
      operationsPerS: count === 0 ? 0 : count / seconds,
      ...mainPercentiles(latencies),
      p90Ms: percentileMs(latencies, 90),
      p999Ms: percentileMs(latencies, 99.9),
      maxMs: percentileMs(latencies, 100),
      reads: reads.count === 0 ? undefined : mainPercentiles(reads),
      writes: writes.count === 0 ? undefined : mainPercentiles(writes),
      errors: { ...this.errors },
      serverCpuUs: count === 0 || serverCpuUs === undefined ? undefined : serverCpuUs / count,
      clientCpuUs: count === 0 ? 0 : this.clientCpuUs / count,
    };
  }
}

const mainPercentiles = (of: RecordableHistogram) => ({ p50Ms: percentileMs(of, 50), p99Ms: percentileMs(of, 99) });

/** Beyond it, a latency is recorded as this. */
const HIGHEST_MS = 120_000;

export function newLatencies(): RecordableHistogram {
  return createHistogram({ lowest: 1, highest: HIGHEST_MS * 1000, figures: 3 });
}

export function recordMs(latencies: RecordableHistogram, ms: number): void {
  latencies.record(Math.max(1, Math.round(Math.min(ms, HIGHEST_MS) * 1000)));
}

export function percentileMs(latencies: RecordableHistogram, percentile: number): number {
  return latencies.count === 0 ? 0 : latencies.percentile(percentile) / 1000;
}
