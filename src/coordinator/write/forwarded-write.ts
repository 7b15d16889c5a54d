/** The encoding of a client's write on its way to another node, in buckets of every kind. */

import { type ByteReader, type ByteWriter, DecodeError } from '../../core/bytes.ts';
import { readDotSet, writeDotSet } from '../../core/causality/dot-set.ts';
import { DELETE, type Operate, type Put, TOUCH } from '../../core/key-change.ts';
import { NO_FACTS, readFacts, writeFacts } from '../../core/kinds/context-facts.ts';
import { decodeOperation, encodeOperation } from '../../core/kinds/crdt/operation.ts';
import { CRDT_TYPES, type CrdtType } from '../../core/kinds/version.ts';
import { LEVEL_WORDS, type QuorumLevel } from '../../core/quorum/quorum-spec.ts';
import { readAddress, writeAddress } from '../../replica/messages/key-address.ts';
import type { ForwardedWrite } from '../../replica/writes/client-write.ts';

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
  if (ttlMs !== undefined) out.varint(ttlMs);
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
  const ttlMs = (flags & HAS_TTL) === 0 ? undefined : source.varint();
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

function operationIn(put: Put | undefined, type: CrdtType | undefined): Operate {
  const operation = put && decodeOperation(put.value);
  if (operation === undefined || operation.type !== type) throw new DecodeError('an operation without its type');
  return { kind: 'operate', operation };
}

function readPut(source: ByteReader): Put {
  const contentType = source.string();
  const count = source.varint();
  if (count > source.remaining) throw new DecodeError('more metadata than bytes');
  const meta = count === 0 ? NO_META : Array.from({ length: count }, () => [source.string(), source.string()] as const);
  return { kind: 'put', value: source.rest(), contentType, meta };
}
