/**
 * The first request of a sync: "here are digests of my clocks and contents; which partitions differ?" The reply has the
 * clocks that differ, and the partitions whose contents differ although their clocks are equal (rule compare-content).
 */

import { type ByteReader, ByteWriter, readList } from '../../../../core/bytes.ts';
import { type DotSet, readDotSet, writeDotSet } from '../../../../core/causality/dot-set.ts';
import { type Epoch, epoch, type NodeId, type Partition, partition as partitionOf } from '../../../../core/ids.ts';
import { StoreError } from '../../../../platform/contracts/errors.ts';
import type { RequestHandler } from '../../../../platform/rpc/incoming.ts';
import { defineMethod } from '../../../../platform/rpc/method.ts';
import { NO_INCARNATION } from '../../../membership/serving-state.ts';
import type { Replicas } from '../../../replica/replicas.ts';
import type { SyncHandlerDeps } from './handler-deps.ts';

export const SYNC = defineMethod('sync', 20, { hasEpoch: true });

/** Hashes of a partition's clock and of its contents, taken at the same moment. The latter may be unknown. */
export interface PartitionDigest {
  readonly partition: Partition;
  readonly digest: bigint;
  readonly content: number | undefined;
}

export interface SyncRequest {
  readonly epoch: Epoch;
  /** Ascending by partition. */
  readonly digests: readonly PartitionDigest[];
}

/** Partitions that are in none of these lists are equal. */
export interface SyncReply {
  readonly differing: readonly { readonly partition: Partition; readonly causalClock: DotSet }[];
  /** Partitions that the responder cannot sync now. */
  readonly rejected: readonly Partition[];
  readonly mismatched: readonly Partition[];
  /** Partitions with equal clocks whose content hash the responder does not know. */
  readonly uncompared: readonly Partition[];
}

export function syncHandler(deps: SyncHandlerDeps): RequestHandler {
  const { replicas, store, clock, digest, contents, hasIncarnation, inSync } = deps;
  return async (body, request) => {
    const { epoch, digests } = readSyncRequest(body);
    if (!hasIncarnation()) throw new StoreError('not-ready', NO_INCARNATION);
    const current = inSync.current();
    const rejected: Partition[] = [];
    const clocks: ComparedPartition[] = [];
    for (const theirs of digests) {
      const { partition, content } = theirs;
      if (!mayShareClock(replicas, epoch, partition) || !mayShareWith(replicas, request.from, partition))
        rejected.push(partition);
      else {
        const { causalClock, content: ownContent } = contents.prepare(partition);
        clocks.push({ partition, digest: theirs.digest, content, causalClock, ownContent });
      }
    }
    await store.durable(store.lastSequence, 'flush');
    const differing: ComparedPartition[] = [];
    const equal: ComparedPartition[] = [];
    for (const one of clocks) (digest(one.causalClock) === one.digest ? equal : differing).push(one);
    // The peer equals the clock from before the flush. The current one may have grown meanwhile.
    for (const { partition, causalClock } of equal)
      replicas.of(partition).sync.peer(request.from).compared(causalClock, causalClock, clock.monotonicMs());
    const isInSync = equal.every(({ content, ownContent }) => content !== undefined && content === ownContent);
    if (isInSync && equal.length === digests.length) {
      if (current.view?.epoch === epoch) inSync.record(request.from, current);
      deps.noteInSync(request.from);
    }
    const mismatched: Partition[] = [];
    const uncompared: Partition[] = [];
    for (const { partition, content, ownContent } of equal) {
      if (ownContent === undefined) uncompared.push(partition);
      else if (content !== undefined) {
        contents.compared(request.from, partition, content === ownContent);
        if (content !== ownContent) mismatched.push(partition);
      }
    }
    const out = new ByteWriter();
    writeSyncReply(out, { differing, rejected, mismatched, uncompared });
    request.reply(out.view());
  };
}

interface ComparedPartition extends PartitionDigest {
  readonly causalClock: DotSet;
  readonly ownContent: number | undefined;
}

/**
 * A next owner takes this clock as all that it must fetch. So it is shown only once this node rejects the writes of
 * earlier views, which would otherwise be missing from it (rule staged-handover). Nor is it shown while it lacks
 * writes that are stored here (rule deferred-dots).
 */
function mayShareClock(replicas: Replicas, epoch: Epoch, partition: Partition): boolean {
  try {
    replicas.ownership.check({ epoch, partition }, 'holder');
    return replicas.ownership.rejectsEarlierStages(partition, epoch) && !replicas.of(partition).deferredDots.exist;
  } catch (error) {
    if (error instanceof StoreError) return false;
    throw error;
  }
}
/**
 * Whether the clock of the partition may be shown to the peer. A fallback drops a hint when this clock has its write.
 * If a record of the partition is damaged, or may be, that hint may be what restores it.
 */
function mayShareWith(replicas: Replicas, peer: NodeId, partition: Partition): boolean {
  return replicas.ownership.owns(peer, partition) || replicas.of(partition).scan.hasAllData;
}

/** Delta encoding: consecutive partitions take 13 bytes each; 64 of them in sync take 835, and the reply 4. */
export function writeSyncRequest(out: ByteWriter, { epoch, digests }: SyncRequest): void {
  out.varint(epoch).varint(digests.length);
  let next = 0;
  for (const { partition, digest, content } of digests) {
    out.varint(2 * (partition - next) + (content === undefined ? 0 : 1));
    out.u32(Number(digest & LOW)).u32(Number(digest >> 32n));
    if (content !== undefined) out.u32(content);
    next = partition + 1;
  }
}

export function readSyncRequest(source: ByteReader): SyncRequest {
  const at = epoch(source.varint());
  let next = 0;
  const digests = readList(source, () => {
    const head = source.varint();
    const partition = partitionOf(next + Math.floor(head / 2));
    next = partition + 1;
    const low = BigInt(source.u32());
    const digest = (BigInt(source.u32()) << 32n) | low;
    return { partition, digest, content: head % 2 === 0 ? undefined : source.u32() };
  });
  source.end();
  return { epoch: at, digests };
}

const LOW = 0xffff_ffffn;

export function writeSyncReply(out: ByteWriter, reply: SyncReply): void {
  out.varint(reply.differing.length);
  for (const { partition, causalClock } of reply.differing) writeDotSet(out.varint(partition), causalClock);
  for (const partitions of [reply.rejected, reply.mismatched, reply.uncompared]) {
    out.varint(partitions.length);
    for (const partition of partitions) out.varint(partition);
  }
}

export function readSyncReply(source: ByteReader): SyncReply {
  const differing = readList(source, () => ({
    partition: partitionOf(source.varint()),
    causalClock: readDotSet(source),
  }));
  const readPartitions = () => readList(source, () => partitionOf(source.varint()));
  const reply = { differing, rejected: readPartitions(), mismatched: readPartitions(), uncompared: readPartitions() };
  source.end();
  return reply;
}
