/**
 * Legacy: writes as release 0.5.0 makes them, until every member is upgraded. A blind write goes to the key's first
 * live owner, which stores it at once, and replaces what it had missed with a second write. This folder can go once no
 * member can run that release.
 */
import { lwwUntil } from '../../core/cluster/bucket-properties.ts';
import { invariant } from '../../core/invariant.ts';
import { LWW_FOREVER } from '../../core/kinds/kind.ts';
import type { MembershipView } from '../../membership/membership-view.ts';
import { type ForwardedWrite, readForwardedWrite, writeForwardedWrite } from '../../protocol.ts';
import type { RequestHandler } from '../../rpc/incoming.ts';
import type { WriteRequest, WriteResult } from '../api.ts';
import { coordinatorHandler } from '../coordinator-handler.ts';
import type { Channel } from '../driver/channel.ts';
import { drive } from '../driver/driver.ts';
import { Coordinators } from '../eventual/coordinators.ts';
import { type EventualDeps, explanationHead, resultOf, taskOf } from '../eventual/eventual-writes.ts';
import { explainWrite } from '../eventual/explain-write.ts';
import { readStoreReply, writeApplied } from '../eventual/store-codec.ts';
import type { WriteTask } from '../eventual/write-machine.ts';
import type { AppliedWrite, WriteEffects, WriteEvent, WriteMessage, WriteReply } from '../eventual/write-messages.ts';
import { type RequestPlan, requireKnownQuorum } from '../request-plan.ts';
import { beginWrite } from './read-before-write.ts';

export function writeViaFirstOwner(deps: EventualDeps, request: WriteRequest, batchSize: number): Promise<WriteResult> {
  return new Promise((resolve, reject) => {
    const fixed = taskOf(deps, request, batchSize);
    const task = { ...fixed, write: { ...fixed.write, rank: undefined } };
    const channel = channelOf(deps, task);
    drive(deps, {
      machine: { step: forwarding(deps, task) },
      channels: () => channel,
      timeoutMs: request.timeoutMs,
      request,
      explain: (exchanges, outcome) => explainWrite(...explanationHead(task), exchanges, outcome),
      done: (applied, explanation) => resolve(resultOf(deps, task.view, task.write, applied, explanation)),
      failed: reject,
    });
  });
}

/** There is never a second coordinator if the first may have begun: the client would find two values. */
function forwarding(deps: EventualDeps, task: WriteTask): (event: WriteEvent) => WriteEffects {
  const { write, view, zone, isBatched } = task;
  const coordinators = new Coordinators();
  let hasEnded = false;
  return (event) => {
    if (hasEnded) return [];
    hasEnded = true;
    if (event.kind === 'reply') {
      invariant(event.reply.kind === 'applied', 'only a tentative write is objected to');
      return [{ kind: 'respond', result: event.reply.applied }];
    }
    if (event.kind === 'failure') coordinators.failed(event.from, event);
    const plan = planOf(deps, view, write);
    const isOver = coordinators.mayHaveStored || coordinators.decision !== undefined;
    const to = isOver ? undefined : coordinators.next(plan, view.readersOf(write.partition));
    if (to === undefined) {
      const details = { ...explanationHead(task)[0], acked: [], retryable: true };
      return [{ kind: 'fail', error: coordinators.error(plan, false, details) }];
    }
    hasEnded = false;
    coordinators.asked(to);
    return [{ kind: 'send', to, message: { kind: 'store', write, mode: 'final', view, zone, isBatched } }];
  };
}

const channelOf = (
  deps: EventualDeps,
  { write, view, zone, isBatched }: WriteTask,
): Channel<WriteMessage, WriteReply> => ({
  local: (_, timeoutMs, listener) =>
    beginWrite(
      deps,
      { view, write, plan: planOf(deps, view, write), timeoutMs, zone },
      { done: (applied) => listener.done({ kind: 'applied', applied }), failed: (error) => listener.failed(error) },
    ),
  encode: (out) => writeForwardedWrite(out, write),
  call: (to, body, timeoutMs, done) => deps.batched.write[isBatched ? 'call' : 'callAlone'](to, body, timeoutMs, done),
  decode: (body) => readStoreReply(body, view),
});

/** Two coordinators of blind writes would leave siblings. That does not matter for LWW and counters. */
function planOf({ plans }: EventualDeps, view: MembershipView, write: ForwardedWrite): RequestPlan {
  const { change, context, partition, sloppy } = write;
  const isCounted = change.kind === 'operate' && change.operation.type === 'counter';
  const viaFirstOwner = context === undefined && !isCounted && lwwUntil(view.state, write.key) !== LWW_FOREVER;
  return plans.plan(view, partition, sloppy, { change, viaFirstOwner });
}

/** Coordinates writes that other nodes have forwarded. */
export function firstOwnerHandler(deps: EventualDeps): RequestHandler {
  return coordinatorHandler<AppliedWrite>(deps, (body, view, from) => {
    const write = readForwardedWrite(body);
    if (write.sloppy && !view.owns(deps.self, write.partition)) deps.fallback.check(write);
    else deps.replicas.ownership.check(write);
    requireKnownQuorum(view, { total: write.w, owners: write.pw });
    const plan = planOf(deps, view, write);
    const zone = view.member(from)?.zone ?? '';
    return {
      begin: (timeoutMs, listener) => beginWrite(deps, { view, write, plan, timeoutMs, zone }, listener),
      writeOutcome: (out, outcome) => writeApplied(out, view, outcome, write.returnValue),
    };
  });
}
