/** "Here is my clock of a partition; send the keys of the writes that it lacks." The dot log knows these keys. */

import { type ByteReader, ByteWriter, DecodeError, readList } from '../../../../core/bytes.ts';
import { type Dot, readDot } from '../../../../core/causality/dot.ts';
import {
  type DotSet,
  dotCount,
  dotsIn,
  hasFloor,
  readDotSet,
  runCount,
  subtract,
  union,
  writeDotSet,
} from '../../../../core/causality/dot-set.ts';
import { adoptableFloors } from '../../../../core/causality/retirement.ts';
import {
  decodedObjectKey,
  type Epoch,
  epoch,
  type ObjectKey,
  type Partition,
  partition as partitionOf,
} from '../../../../core/ids.ts';
import { StoreError } from '../../../../platform/contracts/errors.ts';
import type { RequestHandler } from '../../../../platform/rpc/incoming.ts';
import { defineMethod } from '../../../../platform/rpc/method.ts';
import { keysOfDots } from '../../../replica/partition/dot-log.ts';
import type { PartitionReplica } from '../../../replica/partition/partition-replica.ts';
import type { SyncHandlerDeps } from './handler-deps.ts';
import { type ReceivedKey, readObject, sizeOf, writeDots, writeObject } from './sent-keys.ts';

export const SEND_MISSING = defineMethod('missing', 21, { hasEpoch: true });

/**
 * Each reply walks all missing dots, so replies of a fixed size would take quadratic time. They grow until about this
 * many suffice, and with the number of gaps.
 */
const REPLIES_MAX = 256;
/** The largest reply, as a multiple of the usual limits. */
const SCALE_MAX = 8;

export interface MissingRequest {
  readonly epoch: Epoch;
  readonly partition: Partition;
  readonly causalClock: DotSet;
}

/** One key as the responder has stored it. It has no object if it was deleted. */
export interface SentKey {
  readonly key: ObjectKey;
  /** The missing dots that are writes to this key. */
  readonly dots: readonly Dot[];
  readonly object: Uint8Array | undefined;
}

/** `unknown`: the responder has forgotten the keys of some dots. Only a full comparison finds them. */
export type MissingReply<Key = ReceivedKey> =
  | { readonly kind: 'keys'; readonly causalClock: DotSet; readonly keys: readonly Key[] }
  | { readonly kind: 'unknown' };

export function missingHandler(deps: SyncHandlerDeps): RequestHandler {
  const { replicas, store, clock, limits, admit, retirements } = deps;
  return async (body, request) => {
    const { epoch, partition, causalClock: theirs } = readMissingRequest(body);
    admit('missing', { epoch, partition });
    const replica = replicas.of(partition);
    const { causalClock } = replica;
    replica.sync.peer(request.from).compared(causalClock, theirs, clock.monotonicMs());
    const out = new ByteWriter();
    // A peer that only has not pruned retired actors yet lacks nothing.
    const missing = subtract(causalClock, union(theirs, adoptableFloors(theirs, partition, retirements())));
    const wanted = Math.max(limits.dots, dotCount(missing) / REPLIES_MAX, runCount(missing));
    const scale = Math.min(SCALE_MAX, wanted / limits.dots);
    const keys = hasFloor(missing)
      ? undefined
      : keysOfDots(replica.dotLog, readableDots(replica, missing), scale * limits.dots);
    if (keys === undefined) {
      writeMissingReply(out, { kind: 'unknown' });
    } else {
      const sent = takeWhileSmall(readable(replica, keys), scale * limits.bytes);
      await store.durable(store.lastSequence, 'flush');
      writeMissingReply(out, { kind: 'keys', causalClock, keys: sent });
    }
    request.reply(out.view());
  };
}

/** Omits the dots of keys that are damaged here: they must not fill the reply. */
function* readableDots({ dotLog, damaged }: PartitionReplica, missing: DotSet): Generator<Dot> {
  for (const dot of dotsIn(missing)) {
    const key = damaged.size === 0 ? undefined : dotLog.keyOf(dot);
    if (key === undefined || !damaged.has(key)) yield dot;
  }
}

/** Omits unreadable records. They stay missing, and do not block the rest. */
function* readable(replica: PartitionReplica, keys: ReadonlyMap<ObjectKey, readonly Dot[]>): Generator<SentKey> {
  for (const [key, dots] of keys) {
    try {
      yield { key, dots, object: replica.bytesOf(key) };
    } catch (error) {
      if (!(error instanceof StoreError)) throw error;
    }
  }
}

/** At least one key, so that the requester makes progress. Keys beyond the limit are not even read. */
function takeWhileSmall(keys: Iterable<SentKey>, bytesMax: number): readonly SentKey[] {
  const taken: SentKey[] = [];
  let bytes = 0;
  for (const one of keys) {
    bytes += sizeOf(one);
    if (taken.length > 0 && bytes > bytesMax) break;
    taken.push(one);
  }
  return taken;
}

export function writeMissingRequest(out: ByteWriter, { epoch, partition, causalClock }: MissingRequest): void {
  writeDotSet(out.varint(epoch).varint(partition), causalClock);
}

function readMissingRequest(source: ByteReader): MissingRequest {
  const request = {
    epoch: epoch(source.varint()),
    partition: partitionOf(source.varint()),
    causalClock: readDotSet(source),
  };
  source.end();
  return request;
}

const UNKNOWN = 0;
const KEYS = 1;

export function writeMissingReply(out: ByteWriter, reply: MissingReply<SentKey>): void {
  if (reply.kind === 'unknown') {
    out.u8(UNKNOWN);
    return;
  }
  writeDotSet(out.u8(KEYS), reply.causalClock);
  out.varint(reply.keys.length);
  for (const { key, dots, object } of reply.keys) {
    writeDots(out.string(key), dots);
    writeObject(out, object);
  }
}

export function readMissingReply(source: ByteReader): MissingReply {
  const kind = source.u8();
  if (kind > KEYS) throw new DecodeError(`an answer of kind ${kind}`);
  const reply: MissingReply =
    kind === UNKNOWN ? { kind: 'unknown' } : { kind: 'keys', causalClock: readDotSet(source), keys: readKeys(source) };
  source.end();
  return reply;
}

function readKeys(source: ByteReader): readonly ReceivedKey[] {
  return readList(source, () => {
    const before = source.remaining;
    const key = decodedObjectKey(source.string());
    const dots = readList(source, () => readDot(source));
    return { key, dots, theirs: readObject(source), bytes: before - source.remaining };
  });
}
