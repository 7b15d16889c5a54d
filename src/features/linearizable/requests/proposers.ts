/** How a request reaches a proposer: an owner of its key, on this node or another. */

import { StoreError } from '../../../contracts/errors.ts';
import type { OutcomeListener } from '../../../coordinator/api.ts';
import type { CoordinatorDeps } from '../../../coordinator/coordinator-deps.ts';
import type { Channel, LocalListener } from '../../../coordinator/driver/channel.ts';
import { coordinatorHandler } from '../../../coordinator/forwarded-messages.ts';
import { requireKnownQuorum } from '../../../coordinator/routing/request-plan.ts';
import type { ByteReader, ByteWriter } from '../../../core/bytes.ts';
import { HedgeDelay, WRITES } from '../../../core/hedging/hedge-delay.ts';
import type { NodeId, Partition } from '../../../core/ids.ts';
import type { DecodeUpdate } from '../../../core/key-change.ts';
import type { MembershipView } from '../../../membership/membership-view.ts';
import { rejectLegacyWrite } from '../../../replica/messages/legacy-write.ts';
import type { CallBatcher } from '../../../rpc/call-batcher.ts';
import type { CallDone } from '../../../rpc/calls.ts';
import type { RequestHandler } from '../../../rpc/incoming.ts';
import { notApplied } from '../../../rpc/transport/rejection.ts';
import { type KeyQueues, type LinearizableTask, type ProposerReply, QueuedRequest } from '../proposer/key-queues.ts';
import { PaxosRound, type PaxosRoundDeps } from '../proposer/paxos-round.ts';
import { readForwardedTask, readProposerReply, writeForwardedTask, writeProposerReply } from './forwarded-tasks.ts';
import type { Attempt } from './request-machine.ts';

export interface ProposerDeps extends PaxosRoundDeps {
  readonly proposers: Proposers;
  /** Only the requests of one batch may share a message to their proposer, since they get one reply. */
  readonly forwards: CallBatcher;
  readonly queues: KeyQueues;
  readonly readUpdate: DecodeUpdate;
}

/** A local attempt ends this long before its request. Its error can tell whether the write was proposed. */
const LOCAL_MARGIN_MS = 2;

/** Slow owners lie between `slow` and `slowest`. */
const RANK = { steady: 0, slow: 1, slowest: 2, unsteady: 3, full: 4, unable: 5 } as const;

/**
 * Chooses among the owners of a key. All nodes try them in the same order: one proposer can batch the writes to a key
 * and skip phase 1, whereas two would preempt each other. So an owner loses its place only if it is clearly slow.
 */
export class Proposers {
  /** These take very different times, so each has its own delay. */
  readonly hedgeDelays = { read: new HedgeDelay(WRITES), write: new HedgeDelay(WRITES), batch: new HedgeDelay(WRITES) };

  constructor(private readonly deps: Pick<CoordinatorDeps, 'self' | 'clock' | 'store' | 'detector' | 'permissions'>) {}

  /** Owners with a full disk come last: only they can tell whether the write would add data there. */
  inOrder(view: MembershipView, partition: Partition, needsSpace: boolean): readonly NodeId[] {
    const nowMs = this.deps.clock.monotonicMs();
    const rankOf = (owner: NodeId): number => this.rankOf(owner, partition, needsSpace, nowMs);
    const owners = view.readersOf(partition).map(({ id }) => id);
    if (owners.every((owner) => rankOf(owner) === RANK.steady)) return owners;
    return owners.filter((owner) => rankOf(owner) !== RANK.unable).sort((one, other) => rankOf(one) - rankOf(other));
  }

  private rankOf(owner: NodeId, partition: Partition, needsSpace: boolean, nowMs: number): number {
    const { self, store, detector, permissions } = this.deps;
    if (owner === self ? permissions.actorOf(partition) === undefined : !detector.mayCoordinate(owner, nowMs))
      return RANK.unable;
    if (needsSpace && owner !== self && detector.isFull(owner)) return RANK.full;
    if (owner === self ? store.stalled : !detector.isSteady(owner, nowMs)) return RANK.unsteady;
    const { ranking } = detector;
    if (owner === self) return ranking.isSlowDisk(store.slowWritesMs) ? RANK.slowest : RANK.steady;
    return ranking.isClearlySlow(owner, nowMs) ? RANK.slow + ranking.slownessOf(owner, nowMs) : RANK.steady;
  }
}

/** Carries the attempts of one request. */
export class AttemptChannel implements Channel<Attempt, ProposerReply> {
  readonly hedge: HedgeDelay;

  /** `isBatched`: the request may share its messages with others of a batch. */
  constructor(
    private readonly deps: ProposerDeps,
    private readonly view: MembershipView,
    private readonly task: Omit<LinearizableTask, 'timeoutMs' | 'origin' | 'isHedge'>,
    private readonly withValue: boolean,
    private readonly isBatched: boolean,
  ) {
    const { read, write, batch } = deps.proposers.hedgeDelays;
    this.hedge = task.write === undefined ? read : isBatched ? batch : write;
  }

  local({ origin, isHedge }: Attempt, leftMs: number, listener: LocalListener<ProposerReply>): void {
    const { clock } = this.deps;
    const { partition, key, write, level, sent } = this.task;
    const timeoutMs = leftMs - Math.min(LOCAL_MARGIN_MS, leftMs / 10);
    const sentMs = clock.monotonicMs();
    const request = enqueueRequest(
      this.deps,
      { epoch: this.view.epoch, partition, key, write, level, sent, origin, isHedge, timeoutMs },
      {
        done: (reply) => {
          // The driver measures only other nodes, but this one may be the proposer of all busy keys.
          this.hedge.record(clock.monotonicMs() - sentMs);
          listener.done(reply);
        },
        failed: (error) => listener.failed(error),
      },
    );
    listener.cancelAtEnd(() => request.cancel());
  }

  encode(out: ByteWriter, { origin, isHedge }: Attempt): void {
    const { withValue, view } = this;
    const { partition, key, write, level, sent } = this.task;
    writeForwardedTask(out, { epoch: view.epoch, partition, key, write, level, sent, origin, isHedge, withValue });
  }

  call(to: NodeId, body: Uint8Array, timeoutMs: number, done: CallDone): void {
    this.deps.forwards[this.isBatched ? 'call' : 'callAlone'](to, body, timeoutMs, done);
  }

  decode(body: ByteReader): ProposerReply {
    return readProposerReply(body, this.view);
  }
}

/** Coordinates the request on this node, in the next round for its key. */
export function enqueueRequest(
  deps: ProposerDeps,
  task: LinearizableTask,
  listener: OutcomeListener<ProposerReply>,
): QueuedRequest {
  const queued = new QueuedRequest(deps.clock, task, listener);
  deps.queues.enqueue(queued, (requests, onEnd) => {
    try {
      const round = new PaxosRound(deps, requests, onEnd);
      for (const request of requests) request.round = round;
      round.start();
    } catch (error) {
      if (!(error instanceof StoreError)) throw error;
      onEnd([]);
      for (const request of requests) request.failed(notApplied(error));
    }
  });
  return queued;
}

/** Coordinates requests that other nodes have forwarded. */
export function linearizableHandler(deps: ProposerDeps): RequestHandler {
  return coordinatorHandler<ProposerReply>(deps, (body, view) => {
    const task = readForwardedTask(body, deps.readUpdate);
    if (task.write !== undefined && task.origin === undefined) rejectLegacyWrite();
    deps.replicas.ownership.check(task);
    requireKnownQuorum(view, { total: task.level, owners: 0 });
    return {
      begin: (timeoutMs, listener) => enqueueRequest(deps, { ...task, timeoutMs }, listener),
      writeOutcome: (out, outcome) => writeProposerReply(out, view, outcome, task.withValue),
    };
  });
}
