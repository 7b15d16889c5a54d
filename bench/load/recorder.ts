import { createHistogram, type RecordableHistogram } from 'node:perf_hooks';
import { setTimeout as pause } from 'node:timers/promises';
import type { Sample, TimelinePoint } from '../report/bench-report.ts';
import type { Failure } from '../stores/store.ts';

/**
 * What is measured, in milliseconds of `performance.now()`: start inclusive, end exclusive. The warm-up is before it.
 */
export interface Window {
  readonly startMs: number;
  readonly endMs: number;
}

/** Times that were added up are not exact, and must not make a second more or less of it. */
const lengthMs = ({ startMs, endMs }: Window): number => Math.round(endMs - startMs);

export type Recorder = ReturnType<typeof recorderOf>;

/**
 * Counts operations, second by second and in all.
 *
 * 1. An operation belongs to the window when it began within it: its latency or its error counts however long it took.
 *    Were it to count when it ends, a stall or a time-out that outlasts the window would be seen by nobody.
 * 2. The rate is of those that ended within the window, whenever they began: so many the store did in that time, and so
 *    many the processor time of the window was spent on. What a backlog owes after the window is none of it.
 */
export function recorderOf(window: Window) {
  const lengthS = lengthMs(window) / 1000;
  const latencies = newLatencies();
  const errors: Record<Failure, number> = {};
  const seconds = Array.from({ length: Math.ceil(lengthS) }, () => ({ errors: 0, latencies: newLatencies(2) }));
  const secondOf = (atMs: number) =>
    atMs < window.startMs || atMs >= window.endMs ? undefined : seconds[Math.floor((atMs - window.startMs) / 1000)];
  let completed = 0;
  return {
    latencies,

    /** `startMs`: in a closed loop when it began, in an open one when it was to begin. */
    succeeded(startMs: number, latencyMs: number): void {
      if (secondOf(startMs + latencyMs) !== undefined) completed++;
      const second = secondOf(startMs);
      if (second === undefined) return;
      recordMs(latencies, latencyMs);
      recordMs(second.latencies, latencyMs);
    },

    failed(startMs: number, why: Failure): void {
      const second = secondOf(startMs);
      if (second === undefined) return;
      second.errors++;
      errors[why] = (errors[why] ?? 0) + 1;
    },

    /** So far: late answers still come to it. */
    timeline: (): TimelinePoint[] =>
      seconds.map((one, second) => ({
        second,
        operations: one.latencies.count,
        errors: one.errors,
        p50Ms: percentileMs(one.latencies, 50),
        p99Ms: percentileMs(one.latencies, 99),
      })),

    /** `clientCpuUs`: processor time of the load generator within the window. */
    sample(clientCpuUs: number): Omit<Sample, 'serverCpuUs'> {
      const [p50Ms = 0, p90Ms = 0, p99Ms = 0, p999Ms = 0, maxMs = 0] = [50, 90, 99, 99.9, 100].map((percentile) =>
        percentileMs(latencies, percentile),
      );
      return {
        seconds: lengthS,
        operationsPerS: completed / lengthS,
        p50Ms,
        p90Ms,
        p99Ms,
        p999Ms,
        maxMs,
        errors: { ...errors },
        clientCpuUs: completed === 0 ? 0 : clientCpuUs / completed,
      };
    },
  };
}

export interface WindowListeners {
  /** The warm-up is over, or the measurement: for meters that watch the processes of the store. */
  readonly onWindow?: ((moment: 'start' | 'end') => void) | undefined;
  /** After each second that was measured, what is known of it by then. */
  readonly onSecond?: ((point: TimelinePoint) => void) | undefined;
}

/**
 * Tells the listeners when the window begins and ends and what each second brought. Resolves after its end to the
 * processor time of this process within it, user and system, in microseconds.
 */
export async function watchWindow(
  { startMs, endMs }: Window,
  recorder: Recorder,
  { onWindow, onSecond }: WindowListeners,
): Promise<number> {
  const until = (atMs: number): Promise<void> => pause(Math.max(0, atMs - performance.now()));
  await until(startMs);
  const before = process.cpuUsage();
  onWindow?.('start');
  for (let second = 0; second < Math.floor(lengthMs({ startMs, endMs }) / 1000); second++) {
    await until(startMs + (second + 1) * 1000);
    const point = recorder.timeline()[second];
    if (point !== undefined) onSecond?.(point);
  }
  await until(endMs);
  const { user, system } = process.cpuUsage(before);
  onWindow?.('end');
  return user + system;
}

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
