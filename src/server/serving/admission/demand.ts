/** Estimates the cost of work, in seats. One seat stands for the processor time of a request for one small value. */

import { keyRange } from '../../../core/key-range.ts';
import { PATCH_STEP_BYTES } from '../../../core/patches/patch.ts';
import { sharedPartitionKey } from '../../../core/ring/partition-key.ts';
import type { KeyApi, ListKeysRequest } from '../../../replication/coordinator/api.ts';
import type { WorkKind } from './work-kinds.ts';

/** Work of one bucket and kind forms a *flow*, which has its own queue. */
export interface Demand {
  readonly bucket: string;
  readonly kind: WorkKind;
  readonly cost: number;
  /** Small work whose cost arises in several steps, one after the other, takes the seats of one. Default: 1. */
  readonly steps?: number;
  /** The request takes this turn before its size is known, so its work may then belong to another flow. */
  readonly isPreliminary?: true;
  /** Work that mostly waits for other nodes, and must not start faster than they finish it. */
  readonly isPaced?: boolean;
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
/** Requests for more keys are bulk work. */
export const FEW_KEYS_MAX = 32;
/** About a tenth of a millisecond in the Lua interpreter. */
const SCRIPT_STEPS_PER_SEAT = 10_000;

export const costOfBytes = (bytes: number): number => Math.floor(bytes / VALUE_BYTES_PER_SEAT);
export const costOfScript = (steps: number): number => Math.floor(steps / SCRIPT_STEPS_PER_SEAT);

export function keyDemand(bucket: string, sentBytes = 0): Demand {
  const cost = 1 + costOfBytes(sentBytes);
  return cost > SMALL_COST_MAX ? { bucket, kind: 'large-values', cost, isPaced: true } : { bucket, kind: 'keys', cost };
}

/** A shared request costs as much as the single ones that it stands for, and waits among them. */
export function sharedDemand(bucket: string, count: number, sentBytes: number): Demand {
  return { bucket, kind: 'keys', cost: count + costOfBytes(sentBytes) };
}

/** Parsing a batch. Its items are admitted afterwards. */
export function batchDemand(bucket: string, bytes: number): Demand {
  return { bucket, kind: 'batches', cost: 1 + Math.floor(bytes / PARSED_BYTES_PER_SEAT) };
}

/** Parsing a batch that may turn out to have few keys. Undefined if it is too large for a small request. */
export function smallBatchDemand(bucket: string, bytes: number): Demand | undefined {
  if (keyDemand(bucket, bytes).kind !== 'keys') return undefined;
  return { ...batchDemand(bucket, bytes), kind: 'few-keys', isPreliminary: true };
}

/** The start of a Redis command or pipeline. Its keys are admitted one by one afterwards. */
export function commandsDemand(bucket: string, keys: number): Demand {
  return { bucket, kind: keys > 1 ? 'pipelines' : 'keys', cost: 1, isPreliminary: true };
}

/** `count` keys of a batch, command or pipeline that has `total` keys. */
export function itemsDemand(bucket: string, count: number, total: number, sentBytes = 0): Demand {
  if (total > FEW_KEYS_MAX)
    return { bucket, kind: 'batches', cost: count * ITEM_COST + costOfBytes(sentBytes), isPaced: true };
  const single = keyDemand(bucket, sentBytes);
  if (total <= 1 || single.kind !== 'keys') return single;
  return { bucket, kind: 'few-keys', cost: count + costOfBytes(sentBytes) };
}

/**
 * A patch in a request for `total` keys. Its cost depends on the size of the value, which only its proposer sees. Large
 * ones wait for the tick budget there, so they must not hold the seats of small requests. Each patch costs as much as
 * the largest small request, and is bulk work unless its bucket's recent ones were small (rule bounded-patches).
 */
export function patchDemand(
  bucket: string,
  total: number,
  sentBytes: number,
  keys: Pick<KeyApi, 'expectsLargePatches'>,
): Demand {
  const isLarge = total <= FEW_KEYS_MAX && (sentBytes >= PATCH_STEP_BYTES || keys.expectsLargePatches(bucket));
  if (isLarge) return { bucket, kind: 'large-values', cost: SMALL_COST_MAX, isPaced: true };
  return { ...itemsDemand(bucket, 1, total), cost: SMALL_COST_MAX };
}

/** A key of a transaction takes two Paxos writes, and its share of two for the record. */
const TRANSACTION_KEY_COST = 3;
/** Transactions of more keys are bulk work. */
const SMALL_TRANSACTION_KEYS_MAX = 10;

/**
 * A whole transaction or read of several keys, whose first key is in `bucket`. It is admitted once, before its first
 * lock: a wait after that would keep its keys from others. Under overload, small ones are shed like single requests.
 */
export function transactionDemand(bucket: string, keys: number, sentBytes: number): Demand {
  if (keys <= SMALL_TRANSACTION_KEYS_MAX && keyDemand(bucket, sentBytes).kind === 'keys') {
    const cost = TRANSACTION_KEY_COST * keys + costOfBytes(sentBytes);
    return { bucket, kind: 'transactions', cost, steps: TRANSACTION_KEY_COST, isPaced: true };
  }
  const cost = TRANSACTION_KEY_COST * keys * ITEM_COST + 2 * costOfBytes(sentBytes);
  return { bucket, kind: 'batches', cost, isPaced: true };
}

export function listingDemand(request: ListKeysRequest, keys: Pick<KeyApi, 'isIndexed'>): Demand {
  const { bucket, limit, partition, partitionCount = 1 } = request;
  const isOnePartition =
    (partition !== undefined && partitionCount === 1) || sharedPartitionKey(keyRange(bucket, request)) !== undefined;
  const cost = (isOnePartition || keys.isIndexed(bucket) ? 1 : SCAN_COST) + Math.floor(limit / LISTED_KEYS_PER_SEAT);
  const isSmall = isOnePartition && partition === undefined && cost <= SMALL_COST_MAX;
  return { bucket, kind: isSmall ? 'keys' : 'listings', cost };
}

export const countDemand = (bucket: string): Demand => ({ bucket, kind: 'listings', cost: SCAN_COST });

/** One step of a change feed's snapshot. */
export const snapshotDemand = (bucket: string): Demand => ({ bucket, kind: 'snapshots', cost: SCAN_COST });
