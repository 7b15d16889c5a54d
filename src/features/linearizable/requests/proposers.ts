import { HedgeDelay, type HedgePolicy, WRITES } from '../../../core/hedging/hedge-delay.ts';
import type { NodeId, Partition } from '../../../core/ids.ts';
import type { CurrentValue, DecodeUpdate } from '../../../core/key-change.ts';
import { isAbsent } from '../../../core/reduction/linearizable.ts';
import { decodeVersion } from '../../../core/versions/version.ts';
import { StoreError } from '../../../platform/contracts/errors.ts';
import type { CallBatcher } from '../../../platform/rpc/call-batcher.ts';
import type { OutcomeListener } from '../../../replication/coordinator/api.ts';
import type { CoordinatorDeps } from '../../../replication/coordinator/coordinator-deps.ts';
import { drive } from '../../../replication/coordinator/driver/driver.ts';
import { OVERDUE_ROUND_TRIPS } from '../../../replication/coordinator/driver/hedges.ts';
import type { MembershipView } from '../../../replication/membership/membership-view.ts';
import { tryRead } from '../../../replication/replica/partition/record-errors.ts';
import { isPatchWrite, type LinearizableWrite } from '../paxos/linearizable-write.ts';
import type { AcceptorCalls } from '../proposer/acceptor-calls.ts';
import {
  type BeginRound,
  type KeyQueues,
  type LinearizableKey,
  type LinearizableTask,
  type ProposerReply,
  QueuedRequest,
} from '../proposer/key-queues.ts';
import type { LockQueues } from '../proposer/lock-queues.ts';
import { computePatchesAhead } from '../proposer/patches-ahead.ts';
import { PaxosRound, type PaxosRoundDeps } from '../proposer/paxos-round.ts';
import type { AcceptorReply } from '../proposer/phase.ts';
import type { RoundMessage } from '../proposer/round-machine.ts';

export type ProposerDeps = CoordinatorDeps & PaxosRoundDeps & RequestParts;

interface RequestParts {
  readonly acceptorCalls: AcceptorCalls;
  readonly proposers: Proposers;
  /** Only the requests of one batch may share a message to their proposer, since they get one reply. */
  readonly forwards: CallBatcher;
  readonly queues: KeyQueues;
  readonly lockQueues: LockQueues;
  readonly readUpdate: DecodeUpdate;
}

/** They wait for the tick budget at their proposer, and a hedge doubles their work. So the delay begins high. */
const LARGE_PATCHES: HedgePolicy = { ...WRITES, initialMs: 250, maxMs: 1000 };

/** Lower comes first. A slow owner lies between `slow` and `slowest`, depending on how slow it is. */
const PREFERENCE = { steady: 0, slow: 1, slowest: 2, unsteady: 3, full: 4, unable: 5 } as const;

/**
 * Chooses among the owners of a key. All nodes try them in the same order: one proposer can batch the writes to a key
 * and skip phase 1, whereas two would preempt each other. So an owner loses its place only if it is clearly slow.
 */
export class Proposers {
  /** These kinds of requests take very different times, so each has its own hedge delay. */
  readonly hedgeDelays = {
    read: new HedgeDelay(WRITES),
    write: new HedgeDelay(WRITES),
    batch: new HedgeDelay(WRITES),
    step: new HedgeDelay(WRITES),
    largePatch: new HedgeDelay(LARGE_PATCHES),
  };

  constructor(private readonly deps: Pick<CoordinatorDeps, 'self' | 'clock' | 'store' | 'detector' | 'servingState'>) {}

  /** For a write, owners with a full disk come last. They are still tried, since the write may add no data. */
  inOrder(view: MembershipView, partition: Partition, write?: LinearizableWrite): readonly NodeId[] {
    const needsSpace = write !== undefined && write.change.kind !== 'delete';
    const nowMs = this.deps.clock.monotonicMs();
    const preferenceOf = (owner: NodeId): number => this.preferenceOf(owner, partition, needsSpace, nowMs);
    const owners = view.servingOwnersOf(partition).map(({ id }) => id);
    if (owners.every((owner) => preferenceOf(owner) === PREFERENCE.steady)) return owners;
    return owners
      .filter((owner) => preferenceOf(owner) !== PREFERENCE.unable)
      .sort((one, other) => preferenceOf(one) - preferenceOf(other));
  }

  /**
   * How long a round trip to the owner may take without showing that another one would be faster. The links to the
   * others decide that, since a slow owner's own link would excuse it. If none of them is up, every quorum needs it.
   */
  overdueAfterMs(view: MembershipView, partition: Partition, owner: NodeId): number {
    const { self, clock, detector } = this.deps;
    const nowMs = clock.monotonicMs();
    const othersMs = view
      .servingOwnersOf(partition)
      .filter(({ id }) => id !== self && id !== owner && detector.isUp(id, nowMs))
      .map(({ id }) => detector.roundTripMs(id));
    return OVERDUE_ROUND_TRIPS * (othersMs.length > 0 ? Math.min(...othersMs) : detector.roundTripMs(owner));
  }

  private preferenceOf(owner: NodeId, partition: Partition, needsSpace: boolean, nowMs: number): number {
    const { self, store, detector, servingState } = this.deps;
    if (owner === self ? servingState.actorOf(partition) === undefined : !detector.mayCoordinate(owner, nowMs))
      return PREFERENCE.unable;
    if (needsSpace && owner !== self && detector.isFull(owner)) return PREFERENCE.full;
    if (owner === self ? store.stalled : !detector.isSteady(owner, nowMs)) return PREFERENCE.unsteady;
    const { peerLateness } = detector;
    if (owner === self) return peerLateness.isSlowDisk(store.slowWritesMs) ? PREFERENCE.slowest : PREFERENCE.steady;
    return peerLateness.isClearlySlow(owner, nowMs)
      ? PREFERENCE.slow + peerLateness.slownessOf(owner, nowMs)
      : PREFERENCE.steady;
  }
}

/** Coordinates the request on this node, in the next round for its key. */
export function enqueueRequest(
  deps: ProposerDeps,
  task: LinearizableTask,
  listener: OutcomeListener<ProposerReply>,
): QueuedRequest {
  const queued = new QueuedRequest(deps.clock, task, listener);
  if (deps.lockQueues.rejoin(queued)) return queued;
  const isUnlock = task.write?.step?.kind === 'unlock';
  enqueueAll(deps, isUnlock ? [queued, ...deps.lockQueues.takeNext(task.key)] : [queued]);
  return queued;
}

/** The requests are for one key. */
export function enqueueAll(deps: ProposerDeps, all: QueuedRequest[]): void {
  const task = all[0]?.task;
  if (task === undefined) return;
  deps.queues.enqueue(task.key, all, (requests, onEnd) => {
    if (!requests.some((one) => isPatchWrite(one.task.write))) return runRound(deps, requests, onEnd);
    const changes = requests.map((one) => one.task.write?.change);
    computePatchesAhead(deps.tickBudget, changes, storedValue(deps, task), () => {
      // Meanwhile, requests may have timed out or been withdrawn (rule no-late-writes).
      const nowMs = deps.clock.monotonicMs();
      for (const request of requests) if (request.deadlineMs <= nowMs) request.expire();
      const waiting = requests.filter(({ isDone }) => !isDone);
      if (waiting.length === 0) onEnd([]);
      else runRound(deps, waiting, onEnd);
    });
  });
}

function runRound(deps: ProposerDeps, ...[requests, onEnd]: Parameters<BeginRound>): void {
  const round = new PaxosRound(deps, requests, onEnd);
  drive<RoundMessage, AcceptorReply, undefined>(deps, {
    machine: round,
    channels: (message) => ('address' in message ? deps.acceptorCalls.channelOf(message) : round),
    timeoutMs: Math.max(...requests.map(({ deadlineMs }) => deadlineMs)) - deps.clock.monotonicMs(),
    done: ignore,
    failed: rethrow,
  });
}

/** The round itself reports a record that cannot be read. */
function storedValue({ acceptors, acceptorCalls }: ProposerDeps, key: LinearizableKey): CurrentValue | undefined {
  const value = tryRead(() => {
    const { accepted } = acceptors.read(acceptorCalls.addressOf(key)).reply;
    return accepted === undefined || isAbsent(accepted) ? undefined : decodeVersion(accepted.version, 0);
  });
  return value instanceof StoreError ? undefined : value;
}

function ignore(): void {}

/** Only a bug fails a whole round. It must stop the process, since the state of the key's queue is unknown. */
function rethrow(error: unknown): never {
  throw error;
}
