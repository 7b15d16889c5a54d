import { type ByteReader, type ByteWriter, DecodeError, readList } from '../../core/bytes.ts';
import { type DotSet, readDotSet, writeDotSet } from '../../core/causality/dot-set.ts';
import {
  bucketOf,
  type Epoch,
  epoch,
  type ObjectKey,
  type Partition,
  partition as partitionOf,
} from '../../core/ids.ts';
import { isTombstone } from '../../core/versions/encoded-version.ts';
import { defineMethod } from '../../platform/rpc/method.ts';
import type { BucketUsage } from '../../replication/coordinator/api.ts';
import type { CoordinatorDeps } from '../../replication/coordinator/coordinator-deps.ts';
import type { OwnerMethod } from '../../replication/coordinator/queries/owner-queries.ts';
import { readableClock } from '../listings/key-source.ts';

/** Asks an owner for the keys and bytes of buckets in some of its partitions. */
export const COUNT_KEYS: OwnerMethod<CountsRequest, readonly PartitionCounts[]> = {
  ...defineMethod('counts', 50, { hasEpoch: true, isLong: true }),
  handle: countOwned,
  writeRequest,
  readRequest,
  writeReply,
  readReply,
  workOf: ({ selection }) => `counts ${selection}`,
};

/**
 * - `after`: the first buckets after the named one.
 * - `one`: the named bucket.
 * - `unexpired`: the same for a linearizable bucket, without the keys that have expired.
 */
const SELECTIONS = ['after', 'one', 'unexpired'] as const;

export interface CountsRequest {
  readonly epoch: Epoch;
  readonly partitions: readonly Partition[];
  readonly selection: (typeof SELECTIONS)[number];
  readonly bucket: string;
}

export type BucketRow = Pick<BucketUsage, 'bucket' | 'keys' | 'bytes'>;

export interface PartitionCounts {
  readonly partition: Partition;
  /** The writes that the rows include. */
  readonly causalClock: DotSet;
  /** False until stale counts have been rebuilt, or if the owner cannot tell which keys have expired. */
  readonly isExact: boolean;
  /** Ascending. */
  readonly rows: readonly BucketRow[];
  /** Whether buckets may follow the last row. */
  readonly hasMore: boolean;
}

/** The rows of one reply, which its partitions share. Each takes about 3 us. */
const ROWS_MAX = 16_384;
/** A reply about few partitions would otherwise have far more buckets than a page. */
const PARTITION_ROWS_MAX = 1024;
/** After this many rows, the event loop serves other requests. */
const YIELD_ROWS = 1000;
/** With more entries due in the expiry index, the caller lists the keys: checking each entry would take as long. */
const DUE_MAX = 5000;

/**
 * Replies once the counted writes are durable (rule reply-after-flush). Omits unreadable partitions. Errors: as
 * `scanOwned`.
 */
async function countOwned(deps: CoordinatorDeps, request: CountsRequest): Promise<readonly PartitionCounts[]> {
  const { store, replicas, tickBudget } = deps;
  const found: PartitionCounts[] = [];
  const expired = new ExpiredKeys(deps, request.bucket);
  let work = 0;
  for (const partition of request.partitions) {
    const causalClock = readableClock(deps, request.epoch, partition);
    if (causalClock === undefined) continue;
    if (request.selection !== 'after') {
      found.push({ partition, causalClock, ...oneBucket(deps, request, partition, expired) });
      continue;
    }
    const counted = nextBuckets(deps, request, partition);
    found.push({ partition, causalClock, ...counted });
    work += counted.rows.length;
    if (work < YIELD_ROWS) continue;
    work = 0;
    await tickBudget.nextStep();
  }
  await store.durable(store.lastSequence, replicas.ownership.durability(request.epoch));
  return found;
}

type Counted = Pick<PartitionCounts, 'isExact' | 'rows' | 'hasMore'>;

function nextBuckets(
  { store, replicas }: CoordinatorDeps,
  { bucket: after, partitions }: CountsRequest,
  partition: Partition,
): Counted {
  const limit = Math.min(PARTITION_ROWS_MAX, Math.ceil(ROWS_MAX / partitions.length));
  const rows = store.counts.after(partition, after, limit).map(({ bucket, counts }) => ({
    bucket,
    keys: counts.keys,
    bytes: replicas.quotas.bytesOf(partition, bucket, counts),
  }));
  return { isExact: store.counts.isExact(partition), rows, hasMore: rows.length === limit };
}

function oneBucket(
  { store, replicas }: CoordinatorDeps,
  request: CountsRequest,
  partition: Partition,
  expired: ExpiredKeys,
): Counted {
  const { bucket, selection } = request;
  const { keys, expiring } = store.counts.of(partition, bucket);
  const bytes = replicas.quotas.bytesOf(partition, bucket);
  const hidden = selection === 'unexpired' && expiring > 0 ? expired.countIn(partition) : 0;
  const isExact = store.counts.isExact(partition) && hidden !== undefined;
  const rows = keys === 0 ? [] : [{ bucket, keys: Math.max(0, keys - (hidden ?? 0)), bytes }];
  return { isExact, rows, hasMore: false };
}

/** Finds a linearizable bucket's values that have expired, but are still stored. Valid within one event-loop tick. */
class ExpiredKeys {
  private due: Map<Partition, Set<ObjectKey>> | 'too many' | undefined;

  constructor(
    private readonly deps: CoordinatorDeps,
    private readonly bucket: string,
  ) {}

  /** Undefined if the expiry index does not show all of them. Errors: storage-failed. */
  countIn(partition: Partition): number | undefined {
    const { replicas, peerClocks } = this.deps;
    const replica = replicas.of(partition);
    // The scan after a start completes the index.
    if (!replica.scan.isDone || replicas.expiryIndex.hasPostponedValues(partition, peerClocks.nowMs()))
      return undefined;
    this.due ??= this.dueKeys();
    if (this.due === 'too many') return undefined;
    let count = 0;
    for (const key of this.due.get(partition) ?? []) {
      const { siblings } = replica.container(key);
      if (siblings.some(({ version }) => !isTombstone(version)) && replicas.visible(key, siblings).length === 0)
        count++;
    }
    return count;
  }

  private dueKeys(): Map<Partition, Set<ObjectKey>> | 'too many' {
    const { replicas, peerClocks } = this.deps;
    const due = new Map<Partition, Set<ObjectKey>>();
    let entries = 0;
    for (const { partition, key } of replicas.expiryIndex.dueBy(peerClocks.nowMs())) {
      if (++entries > DUE_MAX) return 'too many';
      if (bucketOf(key) === this.bucket) due.set(partition, (due.get(partition) ?? new Set<ObjectKey>()).add(key));
    }
    return due;
  }
}

function writeRequest(out: ByteWriter, request: CountsRequest): void {
  out.varint(request.epoch).u8(SELECTIONS.indexOf(request.selection)).string(request.bucket);
  out.varint(request.partitions.length);
  for (const partition of request.partitions) out.varint(partition);
}

function readRequest(source: ByteReader): CountsRequest {
  const sent = epoch(source.varint());
  const selection = SELECTIONS[source.u8()];
  if (selection === undefined) throw new DecodeError('an unknown selection of buckets');
  const bucket = source.string();
  const partitions = readList(source, () => partitionOf(source.varint()));
  return { epoch: sent, selection, bucket, partitions };
}

function writeReply(out: ByteWriter, found: readonly PartitionCounts[]): void {
  out.varint(found.length);
  for (const { partition, causalClock, isExact, hasMore, rows } of found) {
    writeDotSet(out.varint(partition), causalClock);
    out.u8(Number(isExact)).u8(Number(hasMore)).varint(rows.length);
    for (const { bucket, keys, bytes } of rows) out.string(bucket).varint(keys).varint(bytes);
  }
}

function readReply(source: ByteReader): readonly PartitionCounts[] {
  return readList(source, () => ({
    partition: partitionOf(source.varint()),
    causalClock: readDotSet(source),
    isExact: source.u8() === 1,
    hasMore: source.u8() === 1,
    rows: readList(source, () => ({ bucket: source.string(), keys: source.varint(), bytes: source.varint() })),
  }));
}
