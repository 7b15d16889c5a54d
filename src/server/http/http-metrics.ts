import { Histogram, type Registry } from 'prom-client';
import { ERROR_CODES, type ErrorCode } from '../../platform/contracts/errors.ts';
import { liveCounter, liveGauge } from '../../platform/system/live-metrics.ts';
import { type Area, isDataArea } from './request/request-target.ts';

/** Upper bounds of the latency buckets. One more bucket is unbounded. */
const BOUNDS_S = [0.0005, 0.001, 0.0025, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1, 2.5, 10];
const METHODS: readonly string[] = ['GET', 'HEAD', 'PUT', 'POST', 'DELETE', 'PATCH', 'other'];
/** All statuses are below this. 0 stands for a client that disconnected. */
const STATUSES = 600;

interface Latency {
  readonly buckets: Float64Array;
  sumS: number;
}

/** The server's current load, and counts of requests since the start. */
export interface HttpLoad {
  readonly inFlight: number;
  readonly limit: number;
  readonly bodyBytes: number;
  readonly withoutToken: number;
  readonly rejected: Readonly<Record<'requests' | 'late' | 'bodies', number>>;
}

export class HttpMetrics {
  rejectedConnections = 0;
  clientsCutOff = 0;
  readonly transactions = { applied: 0, read: 0, not_applied: 0, unknown: 0 };
  /** By method, then by status. */
  private readonly requests = new Float64Array(METHODS.length * STATUSES);
  private readonly errors = new Map<ErrorCode, number>();
  /** Every code begins at 0: Prometheus sees no increase in a series that appears with its first errors. */
  private readonly dataErrors = new Map<ErrorCode, number>(ERROR_CODES.map((code) => [code, 0]));
  private readonly latencies: readonly Latency[] = METHODS.map(() => ({
    buckets: new Float64Array(BOUNDS_S.length + 1),
    sumS: 0,
  }));

  constructor(registry: Registry, now: () => HttpLoad) {
    const gauge = (name: string, help: string, figure: Exclude<keyof HttpLoad, 'rejected'>): void =>
      liveGauge(registry, `quorate_http_${name}`, help, () => now()[figure]);
    const counters = (name: string, help: string, labels: string[], read: Parameters<typeof liveCounter>[4]): void =>
      liveCounter(registry, `quorate_http_${name}_total`, help, labels, read);
    const counter = (name: string, help: string, read: () => number) => counters(name, help, [], () => [[{}, read()]]);

    counters(
      'requests',
      'Requests by method and status of the response. Status 0: the client disconnected first.',
      ['method', 'status'],
      () => this.countsByStatus(),
    );
    counters('errors', 'Errors by code. A read that finds no value (404) is not one.', ['code'], () =>
      Array.from(this.errors, ([code, count]) => [{ code }, count]),
    );
    counters(
      'data_errors',
      'Errors of requests for data, by code. Probes and administration do not count.',
      ['code'],
      () => Array.from(this.dataErrors, ([code, count]) => [{ code }, count]),
    );
    counters(
      'transactions',
      'Admitted transactions by outcome: applied, read (only gets or checks), not_applied or unknown.',
      ['outcome'],
      () => Object.entries(this.transactions).map(([outcome, count]) => [{ outcome }, count]),
    );
    counter(
      'connections_refused',
      'Connections refused because the node had reached its limit.',
      () => this.rejectedConnections,
    );
    counter(
      'clients_cut_off',
      'Clients disconnected because limits.bodyBytes was full and they read no responses, or had pipelined too many requests.',
      () => this.clientsCutOff,
    );
    counters(
      'requests_refused',
      'Requests refused with 429, by reason: requests and bodies for the limits of these names, late for an overload.',
      ['reason'],
      () => Object.entries(now().rejected).map(([reason, count]) => [{ reason }, count]),
    );
    counter(
      'requests_without_token',
      'Requests served without a token, before `quorate close`.',
      () => now().withoutToken,
    );
    new RequestSeconds(registry, this.latencies);
    gauge('requests_in_flight', 'Requests being served.', 'inFlight');
    gauge(
      'requests_limit',
      'Most requests that are served concurrently: limits.requests, or fewer during an overload.',
      'limit',
    );
    gauge(
      'body_bytes',
      'Bytes in memory of request bodies, and of responses that clients have yet to read.',
      'bodyBytes',
    );
  }

  count(method: string, status: number, tookMs: number): void {
    const known = METHODS.indexOf(method);
    const index = known < 0 ? METHODS.length - 1 : known;
    const cell = index * STATUSES + status;
    this.requests[cell] = (this.requests[cell] ?? 0) + 1;
    const latency = this.latencies[index];
    if (latency === undefined) return;
    const tookS = tookMs / 1000;
    let bucket = 0;
    while (bucket < BOUNDS_S.length && tookS > (BOUNDS_S[bucket] ?? 0)) bucket++;
    latency.buckets[bucket] = (latency.buckets[bucket] ?? 0) + 1;
    latency.sumS += tookS;
  }

  countError(code: ErrorCode, area: Area): void {
    this.errors.set(code, (this.errors.get(code) ?? 0) + 1);
    if (isDataArea(area) || area === 'feed') this.dataErrors.set(code, (this.dataErrors.get(code) ?? 0) + 1);
  }

  private *countsByStatus(): Iterable<[{ method: string; status: number }, number]> {
    for (const [cell, count] of this.requests.entries()) {
      const method = METHODS[Math.floor(cell / STATUSES)] ?? 'other';
      if (count > 0) yield [{ method, status: cell % STATUSES }, count];
    }
  }
}

const SECONDS = {
  name: 'quorate_http_request_seconds',
  help: 'Histogram of the time from the head of a request to its response, by method.',
};

/** A prom-client histogram that exports our own counts: prom-client's would look up the labels for each request. */
class RequestSeconds extends Histogram {
  constructor(
    registry: Registry,
    private readonly latencies: readonly Latency[],
  ) {
    super({ ...SECONDS, registers: [registry] });
  }

  /** prom-client calls this for every export format. */
  async getForPromString(): Promise<object> {
    return { ...SECONDS, type: 'histogram', aggregator: 'sum', values: this.latencies.flatMap(valuesOf) };
  }
}

function valuesOf({ buckets, sumS }: Latency, index: number): readonly object[] {
  const value = (part: string, labels: object, number: number): object => ({
    metricName: `${SECONDS.name}_${part}`,
    labels: { method: METHODS[index], ...labels },
    sharedLabels: {},
    value: number,
  });
  let count = 0;
  const cumulative = Array.from(buckets, (requests, bucket) => {
    count += requests;
    return value('bucket', { le: String(BOUNDS_S[bucket] ?? '+Inf') }, count);
  });
  return [...cumulative, value('sum', {}, sumS), value('count', {}, count)];
}
