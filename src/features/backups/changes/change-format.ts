/**
 * The format in which a node's changes are sent to a backup, and kept in a follower's folder. It is stored data, so it does
 * not follow the format of the log.
 *
 *     changes = record*
 *     record  = 0 | ms                                  the time of the next records, since the start of their block
 *             | 1 | partition | key | dots | object     an object was put
 *             | 2 | partition | key | dots              it was removed
 *             | 3 | partition | key | dots | from | removed | inserted        it was spliced
 *             | 4 | key | value                         a meta record was put
 *             | 5 | key                                 it was removed
 *             | 6 | partition | dot set                 the clock grew
 *             | 7 | partition | dot set                 it became another one
 *             | 8 | key                                 a client's removal in a linearizable key has found nothing
 *             | 9 | step                                the timestamp of the next records, less that of the ones before
 *             | 10 | partition | key | dots | cause | undo?                   a mark, see `marks.ts`
 *
 * Only a block with a timestamp has the records from 9 on.
 */

import { ByteReader, type ByteWriter, DecodeError, readList } from '../../../core/bytes.ts';
import { readDot, writeDot } from '../../../core/causality/dot.ts';
import { readDotSet, writeDotSet } from '../../../core/causality/dot-set.ts';
import { NO_TIMESTAMP, type Timestamp } from '../../../core/causality/timestamp.ts';
import { decodedObjectKey, type ObjectKey, partition as partitionAt } from '../../../core/ids.ts';
import type { ObjectChange, StoreChange } from '../../../platform/contracts/store-change.ts';
import type { Cause, Mark } from './marks.ts';

const KIND = {
  time: 0,
  put: 1,
  removal: 2,
  splice: 3,
  metaPut: 4,
  metaRemoval: 5,
  clock: 6,
  newClock: 7,
  deleteRequest: 8,
  timestamp: 9,
  mark: 10,
} as const;

/** The index of a cause is its number in a record. */
const CAUSES: readonly Cause[] = ['upkeep', 'change', 'delete', 'undo'];

/** Legacy: stands for the mark of such a removal where release 0.15.0 takes part, as a node or as the follower. */
interface DeleteRequest {
  readonly kind: 'delete-request';
  readonly key: ObjectKey;
}

export type Change = StoreChange | DeleteRequest | Mark;

export const isStoreChange = (change: Change): change is StoreChange =>
  change.kind !== 'delete-request' && change.kind !== 'mark';

export interface TimedChange {
  /** Since the start of its block. */
  readonly ms: number;
  /** By the {@link CutClock}. 0 in a block without timestamps. */
  readonly timestamp: Timestamp;
  readonly change: Change;
}

export function writeTime(out: ByteWriter, ms: number): void {
  out.u8(KIND.time).varint(ms);
}

/** `before`: the previous one in the block. */
export function writeTimestamp(out: ByteWriter, timestamp: Timestamp, before: Timestamp): void {
  out.u8(KIND.timestamp).varint(timestamp - before);
}

export function writeChange(out: ByteWriter, change: Change): void {
  if (change.kind === 'delete-request') out.u8(KIND.deleteRequest).string(change.key);
  else if (change.kind === 'meta') {
    for (const { key, value } of change.changes)
      if (value === undefined) out.u8(KIND.metaRemoval).string(key);
      else out.u8(KIND.metaPut).string(key).bytes(value);
  } else if (change.kind === 'clock') writeDotSet(out.u8(KIND.clock).varint(change.partition), change.dots);
  else if (change.kind === 'new-clock') writeDotSet(out.u8(KIND.newClock).varint(change.partition), change.causalClock);
  else if (change.kind === 'mark') {
    writePlace(out.u8(KIND.mark), change);
    out.u8(CAUSES.indexOf(change.cause));
    if (change.cause === 'undo') out.string(change.undo);
  } else {
    out.u8(change.kind === 'splice' ? KIND.splice : change.object === undefined ? KIND.removal : KIND.put);
    writePlace(out, change);
    if (change.kind === 'splice') out.varint(change.from).varint(change.removed).bytes(change.inserted);
    else if (change.object !== undefined) out.bytes(change.object);
  }
}

function writePlace(out: ByteWriter, { partition, key, dots }: ObjectChange): void {
  out.varint(partition).string(key).varint(dots.length);
  for (const dot of dots) writeDot(out, dot);
}

/** Byte strings are views into `bytes`. Errors: DecodeError. */
export function readChanges(bytes: Uint8Array): readonly TimedChange[] {
  const source = new ByteReader(bytes);
  const changes: TimedChange[] = [];
  for (let ms = 0, timestamp = NO_TIMESTAMP; source.remaining > 0; ) {
    const kind = source.u8();
    if (kind === KIND.time) ms = source.varint();
    else if (kind === KIND.timestamp) timestamp = (timestamp + source.varint()) as Timestamp;
    else changes.push({ ms, timestamp, change: readChange(source, kind) });
  }
  return changes;
}

function readChange(source: ByteReader, kind: number): Change {
  if (kind === KIND.deleteRequest) return { kind: 'delete-request', key: decodedObjectKey(source.string()) };
  if (kind === KIND.metaPut || kind === KIND.metaRemoval) {
    const key = source.string();
    return { kind: 'meta', changes: [{ key, value: kind === KIND.metaPut ? source.bytes() : undefined }] };
  }
  const partition = partitionAt(source.varint());
  if (kind === KIND.clock) return { kind: 'clock', partition, dots: readDotSet(source) };
  if (kind === KIND.newClock) return { kind: 'new-clock', partition, causalClock: readDotSet(source) };
  if (kind > KIND.splice && kind !== KIND.mark) throw new DecodeError(`a change of kind ${kind}`);
  const key = decodedObjectKey(source.string());
  const dots = readList(source, () => readDot(source));
  if (kind === KIND.mark) return readMark(source, { partition, key, dots });
  if (kind !== KIND.splice)
    return { kind: 'object', partition, key, dots, object: kind === KIND.put ? source.bytes() : undefined };
  const [from, removed] = [source.varint(), source.varint()];
  return { kind: 'splice', partition, key, dots, from, removed, inserted: source.bytes() };
}

function readMark(source: ByteReader, place: ObjectChange): Mark {
  const cause = CAUSES[source.u8()];
  if (cause === undefined) throw new DecodeError('a mark with an unknown cause');
  return cause === 'undo'
    ? { kind: 'mark', ...place, cause, undo: source.string() }
    : { kind: 'mark', ...place, cause };
}
