import { bucketOf, type NodeId, type ObjectKey, type Partition } from '../../../core/ids.ts';
import { StoreError } from '../../../platform/contracts/errors.ts';
import type { Store } from '../../../platform/contracts/ports.ts';
import type { MembershipView } from '../../membership/membership-view.ts';

export interface QuotaDeps {
  readonly self: NodeId;
  readonly store: Pick<Store, 'counts'>;
  /** The part of the counts that is expired values, which stay only for lack of a proof. */
  readonly expiredBytesOf: (partition: Partition, bucket: string) => number;
  readonly currentView: () => MembershipView | undefined;
}

/** What this node knows of the size of a bucket. */
interface Size {
  readonly localPartitions: ReadonlySet<Partition>;
  /** In these partitions. It follows every change. */
  localBytes: number;
  /** In the others, as of the last poll. */
  readonly remoteBytes: number;
  /** Whether the bucket was written since then. */
  isWritten: boolean;
}

/**
 * Enforces the quotas of buckets, at the node that coordinates a write. It knows a bucket's bytes in its own partitions
 * at all times, and the rest is polled in the background. So no write waits for another node.
 *
 * A share of the quota for each partition would need no polls, but one large key would exhaust its share long before
 * the bucket is full.
 */
export class Quotas {
  /** Writes rejected since the start. */
  rejected = 0;
  private readonly sizes = new Map<string, Size>();

  constructor(private readonly deps: QuotaDeps) {}

  has(key: ObjectKey): boolean {
    return this.quotaOf(key) !== undefined;
  }

  /** Checks a write that adds this many bytes. Errors: quota-exceeded. */
  check(key: ObjectKey, addedBytes: number): void {
    const quotaBytes = this.quotaOf(key);
    if (quotaBytes === undefined) return;
    const bucket = bucketOf(key);
    const size = this.sizes.get(bucket) ?? this.update(bucket, this.localPartitions(), 0);
    size.isWritten = true;
    const bytes = size.localBytes + size.remoteBytes;
    if (bytes + addedBytes <= quotaBytes) return;
    this.rejected++;
    throw new StoreError(
      'quota-exceeded',
      `the bucket ${bucket} has ${bytes} bytes, and this write would exceed its quota of ${quotaBytes}: delete keys, or raise quotaBytes`,
      { outcome: 'not_applied', retryable: false },
    );
  }

  /** The bytes that count for the bucket's quota in one replica of this node. */
  bytesOf(partition: Partition, bucket: string, counts = this.deps.store.counts.of(partition, bucket)): number {
    return Math.max(0, counts.bytes - this.deps.expiredBytesOf(partition, bucket));
  }

  /** The partitions that this node serves, and has exact counts of. */
  localPartitions(): ReadonlySet<Partition> {
    const { self, store, currentView } = this.deps;
    const view = currentView();
    const isServed = (partition: Partition) => view?.servingOwnersOf(partition).some(({ id }) => id === self);
    return new Set(view?.partitionsOf(self).filter((one) => isServed(one) && store.counts.isExact(one)));
  }

  /** Records a poll of all other partitions. If some were missing, their bytes are assumed to be still there. */
  onPolled(bucket: string, localPartitions: ReadonlySet<Partition>, bytes: number, isComplete: boolean): void {
    const { remoteBytes = 0, isWritten = false } = this.sizes.get(bucket) ?? {};
    this.update(bucket, localPartitions, isComplete ? bytes : Math.max(bytes, remoteBytes)).isWritten = isWritten;
  }

  /** Whether the bucket was written, or a write was rejected, since the last call. */
  takeWritten(bucket: string): boolean {
    const size = this.sizes.get(bucket);
    if (size?.isWritten !== true) return false;
    size.isWritten = false;
    return true;
  }

  /** Forgets the buckets that have no quota any more. */
  prune(): void {
    const buckets = this.deps.currentView()?.state.buckets;
    for (const bucket of this.sizes.keys())
      if (buckets?.get(bucket)?.quotaBytes === undefined) this.sizes.delete(bucket);
    if (this.sizes.size === 0) this.deps.store.counts.listen(undefined);
  }

  private quotaOf(key: ObjectKey): number | undefined {
    const buckets = this.deps.currentView()?.state.buckets;
    return buckets === undefined || buckets.size === 0 ? undefined : buckets.get(bucketOf(key))?.quotaBytes;
  }

  private update(bucket: string, localPartitions: ReadonlySet<Partition>, remoteBytes: number): Size {
    const { counts } = this.deps.store;
    let localBytes = 0;
    for (const partition of localPartitions) localBytes += this.bytesOf(partition, bucket);
    const size = { localPartitions, localBytes, remoteBytes, isWritten: false };
    this.sizes.set(bucket, size);
    counts.listen(this.onChanged);
    return size;
  }

  /** The result of {@link Quotas.bytesOf} has changed. */
  readonly onChanged = (partition: Partition, bucket: string, addedBytes: number): void => {
    const size = this.sizes.get(bucket);
    if (size === undefined || !size.localPartitions.has(partition)) return;
    // Otherwise the value that replaces a damaged one would count twice. The next poll asks another owner.
    if (this.deps.store.counts.isExact(partition)) size.localBytes += addedBytes;
    size.isWritten = true;
  };
}
