import { type ByteReader, ByteWriter } from '../../../core/bytes.ts';
import { type DotSet, EMPTY_DOTS, readDotSet, subtract, union, writeDotSet } from '../../../core/causality/dot-set.ts';
import { MissingVersions } from '../../../core/causality/partial-container.ts';
import type { NodeId } from '../../../core/ids.ts';
import { messageOf, StoreError } from '../../../platform/contracts/errors.ts';
import type { Store } from '../../../platform/contracts/ports.ts';
import type { Calls } from '../../../platform/rpc/calls.ts';
import type { RequestHandler } from '../../../platform/rpc/incoming.ts';
import type { KeyRequestService } from '../../../platform/rpc/key-requests.ts';
import { defineMethod } from '../../../platform/rpc/method.ts';
import { declined } from '../../../platform/rpc/transport/rejection.ts';
import { storeErrorOf } from '../partition/record-errors.ts';
import type { Admit } from '../preconditions.ts';
import type { Replicas } from '../replicas.ts';
import type { ReplicateRequest } from '../writes/replicated-write.ts';
import { readBlock, writeBlock } from './block.ts';

/** Makes an owner merge the writes of a block: from their coordinator, a read repair or a hint. */
export const REPLICATE = defineMethod('replicate', 5, {
  batchId: 7,
  hasBlocks: true,
  returnsColdKeys: true,
  latencyOf: 'writes',
});

/** The reply to a replicate request once the write is durable. */
export const ACK: Uint8Array = new Uint8Array(0);

/**
 * The reply to a delta, if the owner lacks writes that its coordinator has. If one of them may be to the same key, the
 * coordinator then sends their deltas, or the whole container.
 */
export function lackingWritesReply(dots: DotSet): Uint8Array {
  const out = new ByteWriter();
  writeDotSet(out, dots);
  return out.view();
}

export function readLackingWrites(source: ByteReader): DotSet {
  const dots = readDotSet(source);
  source.end();
  return dots;
}

export interface IngestDeps {
  readonly replicas: Replicas;
  readonly store: Store;
  readonly admit: Admit;
}

/**
 * Accepts a write from its coordinator, a read repair or a hint. Resolves when it is durable; undefined if it already
 * is. Errors: conflict, not-ready, overloaded, disk-full, storage-failed, MissingVersions; nothing was stored.
 */
export type IngestWrite = (write: ReplicateRequest) => Promise<void> | undefined;

/** The entry point for replicated writes, including those that this node sends to itself. */
export function writeIngester({ replicas, store, admit }: IngestDeps): IngestWrite {
  return (write) => {
    admit('replicate', write);
    const sequence = replicas.merge(write);
    if (sequence === 0) return undefined;
    // The sender then deletes its hint, so the write must be on disk, whatever the durability setting (rule
    // hint-until-durable).
    const durability = write.isHintDelivery ? 'flush' : replicas.ownership.durability(write.epoch);
    return store.durable(sequence, durability);
  };
}

export function replicateService(ingest: IngestWrite, replicas: Replicas): KeyRequestService<ReplicateRequest> {
  const lackingOf = ({ deltaClock, partition }: ReplicateRequest): DotSet =>
    deltaClock === undefined ? EMPTY_DOTS : subtract(deltaClock, replicas.of(partition).causalClock);
  const serve: RequestHandler<ReplicateRequest> = (write, request) => {
    try {
      const flush = ingest(write);
      const lacking = lackingOf(write);
      return request.replyAfter(flush, lacking.length > 0 ? lackingWritesReply(lacking) : ACK);
    } catch (error) {
      if (!(error instanceof MissingVersions)) throw error;
      request.reply(lackingWritesReply(union(error.dots, lackingOf(write))));
    }
  };
  return { read: readBlock, serve, readsKeys: true };
}

export interface ReplicateDeps {
  readonly self: NodeId;
  readonly calls: Calls;
  readonly ingest: IngestWrite;
}

/** `failure`: why the owner has not stored the write durably, as text; undefined if it has. */
type ReplicateCallback = (failure: string | undefined) => void;

const message = new ByteWriter();

/**
 * Sends a hint, or the result of a read (read repair), to one of the key's owners. A client's write is sent by
 * its replication machine instead. Calls `done` once, which may be before this returns if the owner is this node.
 */
export function sendRepair(
  { self, calls, ingest }: ReplicateDeps,
  owner: NodeId,
  write: ReplicateRequest,
  timeoutMs: number,
  done: ReplicateCallback,
): void {
  if (owner === self) return replicateLocally({ calls, ingest }, write, (error) => done(error?.message));
  writeBlock(message.reset(), [write]);
  calls.call(owner, REPLICATE, message.view(), timeoutMs, (outcome) => {
    if (outcome.kind === 'reply') done(undefined);
    else done(outcome.kind === 'failed' ? outcome.reason : outcome.message);
  });
}

/** `done` gets no error once this node has the write durably. */
export function replicateLocally(
  { calls, ingest }: Pick<ReplicateDeps, 'calls' | 'ingest'>,
  write: ReplicateRequest,
  done: (error: StoreError | undefined) => void,
): void {
  if (calls.isStopped) return done(declined('this node is stopping'));
  try {
    const flush = ingest(write);
    if (flush === undefined) return done(undefined);
    flush.then(
      () => done(undefined),
      (error: unknown) => done(new StoreError('storage-failed', messageOf(error))),
    );
  } catch (error) {
    done(storeErrorOf(error));
  }
}
