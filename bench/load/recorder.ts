import { createHistogram, type RecordableHistogram } from 'node:perf_hooks';
import type { Sample, TimelinePoint } from '../report/bench-report.ts';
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
  private readonly seconds: { errors: number; readonly latencies: RecordableHistogram }[] = [];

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

  /** `startMs`: when the operation began, or in an open loop, when it was due. */
  succeeded(startMs: number, latencyMs: number, kind?: OperationKind): void {
    recordMs(this.latencies, latencyMs);
    if (kind !== undefined) recordMs(kind === 'read' || kind === 'scan' ? this.reads : this.writes, latencyMs);
    recordMs(this.secondOf(startMs).latencies, latencyMs);
  }

  failed(startMs: number, why: Failure): void {
    this.secondOf(startMs).errors++;
    this.errors[why] = (this.errors[why] ?? 0) + 1;
  }

  timeline(): TimelinePoint[] {
    return Array.from(this.seconds, (found, second) => {
      // A second in which no operation began is a hole in the array.
      const { errors, latencies } = found ?? newSecond();
      return { second, operations: latencies.count, errors, ...mainPercentiles(latencies) };
    });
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

  private secondOf(startMs: number) {
    const second = Math.floor((this.elapsedMs + startMs - this.turnStartMs) / 1000);
    this.seconds[second] ??= newSecond();
    return this.seconds[second];
  }
}

const newSecond = () => ({ errors: 0, latencies: newLatencies(2) });
const mainPercentiles = (of: RecordableHistogram) => ({ p50Ms: percentileMs(of, 50), p99Ms: percentileMs(of, 99) });

/** Beyond it, a latency is recorded as this. */
const HIGHEST_MS = 120_000;

export function newLatencies(significantDigits: 2 | 3 = 3): RecordableHistogram {
  return createHistogram({ lowest: 1, highest: HIGHEST_MS * 1000, figures: significantDigits });
}

export function recordMs(latencies: RecordableHistogram, ms: number): void {
  latencies.record(Math.max(1, Math.round(Math.min(ms, HIGHEST_MS) * 1000)));
}

export function percentileMs(latencies: RecordableHistogram, percentile: number): number {
  return latencies.count === 0 ? 0 : latencies.percentile(percentile) / 1000;
}

/** The tens to 90, the ones to 99, the tenths to 99.9 and so on. */
const PERCENTILES: readonly number[] = [0, 1, 2, 3, 4, 5].flatMap((decade) =>
  [9, 8, 7, 6, 5, 4, 3, 2, 1].map((i) => Number((100 - i * 10 ** (1 - decade)).toFixed(Math.max(0, decade - 1)))),
);

/** [percentile, milliseconds], both ascending, as far as there are operations to tell percentiles apart; then 100. */
export function percentileCurve(latencies: RecordableHistogram): (readonly [number, number])[] {
  const { count } = latencies;
  if (count === 0) return [];
  const points = PERCENTILES.filter((percentile) => (100 - percentile) * count > 99.9);
  return [...points, 100].map((percentile) => [percentile, percentileMs(latencies, percentile)] as const);
}
