/** Codecs for forwarded requests and their outcomes. `ForwardedWrite` is in `protocol.ts`. */
import { pack } from 'msgpackr';
import { type ByteReader, type ByteWriter, DecodeError } from '../core/bytes.ts';
import { EMPTY_CONTAINER, readContainer, writeContainer } from '../core/causality/container.ts';
import { readDot, writeDot } from '../core/causality/dot.ts';
import { readDotSet, writeDotSet } from '../core/causality/dot-set.ts';
import { epoch, memberNumber, type NodeId } from '../core/ids.ts';
import { NO_STATES, readSumStates, writeSumStates } from '../core/kinds/crdt/sum-states.ts';
import { ERROR_CODES, type ErrorDetails, StoreError } from '../errors.ts';
import { unpackOrFail } from '../membership/command-codec.ts';
import type { MembershipView } from '../membership/membership-view.ts';
import type { QuorumReport } from './api.ts';
import type { AppliedWrite } from './eventual/write-operation.ts';

const DONE = 0;
const FAILED = 1;
const DONE_WITH_SUMS = 2;

export function writeForwardedOutcome(
  out: ByteWriter,
  view: MembershipView,
  outcome: AppliedWrite,
  withValue: boolean,
): void {
  const hasSums = outcome.sums.length > 0;
  out.u8(hasSums ? DONE_WITH_SUMS : DONE).u8(outcome.durable === 'flush' ? 1 : 0);
  const { required, owners, fallbacks } = outcome.quorum;
  writeTimings(out.varint(required).varint(owners).varint(fallbacks), view, outcome.quorum);
  writeDot(out, outcome.dot);
  writeDotSet(out, outcome.context);
  if (hasSums) writeSumStates(out, outcome.sums);
  if (withValue) writeContainer(out, outcome.container);
}

/** The container is empty unless the value was requested. */
export function readForwardedOutcome(source: ByteReader, view: MembershipView): AppliedWrite {
  const status = source.u8();
  if (status === FAILED) throw readForwardedError(source.rest());
  if (status !== DONE && status !== DONE_WITH_SUMS) throw new DecodeError(`a write outcome of kind ${status}`);
  const durable = source.u8() === 1 ? 'flush' : 'os';
  const [required, owners, fallbacks] = [source.varint(), source.varint(), source.varint()];
  const quorum = { required, owners, fallbacks, hedged: 0, ...readTimings(source, view) };
  const dot = readDot(source);
  const context = readDotSet(source);
  const sums = status === DONE_WITH_SUMS ? readSumStates(source) : NO_STATES;
  const container = source.remaining === 0 ? EMPTY_CONTAINER : readContainer(source);
  return { dot, context, sums, container, durable, quorum };
}

export function writeForwardedError(out: ByteWriter, { code, message, details }: StoreError): void {
  out.u8(FAILED).raw(pack({ code, message, details }));
}

/** Errors: DecodeError. */
export function readForwardedError(bytes: Uint8Array): StoreError {
  const sent = unpackOrFail(bytes) as { code?: unknown; message?: unknown; details?: ErrorDetails } | null;
  const code = ERROR_CODES.find((known) => known === sent?.code);
  if (code === undefined) throw new DecodeError('an unknown error code');
  return new StoreError(code, String(sent?.message), sent?.details ?? {});
}

/** Times are encoded in whole microseconds. */
export function writeTimings(out: ByteWriter, view: MembershipView, { epoch, timings }: QuorumReport): void {
  out.varint(epoch).varint(timings.length);
  for (const { node, ms } of timings) out.varint(view.member(node)?.number ?? 0).varint(Math.round(ms * 1000));
}

export function readTimings(source: ByteReader, view: MembershipView): Pick<QuorumReport, 'epoch' | 'timings'> {
  const inEpoch = epoch(source.varint());
  const count = countIn(source);
  const timings: { readonly node: NodeId; readonly ms: number }[] = [];
  for (let i = 0; i < count; i++) timings.push({ node: nameOf(view, source.varint()), ms: source.varint() / 1000 });
  return { epoch: inEpoch, timings };
}

/** The other node may know members that this one does not know yet. */
function nameOf(view: MembershipView, number: number): NodeId {
  const member = view.state.members.find((candidate) => candidate.number === memberNumber(number));
  if (member === undefined) throw new DecodeError(`member ${number} is unknown here`);
  return member.id;
}

function countIn(source: ByteReader): number {
  const count = source.varint();
  if (count > source.remaining) throw new DecodeError('a list longer than the message');
  return count;
}
