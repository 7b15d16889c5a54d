import { type ByteReader, ByteWriter, DecodeError } from '../../../core/bytes.ts';
import { type Container, decodeContainer, readContainer, writeSibling } from '../../../core/causality/container.ts';
import { compareDots, readDot, writeDot } from '../../../core/causality/dot.ts';
import { EMPTY_DOTS, readDotSet, writeDotSet } from '../../../core/causality/dot-set.ts';
import { mayOmit, NO_VERSION } from '../../../core/causality/partial-container.ts';
import type { Sibling } from '../../../core/causality/sibling-list.ts';
import type { Partition } from '../../../core/ids.ts';
import { winnerWithoutValue } from '../../../core/races/winner-remnants.ts';
import { valuesIn } from '../../../core/versions/sibling-stats.ts';
import type { Clock, Store } from '../../../platform/contracts/ports.ts';
import type { IncomingRequest, RequestHandler } from '../../../platform/rpc/incoming.ts';
import { defineMethod } from '../../../platform/rpc/method.ts';
import type { ServingState } from '../../membership/serving-state.ts';
import type { Admit } from '../preconditions.ts';
import type { ReadSnapshot, Replicas } from '../replicas.ts';
import { type KeyAddress, readAddress, writeAddress } from './key-address.ts';

/** Asks an owner for what it stores of a key. */
export const READ_KEY = defineMethod('read', 4, { hasEpoch: true, latencyOf: 'reads', keyOf: readAddress });

/**
 * The index of a mode is its byte in a request.
 *
 * - `dots only`: the reply omits large values. The dots suffice to show whether the replicas agree.
 * - `even if catching up`: a replica that is still fetching lost data replies too, with the values that it has.
 */
export const READ_MODES = ['values', 'dots only', 'even if catching up'] as const;

interface ReadRequest extends KeyAddress {
  readonly mode: (typeof READ_MODES)[number];
}

export interface ReadHandlerDeps {
  readonly replicas: Replicas;
  readonly store: Store;
  readonly clock: Clock;
  readonly admit: Admit;
  readonly servingState: ServingState;
  readonly fullReplyBytes?: number | undefined;
}

/** Containers up to this size are sent in full even to a dots-only read: a second request would cost more. */
const FULL_REPLY_BYTES = 1024;

/**
 * Serves another node's read with this replica's clock and stored container, once both are durable (rule
 * reply-after-flush).
 */
export function readHandler(deps: ReadHandlerDeps): RequestHandler {
  const { replicas, store, admit, servingState, fullReplyBytes = FULL_REPLY_BYTES } = deps;
  const out = new ByteWriter();
  return (body, request) => {
    const address = readReadRequest(body);
    const { partition, mode } = address;
    const acceptsPartial = mode === 'even if catching up';
    admit(acceptsPartial ? 'readPartial' : 'read', address);
    const servesPartial =
      acceptsPartial && servingState.isCatchingUp(partition) && servingState.acceptsWrites(partition);
    return servesPartial || servingState.isReadable(partition)
      ? respond()
      : whenReadable(deps, partition, request, respond);

    function respond(): void | Promise<void> {
      const snapshot = replicas.read(address);
      if (snapshot.sequence !== 0)
        return store
          .durable(snapshot.sequence, replicas.ownership.durability(address.epoch))
          .then(() => reply(snapshot));
      reply(snapshot);
    }

    function reply(snapshot: ReadSnapshot): void {
      const { stored } = snapshot;
      const large =
        mode === 'dots only' && stored !== undefined && stored.length > fullReplyBytes
          ? decodeContainer(stored)
          : undefined;
      if (large?.siblings.every(mayOmit)) {
        const winner = winnerWithoutValue(valuesIn(large.siblings));
        writeDotsOnlyReply(out.reset(), snapshot, large, winner);
      } else writeReadReply(out.reset(), snapshot, stored);
      request.reply(out.view());
    }
  };
}

/** A node that has just started holds a read until it has checked its data folder, or the request times out. */
export function whenReadable(
  { servingState, clock }: { readonly servingState: Pick<ServingState, 'whenReadable'>; readonly clock: Clock },
  partition: Partition,
  { deadlineMs }: IncomingRequest,
  respond: () => void | Promise<void>,
): Promise<void> {
  return new Promise<boolean>((resolve) => {
    const cancel = servingState.whenReadable(partition, () => {
      timer.cancel();
      resolve(true);
    });
    const timer = clock.after(deadlineMs - clock.monotonicMs(), () => resolve(!cancel()));
  }).then((isReadable) => (isReadable ? respond() : undefined));
}

export function writeReadRequest(out: ByteWriter, address: KeyAddress, mode: ReadRequest['mode']): void {
  writeAddress(out, address);
  out.u8(READ_MODES.indexOf(mode));
}

export function readReadRequest(source: ByteReader): ReadRequest {
  const { epoch, partition, key } = readAddress(source);
  const mode = READ_MODES[source.u8()];
  if (mode === undefined) throw new DecodeError('an unknown flag');
  source.end();
  return { epoch, partition, key, mode };
}

/** The flags of a reply. */
const DOTS_ONLY = 1;
const DELETIONS = 4;
const WINNER = 8;

type ReadMetadata = Pick<ReadSnapshot, 'causalClock' | 'deletions'>;

/** The replica's causal clock and the stored container, which together form the filled container. */
export function writeReadReply(out: ByteWriter, metadata: ReadMetadata, stored: Uint8Array | undefined): void {
  writeReadMetadata(out, 0, metadata);
  if (stored !== undefined) out.raw(stored);
}

/** A reply without values: the stored context, the dots of the siblings, and {@link ReadReply.winner}. */
export function writeDotsOnlyReply(out: ByteWriter, metadata: ReadMetadata, stored: Container, winner?: Sibling): void {
  writeReadMetadata(out, winner === undefined ? DOTS_ONLY : DOTS_ONLY | WINNER, metadata);
  writeDotSet(out, stored.context);
  out.varint(stored.siblings.length);
  for (const { dot } of stored.siblings) writeDot(out, dot);
  if (winner !== undefined) writeSibling(out, winner);
}

function writeReadMetadata(out: ByteWriter, flags: number, { causalClock, deletions }: ReadMetadata): void {
  const hasDeletions = deletions.length > 0;
  out.u8(hasDeletions ? flags | DELETIONS : flags);
  writeDotSet(out, causalClock);
  if (hasDeletions) writeDotSet(out, deletions);
}

export interface ReadReply extends ReadMetadata {
  /** In a dots-only reply, a partial container without versions. */
  readonly stored: Container | undefined;
  /** In a dots-only reply: a tombstone that stands for the highest winner (rule deletes-are-ranked). */
  readonly winner?: Sibling;
}

export function readReadReply(source: ByteReader): ReadReply {
  const flags = source.u8();
  if ((flags & ~(DOTS_ONLY | DELETIONS | WINNER)) !== 0) throw new DecodeError(`a read answer with the flags ${flags}`);
  const causalClock = readDotSet(source);
  const deletions = (flags & DELETIONS) === 0 ? EMPTY_DOTS : readDotSet(source);
  if ((flags & DELETIONS) !== 0 && deletions.length === 0) throw new DecodeError('no deletions after all');
  const isDotsOnly = (flags & DOTS_ONLY) !== 0;
  if (!isDotsOnly && source.remaining === 0) return { causalClock, deletions, stored: undefined };
  const stored = isDotsOnly ? readDotsOnly(source) : readContainer(source);
  const winner = (flags & WINNER) === 0 ? undefined : { dot: readDot(source), version: source.bytes() };
  source.end();
  return winner === undefined ? { causalClock, deletions, stored } : { causalClock, deletions, stored, winner };
}

function readDotsOnly(source: ByteReader): Container {
  const context = readDotSet(source);
  const count = source.count('siblings');
  const siblings: Sibling[] = [];
  for (let i = 0; i < count; i++) {
    const dot = readDot(source);
    const previous = siblings[i - 1];
    if (previous !== undefined && compareDots(previous.dot, dot) >= 0) throw new DecodeError('siblings must ascend');
    siblings.push({ dot, version: NO_VERSION });
  }
  return { siblings, context };
}
