import { messageOf, StoreError } from '../../contracts/errors.ts';
import type { Store } from '../../contracts/ports.ts';
import { ByteWriter, DecodeError } from '../../core/bytes.ts';
import { type DotSet, subtract } from '../../core/causality/dot-set.ts';
import { MissingVersions } from '../../core/causality/partial-container.ts';
import type { NodeId } from '../../core/ids.ts';
import type { Calls } from '../../rpc/calls.ts';
import type { RequestHandler } from '../../rpc/incoming.ts';
import {
  ACK,
  lackingWritesReply,
  METHOD,
  type ReplicateRequest,
  readReplicateRequest,
  writeReplicateRequest,
} from '../../rpc/protocol.ts';
import type { Replicas } from '../replicas.ts';
import type { Admit } from './admission.ts';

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
    return store.durable(
      sequence,
      write.isHintDelivery === true ? 'flush' : replicas.ownership.durability(write.epoch),
    );
  };
}

export function replicateHandler(ingest: IngestWrite, store: Pick<Store, 'causalClock'>): RequestHandler {
  return (body, request) => {
    try {
      const write = readReplicateRequest(body);
      const flush = ingest(write);
      const reply =
        write.deltaClock === undefined ? ACK : lackingReply(write.deltaClock, store.causalClock(write.partition));
      return request.replyAfter(flush, reply);
    } catch (error) {
      if (!(error instanceof MissingVersions)) throw error;
      request.reply(lackingWritesReply(error.dots));
    }
  };
}

/** Names the writes that this owner lacks. The coordinator knows whether one is to the same key. */
function lackingReply(theirClock: DotSet, causalClock: DotSet): Uint8Array {
  const dots = subtract(theirClock, causalClock);
  return dots.length === 0 ? ACK : lackingWritesReply(dots);
}

export interface ReplicateDeps {
  readonly self: NodeId;
  readonly calls: Calls;
  readonly ingest: IngestWrite;
}

/** `failure`: why the owner has not stored the write durably, as text; undefined if it has. */
export type ReplicateCallback = (failure: string | undefined) => void;

const message = new ByteWriter();

/**
 * Sends a hint, or the result of a read (read repair), to one of the key's owners. A client's write is sent by
 * its replication machine instead. Calls `done` once, which may be before this returns if the owner is this node.
 */
export function replicate(
  { self, calls, ingest }: ReplicateDeps,
  owner: NodeId,
  write: ReplicateRequest,
  timeoutMs: number,
  done: ReplicateCallback,
): void {
  if (owner === self) return replicateLocally(calls, ingest, write, done);
  writeReplicateRequest(message.reset(), write);
  calls.call(owner, METHOD.replicate, message.view(), timeoutMs, (outcome) => {
    if (outcome.kind === 'reply') done(undefined);
    else done(outcome.kind === 'failed' ? outcome.reason : outcome.message);
  });
}

function replicateLocally(calls: Calls, ingest: IngestWrite, write: ReplicateRequest, done: ReplicateCallback): void {
  if (calls.isStopped) return done('this node stops');
  try {
    const flush = ingest(write);
    if (flush === undefined) return done(undefined);
    flush.then(
      () => done(undefined),
      (error: unknown) => done(messageOf(error)),
    );
  } catch (error) {
    if (!(error instanceof StoreError || error instanceof DecodeError)) throw error;
    done(error.message);
  }
}
