/** The messages that a fallback gets in a sloppy quorum. */

import { type ByteReader, ByteWriter, DecodeError } from '../../../core/bytes.ts';
import { type DotSet, EMPTY_DOTS, runCount, subtract } from '../../../core/causality/dot-set.ts';
import { type HintedWrites, readHinted, writeHinted } from '../../../core/causality/hinted-writes.ts';
import type { RequestHandler } from '../../../platform/rpc/incoming.ts';
import type { KeyRequestService } from '../../../platform/rpc/key-requests.ts';
import { defineMethod } from '../../../platform/rpc/method.ts';
import { readBlock } from '../messages/block.ts';
import { readReadRequest } from '../messages/read.ts';
import { ACK, lackingWritesReply, readLackingWrites } from '../messages/replicate.ts';
import type { Admit } from '../preconditions.ts';
import type { HintRequest, ReplicateRequest } from '../writes/replicated-write.ts';
import type { Fallback, FallbackDeps } from './fallback.ts';

/** Makes a fallback keep the writes of a block for an unreachable owner. Its replies extend those of `REPLICATE`. */
export const KEEP_HINT = defineMethod('hint', 16, { batchId: 9, hasBlocks: true });
/** Asks a fallback, or for a repair any member, for what its hints hold of a key. The request is that of `READ_KEY`. */
export const READ_HINT = defineMethod('readHint', 17, { hasEpoch: true });

/** The reply to a delta that no other deltas would let the hint take. Any list of lacking writes is longer. */
const NEEDS_WHOLE_VALUE = Uint8Array.of(1);

export interface HintHandlerDeps extends FallbackDeps {
  readonly fallback: Fallback;
  readonly admit: Admit;
}

export function hintService({
  fallback,
  hints,
  store,
  admit,
  replicas,
}: HintHandlerDeps): KeyRequestService<HintRequest> {
  const serve: RequestHandler<HintRequest> = (hint, request) => {
    admit('hint', hint);
    const sequence = fallback.storeHint(hint);
    if (sequence === undefined) return request.reply(behindReply(hint, hints.extensibleContext(hint.target, hint.key)));
    const flush = sequence === 0 ? undefined : store.durable(sequence, replicas.ownership.durability(hint.epoch));
    return request.replyAfter(flush, ACK);
  };
  return { read: readHints, serve, readsKeys: false };
}

export function readHints(source: ByteReader): readonly HintRequest[] {
  const writes = readBlock(source);
  if (writes.every(isHintRequest)) return writes;
  throw new DecodeError('a hint without its owner');
}

const isHintRequest = (write: ReplicateRequest): write is HintRequest => write.target !== undefined;

function behindReply({ deltaClock = EMPTY_DOTS }: HintRequest, seen: DotSet | undefined): Uint8Array {
  const lacking = seen === undefined ? EMPTY_DOTS : subtract(deltaClock, seen);
  return lacking.length === 0 ? NEEDS_WHOLE_VALUE : lackingWritesReply(lacking);
}

/** The writes that a fallback lacks to take a delta. Undefined if it needs the whole value. */
export const readBehindReply = (source: ByteReader): DotSet | undefined =>
  source.remaining > NEEDS_WHOLE_VALUE.length ? readLackingWrites(source) : undefined;

/**
 * Returns what the hints hold of a key, once that is durable. An empty reply does not mean that the key is absent. A
 * node that has just started rejects the read: its hints may be from an outdated folder (rule agreed-retirement).
 */
export function readHintHandler({ hints, store, admit, replicas }: HintHandlerDeps): RequestHandler {
  const out = new ByteWriter();
  return async (body, request) => {
    const address = readReadRequest(body);
    admit(address.mode === 'even if catching up' ? 'readHintForRepair' : 'readHint', address);
    const hint = hints.mergedHint(address.key);
    if (hint !== undefined && hint.sequence !== 0)
      await store.durable(hint.sequence, replicas.ownership.durability(address.epoch));
    writeHintReply(out.reset(), hint);
    request.reply(out.view());
  };
}

const REPLIED_RUNS_MAX = 64;

/** The writes to a key that a fallback keeps as hints. An empty message if there are none. */
export function writeHintReply(out: ByteWriter, hint: HintedWrites | undefined): void {
  if (hint === undefined) return;
  const { dots, container } = hint;
  // The reader repairs owners that lack one of the dots. The context has them all, and has no gaps for other keys.
  writeHinted(out, runCount(dots) > REPLIED_RUNS_MAX ? { dots: container.context, container } : hint);
}

export function readHintReply(source: ByteReader): HintedWrites | undefined {
  if (source.remaining === 0) return undefined;
  const hint = readHinted(source);
  source.end();
  return hint;
}
