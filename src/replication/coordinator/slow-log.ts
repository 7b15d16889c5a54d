import type { ErrorCode } from '../../platform/contracts/errors.ts';
import type { Clock, Logger } from '../../platform/contracts/ports.ts';
import type { GetRequest, ListKeysRequest, WriteRequest } from './api.ts';
import type { ReadExplanation, WriteExplanation } from './explanation.ts';

type Explanation = ReadExplanation | WriteExplanation | undefined;

export interface SlowRequest {
  /** When it ended, in ms since 1970. */
  readonly atMs: number;
  readonly kind: 'read' | 'write';
  readonly bucket: string;
  readonly key: string;
  readonly tookMs: number;
  /** Undefined if it succeeded. */
  readonly code: ErrorCode | undefined;
  /** Undefined in linearizable buckets. */
  readonly explain: Explanation;
}

/** Logs slow requests with their explanations, and keeps the slowest of the last hour, however fast. */
export class SlowLog {
  readonly bulk: SlowBulkRequests;
  private readonly slowest = new SlowestRequests();

  constructor(
    /** Requests that take longer are logged; 0 disables the log. */
    private readonly slowMs: number,
    private readonly logger: Logger,
    private readonly clock: Pick<Clock, 'monotonicMs' | 'wallMs'>,
  ) {
    this.bulk = new SlowBulkRequests(clock, (line, tookMs) => {
      if (this.isLogged(tookMs)) logger.warn({ ...line, tookMs: Math.round(tookMs) }, 'slow transaction');
    });
  }

  /** Whether to call {@link write} for a request that ends now. */
  isSlow(tookMs: number, nowMs: number): boolean {
    return this.isLogged(tookMs) || this.slowest.qualifies(tookMs, nowMs);
  }

  /** Returns up to 50 requests, slowest first. */
  slowestRequests(): readonly SlowRequest[] {
    return this.slowest.all(this.clock.monotonicMs());
  }

  /** `explain` is called lazily: under overload all requests may be slow, and the logger drops most lines. */
  write(
    request: GetRequest | WriteRequest,
    tookMs: number,
    code: ErrorCode | undefined,
    explain: () => Explanation,
  ): void {
    const { bucket, key, traceparent } = request;
    if (this.slowest.qualifies(tookMs, this.clock.monotonicMs())) {
      const kind = 'change' in request ? 'write' : 'read';
      this.slowest.add({ atMs: this.clock.wallMs(), kind, bucket, key, tookMs, code, explain: explain() });
    }
    if (!this.isLogged(tookMs)) return;
    const line = {
      bucket,
      key,
      tookMs: Math.round(tookMs),
      code,
      traceparent,
      get explain() {
        return explain();
      },
    };
    this.logger.warn(line, 'slow request');
  }

  private isLogged(tookMs: number): boolean {
    return this.slowMs > 0 && tookMs > this.slowMs;
  }
}

/** `incomplete`: a page for which too few owners replied. */
type BulkCode = ErrorCode | 'incomplete';

interface SlowBulkRequest extends Pick<SlowRequest, 'atMs' | 'bucket' | 'tookMs'> {
  readonly kind: 'listing' | 'batch' | 'transaction';
  readonly prefix?: string | undefined;
  readonly items: number;
  /** Undefined if it succeeded. */
  readonly code: BulkCode | undefined;
}

/** `bucket` and `key` are those of its first item. */
interface EndedTransaction extends Pick<SlowRequest, 'bucket' | 'key' | 'code'>, Pick<GetRequest, 'traceparent'> {
  readonly items: number;
}

/**
 * The slowest pages of listings, batches and transactions. They are ranked apart from requests for single keys, which
 * they would displace. Listings and batches are not logged, because they may take long on a healthy node.
 */
export class SlowBulkRequests {
  private readonly slowest = new SlowestRequests<SlowBulkRequest>();

  constructor(
    private readonly clock: Pick<Clock, 'monotonicMs' | 'wallMs'>,
    private readonly logIfSlow?: (line: EndedTransaction, tookMs: number) => void,
  ) {}

  /** Records a page that ends now. `startedMs`: by the monotonic clock. */
  noteListing({ bucket, prefix }: ListKeysRequest, items: number, startedMs: number, code?: BulkCode): void {
    this.note({ kind: 'listing', bucket, prefix, items, code }, startedMs);
  }

  /** Records a batch that ends now. `startedMs`: by the monotonic clock. `code`: of its first failed item. */
  noteBatch(bucket: string, items: number, startedMs: number, code?: ErrorCode): void {
    this.note({ kind: 'batch', bucket, items, code }, startedMs);
  }

  /** Records a transaction that ends now. `startedMs`: by the monotonic clock. */
  noteTransaction(ended: EndedTransaction, startedMs: number): void {
    const { bucket, items, code } = ended;
    this.note({ kind: 'transaction', bucket, items, code }, startedMs);
    this.logIfSlow?.(ended, this.clock.monotonicMs() - startedMs);
  }

  /** Returns up to 50 requests, slowest first. */
  lastHour(): readonly SlowBulkRequest[] {
    return this.slowest.all(this.clock.monotonicMs());
  }

  private note(request: Omit<SlowBulkRequest, 'atMs' | 'tookMs'>, startedMs: number): void {
    const nowMs = this.clock.monotonicMs();
    const tookMs = nowMs - startedMs;
    if (this.slowest.qualifies(tookMs, nowMs)) this.slowest.add({ ...request, atMs: this.clock.wallMs(), tookMs });
  }
}

type Timed = Pick<SlowRequest, 'tookMs'>;

const PERIOD_MS = 360_000;
const PERIODS = 10;
const KEPT = 5;

/**
 * The slowest requests of each of the last ten periods, so that a bad minute does not hide what came after it. Few
 * requests enter the top five of their period, so hardly any pays for its explanation.
 */
export class SlowestRequests<Request extends Timed = SlowRequest> {
  /** The current period first. */
  private periods: readonly Request[][] = [[]];
  private period = 0;
  private endMs = 0;
  private thresholdMs = 0;

  qualifies(tookMs: number, nowMs: number): boolean {
    if (nowMs >= this.endMs) this.begin(nowMs);
    return tookMs > this.thresholdMs;
  }

  add(request: Request): void {
    const [current = []] = this.periods;
    current.push(request);
    current.sort(slowestFirst);
    if (current.length > KEPT) current.pop();
    if (current.length === KEPT) this.thresholdMs = current.at(-1)?.tookMs ?? 0;
  }

  all(nowMs: number): readonly Request[] {
    if (nowMs >= this.endMs) this.begin(nowMs);
    return this.periods.flat().sort(slowestFirst);
  }

  private begin(nowMs: number): void {
    const period = Math.floor(nowMs / PERIOD_MS);
    const begun = Array.from({ length: Math.min(period - this.period, PERIODS) }, () => []);
    this.periods = [...begun, ...this.periods].slice(0, PERIODS);
    this.period = period;
    this.endMs = (period + 1) * PERIOD_MS;
    this.thresholdMs = 0;
  }
}

const slowestFirst = (a: Timed, b: Timed): number => b.tookMs - a.tookMs;
