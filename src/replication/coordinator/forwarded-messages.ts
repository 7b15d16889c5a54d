/** What all forwarded requests share, whatever their bucket: the frame of their handler, and parts of their reply. */

import { type ByteReader, ByteWriter, DecodeError } from '../../core/bytes.ts';
import { epoch, memberNumber, type NodeId } from '../../core/ids.ts';
import { ERROR_CODES, type ErrorDetails, StoreError } from '../../platform/contracts/errors.ts';
import { pack } from '../../platform/encoding/message-pack.ts';
import type { RequestHandler } from '../../platform/rpc/incoming.ts';
import { Rejection } from '../../platform/rpc/transport/rejection.ts';
import type { MembershipView } from '../membership/membership-view.ts';
import { unpackOrFail } from '../membership/raft-group/command-codec.ts';
import type { OutcomeListener, QuorumReport } from './api.ts';
import { type ClusterDeps, requireView } from './coordinator-deps.ts';
import { latestEpoch } from './outdated-view.ts';

/** The first byte of a coordinator's reply, if an error follows. */
export const FAILED = 1;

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
  const count = source.varint();
  if (count > source.remaining) throw new DecodeError('a list longer than the message');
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

export interface Forwarded<Outcome> {
  /** Errors: as {@link OutcomeListener.failed}. */
  begin(timeoutMs: number, listener: OutcomeListener<Outcome>): void;
  writeOutcome(out: ByteWriter, outcome: Outcome): void;
}

/** The error of a write always has an outcome, and that of a read has none. */
const isUnappliedWithoutQuorum = ({ code, details }: StoreError): boolean =>
  code === 'quorum-impossible' && details.outcome !== 'unknown';

/** Coordinates or rejects forwarded requests. `read` throws a StoreError if this node may not coordinate. */
export function coordinatorHandler<Outcome>(
  deps: ClusterDeps,
  read: (body: ByteReader, view: MembershipView, from: NodeId) => Forwarded<Outcome>,
): RequestHandler {
  const out = new ByteWriter();
  return (body, request) =>
    new Promise((resolve, reject) => {
      const view = requireView(deps);
      const forwarded = read(body, view, request.from);
      const timeoutMs = request.workMs(deps.clock.monotonicMs());
      // The request may have used up its time while it waited for this node to get the sender's view.
      if (timeoutMs <= 0) throw new Rejection('not-ready', 'the request timed out before it began');
      forwarded.begin(timeoutMs, {
        done(outcome) {
          forwarded.writeOutcome(out.reset(), outcome);
          resolve(request.reply(out.view()));
        },
        failed(error) {
          if (!(error instanceof StoreError) || error instanceof Rejection) return reject(error);
          // Another owner may have the newer view, and with it a quorum (rule restart-in-newer-view).
          if (isUnappliedWithoutQuorum(error) && latestEpoch(deps) > view.epoch)
            return reject(new Rejection('conflict', error.message));
          writeForwardedError(out.reset(), error);
          resolve(request.reply(out.view()));
        },
      });
    });
}
