/** Coordinates the writes that other nodes have forwarded. */

import { NO_TIMESTAMP, type Timestamp } from '../../../core/causality/timestamp.ts';
import type { KeySummary } from '../../../core/contexts/key-summary.ts';
import type { RequestHandler } from '../../../platform/rpc/incoming.ts';
import type { OutcomeListener } from '../api.ts';
import { drive } from '../driver/driver.ts';
import { coordinatorHandler } from '../forwarded-messages.ts';
import { requireKnownQuorum } from '../routing/request-plan.ts';
import type { EventualDeps } from './eventual-writes.ts';
import { storeWhenCurrent } from './key-refresh.ts';
import { ReplicationMachine } from './replication-machine.ts';
import type { StoreReply } from './store-here.ts';
import { readStoreRequest, writeApplied, writeObjection } from './store-message.ts';
import { WriteMachine } from './write-machine.ts';
import type { AppliedWrite, StoreMessage } from './write-messages.ts';
import { policyOf } from './write-policy.ts';

type Listener = OutcomeListener<AppliedWrite | KeySummary>;

export function storeHandler(deps: EventualDeps): RequestHandler {
  return coordinatorHandler<AppliedWrite | KeySummary>(deps, (body, view, from) => {
    const { write, mode } = readStoreRequest(body);
    const isFallback = write.sloppy && !view.owns(deps.self, write.partition);
    deps.replicas.ownership.check(write, isFallback ? 'fallback' : 'owner');
    requireKnownQuorum(view, { total: write.w, owners: write.pw });
    const zone = view.member(from)?.zone ?? '';
    const message: StoreMessage = { kind: 'store', write, mode, view, zone, isBatched: false };
    return {
      begin: (timeoutMs, listener) => coordinate(deps, message, timeoutMs, listener),
      writeOutcome: (out, outcome) =>
        'quorum' in outcome ? writeApplied(out, view, outcome, write.returnValue) : writeObjection(out, outcome),
    };
  });
}

function coordinate(deps: EventualDeps, message: StoreMessage, timeoutMs: number, listener: Listener): void {
  const { write, mode, view, zone } = message;
  // LWW does not apply to operations, and only these read here.
  const policy = policyOf(write, false);
  if (mode === 'repeat' || !policy.readsForReceipt) return storeAndReplicate(deps, message, timeoutMs, listener);
  // The hybrid clock of the other node may be far ahead.
  const arrivedAt = Math.min(write.timestamp ?? Infinity, deps.hlc.next(NO_TIMESTAMP)) as Timestamp;
  const machine = new WriteMachine(deps, {
    ...{ write, policy, view, zone, timeoutMs, arrivedAt, isForwarded: true },
    ...{ isBatched: false, batchSize: 0, isLww: false, isRankedDelete: false, r: undefined, readAt: undefined },
  });
  drive(deps, { machine, channels: deps.writeChannels, timeoutMs, ...listener });
}

function storeAndReplicate(deps: EventualDeps, message: StoreMessage, timeoutMs: number, listener: Listener): void {
  const { clock, writeChannels: channels } = deps;
  const { done, failed } = listener;
  const endMs = clock.monotonicMs() + timeoutMs;
  const replicate = (reply: StoreReply): void => {
    if (reply.kind === 'summary') return done(reply.summary);
    const machine = new ReplicationMachine(message, reply, 0);
    drive(deps, { machine, channels, timeoutMs: Math.max(0, endMs - clock.monotonicMs()), done, failed });
  };
  try {
    storeWhenCurrent(deps, channels, message, timeoutMs, { done: replicate, failed });
  } catch (error) {
    failed(error);
  }
}
