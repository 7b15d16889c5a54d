/**
 * What a node tells of a key before a write that has not read it itself (rule read-before-write): no values, only what
 * the write needs to replace them. The merged summaries of a majority serve the write as a client's `Causal-Context`
 * would.
 */
import { type ByteReader, type ByteWriter, DecodeError } from '../bytes.ts';
import { type DotSet, readDotSet, union, writeDotSet } from '../causality/dot-set.ts';
import type { Timestamp } from '../causality/timestamp.ts';
import { LatestStates } from '../crdt/sum-states.ts';
import { latestReceipts } from '../idempotency/receipts.ts';
import { type ContextFacts, NO_FACTS, readFacts, writeFacts } from './context-facts.ts';

export interface KeySummary extends ContextFacts {
  readonly context: DotSet;
  /** New, and later than all that the node has seen. */
  readonly timestamp: Timestamp;
  /** No version of the key has a later timestamp. If a message omits it, `timestamp` stands in for it. */
  readonly latest: Timestamp;
  /** The node has the receipt of the write in question. */
  readonly hasWrite: boolean;
  /** The write is a retry, and the node cannot tell whether it has applied an earlier attempt. */
  readonly mayHaveForgotten: boolean;
  /** The node has lost data, so there may be more. It does not count towards a majority. */
  readonly isPartial: boolean;
}

export function mergeSummaries(a: KeySummary, b: KeySummary): KeySummary {
  const addsNoReceipts = b.receipts.every((receipt, place) => a.receipts[place]?.equals(receipt));
  return {
    context: union(a.context, b.context),
    timestamp: Math.max(a.timestamp, b.timestamp) as Timestamp,
    latest: Math.max(a.latest, b.latest) as Timestamp,
    receipts: addsNoReceipts ? a.receipts : latestReceipts([a.receipts, b.receipts]),
    sums: b.sums.length === 0 ? a.sums : new LatestStates([...a.sums, ...b.sums]).all,
    hasWrite: a.hasWrite || b.hasWrite,
    mayHaveForgotten: a.mayHaveForgotten || b.mayHaveForgotten,
    isPartial: a.isPartial && b.isPartial,
  };
}

const HAS_WRITE = 1;
const IS_PARTIAL = 2;
const HAS_FACTS = 4;
/** Only for an operation on a CRDT. */
const HAS_LATEST = 8;
const MAY_HAVE_FORGOTTEN = 16;

export function writeSummary(out: ByteWriter, summary: KeySummary, withLatest = false): void {
  const hasFacts = summary.receipts.length + summary.sums.length > 0;
  const flags =
    (summary.hasWrite ? HAS_WRITE : 0) |
    (summary.isPartial ? IS_PARTIAL : 0) |
    (summary.mayHaveForgotten ? MAY_HAVE_FORGOTTEN : 0);
  out.u8(flags | (hasFacts ? HAS_FACTS : 0) | (withLatest ? HAS_LATEST : 0)).varint(summary.timestamp);
  if (withLatest) out.varint(summary.latest);
  writeDotSet(out, summary.context);
  if (hasFacts) writeFacts(out, summary);
}

/** Errors: DecodeError. */
export function readSummary(source: ByteReader): KeySummary {
  const flags = source.u8();
  if (flags > (HAS_WRITE | IS_PARTIAL | HAS_FACTS | HAS_LATEST | MAY_HAVE_FORGOTTEN))
    throw new DecodeError(`a summary with the flags ${flags}`);
  const timestamp = source.varint() as Timestamp;
  const latest = (flags & HAS_LATEST) === 0 ? timestamp : (source.varint() as Timestamp);
  const context = readDotSet(source);
  const { receipts, sums } = (flags & HAS_FACTS) === 0 ? NO_FACTS : readFacts(source);
  source.end();
  const [hasWrite, isPartial] = [(flags & HAS_WRITE) !== 0, (flags & IS_PARTIAL) !== 0];
  const mayHaveForgotten = (flags & MAY_HAVE_FORGOTTEN) !== 0;
  return { context, timestamp, latest, receipts, sums, hasWrite, mayHaveForgotten, isPartial };
}
