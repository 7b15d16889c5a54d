/** Estimates the cost of work, in seats. One seat stands for the processor time of a request for one small value. */

import type { FlowKind } from '../../admin/throttled-flows.ts';
import type { ListKeysRequest } from '../../coordinator/api.ts';
import { keyRange } from '../../core/key-range.ts';
import { sharedPartitionKey } from '../../core/ring/partition-key.ts';

/** Work of one bucket and kind forms a *flow*, which has its own queue. */
export interface Demand {
  readonly bucket: string;
  readonly kind: FlowKind;
  readonly cost: number;
}

const VALUE_BYTES_PER_SEAT = 16 * 1024;
const PARSED_BYTES_PER_SEAT = 4 * 1024;
const LISTED_KEYS_PER_SEAT = 16;
/** Items share their request and their messages. */
export const ITEM_COST = 1 / 4;
/** Visiting every partition, whatever it holds. */
const SCAN_COST = 32;
/** Work that costs more is bulk work, even if it concerns only one key or partition key. */
export const SMALL_COST_MAX = 8;

export const costOfBytes = (bytes: number): number => Math.floor(bytes / VALUE_BYTES_PER_SEAT);

export function keyDemand(bucket: string, sentBytes = 0): Demand {
  const cost = 1 + costOfBytes(sentBytes);
  return { bucket, kind: cost > SMALL_COST_MAX ? 'large-values' : 'keys', cost };
}

/** Parsing a batch. Its items are admitted one by one afterwards. */
export function batchDemand(bucket: string, bytes: number): Demand {
  return { bucket, kind: 'batches', cost: 1 + Math.floor(bytes / PARSED_BYTES_PER_SEAT) };
}

export function itemsDemand(bucket: string, count: number, sentBytes = 0): Demand {
  return { bucket, kind: 'batches', cost: count * ITEM_COST + costOfBytes(sentBytes) };
}

/** One command that reads or writes `count` keys. */
export function multiKeyDemand(bucket: string, count: number): Demand {
  return count > SMALL_COST_MAX ? itemsDemand(bucket, count) : { bucket, kind: 'keys', cost: count };
}

export function listingDemand(request: ListKeysRequest): Demand {
  const { bucket, limit, partition } = request;
  const isOnePartition = partition !== undefined || sharedPartitionKey(keyRange(bucket, request)) !== undefined;
  const cost = (isOnePartition ? 1 : SCAN_COST) + Math.floor(limit / LISTED_KEYS_PER_SEAT);
  return { bucket, kind: cost > SMALL_COST_MAX || partition !== undefined ? 'listings' : 'keys', cost };
}

export const countDemand = (bucket: string): Demand => ({ bucket, kind: 'listings', cost: SCAN_COST });

/** One step of a change feed's snapshot. */
export const snapshotDemand = (bucket: string): Demand => ({ bucket, kind: 'snapshots', cost: SCAN_COST });
