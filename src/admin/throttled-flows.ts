/** The flows that admission control has throttled in the last hour. A flow is a bucket's queue for one kind of work. */

import type { FlowKind } from '../platform/contracts/flow-kind.ts';
import type { Clock } from '../platform/contracts/ports.ts';
import { RecentSymptom } from './health/recent-symptom.ts';

/** A bucket's throttled requests of one kind. Each item of a batch counts as one request. */
export interface ThrottledFlow {
  readonly bucket: string;
  readonly kind: FlowKind;
  /** Requests that started after waiting 100 ms or more. */
  readonly delayed: number;
  /** Requests that were rejected with 429. */
  readonly rejected: number;
  readonly longestWaitMs: number;
  /** When a request was last delayed or rejected. */
  readonly lastAt: string;
}

interface FlowInHour extends Omit<ThrottledFlow, 'lastAt'> {
  /** In ms since 1970. */
  readonly lastAtMs: number;
}

const PERIOD_MS = 360_000;
const PERIODS = 10;
/** For each period and kind. */
const BUCKETS_MAX = 32;
const SHOWN_MAX = 50;
const RECENT_MS = 60_000;

interface Tally {
  readonly bucket: string;
  readonly kind: FlowKind;
  delayed: number;
  rejected: number;
  longestWaitMs: number;
  /** By the monotonic clock. */
  lastMs: number;
  /** The Misra-Gries counter. The tally is dropped at 0. */
  weight: number;
}

interface Period {
  readonly number: number;
  readonly tallies: Readonly<Record<FlowKind, Map<string, Tally>>>;
}

/**
 * Keeps a Misra-Gries summary of the most frequent buckets for each period and kind, at a constant amortized cost.
 * 1. Counts are exact for up to {@link BUCKETS_MAX} buckets. With more, they may be too low, but never too high.
 * 2. A bucket with one in {@link BUCKETS_MAX} of the events, or more, is kept however many others there are.
 */
export class ThrottledFlows {
  private readonly symptom = new RecentSymptom(1);
  /** The newest first. */
  private periods: readonly Period[] = [];

  constructor(private readonly clock: Pick<Clock, 'monotonicMs' | 'wallMs'>) {}

  note(bucket: string, kind: FlowKind, event: 'delayed' | 'rejected', waitedMs: number): void {
    const nowMs = this.clock.monotonicMs();
    this.symptom.note(1, nowMs);
    const tallies = this.periodAt(nowMs).tallies[kind];
    const tally = tallies.get(bucket) ?? tryAdd(tallies, bucket, kind);
    if (tally === undefined) return;
    tally[event]++;
    tally.weight++;
    tally.longestWaitMs = Math.max(tally.longestWaitMs, waitedMs);
    tally.lastMs = nowMs;
  }

  /** Whether requests were throttled in the last minute, other than in a single burst. */
  get isOngoing(): boolean {
    return this.symptom.worst(this.clock.monotonicMs()) > 0;
  }

  /** Returns up to 50 flows, the most throttled first. Flows of the last minute precede all others. */
  lastHour(): readonly FlowInHour[] {
    const nowMs = this.clock.monotonicMs();
    const offsetMs = this.clock.wallMs() - nowMs;
    this.periodAt(nowMs);
    const recency = ({ lastMs }: Tally): number => (nowMs - lastMs < RECENT_MS ? 1 : 0);
    const events = ({ delayed, rejected }: Tally): number => delayed + rejected;
    return totalsOf(this.periods)
      .sort((a, b) => recency(b) - recency(a) || events(b) - events(a))
      .slice(0, SHOWN_MAX)
      .map(({ bucket, kind, delayed, rejected, longestWaitMs, lastMs }) => ({
        bucket,
        kind,
        delayed,
        rejected,
        longestWaitMs: Math.round(longestWaitMs),
        lastAtMs: offsetMs + lastMs,
      }));
  }

  private periodAt(nowMs: number): Period {
    const number = Math.floor(nowMs / PERIOD_MS);
    const [current] = this.periods;
    if (current?.number === number) return current;
    const begun: Period = {
      number,
      tallies: {
        keys: new Map(),
        'large-values': new Map(),
        listings: new Map(),
        batches: new Map(),
        snapshots: new Map(),
      },
    };
    this.periods = [begun, ...this.periods.filter((period) => period.number > number - PERIODS)];
    return begun;
  }
}

/** Adds an empty tally if there is room. Otherwise decrements all weights, which makes room for later events. */
function tryAdd(tallies: Map<string, Tally>, bucket: string, kind: FlowKind): Tally | undefined {
  if (tallies.size >= BUCKETS_MAX) {
    for (const tally of tallies.values()) if (--tally.weight === 0) tallies.delete(tally.bucket);
    return undefined;
  }
  const tally = { bucket, kind, delayed: 0, rejected: 0, longestWaitMs: 0, lastMs: 0, weight: 0 };
  tallies.set(bucket, tally);
  return tally;
}

function totalsOf(newestFirst: readonly Period[]): Tally[] {
  const totals = new Map<string, Tally>();
  const tables = newestFirst.flatMap(({ tallies }) => Object.values(tallies));
  for (const tally of tables.flatMap((table) => [...table.values()])) {
    const flow = `${tally.kind} ${tally.bucket}`;
    const total = totals.get(flow) ?? { ...tally, delayed: 0, rejected: 0 };
    total.delayed += tally.delayed;
    total.rejected += tally.rejected;
    total.longestWaitMs = Math.max(total.longestWaitMs, tally.longestWaitMs);
    totals.set(flow, total);
  }
  return [...totals.values()];
}
