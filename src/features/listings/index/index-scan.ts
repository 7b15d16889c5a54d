import type { ObjectKey, Partition } from '../../../core/ids.ts';
import { type CoordinatorDeps, requireView } from '../../../replication/coordinator/coordinator-deps.ts';
import {
  canList,
  type KeySource,
  type ScannedKey,
  scannedKey,
  unlessDamaged,
  workOf,
  YIELD_ENTRIES,
} from '../key-source.ts';
import { type ListRequest, witnessedIn } from '../list-request.ts';
import type { BucketIndex } from './bucket-index.ts';
import { partitionIn } from './index-slots.ts';

/** The work of passing a key of the index, in entries. */
const SKIP_WORK = 1 / 16;

/** Finds the keys of many partitions by their bucket's index, with one read for each candidate that needs one. */
export class IndexScan implements KeySource {
  partitions: readonly Partition[] = [];
  /** The requested partitions that can be listed, but of which the index may lack keys. */
  readonly incomplete: Partition[] = [];
  next: ObjectKey | undefined;
  private found: ScannedKey[] = [];
  /** By partition: its failed reads when the scan began, plus 1. 0 if the scan does not serve it. */
  private readonly served: Float64Array;
  /** The same for earlier scans of the index, as long as nothing has changed. */
  private readonly checked: Float64Array | undefined;
  private readonly isWitnessed: (partition: Partition) => boolean;

  /** Errors: conflict (as `Ownership.check`). */
  constructor(
    private readonly deps: CoordinatorDeps,
    private readonly index: BucketIndex,
    private readonly request: ListRequest,
  ) {
    const served = new Float64Array(requireView(deps).state.ownership.length);
    const checked = index.checked.marksFor(deps, request.epoch);
    this.served = served;
    this.checked = checked;
    this.isWitnessed = witnessedIn(request);
    this.next = request.order.startOf(request.range);
    this.partitions = request.partitions.filter((partition) => {
      const mark = checked?.[partition] || this.check(partition);
      served[partition] = mark;
      return mark !== 0;
    });
  }

  /** Returns the partition's number in {@link served}. */
  private check(partition: Partition): number {
    const { deps, checked } = this;
    if (!this.canList(partition)) return 0;
    const { failedReads } = deps.replicas.of(partition).damaged;
    if (!this.index.isComplete(partition, requireView(deps).since(partition), failedReads)) {
      this.incomplete.push(partition);
      return 0;
    }
    if (checked !== undefined) checked[partition] = failedReads + 1;
    return failedReads + 1;
  }

  /** A candidate's record may be repaired by now, although its read has failed. */
  verify(): void {
    const { deps, served, checked } = this;
    if (checked !== undefined && checked === this.index.checked.marksFor(deps, this.request.epoch)) return;
    this.partitions = this.partitions.filter((partition) => {
      const isServed =
        this.canList(partition) && deps.replicas.of(partition).damaged.failedReads + 1 === served[partition];
      if (!isServed) served[partition] = 0;
      return isServed;
    });
  }

  drain(): readonly ScannedKey[] {
    const { found } = this;
    this.found = [];
    return found;
  }

  /**
   * Stops at a candidate, so the range ends with its last key. An index that was dropped meanwhile still has the keys from
   * before the listing began, which are all that it owes.
   */
  advance(count: number): number {
    const { range, order } = this.request;
    const [start, end] = [this.next ?? order.endOf(range), order.endOf(range)];
    const wanted = this.found.length + count;
    // The index keeps the dot of a lost record until the key is written again, and no commit may tell of its delete.
    const hasExactDots = this.deps.replicas.damaged.lostKeys.detected === 0;
    let work = 0;
    let passed: ObjectKey | undefined;
    for (const [key, slot] of this.index.from(start, order)) {
      if (!order.isBefore(key, end)) break;
      const partition = partitionIn(slot);
      const isServed = this.served[partition] !== 0;
      if (work >= YIELD_ENTRIES || (isServed && this.found.length >= wanted)) {
        if (passed !== undefined) this.next = order.after(passed);
        return work;
      }
      passed = key;
      work += SKIP_WORK;
      if (!isServed) continue;
      const dot = hasExactDots && this.isWitnessed(partition) ? this.index.slots.dotIn(slot) : undefined;
      if (dot === undefined) work += this.read(partition, key);
      else this.found.push({ partition, key, container: undefined, dot });
    }
    this.next = undefined;
    return work;
  }

  /** Returns the work that this took, in entries. */
  private read(partition: Partition, key: ObjectKey): number {
    const { deps } = this;
    const replica = deps.replicas.of(partition);
    const stored = unlessDamaged(replica, key, () => deps.store.readOutline(partition, key));
    if (stored === undefined) return 0;
    const scanned = scannedKey(deps, replica, stored, this.request.listed, this.isWitnessed(partition));
    if (scanned !== undefined) this.found.push(scanned);
    return workOf(stored);
  }

  /** After a resync or damage, the partition's keys are collected again. */
  private canList(partition: Partition): boolean {
    const isListable = canList(this.deps, this.request.epoch, partition);
    if (!isListable) this.index.stamp(partition, undefined);
    return isListable;
  }
}
