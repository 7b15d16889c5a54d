import type { NodeApi } from '../../../admin/api.ts';
import { StoreError } from '../../../platform/contracts/errors.ts';
import { type Clock, sleep } from '../../../platform/contracts/ports.ts';
import { wrongBucket } from '../protocol/errors.ts';

/** Poll interval while another node is opening a bucket. */
const POLL_MS = 30;
/** How long the rejection of an unsuitable bucket is cached. */
const REJECTED_MS = 5000;
/** Timeout for creating a bucket, which takes two changes of the cluster state and a request to each node. */
const CREATE_MS = 10_000;

/**
 * The buckets in which Redis clients keep their keys. Only linearizable buckets qualify: in any other, `SET NX` and
 * `INCR` could not keep their guarantees. A bucket that was never used becomes linearizable at the first write.
 */
export class Buckets {
  /** Buckets that have served a read since they became linearizable. */
  private readonly ready = new Set<string>();
  private readonly converting = new Map<string, Promise<void>>();
  /** Negative cache of unsuitable buckets, since clients keep retrying. */
  private readonly rejected = new Map<string, { readonly error: StoreError; readonly atMs: number }>();

  constructor(
    private readonly api: Pick<NodeApi, 'buckets' | 'consistency' | 'changeBucket' | 'keys' | 'whyNoCoordinator'>,
    private readonly clock: Clock,
  ) {}

  /** Errors: not-ready while the node starts, and for as long as it has not reached a majority since. */
  checkStarted(bucket: string): void {
    this.api.consistency(bucket);
    const reason = this.api.whyNoCoordinator();
    if (reason !== undefined) throw new StoreError('not-ready', reason);
  }

  isReady(bucket: string): boolean {
    if (!this.ready.has(bucket)) return false;
    if (this.api.consistency(bucket) === 'linearizable') return true;
    // It was deleted.
    this.ready.delete(bucket);
    return false;
  }

  /** Whether the bucket is linearizable, converting, or being deleted. No other has values for Redis clients. */
  isLinearizable(bucket: string): boolean {
    return this.api.consistency(bucket) !== 'eventual';
  }

  /** Whether a write has failed, without any effect, because its bucket was deleted after it had been found ready. */
  isDueToDeletion(bucket: string, error: unknown): boolean {
    return error instanceof StoreError && error.code === 'wrong-type' && !this.isLinearizable(bucket);
  }

  /**
   * Waits while the bucket is converting, which rejects all requests. Undefined if it is not. A read creates no bucket,
   * but completes an interrupted conversion: a client that reads before it writes would otherwise never get further.
   * Errors: as a read, and those of `changeBucket`.
   */
  whenReadable(bucket: string): Promise<void> | undefined {
    return this.isReady(bucket) || !this.isLinearizable(bucket) ? undefined : this.whenWritable(bucket);
  }

  /**
   * Runs a read once the bucket is readable. A conversion can overtake a read of an eventual bucket, which is then
   * rejected, or takes the first keys for those of HTTP clients. Such a read is repeated.
   */
  read<Result>(bucket: string, run: () => Promise<Result>): Promise<Result> {
    if (this.isReady(bucket)) return run();
    const readable = this.whenReadable(bucket);
    if (readable !== undefined) return readable.then(run);
    return run().catch((error: unknown) => {
      const { code } = storeError(error);
      if ((code !== 'not-ready' && code !== 'conflict') || !this.isLinearizable(bucket)) throw error;
      return this.read(bucket, run);
    });
  }

  /** Resolves once the bucket accepts writes. Errors: `conflict` if it is used in another way; those of `changeBucket`. */
  whenWritable(bucket: string): Promise<void> {
    const rejected = this.isLinearizable(bucket) ? undefined : this.rejected.get(bucket);
    if (rejected !== undefined && this.clock.monotonicMs() < rejected.atMs + REJECTED_MS)
      return Promise.reject(rejected.error);
    this.rejected.delete(bucket);
    let converting = this.converting.get(bucket);
    if (converting === undefined) {
      converting = this.convert(bucket).finally(() => this.converting.delete(bucket));
      this.converting.set(bucket, converting);
    }
    return converting;
  }

  private async convert(bucket: string): Promise<void> {
    const { api } = this;
    this.checkStarted(bucket);
    if (!this.isLinearizable(bucket)) await this.create(bucket);
    // Another node may be converting the bucket.
    const notReady = await this.awaitServing(bucket, CREATE_MS);
    if (notReady !== undefined) {
      if (api.consistency(bucket) !== 'converting') throw notReady;
      // That node was lost. This one completes the change, unless another has.
      const failure = await api
        .changeBucket(bucket, { conflict: 'refuse' }, CREATE_MS)
        .then(() => undefined, storeError);
      const rejection = await this.awaitServing(bucket, failure === undefined ? CREATE_MS : 0);
      if (rejection !== undefined) throw failure ?? rejection;
    }
    // A bucket also serves keys again if the other node has reverted its conversion.
    if (api.consistency(bucket) !== 'linearizable') {
      const details = { outcome: 'not_applied', retryable: true } as const;
      throw new StoreError(
        'conflict',
        `${bucket} cannot become linearizable: another node's attempt has failed`,
        details,
      );
    }
    this.ready.add(bucket);
  }

  /** Returns why the bucket does not serve keys, if that persists for `withinMs`. */
  private async awaitServing(bucket: string, withinMs: number): Promise<StoreError | undefined> {
    const { api, clock } = this;
    const endMs = clock.monotonicMs() + withinMs;
    for (;;) {
      const probe = api.keys.get({ bucket, key: 'redis', timeoutMs: CREATE_MS, r: 1, paged: true });
      const rejection = await probe.then(() => undefined, storeError);
      if (rejection !== undefined && rejection.code !== 'not-ready') throw rejection;
      if (rejection === undefined || clock.monotonicMs() >= endMs) return rejection;
      await sleep(clock, POLL_MS);
    }
  }

  private async create(bucket: string): Promise<void> {
    const conflict = this.api.buckets().find((one) => one.bucket === bucket)?.properties.conflict;
    if (conflict === 'siblings' || conflict === 'lww')
      throw this.reject(bucket, conflict === 'lww' ? 'the last write wins there' : 'it keeps siblings');
    try {
      await this.api.changeBucket(bucket, { conflict: 'refuse' }, CREATE_MS);
    } catch (error) {
      if (!(error instanceof StoreError)) throw error;
      // Two nodes may create it concurrently: the slower one then finds the first keys.
      if (this.isLinearizable(bucket)) return;
      throw error.code === 'conflict' && error.details.retryable !== true ? this.reject(bucket, error.message) : error;
    }
  }

  private reject(bucket: string, why: string): StoreError {
    const error = wrongBucket(bucket, why);
    this.rejected.set(bucket, { error, atMs: this.clock.monotonicMs() });
    return error;
  }
}

function storeError(error: unknown): StoreError {
  if (error instanceof StoreError) return error;
  throw error;
}
