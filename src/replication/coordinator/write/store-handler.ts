/** Coordinates the writes that other nodes have forwarded. */

import { NO_TIMESTAMP, type Timestamp } from '../../../core/causality/timestamp.ts';
import type { KeySummary } from '../../../core/contexts/key-summary.ts';
import type { RequestHandler } from '../../../platform/rpc/incoming.ts';
import type { MembershipView } from '../../membership/membership-view.ts';
import type { WriteToStore } from '../../replica/writes/client-write.ts';
import type { OutcomeListener } from '../api.ts';
import { drive, driveLane } from '../driver/driver.ts';
import { coordinatorHandler } from '../forwarded-messages.ts';
import { requireKnownQuorum } from '../routing/request-plan.ts';
import { firstOf } from './by-place.ts';
import type { EventualDeps } from './eventual-writes.ts';
import { storeLane, withOwnValue } from './key-refresh.ts';
import { LaneWrite } from './lane-write.ts';
import { type Entrant, type Lane, Lanes, mayShare } from './lanes.ts';
import { ReplicationMachine } from './replication-machine.ts';
import { readStoreRequest, writeApplied, writeObjection } from './store-message.ts';
import { isUsual } from './usual-replies.ts';
import { WriteMachine } from './write-machine.ts';
import type { AppliedWrite, AppliedWrites, StoredWrite, StoreMode, StoreTerms } from './write-messages.ts';
import { policyOf } from './write-policy.ts';

type Listener = OutcomeListener<AppliedWrite | KeySummary>;

class ForwardedWrite implements Entrant, StoreTerms {
  place = 0;

  constructor(
    readonly write: WriteToStore,
    readonly mode: StoreMode,
    readonly view: MembershipView,
    readonly zone: string,
    readonly timeoutMs: number,
    readonly listener: Listener,
  ) {}

  done(applied: AppliedWrites): void {
    this.listener.done(applied.get(this));
  }

  failed(error: unknown): void {
    this.listener.failed(error);
  }
}

export function storeHandler(deps: EventualDeps): RequestHandler {
  const lanes = new Lanes<ForwardedWrite>(deps, {
    areAlike: (one, other) => one.mode === other.mode && one.zone === other.zone,
    start: (lane) => storeAndReplicate(deps, lane),
  });
  return coordinatorHandler<AppliedWrite | KeySummary>(deps, (body, view, from) => {
    const { write, mode } = readStoreRequest(body);
    const isFallback = write.sloppy && !view.owns(deps.self, write.partition);
    deps.replicas.ownership.check(write, isFallback ? 'fallback' : 'owner');
    requireKnownQuorum(view, { total: write.w, owners: write.pw });
    const zone = view.member(from)?.zone ?? '';
    return {
      begin(timeoutMs, listener) {
        const kept = mayShare(write) ? withOwnValue(write) : write;
        const forwarded = new ForwardedWrite(kept, mode, view, zone, timeoutMs, listener);
        // LWW does not apply to operations, and only these read here.
        if (mode !== 'repeat' && policyOf(write, false).readsForReceipt) readAndStore(deps, forwarded);
        else lanes.add(forwarded);
      },
      writeOutcome: (out, outcome) =>
        'quorum' in outcome ? writeApplied(out, view, outcome, write.returnValue) : writeObjection(out, outcome),
    };
  });
}

function readAndStore(deps: EventualDeps, forwarded: ForwardedWrite): void {
  const { write, view, zone, timeoutMs } = forwarded;
  // The hybrid clock of the other node may be far ahead.
  const arrivedAt = Math.min(write.timestamp ?? Infinity, deps.hlc.next(NO_TIMESTAMP)) as Timestamp;
  const operation = new LaneWrite({
    ...{ write, policy: policyOf(write, false), view, zone, arrivedAt, isForwarded: true },
    ...{ batchSize: 0, isLww: false, isRankedDelete: false, r: undefined, readAt: undefined },
  });
  drive(deps, {
    machine: new WriteMachine(deps, [operation]),
    channels: deps.writeChannels,
    timeoutMs,
    done: (applied) => forwarded.done(applied),
    failed: (error) => forwarded.failed(error),
  });
}

function storeAndReplicate(deps: EventualDeps, lane: Lane<ForwardedWrite>): void {
  const { clock, writeChannels: channels } = deps;
  const { writes, startedMs, timeoutMs } = lane;
  const terms = firstOf(writes);
  const replicate = (members: readonly ForwardedWrite[], stored: readonly StoredWrite[]): void => {
    const machine = new ReplicationMachine(terms, stored, clock.monotonicMs() - startedMs);
    driveLane(deps, { machine, channels, startedMs, timeoutMs }, members);
  };
  const usual = { members: [] as ForwardedWrite[], stored: [] as StoredWrite[] };
  storeLane(deps, channels, terms, writes, startedMs + timeoutMs - clock.monotonicMs(), {
    failed: (member, error) => member.failed(error),
    replied(member, reply) {
      if (reply.kind === 'objection') return member.listener.done(reply.summary);
      if (reply.kind === 'send alone') return storeAndReplicate(deps, { ...lane, writes: [member] });
      if (!isUsual(reply)) return replicate([member], [reply]);
      usual.members.push(member);
      usual.stored.push(reply);
    },
    ended() {
      if (usual.members.length > 0) replicate(usual.members, usual.stored);
    },
  });
}
