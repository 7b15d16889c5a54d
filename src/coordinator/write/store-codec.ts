/** The encoding of a forwarded write, and of its coordinator's reply. */

import { type ByteReader, type ByteWriter, DecodeError } from '../../core/bytes.ts';
import { EMPTY_CONTAINER, readContainer, writeContainer } from '../../core/causality/container.ts';
import { readDot, writeDot } from '../../core/causality/dot.ts';
import { readDotSet, writeDotSet } from '../../core/causality/dot-set.ts';
import { NO_TIMESTAMP, type Timestamp } from '../../core/causality/timestamp.ts';
import { NO_STATES, readSumStates, writeSumStates } from '../../core/kinds/crdt/sum-states.ts';
import { type KeySummary, readSummary, writeSummary } from '../../core/kinds/key-summary.ts';
import type { MembershipView } from '../../membership/membership-view.ts';
import { defineMethod } from '../../rpc/method.ts';
import { FAILED, readForwardedError, readTimings, writeTimings } from '../forwarded-messages.ts';
import { readForwardedWrite, writeForwardedWrite } from './forwarded-write.ts';
import { type AppliedWrite, STORE_MODES, type StoreMessage, type WriteReply } from './write-messages.ts';

/** Forwards a write to the node that is to coordinate it. */
export const STORE = defineMethod('store', 38, { batchId: 39, hasEpoch: true, hasDeadline: true });

/** The epoch comes first in every message about a partition. */
export function writeStoreRequest(out: ByteWriter, { write, mode }: StoreMessage): void {
  const { epoch, timestamp = NO_TIMESTAMP, rank = NO_TIMESTAMP, checkedIn = '', isBlind = false } = write;
  out.varint(epoch).u8(2 * STORE_MODES.indexOf(mode) + Number(isBlind));
  writeForwardedWrite(out.varint(timestamp).varint(rank).string(checkedIn), write);
}

/** The value is a view into the source. Errors: DecodeError. */
export function readStoreRequest(source: ByteReader): Pick<StoreMessage, 'write' | 'mode'> {
  source.varint();
  const code = source.u8();
  const mode = STORE_MODES[code >> 1];
  if (mode === undefined) throw new DecodeError('a write in an unknown mode');
  const timestamp = (source.varint() || undefined) as Timestamp | undefined;
  const rank = (source.varint() || undefined) as Timestamp | undefined;
  const fixed = { timestamp, rank, checkedIn: source.string() || undefined, isBlind: code % 2 === 1 };
  return { write: Object.assign(readForwardedWrite(source), fixed), mode };
}

const DONE = 0;
const DONE_WITH_SUMS = 2;
const OBJECTION = 3;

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

export const writeObjection = (out: ByteWriter, summary: KeySummary): void => writeSummary(out.u8(OBJECTION), summary);

/** The container is empty unless the value was requested. Errors: the StoreError of the coordinator; DecodeError. */
export function readStoreReply(
  source: ByteReader,
  view: MembershipView,
): Extract<WriteReply, { kind: 'applied' | 'summary' }> {
  const status = source.u8();
  if (status === FAILED) throw readForwardedError(source.rest());
  if (status === OBJECTION) return { kind: 'summary', summary: readSummary(source) };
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
