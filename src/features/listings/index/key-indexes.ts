import type { Container } from '../../../core/causality/container.ts';
import type { Dot } from '../../../core/causality/dot.ts';
import { bucketOf, type ObjectKey, type Partition } from '../../../core/ids.ts';
import { sum } from '../../../core/lists.ts';
import { hasOnlyTombstones } from '../../../core/versions/tombstone.ts';
import { tryStore } from '../../../platform/contracts/errors.ts';
import type { Logger } from '../../../platform/contracts/ports.ts';
import { BackgroundJob, DONE, idle, type Progress } from '../../../platform/scheduling/background-job.ts';
import { witnessDot } from '../witness.ts';
import { BucketIndex, ENTRY_BYTES } from './bucket-index.ts';
import { type BuildDeps, type BuildPace, IndexBuild } from './index-build.ts';

export interface IndexLimits extends BuildPace {
  /** The memory of all indexes together. */
  readonly bytesMax: number;
  /** A bucket gets an index once it has had so many listings within `windowMs`. */
  readonly listingsMin: number;
  readonly windowMs: number;
  /** An index is dropped after between one and two such periods without a listing. */
  readonly idleMs: number;
}

export const INDEX_LIMITS: IndexLimits = {
  bytesMax: 96 * 1024 ** 2,
  listingsMin: 8,
  windowMs: 60_000,
  idleMs: 300_000,
  stepKeys: 1024,
  pauseMs: 1,
};

/** The buckets without an index whose listings are counted. */
const COUNTED_MAX = 1000;
/** A new index must leave this share of the free memory, so that the next few keys do not end it. */
const HEADROOM = 0.1;
const SAMPLED_PARTITIONS = 8;

export interface KeyIndexesDeps extends BuildDeps {
  readonly logger: Logger;
  readonly onFatal: (error: Error) => void;
}

/** What is known of a bucket without an index. */
interface Interest {
  listings: number;
  sinceMs: number;
  /** The memory of a key: at first the least possible, and the true mean once an index has had to go. */
  keyBytes: number;
  isReported: boolean;
}

/**
 * The indexes of the buckets that are repeatedly listed across partitions. They are only in memory.
 *
 * 1. An index follows every commit from its creation on. A background scan adds the older keys, partition by partition.
 * 2. If the indexes outgrow their limit, the newest is dropped. A build begins only if the bucket's count of keys
 *    promises to fit, so a bucket that does not is not built again and again.
 */
export class KeyIndexes {
  /** The oldest first. */
  private readonly indexes = new Map<string, BucketIndex>();
  private readonly interests = new Map<string, Interest>();
  private readonly used = new Set<BucketIndex>();
  private bytes = 0;
  /** One index is built at a time. */
  private builds = Promise.resolve();
  private readonly eviction: BackgroundJob;

  constructor(
    private readonly deps: KeyIndexesDeps,
    private limits = INDEX_LIMITS,
  ) {
    this.eviction = new BackgroundJob(deps.clock, () => this.dropIdle());
  }

  /** Undefined while the bucket has none. */
  of(bucket: string): BucketIndex | undefined {
    return this.indexes.get(bucket);
  }

  /** The bucket's index if it is built. Otherwise a listing is as costly as a scan. */
  ifReady(bucket: string): BucketIndex | undefined {
    const index = this.indexes.get(bucket);
    return index?.isBuilding === false ? index : undefined;
  }

  /** Counts a listing of several partitions, and returns the index that can serve it. */
  forListing(bucket: string): BucketIndex | undefined {
    const index = this.indexes.get(bucket);
    if (index !== undefined) this.used.add(index);
    else if (this.countListing(bucket) === this.limits.listingsMin) this.create(bucket);
    return index;
  }

  /** About how many keys the bucket's index would have. Reads only the counts of a few partitions. */
  estimatedKeys(bucket: string): number {
    const { owned } = this;
    const sample = owned.slice(0, SAMPLED_PARTITIONS);
    return (this.keysIn(bucket, sample) * owned.length) / Math.max(1, sample.length);
  }

  /** Call it within each commit. */
  onChanged(partition: Partition, key: ObjectKey, after: Container): void {
    const index = this.indexes.size === 0 ? undefined : this.indexes.get(bucketOf(key));
    if (index !== undefined) this.set(index, key, partition, !hasOnlyTombstones(after), witnessDot(after.siblings));
  }

  /** Adds the incomplete partitions that can be read, in the background. */
  complete(index: BucketIndex): void {
    if (index.isBuilding) return;
    index.isBuilding = true;
    const add = (key: ObjectKey, partition: Partition, dot?: Dot): void => this.set(index, key, partition, true, dot);
    const build = new IndexBuild(this.deps, this.limits, index, add);
    this.builds = this.builds.then(() => build.run()).catch(this.deps.onFatal);
  }

  stop(): void {
    this.limits = { ...this.limits, listingsMin: Number.POSITIVE_INFINITY };
    for (const index of this.indexes.values()) this.drop(index);
    this.eviction.stop();
  }

  private countListing(bucket: string): number {
    const nowMs = this.deps.clock.monotonicMs();
    const interest = this.interestIn(bucket);
    if (nowMs - interest.sinceMs > this.limits.windowMs) Object.assign(interest, { listings: 0, sinceMs: nowMs });
    return ++interest.listings;
  }

  /** Forgets the bucket that was listed least recently, if there are too many. */
  private interestIn(bucket: string): Interest {
    const { interests } = this;
    const sinceMs = this.deps.clock.monotonicMs();
    const interest = interests.get(bucket) ?? { listings: 0, sinceMs, keyBytes: ENTRY_BYTES, isReported: false };
    interests.delete(bucket);
    interests.set(bucket, interest);
    const [oldest = bucket] = interests.keys();
    if (interests.size > COUNTED_MAX) interests.delete(oldest);
    return interest;
  }

  private create(bucket: string): void {
    const index = new BucketIndex(bucket, this.deps.currentView()?.state.ownership.length ?? 0);
    const neededBytes = index.bytes + this.keysIn(bucket, this.owned) * this.interestIn(bucket).keyBytes;
    if (neededBytes > (1 - HEADROOM) * (this.limits.bytesMax - this.bytes)) return this.reportTooLarge(bucket);
    this.indexes.set(bucket, index);
    this.used.add(index);
    this.bytes += index.bytes;
    this.eviction.wake(this.limits.idleMs);
    this.complete(index);
  }

  private get owned(): readonly Partition[] {
    return this.deps.currentView()?.partitionsOf(this.deps.self) ?? [];
  }

  private keysIn(bucket: string, partitions: readonly Partition[]): number {
    const { counts } = this.deps.store;
    return sum(partitions.map((partition) => tryStore(() => counts.of(partition, bucket).keys) ?? 0));
  }

  private set(index: BucketIndex, key: ObjectKey, partition: Partition, isCandidate: boolean, dot?: Dot): void {
    this.bytes += index.set(key, partition, isCandidate, dot);
    if (this.bytes <= this.limits.bytesMax) return;
    for (const newest of [...this.indexes.values()].reverse())
      if (this.bytes > this.limits.bytesMax) this.evict(newest);
  }

  private evict(index: BucketIndex): void {
    this.drop(index);
    this.interestIn(index.bucket).keyBytes = index.keyBytes;
    this.reportTooLarge(index.bucket);
  }

  private dropIdle(): Progress {
    for (const index of this.indexes.values()) if (!this.used.has(index)) this.drop(index);
    this.used.clear();
    return this.indexes.size > 0 ? idle(this.limits.idleMs) : DONE;
  }

  private drop(index: BucketIndex): void {
    index.isDropped = true;
    this.indexes.delete(index.bucket);
    this.used.delete(index);
    this.bytes -= index.bytes;
  }

  private reportTooLarge(bucket: string): void {
    const interest = this.interestIn(bucket);
    if (!interest.isReported) this.deps.logger.info({ bucket }, 'no memory for an index of the keys: listings scan');
    interest.isReported = true;
  }
}
