/** A time series of client requests: their number, failures and latency for each ten seconds of the last hour. */

import type { NodeId } from '../core/ids.ts';
import type { Clock } from '../platform/contracts/ports.ts';
import type { ReadExplanation, WriteExplanation } from '../replication/coordinator/explanation.ts';
import { RecentSymptom } from './health/recent-symptom.ts';
import { type ThrottledFlow, ThrottledFlows } from './throttled-flows.ts';

const STEP_MS = 10_000;
const STEPS_MAX = 360;

/** Each operation of a batch counts as one request, a rejected batch as one write unless it is shared. A listing is one read. */
export type RequestKind = 'reads' | 'writes';

/** `missed`: the node was overloaded, or missed the deadline. `failed`: another error of the store. */
export type RequestOutcome = 'served' | 'failed' | 'missed';

/** One number for each step, the oldest first, at most 360. Only complete steps are included. */
export interface RequestSteps {
  readonly count: readonly number[];
  /** Responses with status 429 or 5xx. */
  readonly errors: readonly number[];
  /** With an error of up to 13 %. Null in steps without a request. */
  readonly p50Ms: readonly (number | null)[];
  readonly p99Ms: readonly (number | null)[];
}

export interface RequestsInHour extends Readonly<Record<RequestKind, RequestSteps>> {
  readonly stepS: number;
  /** When the first step began, in ms since 1970. */
  readonly fromMs: number;
}

/** The response for operators. */
export interface RequestsView extends Omit<RequestsInHour, 'fromMs'> {
  readonly node: NodeId;
  /** When the first step began. */
  readonly from: string;
  /** The five slowest requests for single keys of every six minutes, the slowest first. */
  readonly slow: readonly {
    readonly at: string;
    readonly kind: 'read' | 'write';
    readonly bucket: string;
    readonly key: string;
    /** The duration without the client's upload. */
    readonly ms: number;
    /** `ok`, or an error code. */
    readonly outcome: string;
    /** Absent in linearizable buckets. */
    readonly explain?: ReadExplanation | WriteExplanation;
  }[];
  /** As `slow`, for pages of listings, batches and transactions. */
  readonly slowBulk: readonly {
    readonly at: string;
    readonly kind: 'listing' | 'batch' | 'transaction';
    /** Of a transaction, that of its first item. */
    readonly bucket: string;
    /** The prefix of a listing, if it has one. */
    readonly prefix?: string;
    /** The number of keys in the page, or of items. */
    readonly items: number;
    /** The duration without the client's upload and download. */
    readonly ms: number;
    /** `ok`, `incomplete` for a partial page, or an error code: for a batch, that of its first failed item. */
    readonly outcome: string;
  }[];
  /** At most 50, the most throttled first. Entries with a request in the last minute precede all others. */
  readonly throttled: readonly ThrottledFlow[];
}

/** Only the current step has a histogram. The next request or reader after its end reduces it to quantiles. */
export class RequestHistory {
  readonly throttled: ThrottledFlows;
  private readonly reads = new KindHistory();
  private readonly writes = new KindHistory();
  private readonly missed = new RecentSymptom(1);
  private readonly first: number;
  private step: number;
  private endMs: number;

  constructor(private readonly clock: Pick<Clock, 'monotonicMs' | 'wallMs'>) {
    this.throttled = new ThrottledFlows(clock);
    this.first = Math.floor(clock.monotonicMs() / STEP_MS);
    this.step = this.first;
    this.endMs = (this.step + 1) * STEP_MS;
  }

  count(kind: RequestKind, outcome: RequestOutcome, tookMs: number, nowMs: number): void {
    if (nowMs >= this.endMs) this.endSteps(nowMs);
    this[kind].add(outcome !== 'served', tookMs);
    this.missed.note(outcome === 'missed' ? 1 : 0, nowMs);
  }

  /** Whether many requests in the last minute were missed. */
  get areMissed(): boolean {
    return this.missed.worst(this.clock.monotonicMs()) > 0;
  }

  lastHour(): RequestsInHour {
    const nowMs = this.clock.monotonicMs();
    if (nowMs >= this.endMs) this.endSteps(nowMs);
    const from = Math.max(this.first, this.step - STEPS_MAX);
    return {
      stepS: STEP_MS / 1000,
      fromMs: this.clock.wallMs() - (nowMs - from * STEP_MS),
      reads: this.reads.steps(from, this.step),
      writes: this.writes.steps(from, this.step),
    };
  }

  perSecond(): number {
    const nowMs = this.clock.monotonicMs();
    if (nowMs >= this.endMs) this.endSteps(nowMs);
    const last = this.step - 1;
    return last < this.first ? 0 : ((this.reads.countIn(last) + this.writes.countIn(last)) * 1000) / STEP_MS;
  }

  private endSteps(nowMs: number): void {
    const current = Math.floor(nowMs / STEP_MS);
    this.reads.end(this.step);
    this.writes.end(this.step);
    // Steps without a request. Those older than an hour are skipped.
    for (let step = Math.max(this.step + 1, current - STEPS_MAX); step < current; step++) {
      this.reads.end(step);
      this.writes.end(step);
    }
    this.step = current;
    this.endMs = (current + 1) * STEP_MS;
  }
}

/** A log-linear histogram like HdrHistogram: four buckets per power of two in µs, so at most 12 % of error. */
const BUCKETS = 4 * 32;

class KindHistory {
  private readonly buckets = new Uint32Array(BUCKETS);
  private total = 0;
  private failed = 0;
  private readonly counts = new Uint32Array(STEPS_MAX);
  private readonly errors = new Uint32Array(STEPS_MAX);
  private readonly p50Ms = new Float32Array(STEPS_MAX);
  private readonly p99Ms = new Float32Array(STEPS_MAX);

  add(isError: boolean, tookMs: number): void {
    this.total++;
    if (isError) this.failed++;
    const bucket = bucketOf(tookMs * 1000);
    this.buckets[bucket] = (this.buckets[bucket] ?? 0) + 1;
  }

  end(step: number): void {
    const index = step % STEPS_MAX;
    this.counts[index] = this.total;
    this.errors[index] = this.failed;
    this.p50Ms[index] = this.quantileMs(0.5);
    this.p99Ms[index] = this.quantileMs(0.99);
    if (this.total === 0) return;
    this.total = 0;
    this.failed = 0;
    this.buckets.fill(0);
  }

  countIn(step: number): number {
    return this.counts[step % STEPS_MAX] ?? 0;
  }

  steps(from: number, to: number): RequestSteps {
    const indexes = Array.from({ length: to - from }, (_, i) => (from + i) % STEPS_MAX);
    const all = (values: Uint32Array): readonly number[] => indexes.map((index) => values[index] ?? 0);
    const times = (values: Float32Array): readonly (number | null)[] =>
      indexes.map((index) => (this.counts[index] === 0 ? null : rounded(values[index] ?? 0)));
    return { count: all(this.counts), errors: all(this.errors), p50Ms: times(this.p50Ms), p99Ms: times(this.p99Ms) };
  }

  /** Returns the middle of the bucket that contains the quantile. */
  private quantileMs(quantile: number): number {
    let left = Math.ceil(this.total * quantile);
    let bucket = 0;
    while (bucket < BUCKETS - 1 && left > (this.buckets[bucket] ?? 0)) left -= this.buckets[bucket++] ?? 0;
    return (boundOf(bucket) + boundOf(bucket + 1)) / 2000;
  }
}

/** Values below 4 have a bucket each. From there on, each power of two has four. */
function bucketOf(us: number): number {
  const whole = Math.min(us, 2 ** 31 - 1) | 0;
  if (whole < 4) return Math.max(0, whole);
  const power = 31 - Math.clz32(whole);
  return 4 * (power - 1) + ((whole >> (power - 2)) & 3);
}

function boundOf(bucket: number): number {
  if (bucket < 4) return bucket;
  const power = (bucket >> 2) + 1;
  return (4 + (bucket & 3)) * 2 ** (power - 2);
}

const rounded = (ms: number): number => Number(ms.toPrecision(3));
