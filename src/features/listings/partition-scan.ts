import { bucketOf, keyOf, type ObjectKey, objectKey, type Partition } from '../../core/ids.ts';
import { isPageKey } from '../../core/pages/page-keys.ts';
import { isRecordKey } from '../../core/ring/record-keys.ts';
import type { StoredObject } from '../../platform/contracts/ports.ts';
import type { CoordinatorDeps } from '../../replication/coordinator/coordinator-deps.ts';
import type { DamagedKeys } from '../../replication/replica/partition/damaged-records.ts';
import type { PartitionReplica } from '../../replication/replica/partition/partition-replica.ts';
import {
  canList,
  type KeySource,
  SCAN_BYTES,
  type ScannedKey,
  scannedKey,
  unlessDamaged,
  workOf,
  YIELD_ENTRIES,
} from './key-source.ts';
import type { ListRequest } from './list-request.ts';

/** Finds the keys of one partition by scanning the store. */
export class PartitionScan implements KeySource {
  partitions: readonly Partition[];
  /** Everything up to this key has been scanned. */
  private lastKey: ObjectKey;
  private isDone = false;
  /** How many keys without a visible value the scan has passed. */
  private hidden = 0;
  private found: ScannedKey[] = [];
  private readonly damaged: DamagedKeys;
  private readonly failedReadsBefore: number;

  constructor(
    private readonly deps: CoordinatorDeps,
    private readonly partition: Partition,
    private readonly request: ListRequest,
    private readonly isWitness: boolean,
  ) {
    const { range, order } = request;
    const replica = deps.replicas.of(partition);
    this.partitions = [partition];
    this.damaged = replica.damaged;
    this.failedReadsBefore = replica.damaged.failedReads;
    this.lastKey = order.startOf(range);
    // The store scans from after a key, but a range includes its lower bound. No key is empty.
    if (order.isReverse || keyOf(range.from) === '') return;
    const first = unlessDamaged(replica, range.from, () => deps.store.readOutline(partition, range.from));
    if (first !== undefined) this.visit(replica, first);
  }

  /** The record of a read that has failed may be repaired by now, but is missing here. */
  verify(): void {
    const mayHaveSkipped = this.damaged.failedReads > this.failedReadsBefore;
    if (!canList(this.deps, this.request.epoch, this.partition) || mayHaveSkipped) this.partitions = [];
  }

  get next(): ObjectKey | undefined {
    return this.isDone ? undefined : this.request.order.after(this.lastKey);
  }

  drain(): readonly ScannedKey[] {
    const { found } = this;
    this.found = [];
    return found;
  }

  /**
   * Scans the next `count` keys or buckets, and as many more keys as were hidden so far: steps double while they find
   * nothing.
   */
  advance(count: number): number {
    if (this.request.listed !== 'buckets') return this.scan(count + Math.min(this.hidden, YIELD_ENTRIES));
    let work = 0;
    for (let i = 0; i < count && !this.isDone; i++) work += this.scan(1);
    return work;
  }

  private scan(count: number): number {
    const { store, replicas } = this.deps;
    const replica = replicas.of(this.partition);
    const { order } = this.request;
    const found = store.scanOutlines(this.partition, this.lastKey, { limit: count, bytesMax: SCAN_BYTES, order });
    if (found.length === 0) this.isDone = true;
    let work = 1;
    for (const one of found) {
      work += workOf(one);
      if (!this.isDone) this.visit(replica, one);
    }
    return work;
  }

  private visit(replica: PartitionReplica, stored: StoredObject): void {
    const { range, order, listed } = this.request;
    const { key } = stored;
    // The store is not given the end: the record beyond it may be one of the range, whose key has changed on disk.
    if (!order.isBefore(key, order.endOf(range))) {
      this.isDone = true;
      return;
    }
    const isHidden = isPageKey(key) || isRecordKey(key);
    this.lastKey = isHidden ? order.afterPrefix(objectKey(bucketOf(key), '')) : key;
    if (isHidden) return;
    const scanned = scannedKey(this.deps, replica, stored, listed, this.isWitness);
    if (scanned === undefined) this.hidden++;
    else if (listed !== 'buckets') this.found.push(scanned);
    else {
      const bucket = objectKey(bucketOf(key), '');
      this.found.push({ partition: this.partition, key: bucket });
      this.lastKey = order.afterPrefix(bucket);
    }
  }
}
