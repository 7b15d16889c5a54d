import { hasPartitionKeys } from '../../core/bucket-name.ts';
import type { Clock, Random } from '../../platform/contracts/ports.ts';
import { addCounts, type Counts, FrequentItems, noCounts, requestsIn, totalsOf } from './frequent-items.ts';

export const TABLES = ['buckets', 'keys', 'prefixes', 'clients'] as const;
export type Table = (typeof TABLES)[number];

export interface CountedRequest {
  /** A token's name, or an address. */
  readonly client: string;
  /** Undefined where the request has none that is valid. */
  readonly bucket: string | undefined;
  readonly key?: string | undefined;
  /** That of a listing or a feed. */
  readonly prefix?: string | undefined;
  readonly isWrite: boolean;
  readonly bytes: number;
  readonly isError: boolean;
}

/** One node's last minute. Keys and prefixes are named `BUCKET/KEY`. */
export interface NodeLoad extends Readonly<Record<Table, readonly (readonly [string, Counts])[]>> {
  readonly seconds: number;
  readonly total: Counts;
}

type Period = Readonly<Record<Table, FrequentItems>> & { readonly number: number; readonly total: Counts };

const PERIOD_MS = 10_000;
const PERIODS = 6;
/**
 * After `n` requests of a period, one in `n / SAMPLE_SIZE` is counted. For 2 % of them, that gives a standard deviation
 * of at most 7 % in one period of one node, and less in a sum of several.
 */
const SAMPLE_SIZE = 6000;
/** A node reports this many rows, and all others with this share: those may add up to much in the cluster. */
const REPORTED = { rows: 50, share: 0.001 };

/** Who has caused this node's requests in the last minute, in fixed memory. */
export class LoadSummary {
  private readonly startedMs: number;
  /** The newest first. */
  private periods: readonly Period[] = [];
  private endMs = Number.NEGATIVE_INFINITY;
  private requests = 0;
  /** The requests that the next counted one stands for, and how many of them are yet to come. */
  private weight = 1;
  private left = 1;

  constructor(
    private readonly clock: Pick<Clock, 'monotonicMs'>,
    private readonly random: Pick<Random, 'next'>,
  ) {
    this.startedMs = clock.monotonicMs();
  }

  /** Call it once for each request. Returns the weight with which to {@link count} it; mostly 0 under load. */
  draw(nowMs: number): number {
    if (nowMs >= this.endMs) this.beginPeriod(nowMs);
    if (--this.left > 0) return 0;
    const { weight } = this;
    this.requests += weight;
    // A fixed stride would miss, or favour, a key that recurs with that stride.
    const mean = Math.ceil(this.requests / SAMPLE_SIZE);
    this.weight = mean <= 1 ? 1 : Math.round(mean * (0.5 + this.random.next()));
    this.left = this.weight;
    return weight;
  }

  count({ client, bucket, key, prefix, isWrite, bytes, isError }: CountedRequest, weight: number): void {
    const [period] = this.periods;
    if (period === undefined) return;
    const [reads, writes] = isWrite ? [0, weight] : [weight, 0];
    const counts = { reads, writes, bytes: bytes * weight, errors: isError ? weight : 0 };
    addCounts(period.total, counts);
    period.clients.add(client, counts);
    if (bucket === undefined) return;
    period.buckets.add(bucket, counts);
    if (key !== undefined) period.keys.add(`${bucket}/${key}`, counts);
    const shown = prefixOf(bucket, key ?? prefix ?? '');
    if (shown !== '') period.prefixes.add(`${bucket}/${shown}`, counts);
  }

  /** With `bucket`, only its keys and prefixes. Otherwise the keys of all buckets, and no prefixes. */
  lastMinute(bucket: string | undefined): NodeLoad {
    const nowMs = this.clock.monotonicMs();
    const first = Math.floor(nowMs / PERIOD_MS) - PERIODS + 1;
    const periods = this.periods.filter(({ number }) => number >= first);
    const total = noCounts();
    for (const period of periods) addCounts(total, period.total);
    const rowsOf = (table: Table, start = '') =>
      totalsOf(periods.flatMap((period) => [...period[table].items].filter(([name]) => name.startsWith(start)))).filter(
        ([, counts], rank) => rank < REPORTED.rows || requestsIn(counts) >= REPORTED.share * requestsIn(total),
      );
    return {
      seconds: (nowMs - Math.max(this.startedMs, first * PERIOD_MS)) / 1000,
      total,
      buckets: rowsOf('buckets'),
      keys: rowsOf('keys', bucket === undefined ? '' : `${bucket}/`),
      prefixes: bucket === undefined ? [] : rowsOf('prefixes', `${bucket}/`),
      clients: rowsOf('clients'),
    };
  }

  private beginPeriod(nowMs: number): void {
    const number = Math.floor(nowMs / PERIOD_MS);
    const tables = Object.fromEntries(TABLES.map((table) => [table, new FrequentItems()]));
    const period = { ...(tables as Record<Table, FrequentItems>), number, total: noCounts() };
    this.periods = [period, ...this.periods.filter((one) => one.number > number - PERIODS)];
    [this.endMs, this.requests, this.weight, this.left] = [(number + 1) * PERIOD_MS, 0, 1, 1];
  }
}

/** With its separator, so that it can be listed. Empty if there is none. */
function prefixOf(bucket: string, key: string): string {
  if (hasPartitionKeys(bucket)) return key.slice(0, key.indexOf('/') + 1) || key;
  return key.slice(0, key.search(/[/:]/) + 1);
}
