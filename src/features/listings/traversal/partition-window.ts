import type { KeyRange } from '../../../core/key-range.ts';
import { sum } from '../../../core/lists.ts';
import { tryStore } from '../../../platform/contracts/errors.ts';
import type { ListKeysRequest } from '../../../replication/coordinator/api.ts';
import { requireView } from '../../../replication/coordinator/coordinator-deps.ts';
import type { ListingDeps } from '../key-search.ts';
import { SPREAD } from '../key-source.ts';
import { listedFor } from '../list-request.ts';
import { PAGE_BYTES } from '../page-values.ts';

/** The most partitions in one request to an owner. */
export const WINDOW_MAX = 1024;
const SAMPLED_PARTITIONS = 8;

/**
 * How many partitions a round asks for. Only the cost depends on it: owners stop when the page is full, and another round
 * follows while it is short. Without a window, the owners of partitions far beyond the page would each read a page in
 * vain, and the listing would wait for them.
 */
export class PartitionWindow {
  /** At first from this node's counts of the whole bucket, and then from the rounds. */
  keysPerPartition: number;
  /** How many values a page can have. */
  private readonly valuesMax: number;

  constructor(deps: ListingDeps, { bucket, limit, values }: ListKeysRequest, range: KeyRange) {
    // The counts say little about a narrow range.
    const isAll = deps.indexes.ifReady(bucket)?.fitsIntoPage(range, limit, listedFor(values)) === true;
    const sampled = isAll ? [] : requireView(deps).partitionsOf(deps.self).slice(0, SAMPLED_PARTITIONS);
    const counts = sampled.flatMap((partition) => tryStore(() => deps.store.counts.of(partition, bucket)) ?? []);
    const [keys, bytes] = [sum(counts.map((one) => one.keys)), sum(counts.map((one) => one.bytes))];
    this.keysPerPartition = keys > 0 ? keys / counts.length : 0;
    this.valuesMax = values === true && keys > 0 && bytes > 0 ? (PAGE_BYTES * keys) / bytes : Number.POSITIVE_INFINITY;
  }

  sizeFor(limit: number): number {
    const size = Math.round((SPREAD * Math.min(limit, this.valuesMax)) / this.keysPerPartition);
    return Math.max(1, Math.min(WINDOW_MAX, size));
  }

  /** Call it after a round that has listed all its partitions. */
  note(partitions: number, keys: number): void {
    this.keysPerPartition = (keys + 1) / partitions;
  }
}
