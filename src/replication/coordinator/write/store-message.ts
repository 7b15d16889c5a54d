/** The `store` message, which forwards a client's write to the node that is to store and replicate it. */

import { type ByteReader, type ByteWriter, DecodeError } from '../../../core/bytes.ts';
import { EMPTY_CONTAINER, readContainer, writeContainer } from '../../../core/causality/container.ts';
import { readDot, writeDot } from '../../../core/causality/dot.ts';
import { readDotSet, writeDotSet } from '../../../core/causality/dot-set.ts';
import { NO_TIMESTAMP, type Timestamp } from '../../../core/causality/timestamp.ts';
import { UNLIMITED } from '../../../core/cluster/bucket-properties.ts';
import { NO_FACTS, readFacts, writeFacts } from '../../../core/contexts/context-facts.ts';
import { type KeySummary, readSummary, writeSummary } from '../../../core/contexts/key-summary.ts';
import { decodeOperation, encodeOperation } from '../../../core/crdt/operation.ts';
import { NO_STATES, readSumStates, writeSumStates } from '../../../core/crdt/sum-states.ts';
import { DELETE, type Operate, type Put, TOUCH } from '../../../core/key-change.ts';
import { LEVEL_WORDS, type QuorumLevel } from '../../../core/quorum/quorum-spec.ts';
import { CRDT_TYPES, type CrdtType } from '../../../core/versions/version.ts';
import { defineMethod } from '../../../platform/rpc/method.ts';
import type { MembershipView } from '../../membership/membership-view.ts';
import { readAddress, writeAddress } from '../../replica/messages/key-address.ts';
import { ATTEMPT_KINDS, type ForwardedWrite, type WriteToStore } from '../../replica/writes/client-write.ts';
import { FAILED, readForwardedError, readTimings, writeTimings } from '../forwarded-messages.ts';
import { type AppliedWrite, STORE_MODES, type StoreMode, type WriteReply } from './write-messages.ts';

export const STORE = defineMethod('store', 38, {
  batchId: 39,
  hasEpoch: true,
  hasDeadline: true,
  returnsColdKeys: true,
  keyOf: (body) => readStoreRequest(body).write,
});

/** The second field has, from its lowest bit: `isBlind`, the mode, the kind of the attempt, and `isUnchecked`. */
const MODE_SHIFT = 1;
const ATTEMPT_SHIFT = 3;
const TWO_BITS = 3;
const IS_UNCHECKED = 32;

interface StoreRequest {
  readonly write: WriteToStore;
  readonly mode: StoreMode;
}

export function writeStoreRequest(out: ByteWriter, { write, mode }: StoreRequest): void {
  const { epoch, timestamp = NO_TIMESTAMP, rank = NO_TIMESTAMP, majorityZone = '', isBlind = false } = write;
  const attempt =
    (ATTEMPT_KINDS.indexOf(write.attempt ?? 'unknown') << ATTEMPT_SHIFT) | (write.isUnchecked ? IS_UNCHECKED : 0);
  out.varint(epoch).u8(attempt | (STORE_MODES.indexOf(mode) << MODE_SHIFT) | Number(isBlind));
  writeForwardedWrite(out.varint(timestamp).varint(rank).string(majorityZone), write);
}

/** The value is a view into the source. Errors: DecodeError. */
export function readStoreRequest(source: ByteReader): StoreRequest {
  source.varint();
  const code = source.u8();
  const mode = STORE_MODES[(code >> MODE_SHIFT) & TWO_BITS];
  const attempt = ATTEMPT_KINDS[(code >> ATTEMPT_SHIFT) & TWO_BITS];
  if (mode === undefined || attempt === undefined || code >= 2 * IS_UNCHECKED)
    throw new DecodeError('a write in an unknown mode');
  const timestamp = (source.varint() || undefined) as Timestamp | undefined;
  const rank = (source.varint() || undefined) as Timestamp | undefined;
  const isUnchecked = (code & IS_UNCHECKED) !== 0;
  const fixed = {
    timestamp,
    attempt,
    isUnchecked,
    rank,
    majorityZone: source.string() || undefined,
    isBlind: code % 2 === 1,
  };
  return { write: Object.assign(readForwardedWrite(source), fixed), mode };
}

/** The first byte of a reply, unless it is {@link FAILED}. An objection carries the summary of its owner. */
const DONE = 0;
const DONE_WITH_SUMS = 2;
const OBJECTION = 3;

export const writeObjection = (out: ByteWriter, summary: KeySummary): void => writeSummary(out.u8(OBJECTION), summary);

export function writeApplied(out: ByteWriter, view: MembershipView, applied: AppliedWrite, withValue: boolean): void {
  const hasSums = applied.sums.length > 0;
  out.u8(hasSums ? DONE_WITH_SUMS : DONE).u8(applied.durable === 'flush' ? 1 : 0);
  const { required, owners, fallbacks } = applied.quorum;
  writeTimings(out.varint(required).varint(owners).varint(fallbacks), view, applied.quorum);
  writeDot(out, applied.dot);
  writeDotSet(out, applied.context);
  if (hasSums) writeSumStates(out, applied.sums);
  if (withValue) writeContainer(out, applied.container);
}

/** The container is empty unless the value was requested. Errors: the StoreError of the coordinator; DecodeError. */
export function readStoreReply(
  source: ByteReader,
  view: MembershipView,
): Extract<WriteReply, { kind: 'applied' | 'objection' }> {
  const status = source.u8();
  if (status === FAILED) throw readForwardedError(source.rest());
  if (status === OBJECTION) return { kind: 'objection', summary: readSummary(source) };
  if (status !== DONE && status !== DONE_WITH_SUMS) throw new DecodeError(`a write outcome of kind ${status}`);
  const durable = source.u8() === 1 ? 'flush' : 'os';
  const [required, owners, fallbacks] = [source.varint(), source.varint(), source.varint()];
  const quorum = { required, owners, fallbacks, hedged: 0, ...readTimings(source, view) };
  const dot = readDot(source);
  const context = readDotSet(source);
  const sums = status === DONE_WITH_SUMS ? readSumStates(source) : NO_STATES;
  const container = source.remaining === 0 ? EMPTY_CONTAINER : readContainer(source);
  return { kind: 'applied', applied: { dot, context, sums, container, durable, quorum } };
}

const NO_META: Put['meta'] = [];
const HAS_CONTEXT = 1;
const HAS_VALUE = 2;
const RETURNS_VALUE = 4;
const SLOPPY = 8;
const HAS_TTL = 16;
const HAS_IDEMPOTENCY_KEY = 32;
/** With a value, the write is a CRDT operation. Without one, it is a touch. */
const HAS_TYPE = 64;
const HAS_FACTS = 128;
/** Stands for an unlimited TTL. No date is that late. */
const NEVER = Number.MAX_SAFE_INTEGER;

export function writeForwardedWrite(out: ByteWriter, request: ForwardedWrite): void {
  const { context, change, ttlMs, idempotencyKey } = request;
  const { receipts = NO_FACTS.receipts, sums = NO_FACTS.sums } = request;
  const hasFacts = receipts.length + sums.length > 0;
  writeAddress(out, request);
  writeLevel(out, request.w);
  writeLevel(out, request.pw);
  out.u8(
    (context === undefined ? 0 : HAS_CONTEXT) |
      (change.kind === 'put' || change.kind === 'operate' ? HAS_VALUE : 0) |
      (request.returnValue ? RETURNS_VALUE : 0) |
      (request.sloppy ? SLOPPY : 0) |
      (ttlMs === undefined ? 0 : HAS_TTL) |
      (idempotencyKey === undefined ? 0 : HAS_IDEMPOTENCY_KEY) |
      (change.kind === 'operate' || change.kind === 'touch' ? HAS_TYPE : 0) |
      (hasFacts ? HAS_FACTS : 0),
  );
  if (context !== undefined) writeDotSet(out, context);
  if (ttlMs !== undefined) out.varint(ttlMs === UNLIMITED ? NEVER : ttlMs);
  if (idempotencyKey !== undefined) out.string(idempotencyKey);
  if (change.kind === 'operate') out.u8(CRDT_TYPES.indexOf(change.operation.type));
  if (hasFacts) writeFacts(out, { receipts, sums });
  if (change.kind === 'put') {
    out.string(change.contentType).varint(change.meta.length);
    for (const [name, text] of change.meta) out.string(name).string(text);
    out.raw(change.value);
  } else if (change.kind === 'operate') {
    // An operation is encoded as a value without content type and metadata.
    out.string('').varint(0).raw(encodeOperation(change.operation));
  }
}

/** A number n is encoded as 2n, and the word with index n as 2n + 1. */
function writeLevel(out: ByteWriter, level: QuorumLevel): void {
  out.varint(typeof level === 'number' ? 2 * level : 2 * LEVEL_WORDS.indexOf(level) + 1);
}

function readLevel(source: ByteReader): QuorumLevel {
  const code = source.varint();
  const level = code % 2 === 0 ? code / 2 : LEVEL_WORDS[(code - 1) / 2];
  if (level === undefined) throw new DecodeError(`quorum level ${code}`);
  return level;
}

export function readForwardedWrite(source: ByteReader): ForwardedWrite {
  const { epoch, partition, key } = readAddress(source);
  const w = readLevel(source);
  const pw = readLevel(source);
  const flags = source.u8();
  const context = (flags & HAS_CONTEXT) === 0 ? undefined : readDotSet(source);
  const ttlMs = (flags & HAS_TTL) === 0 ? undefined : readTtl(source);
  const idempotencyKey = (flags & HAS_IDEMPOTENCY_KEY) === 0 ? undefined : source.string();
  const isTouch = (flags & (HAS_TYPE | HAS_VALUE)) === HAS_TYPE;
  const type = (flags & HAS_TYPE) === 0 || isTouch ? undefined : CRDT_TYPES[source.u8()];
  const facts = (flags & HAS_FACTS) === 0 ? undefined : readFacts(source);
  const put = (flags & HAS_VALUE) === 0 ? undefined : readPut(source);
  source.end();
  const change = (flags & HAS_TYPE) === 0 ? (put ?? DELETE) : isTouch ? TOUCH : operationIn(put, type);
  const [sloppy, returnValue] = [(flags & SLOPPY) !== 0, (flags & RETURNS_VALUE) !== 0];
  return { epoch, partition, key, w, pw, sloppy, returnValue, context, change, ttlMs, idempotencyKey, ...facts };
}

function readTtl(source: ByteReader): number {
  const ttlMs = source.varint();
  return ttlMs === NEVER ? UNLIMITED : ttlMs;
}

function operationIn(put: Put | undefined, type: CrdtType | undefined): Operate {
  const operation = put && decodeOperation(put.value);
  if (operation === undefined || operation.type !== type) throw new DecodeError('an operation without its type');
  return { kind: 'operate', operation };
}

function readPut(source: ByteReader): Put {
  const contentType = source.string();
  const count = source.count('metadata');
  const meta = count === 0 ? NO_META : Array.from({ length: count }, () => [source.string(), source.string()] as const);
  return { kind: 'put', value: source.rest(), contentType, meta };
}
