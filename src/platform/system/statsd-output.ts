import { createSocket, type Socket } from 'node:dgram';
import { lookup } from 'node:dns/promises';
import type { Registry } from 'prom-client';
import { memoized } from '../../core/memoized.ts';
import type { Logger, PeerAddress } from '../contracts/ports.ts';

const EVERY_MS = 10_000;
/** Fits into one Ethernet packet with the headers of IPv6 and of most tunnels. */
const DATAGRAM_BYTES_MAX = 1432;

export interface StatsdOptions {
  readonly to: PeerAddress;
  readonly node: string;
  readonly metrics: Registry;
  readonly logger: Logger;
  readonly everyMs?: number;
}

/**
 * Pushes the metrics to a StatsD receiver periodically. If the receiver is unreachable, this is logged once.
 *
 * All datagrams come from the same port for as long as the node runs: receivers such as the OpenTelemetry Collector
 * treat each port as a separate sender, and keep only the last of several senders' counters.
 */
export class StatsdOutput {
  private readonly lines: StatsdLines;
  private readonly timer: NodeJS.Timeout;
  private sending: Promise<void> | undefined;
  private hasFailed = false;
  private opened: { readonly family: number; readonly socket: Socket } | undefined;

  constructor(private readonly options: StatsdOptions) {
    this.lines = new StatsdLines(options.node);
    this.timer = setInterval(() => this.sendNext(), options.everyMs ?? EVERY_MS);
  }

  /** Resolves once nothing more is sent, which may take as long as the DNS lookup of the receiver. */
  async stop(): Promise<void> {
    clearInterval(this.timer);
    await this.sending;
    this.opened?.socket.close();
  }

  /** Skips a transmission while the previous one is still in progress, as during a slow DNS lookup. */
  private sendNext(): void {
    this.sending ??= this.send().finally(() => {
      this.sending = undefined;
    });
  }

  /** Never rejects. The host name is resolved each time, since the receiver may move. */
  private async send(): Promise<void> {
    const { to, metrics, logger } = this.options;
    try {
      const { address, family } = await lookup(to.host);
      const socket = await this.socketFor(family);
      const lines = this.lines.next(await metrics.getMetricsAsJSON());
      const datagrams = datagramsOf(lines, DATAGRAM_BYTES_MAX);
      await Promise.all(datagrams.map((datagram) => sendOne(socket, datagram, { ...to, host: address })));
      this.hasFailed = false;
    } catch (error) {
      if (!this.hasFailed) logger.warn({ err: error, ...to }, 'no metrics can be sent to the StatsD receiver');
      this.hasFailed = true;
    }
  }

  /** Reuses the socket, unless the receiver has moved from IPv4 to IPv6 or back. */
  private async socketFor(family: number): Promise<Socket> {
    if (this.opened?.family === family) return this.opened.socket;
    this.opened?.socket.close();
    this.opened = undefined;
    const socket = await openSocket(family === 6 ? 'udp6' : 'udp4');
    this.opened = { family, socket };
    return socket;
  }
}

function openSocket(type: 'udp4' | 'udp6'): Promise<Socket> {
  return new Promise((resolve, reject) => {
    const socket = createSocket(type);
    // The listener stays, because an error without one would end the process. `send` reports later failures itself.
    socket.on('error', reject);
    socket.bind(() => resolve(socket.unref()));
  });
}

function sendOne(socket: Socket, datagram: string, { host, port }: PeerAddress): Promise<void> {
  return new Promise((resolve, reject) => {
    socket.send(datagram, port, host, (error) => (error === null ? resolve() : reject(error)));
  });
}

/**
 * Formats metrics as StatsD lines, with labels as DogStatsD tags:
 * `quorate_http_requests_total:12|c|#node:n1,method:GET,status:200`. Plain StatsD has no labels, but most receivers
 * understand this format.
 *
 * 1. Names are those of `/metrics`. Every line is tagged with the node, because gauges of several nodes would overwrite
 *    each other.
 * 2. A counter is sent as its increase since the last time, if there is any; the first time, as its total. The numbers
 *    are integers, since many receivers accept nothing else: the fraction of a counter of seconds is carried over.
 * 3. A gauge is sent as it is, except NaN and infinity. A sign means a relative change, so a negative gauge is sent as
 *    0 and then its value. The two lines are one entry, so that they arrive in one datagram.
 * 4. A histogram becomes a counter `_count`, and the gauges `_mean`, `_p50` and `_p99` of the observations since the
 *    last time, 0 if there were none.
 * 5. A gauge whose labels have disappeared is sent once more, as 0: receivers keep the last value.
 */
export class StatsdLines {
  private readonly before = new Map<string, number>();
  /** For each gauge, the tags of its series the last time. */
  private readonly gaugeTags = new Map<string, readonly string[]>();

  constructor(private readonly node: string) {}

  next(metrics: readonly Metric[]): readonly string[] {
    return metrics.flatMap((metric) => {
      if (metric.type === 'histogram') return this.histogram(metric);
      if (metric.type !== 'counter') return this.gauges(metric);
      return metric.values.flatMap(({ labels, value }) => this.counter(metric.name, this.tags(labels), value));
    });
  }

  private gauges({ name, values }: Metric): readonly string[] {
    const series = new Map(values.map(({ labels, value }) => [this.tags(labels), value]));
    const gone = this.gaugeTags.get(name)?.filter((tags) => !series.has(tags)) ?? [];
    this.gaugeTags.set(name, [...series.keys()]);
    for (const tags of gone) series.set(tags, 0);
    return [...series].flatMap(([tags, value]) => this.gauge(name, tags, value));
  }

  private counter(name: string, tags: string, total: number): readonly string[] {
    const added = this.added(`${name}${tags}`, Math.floor(total));
    return added > 0 ? [`${clean(name)}:${added}|c${tags}`] : [];
  }

  private gauge(name: string, tags: string, value: number): readonly string[] {
    if (!Number.isFinite(value)) return [];
    const line = (number: number): string => `${clean(name)}:${rounded(number)}|g${tags}`;
    return [rounded(value) < 0 ? `${line(0)}\n${line(value)}` : line(value)];
  }

  private histogram({ name, values }: Metric): readonly string[] {
    const series = new Map<string, Added>();
    for (const { metricName = '', labels, value } of values) {
      const { le, ...others } = labels;
      const tags = this.tags(others);
      const added = memoized(series, tags, (): Added => ({ buckets: [], sum: 0, total: 0 }));
      const now = this.added(`${metricName}${tags} ${le}`, value);
      if (le !== undefined)
        added.buckets.push({ le: le === '+Inf' ? Number.POSITIVE_INFINITY : Number(le), count: now });
      else if (metricName.endsWith('_sum')) added.sum = now;
      else added.total = value;
    }
    return [...series].flatMap(([tags, { buckets, sum, total }]) => {
      const count = buckets.at(-1)?.count ?? 0;
      if (total === 0) return [];
      return [
        ...(count === 0 ? [] : [`${clean(name)}_count:${count}|c${tags}`]),
        ...this.gauge(`${name}_mean`, tags, count === 0 ? 0 : sum / count),
        ...this.gauge(`${name}_p50`, tags, quantile(0.5, buckets)),
        ...this.gauge(`${name}_p99`, tags, quantile(0.99, buckets)),
      ];
    });
  }

  private added(series: string, total: number): number {
    const added = total - (this.before.get(series) ?? 0);
    this.before.set(series, total);
    return added;
  }

  private tags(labels: Labels): string {
    const tags = Object.entries({ node: this.node, ...labels }).map(
      ([key, value]) => `${clean(key)}:${clean(String(value))}`,
    );
    return `|#${tags.join(',')}`;
  }
}

type Labels = Readonly<Partial<Record<string, string | number>>>;

export interface Metric {
  readonly name: string;
  readonly type: unknown;
  readonly values: readonly { readonly metricName?: string; readonly labels: Labels; readonly value: number }[];
}

interface Added {
  /** Cumulative buckets, in ascending order. */
  readonly buckets: { readonly le: number; readonly count: number }[];
  sum: number;
  total: number;
}

/** Interpolates linearly, as Prometheus does. For the last, unbounded bucket, returns its lower bound. */
function quantile(share: number, buckets: Added['buckets']): number {
  const rank = share * (buckets.at(-1)?.count ?? 0);
  let lower = { le: 0, count: 0 };
  for (const bucket of buckets) {
    if (bucket.count >= rank && bucket.count > lower.count) {
      const part = (rank - lower.count) / (bucket.count - lower.count);
      return Number.isFinite(bucket.le) ? lower.le + part * (bucket.le - lower.le) : lower.le;
    }
    lower = bucket;
  }
  return 0;
}

function clean(text: string): string {
  return text.replace(/[^\w./-]/g, '_');
}

/** Rounds to six decimal places, so that no exponent is printed, which some receivers cannot parse. */
function rounded(value: number): number {
  return Math.round(value * 1e6) / 1e6;
}

/** Packs lines into datagrams of at most `bytesMax`. Longer lines are dropped. The lines are ASCII. */
export function datagramsOf(lines: readonly string[], bytesMax: number): readonly string[] {
  const datagrams: string[] = [];
  for (const line of lines) {
    const last = datagrams.at(-1);
    if (last !== undefined && last.length + 1 + line.length <= bytesMax)
      datagrams[datagrams.length - 1] = `${last}\n${line}`;
    else if (line.length <= bytesMax) datagrams.push(line);
  }
  return datagrams;
}
