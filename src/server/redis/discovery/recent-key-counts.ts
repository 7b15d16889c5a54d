import { StoreError } from '../../../platform/contracts/errors.ts';
import { sleep } from '../../../platform/contracts/ports.ts';
import type { Service } from '../../serving/service.ts';
import type { Session } from '../connection/session.ts';

/** A bucket is counted at most this often, however many clients connect. */
const EVERY_MS = 1000;
const WAIT_MS = 100;
const AGE_MS_MAX = 60_000;

interface BucketCount {
  /** Undefined until a count has covered all partitions. */
  latest?: { readonly keys: number; readonly atMs: number };
  startedMs: number;
  isCounting: boolean;
  /** The previous count took longer than {@link WAIT_MS}, so nobody waits for the next. */
  isSlow: boolean;
  waited?: Promise<void>;
}

/**
 * The key counts of a plain `INFO`, which libraries send on each connect. Unlike `DBSIZE`, they never list keys, and
 * never wait long for another node.
 */
export class RecentKeyCounts {
  private readonly counts = new Map<string, BucketCount>();

  constructor(private readonly service: Service) {}

  /** Keys by database, of those that the client may read. Undefined if a count is not known. It never rejects. */
  async of(session: Session): Promise<ReadonlyMap<number, number> | undefined> {
    const readable = [...session.allBuckets.entries()].filter(([, bucket]) => this.isShown(bucket, session));
    const counts = await Promise.all(readable.map(([, bucket]) => this.keysIn(bucket)));
    if (counts.includes(undefined)) return undefined;
    return new Map(readable.flatMap(([database], i) => (counts[i] ? [[database, counts[i]]] : [])));
  }

  private isShown(bucket: string, session: Session): boolean {
    const { api, guard } = this.service;
    try {
      if (api.consistency(bucket) !== 'linearizable') return false;
      guard?.check(session, () => ({ kind: 'read', bucket, prefix: '' }));
      return true;
    } catch (error) {
      this.logUnexpected(error);
      return false;
    }
  }

  private async keysIn(bucket: string): Promise<number | undefined> {
    const { clock } = this.service.options;
    const count = this.counts.get(bucket) ?? this.add(bucket);
    if (!count.isCounting && clock.monotonicMs() - count.startedMs >= EVERY_MS) {
      const counted = this.refresh(bucket, count);
      if (!count.isSlow) count.waited = Promise.race([counted, sleep(clock, WAIT_MS)]);
    }
    await count.waited;
    const { latest } = count;
    return latest !== undefined && clock.monotonicMs() - latest.atMs <= AGE_MS_MAX ? latest.keys : undefined;
  }

  /** Also forgets the buckets that nobody has asked for lately. */
  private add(bucket: string): BucketCount {
    const nowMs = this.service.options.clock.monotonicMs();
    for (const [name, { startedMs }] of this.counts) if (nowMs - startedMs > AGE_MS_MAX) this.counts.delete(name);
    const count = { startedMs: Number.NEGATIVE_INFINITY, isCounting: false, isSlow: false };
    this.counts.set(bucket, count);
    return count;
  }

  private async refresh(bucket: string, count: BucketCount): Promise<void> {
    const { api, clock, limits } = this.service.options;
    count.startedMs = clock.monotonicMs();
    count.isCounting = true;
    try {
      const { keys, missingPartitions } = await api.keys.usageOf(bucket, limits.requestTimeoutMs);
      if (missingPartitions === 0) count.latest = { keys, atMs: count.startedMs };
    } catch (error) {
      this.logUnexpected(error);
    }
    count.isCounting = false;
    count.isSlow = clock.monotonicMs() - count.startedMs > WAIT_MS;
  }

  /** A {@link StoreError} is expected: the node is not ready, or the client lacks the right. */
  private logUnexpected(error: unknown): void {
    if (!(error instanceof StoreError)) this.service.options.logger.error({ err: error }, 'INFO could not count keys');
  }
}
