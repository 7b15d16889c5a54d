import { StoreError } from '../contracts/errors.ts';
import { type ByteReader, ByteWriter } from '../core/bytes.ts';
import type { NodeId } from '../core/ids.ts';
import type { MembershipView } from '../membership/membership-view.ts';
import type { RequestHandler } from '../rpc/incoming.ts';
import { Rejection } from '../rpc/transport/rejection.ts';
import type { OutcomeListener } from './api.ts';
import { type ClusterDeps, requireView } from './coordinator-deps.ts';
import { writeForwardedError } from './forwarded-messages.ts';

export interface Forwarded<Outcome> {
  /** Errors: as {@link OutcomeListener.failed}. */
  begin(timeoutMs: number, listener: OutcomeListener<Outcome>): void;
  writeOutcome(out: ByteWriter, outcome: Outcome): void;
}

/** Coordinates or rejects forwarded requests. `read` throws a StoreError if this node may not coordinate. */
export function coordinatorHandler<Outcome>(
  deps: ClusterDeps,
  read: (body: ByteReader, view: MembershipView, from: NodeId) => Forwarded<Outcome>,
): RequestHandler {
  const out = new ByteWriter();
  return (body, request) =>
    new Promise((resolve, reject) => {
      const forwarded = read(body, requireView(deps), request.from);
      const timeoutMs = request.workMs(deps.clock.monotonicMs());
      // The request may have waited for a later view (`awaitingEpoch`).
      if (timeoutMs <= 0) throw new Rejection('not-ready', 'the request timed out before it began');
      forwarded.begin(timeoutMs, {
        done(outcome) {
          forwarded.writeOutcome(out.reset(), outcome);
          resolve(request.reply(out.view()));
        },
        failed(error) {
          if (!(error instanceof StoreError) || error instanceof Rejection) return reject(error);
          writeForwardedError(out.reset(), error);
          resolve(request.reply(out.view()));
        },
      });
    });
}
