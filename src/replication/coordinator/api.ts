/** Requests for keys and their results, as data. Errors are `StoreError`s. */

import type { Dot } from '../../core/causality/dot.ts';
import type { Timestamp } from '../../core/causality/timestamp.ts';
import type { Condition } from '../../core/condition.ts';
import type { SumState } from '../../core/crdt/sum-states.ts';
import type { Epoch, NodeId } from '../../core/ids.ts';
import type { Delete, KeyChange, Operate, Put, Update, Updated } from '../../core/key-change.ts';
import type { KeyBounds } from '../../core/key-range.ts';
import type { Patch } from '../../core/patches/patch.ts';
import type { CountLevel, QuorumLevel } from '../../core/quorum/quorum-spec.ts';
import type { CrdtType } from '../../core/versions/version.ts';
import type { PageAccess, StagedPages } from '../../platform/contracts/page-access.ts';
import type { Durability } from '../../platform/contracts/ports.ts';
import type { ListExplanation, ReadExplanation, WriteExplanation } from './explanation.ts';

export interface KeyApi {
  /** Errors: bad-parameter, not-ready, quorum-impossible, deadline-exceeded, overloaded, storage-failed. */
  get(request: GetRequest): Promise<GetResult>;
  /**
   * Errors: those of `get`, and bad-context, sibling-limit, value-too-large, quorum-not-met (504, outcome unknown). For
   * a touch also not-found.
   */
  write(request: WriteRequest): Promise<WriteResult>;
  /** Writes several keys concurrently, in no order. Each has its own outcome. */
  writeAll(requests: readonly WriteRequest[]): readonly Promise<WriteResult>[];
  /**
   * Applies all items or none, in linearizable buckets. Errors: those of `write`; not-ready until all members have a
   * release with transactions; bad-parameter. That of one item has its index in `item`, and the item's own error as its
   * `cause`.
   */
  transact(request: TransactionRequest): Promise<TransactionResult>;
  /** Reads keys of linearizable buckets at one moment. Errors: as `transact`; value-too-large if all together are. */
  getTogether(request: GetTogetherRequest): Promise<readonly GetResult[]>;
  /**
   * The indexes of the keys, in the order in which they are served fastest: partition by partition. Equal keys keep their
   * order.
   */
  servingOrder(bucket: string, keys: readonly string[]): Iterable<number>;
  /** Errors: bad-parameter (the cursor), not-supported, not-ready, quorum-impossible, deadline-exceeded. */
  list(request: ListKeysRequest): Promise<ListKeysResult>;
  /** Whether this node has an index of the bucket's keys, so that a listing costs only its page. */
  isIndexed(bucket: string): boolean;
  /**
   * False once few of this node's recent patches in the bucket have met large values. It begins true, since a burst is
   * admitted before its first reply.
   */
  expectsLargePatches(bucket: string): boolean;
  /** The first buckets whose names follow `after`. Errors: not-ready, quorum-impossible, deadline-exceeded. */
  listBuckets(after: string, timeoutMs: number): Promise<BucketPage>;
  /** Errors: not-ready. */
  usageOf(bucket: string, timeoutMs: number): Promise<UsageOfBucket>;
  /** Counts a linearizable bucket's keys without a scan, in the partitions where that is exact. Errors: not-ready. */
  countKeys(bucket: string, timeoutMs: number): Promise<KeyCount>;
}

export interface GetRequest {
  readonly bucket: string;
  readonly key: string;
  readonly timeoutMs: number;
  /** Default: the bucket's, else the cluster's. */
  readonly r?: QuorumLevel | undefined;
  readonly pr?: QuorumLevel | undefined;
  /** Whether fallbacks may replace unreachable owners (sloppy quorum). Default: the bucket's. */
  readonly sloppy?: boolean | undefined;
  /** Returns only this sibling, or nothing if it does not exist or no longer exists. */
  readonly dot?: Dot | undefined;
  /** Returns a paged value as its head, with {@link SiblingView.pages}, and not in one piece. */
  readonly paged?: boolean | undefined;
  readonly explain?: boolean | undefined;
  /** The client's trace in the log (W3C Trace Context). */
  readonly traceparent?: string | undefined;
}

export interface GetResult {
  /** Ascending by dot. Empty if the quorum found no value. */
  readonly siblings: readonly SiblingView[];
  /** The `Causal-Context` token of what this read has seen. Empty in linearizable buckets. */
  readonly context: string;
  readonly quorum: QuorumReport;
  /** For a key without a value: the expiry that an emptied set or map keeps for what is added later. */
  readonly keptExpiresMs?: number | undefined;
  /** For a linearizable key without a value: its last write, as long as the owners remember it. */
  readonly lastWrite?: Dot | undefined;
  /** Set with `explain`. Errors have it in their details. */
  readonly explanation?: ReadExplanation;
}

/** Requests the first keys after the cursor and within the bounds, in byte order of UTF-8. */
export interface ListKeysRequest extends KeyBounds {
  readonly bucket: string;
  /** Continues a listing, with the cursor of an earlier page of the bucket. */
  readonly cursor?: string | undefined;
  /** `partition`: one partition after another, each in the order of its keys. Default: `key`. */
  readonly order?: 'key' | 'partition' | undefined;
  /** Lists the same keys from the highest to the lowest. */
  readonly reverse?: boolean | undefined;
  /** Maximum number of keys per page. A page may have fewer, although more follow. */
  readonly limit: number;
  /** `heads`: with contexts, content types and metadata, but the values themselves may be empty. */
  readonly values: boolean | 'heads';
  readonly partition?: number | undefined;
  /** With `partition`: how many are listed, from that one on. Default: 1. */
  readonly partitionCount?: number | undefined;
  /** How many owners of each partition must reply. Default: see {@link ListKeysResult.isDegraded}. */
  readonly r?: CountLevel | undefined;
  readonly explain?: boolean | undefined;
  readonly timeoutMs: number;
}

export interface ListKeysResult {
  readonly entries: readonly ListedEntry[];
  /** The start of the next page. Undefined after the last page. */
  readonly cursor: string | undefined;
  /** In the order of partitions: the one in which the next page begins. All before it have been listed. */
  readonly nextPartition?: number | undefined;
  /** False if too few owners of some partitions have replied: their keys may be missing. */
  readonly isComplete: boolean;
  /**
   * Without `r`, a linearizable bucket needs a majority, and a strict one its `r`. Any other tries for its `r`, but is
   * complete with one owner of each partition. This is set if it had fewer than it tried for.
   */
  readonly isDegraded?: boolean | undefined;
  /** Set with `explain`. */
  readonly explanation?: ListExplanation | undefined;
}

export interface ListedEntry {
  readonly key: string;
  /** Only in the order of partitions. */
  readonly partition?: number;
  readonly found?: Pick<GetResult, 'siblings' | 'context'>;
}

export interface BucketPage {
  /** The buckets with keys, but without properties, ascending. */
  readonly others: readonly string[];
  /** False if there may be more. */
  readonly isComplete: boolean;
  readonly counted: CountedBuckets;
}

interface CountedBuckets {
  /** The buckets with keys or properties, ascending. */
  readonly usage: readonly BucketUsage[];
  readonly missingPartitions: number;
  /** The name after which the next page begins. Undefined after the last page. */
  readonly next: string | undefined;
}

export interface BucketUsage {
  readonly bucket: string;
  /** Expired values count until their owners have dropped them. */
  readonly keys: number;
  /** The stored size of one replica: keys, values with their metadata, and the pages of large collections. */
  readonly bytes: number;
  readonly accuracy: Accuracy;
}

/**
 * - `exact`: a majority of each partition's owners have reported the same numbers.
 * - `approximate`: owners differ, as they do during writes, or too few have replied.
 * - `partial`: no owner could count some partitions, so the numbers may be too low.
 */
export type Accuracy = 'exact' | 'approximate' | 'partial';

export interface UsageOfBucket extends BucketUsage {
  /** The number of partitions that no owner could count. */
  readonly missingPartitions: number;
}

export interface KeyCount {
  readonly keys: number;
  /** The partitions that `keys` leaves out. Only a listing can count them. */
  readonly uncounted: readonly number[];
}

export interface SiblingView {
  readonly dot: Dot;
  readonly value: Uint8Array;
  /** Empty stands for `application/octet-stream`. */
  readonly contentType: string;
  /** User metadata: lower-case name (without the `Quorate-Meta-` prefix) and value. */
  readonly meta: readonly (readonly [name: string, value: string])[];
  /** When the coordinator accepted the write, in ms since 1970. */
  readonly timestampMs: number;
  /** When the value expires, in ms since 1970. */
  readonly expiresMs?: number | undefined;
  /** In eventual buckets: the timestamp of the last touch. */
  readonly touchedAt?: Timestamp | undefined;
  /** Only in linearizable buckets: a fencing token, which grows with each write to the key. */
  readonly fencingToken?: number | undefined;
  /** Set for a CRDT. Its value is JSON, merged from its entries; `dot` and the times are those of the latest. */
  readonly merged?: CrdtInfo;
  /** Set if `value` is the head of a paged value. */
  readonly pages?: PageAccess | undefined;
  /** Set for a collection that is too large for a listing or feed. Then `value` is empty, and must not be shown. */
  readonly tooLarge?: { readonly members: number; readonly bytes: number };
}

export interface CrdtInfo {
  readonly type: CrdtType;
  /** The operation that creates this value in an empty key, as JSON. */
  readonly operation: string;
  /** The dots of all CRDT entries. */
  readonly dots: readonly Dot[];
  /** The states of the sums in the value. The `Causal-Context` has them, too. */
  readonly sums: readonly SumState[];
}

export interface WriteRequest {
  readonly bucket: string;
  readonly key: string;
  readonly timeoutMs: number;
  readonly change: KeyChange | Patch | Update;
  /** For a put of a paged value: its pages that the key does not have yet. */
  readonly staged?: StagedPages | undefined;
  /** TTL or expiry time, as `endMs` expects it; {@link UNLIMITED} for none. Default: the bucket's `ttl`. */
  readonly ttlMs?: number | undefined;
  readonly idempotencyKey?: string | undefined;
  /** The time since the client first sent the write. 0 marks the first attempt; undefined may be a retry. */
  readonly ageMs?: number | undefined;
  /** A compare-and-set condition for the write. Only in linearizable buckets. */
  readonly condition?: Condition | undefined;
  /** The epoch in which the value was read from the store. The write fails if its bucket was deleted since. */
  readonly readIn?: Epoch | undefined;
  /** The `Causal-Context` token as the client sent it; undefined for a blind write. */
  readonly context: string | undefined;
  /** The node has just generated the key, so there is nothing to replace. */
  readonly isNewKey?: boolean | undefined;
  /** For the read that precedes a touch, or a write without a context. Default for the latter: the bucket's `writeR`. */
  readonly r?: QuorumLevel | undefined;
  readonly w?: QuorumLevel | undefined;
  readonly pw?: QuorumLevel | undefined;
  /** Whether fallbacks may replace unreachable owners (sloppy quorum). Default: the bucket's. */
  readonly sloppy?: boolean | undefined;
  /** Returns what the coordinating replica holds after the write. */
  readonly returnValue: boolean;
  /** Returns an explanation instead of what the replica holds. */
  readonly explain?: boolean | undefined;
  readonly traceparent?: string | undefined;
}

export interface WriteResult {
  /** Covers the new write and the context that was sent, or what a blind write has replaced. */
  readonly context: string;
  readonly durable: Durability;
  readonly quorum: QuorumReport;
  /** Only in linearizable buckets: the value that was written. Its bytes may be missing. */
  readonly written?: SiblingView;
  /** The result of an update. `reply` is undefined for a retry if no node has it any more. */
  readonly updated?: Pick<Updated, 'shortReply'> & { readonly reply: Uint8Array | undefined };
  /** With `returnValue`: what the coordinating replica holds after the write. */
  readonly siblings?: readonly SiblingView[];
  /** With `returnValue`: a patch was applied, but no node has sent the value that it made. */
  readonly isValueLost?: true;
  /** Set with `explain`. Errors have it in their details. */
  readonly explanation?: WriteExplanation;
}

export interface TransactionRequest extends Pick<WriteRequest, 'timeoutMs' | 'idempotencyKey' | 'ageMs'> {
  /** Each for another key. If all are checks, they are evaluated at one moment, and nothing is remembered. */
  readonly items: readonly TransactionItem[];
}

export interface TransactionItem extends Pick<WriteRequest, 'bucket' | 'key' | 'condition' | 'ttlMs'> {
  /** Undefined for a check. An operation must be that of a counter. */
  readonly change: Put | Delete | Operate | Patch | undefined;
}

export interface TransactionResult {
  /** In the order of the request. */
  readonly items: readonly ItemResult[];
}

export type ItemResult =
  | { readonly kind: 'checked' | 'deleted' }
  /** `written` has the dot and the fencing token, but no value. `sum`: the value that an increment has left. */
  | { readonly kind: 'written'; readonly written: SiblingView; readonly sum: number | undefined }
  /** The write was applied, but its receipt is gone, as after the deletion of its bucket. */
  | { readonly kind: 'lost' };

export type NamedKey = Pick<GetRequest, 'bucket' | 'key'>;

export interface GetTogetherRequest {
  readonly keys: readonly NamedKey[];
  readonly timeoutMs: number;
}

/** How many replicas responded, and how many had to. */
export interface QuorumReport {
  readonly required: number;
  readonly owners: number;
  readonly fallbacks: number;
  /** Of a write: how many fallbacks the read before it has counted. Absent if none. */
  readonly readFallbacks?: number;
  readonly hedged: number;
  readonly epoch: Epoch;
  /** The response time of each replica that responded in time, in ms. */
  readonly timings: readonly { readonly node: NodeId; readonly ms: number }[];
}

export const withReadFallbacks = (quorum: QuorumReport, readFallbacks: number): QuorumReport =>
  readFallbacks === 0 ? quorum : { ...quorum, readFallbacks };

/** Called exactly once, when a request has ended at its coordinator. */
export interface OutcomeListener<Outcome> {
  done(outcome: Outcome): void;
  /** A `Rejection` means that another node may coordinate the request. */
  failed(error: unknown): void;
}
