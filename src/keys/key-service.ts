import { consistencyOf } from '../core/cluster/bucket-properties.ts';
import { objectKey } from '../core/ids.ts';
import { countKeys, listBuckets, usageOf } from '../features/buckets/bucket-usage.ts';
import {
  type LinearizableDeps,
  readLinearizable,
  writeLinearizable,
} from '../features/linearizable/requests/requests.ts';
import type { ListingDeps } from '../features/listings/key-search.ts';
import { listKeys } from '../features/listings/listing.ts';
import type { Transactions } from '../features/transactions/transactions.ts';
import { StoreError } from '../platform/contracts/errors.ts';
import type {
  BucketPage,
  GetRequest,
  GetResult,
  GetTogetherRequest,
  KeyApi,
  KeyCount,
  ListKeysRequest,
  ListKeysResult,
  NamedKey,
  TransactionRequest,
  TransactionResult,
  UsageOfBucket,
  WriteRequest,
  WriteResult,
} from '../replication/coordinator/api.ts';
import {
  afterWait,
  isUninformed,
  requireClientView,
  whyNoCoordinator,
  withTimeLeft,
} from '../replication/coordinator/outdated-view.ts';
import { readEventual } from '../replication/coordinator/read/eventual-reads.ts';
import { type Recovery, RestartableRequest, type WriteTimes } from '../replication/coordinator/restartable-request.ts';
import { touchEventual } from '../replication/coordinator/write/eventual-touches.ts';
import { type EventualDeps, writeEventual } from '../replication/coordinator/write/eventual-writes.ts';
import { requireMajorityRead } from '../replication/coordinator/write/read-level.ts';
import { mayBeDeleted } from '../replication/replica/deleted-buckets.ts';

/** How much a page lacks: nothing, some of the owners that it tried for, or keys. */
function shortfallOf({ isComplete, isDegraded }: ListKeysResult): number {
  return isComplete ? Number(isDegraded === true) : 2;
}

/** Serves all keys to this node's clients: by Paxos in linearizable buckets, and by quorums in all others. */
export class KeyService implements KeyApi {
  private readonly restartGet = (request: GetRequest) => this.startGet(request);

  constructor(
    private readonly eventual: EventualDeps,
    private readonly linearizable: LinearizableDeps,
    private readonly listing: ListingDeps,
    private readonly transactions: Transactions,
  ) {}

  get(request: GetRequest): Promise<GetResult> {
    const current = this.whenReady(request, this.eventual.store.isCold);
    if (current === undefined) return this.getNow(request);
    return afterWait(this.eventual, current, request).then((rest) => this.getNow(rest));
  }

  write(request: WriteRequest): Promise<WriteResult> {
    return this.writeWhenReady(request, 0, this.eventual.store.isCold);
  }

  /** Each write has its own outcome, but all of them share messages between nodes, flushes and acknowledgements. */
  writeAll(requests: readonly WriteRequest[]): readonly Promise<WriteResult>[] {
    const { store, lanes, batched } = this.eventual;
    const { isCold } = store;
    const results = requests.map((request) => this.writeWhenReady(request, requests.length, isCold));
    lanes.startAll();
    batched.store.sendAll();
    this.linearizable.forwards.sendAll();
    return results;
  }

  async transact(request: TransactionRequest): Promise<TransactionResult> {
    return this.transactions.transact(await this.whenAllReady(request, request.items));
  }

  async getTogether(request: GetTogetherRequest): Promise<readonly GetResult[]> {
    return this.transactions.getTogether(await this.whenAllReady(request, request.keys));
  }

  servingOrder(bucket: string, keys: readonly string[]): Iterable<number> {
    const { currentView, partitionOf } = this.eventual;
    if (currentView() === undefined) return keys.keys();
    // A typed array is sorted without calls of a comparison.
    const ranks = new Float64Array(keys.map((key, index) => partitionOf(objectKey(bucket, key)) * keys.length + index));
    return ranks.sort().map((rank) => rank % keys.length);
  }

  async list(request: ListKeysRequest): Promise<ListKeysResult> {
    const { clock, properties, slowLog } = this.eventual;
    const startedMs = clock.monotonicMs();
    try {
      const current = properties.whenCurrent();
      const rest = current ? await afterWait(this.eventual, current, request) : request;
      const page = await this.listNow(rest);
      slowLog.bulk.noteListing(request, page.entries.length, startedMs, page.isComplete ? undefined : 'incomplete');
      return page;
    } catch (error) {
      slowLog.bulk.noteListing(request, 0, startedMs, error instanceof StoreError ? error.code : 'internal');
      throw error;
    }
  }

  expectsLargePatches(bucket: string): boolean {
    return this.linearizable.largePatches.areUsualIn(bucket) ?? true;
  }

  isIndexed(bucket: string): boolean {
    return this.listing.indexes.ifReady(bucket) !== undefined;
  }

  listBuckets(after: string, timeoutMs: number): Promise<BucketPage> {
    return listBuckets(this.listing, after, timeoutMs);
  }

  usageOf(bucket: string, timeoutMs: number): Promise<UsageOfBucket> {
    return usageOf(this.listing, bucket, timeoutMs);
  }

  countKeys(bucket: string, timeoutMs: number): Promise<KeyCount> {
    return countKeys(this.listing, bucket, timeoutMs);
  }

  /** As `whenCurrent`, but after this node's replica of the key is in memory. */
  private whenReady({ bucket, key }: NamedKey, isCold: boolean): Promise<boolean> | undefined {
    const { self, store, properties, currentView, partitionOf } = this.eventual;
    if (!isCold) return properties.whenCurrent();
    const object = objectKey(bucket, key);
    const partition = partitionOf(object);
    const prefetch = currentView()?.owns(self, partition) ? store.prefetch(partition, object) : undefined;
    return prefetch === undefined ? properties.whenCurrent() : prefetch.then(() => properties.whenCurrent() ?? true);
  }

  /** The request with the rest of its timeout. Errors: as `afterWait`. */
  private async whenAllReady<T extends { timeoutMs: number }>(request: T, keys: readonly NamedKey[]): Promise<T> {
    const { timeoutMs } = request;
    const waits = keys.flatMap((one) => {
      const current = this.whenReady(one, this.eventual.store.isCold);
      return current === undefined ? [] : [afterWait(this.eventual, current, { ...one, timeoutMs })];
    });
    if (waits.length === 0) return request;
    return withTimeLeft(request, Math.min(...(await Promise.all(waits)).map((rest) => rest.timeoutMs)));
  }

  private writeWhenReady(request: WriteRequest, batchSize: number, isCold: boolean): Promise<WriteResult> {
    const current = this.whenReady(request, isCold);
    if (current === undefined) return this.writeNow(request, batchSize);
    return afterWait(this.eventual, current, request).then((rest) => this.writeNow(rest, batchSize));
  }

  private getNow(request: GetRequest): Promise<GetResult> {
    return this.startGet(request, new RestartableRequest(this.eventual, request, this.restartGet));
  }

  private startGet(request: GetRequest, recovery?: Recovery<GetResult>): Promise<GetResult> {
    return this.isLinearizable(request.bucket)
      ? this.withRecovery(() => readLinearizable(this.linearizable, request), recovery)
      : readEventual(this.eventual, request, recovery);
  }

  /** A listing shows a lack of owners mostly in its page, and not by an error. That page stays if a restart does worse. */
  private async listNow(request: ListKeysRequest): Promise<ListKeysResult> {
    const start = (rest: ListKeysRequest) => listKeys(this.listing, this, rest);
    const restartable = new RestartableRequest(this.eventual, request, start);
    const startedMs = this.eventual.clock.monotonicMs();
    let page = await this.withRecovery(() => start(request), restartable);
    while (shortfallOf(page) > 0) {
      const next = await restartable.restartInNewerView(startedMs).catch((error: unknown) => {
        if (!(error instanceof StoreError)) throw error;
      });
      if (next === undefined) break;
      if (shortfallOf(next) <= shortfallOf(page)) page = next;
    }
    return page;
  }

  /** `batchSize`: how many writes may share messages with it, itself included. 0 if it is in no batch. */
  private writeNow(request: WriteRequest, batchSize: number): Promise<WriteResult> {
    const times: WriteTimes = { arrivedAt: undefined, sent: undefined };
    // At a restart, the other writes of its batch have long been sent.
    const recovery = new RestartableRequest(this.eventual, request, (rest) => this.startWrite(rest, 0, times));
    return this.startWrite(request, batchSize, times, recovery);
  }

  private startWrite(
    request: WriteRequest,
    batchSize: number,
    times: WriteTimes,
    recovery?: Recovery<WriteResult>,
  ): Promise<WriteResult> {
    // Without an incarnation this node would still forward the write, and its coordinator would store it.
    const obstacle = this.eventual.upgradeObstacle()?.problem ?? whyNoCoordinator(this.eventual);
    if (obstacle !== undefined)
      return Promise.reject(new StoreError('not-ready', obstacle, { outcome: 'not_applied', retryable: true }));
    const isLinearizable = this.isLinearizable(request.bucket);
    if (this.isForDeletedBucket(request, isLinearizable)) {
      const details = { outcome: 'not_applied', retryable: false } as const;
      return Promise.reject(new StoreError('conflict', `${request.bucket} was deleted meanwhile`, details));
    }
    if (request.change.kind === 'touch') return this.withRecovery(() => this.touch(request, times), recovery);
    if (!isLinearizable) return writeEventual(this.eventual, request, batchSize, times, recovery);
    if (request.r !== undefined)
      return this.withRecovery(() => this.writeLinearizableWithR(request, batchSize, times), recovery);
    return this.withRecovery(() => writeLinearizable(this.linearizable, request, batchSize, times), recovery);
  }

  /** It costs a promise and a reading of the clock, so eventual reads and writes call the recovery themselves. */
  private withRecovery<Result>(start: () => Promise<Result>, recovery: Recovery<Result> | undefined): Promise<Result> {
    if (recovery === undefined) return start();
    const startedMs = this.eventual.clock.monotonicMs();
    return start().catch((error: unknown) => recovery.recover(error, startedMs));
  }

  private async writeLinearizableWithR(
    request: WriteRequest,
    batchSize: number,
    times: WriteTimes,
  ): Promise<WriteResult> {
    requireMajorityRead(requireClientView(this.eventual), request, `${request.bucket} is linearizable`);
    return writeLinearizable(this.linearizable, request, batchSize, times);
  }

  private async touch(request: WriteRequest, times: WriteTimes): Promise<WriteResult> {
    const { bucket, ttlMs } = request;
    const { state } = requireClientView(this.eventual);
    const details = { outcome: 'not_applied', retryable: false } as const;
    if (ttlMs === undefined && state.buckets.get(bucket)?.ttl === undefined) {
      const detail = `expected ttl or expires, since ${bucket} has no ttl of its own`;
      throw new StoreError('bad-parameter', detail, { ...details, field: 'ttl' });
    }
    if (this.isLinearizable(bucket)) return writeLinearizable(this.linearizable, request, 0, times);
    return touchEventual(this.eventual, request);
  }

  /**
   * Conditions and pages are made only for linearizable buckets. If the bucket is not one any more, it was deleted
   * meanwhile, and the write must not reach a new bucket of the same name (rule bucket-stays-deleted).
   */
  private isForDeletedBucket(
    { bucket, key, condition, staged, readIn }: WriteRequest,
    isLinearizable: boolean,
  ): boolean {
    const view = this.eventual.currentView();
    if (view === undefined || isUninformed(this.eventual)) return false;
    if (!isLinearizable && (condition !== undefined || staged !== undefined)) return true;
    return readIn !== undefined && mayBeDeleted(view, { epoch: readIn, key: objectKey(bucket, key) });
  }

  /** Also true while the bucket is converting or being deleted: that path rejects the request. */
  private isLinearizable(bucket: string): boolean {
    const view = this.eventual.currentView();
    return view !== undefined && consistencyOf(view.state, bucket) !== 'eventual';
  }
}
