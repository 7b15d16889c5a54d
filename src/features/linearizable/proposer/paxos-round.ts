import type { Sibling } from '../../../core/causality/sibling-list.ts';
import { MissingPages } from '../../../core/pages/page.ts';
import { StoreError } from '../../../platform/contracts/errors.ts';
import type { Clock, Random, Store } from '../../../platform/contracts/ports.ts';
import { Rejection } from '../../../platform/rpc/transport/rejection.ts';
import type { OutcomeListener } from '../../../replication/coordinator/api.ts';
import type { CoordinatorDeps } from '../../../replication/coordinator/coordinator-deps.ts';
import { type Machine, NO_EFFECTS, type RequestEvent } from '../../../replication/coordinator/driver/machine.ts';
import { checkNotDeleted } from '../../../replication/replica/deleted-buckets.ts';
import type { KeyAddress } from '../../../replication/replica/messages/key-address.ts';
import { storeErrorOf } from '../../../replication/replica/partition/record-errors.ts';
import { checkBackpressure } from '../../../replication/replica/preconditions.ts';
import type { Acceptors } from '../acceptor/acceptors.ts';
import type { KeptReplies } from '../acceptor/kept-replies.ts';
import type { KeyHistories } from '../acceptor/key-histories.ts';
import type { PromiseStore } from '../acceptor/promise-store.ts';
import type { RemovalRecorder } from '../acceptor/removal-recorder.ts';
import type { ReceiptArchive } from '../archive/receipt-archive.ts';
import { baselineVersion } from '../paxos/acceptor.ts';
import { type Ballot, isNack, NO_BALLOT } from '../paxos/ballot.ts';
import { receiptOf } from '../paxos/linearizable-write.ts';
import type { AcceptorCalls } from './acceptor-calls.ts';
import { isAheadOfOwners } from './clock-lead.ts';
import { FastReadMachine } from './fast-read-machine.ts';
import type { LinearizableKey, LinearizableTask, ProposerReply, QueuedRequest } from './key-queues.ts';
import type { LockQueues } from './lock-queues.ts';
import type { OwnVersions } from './own-versions.ts';
import { type AcceptorReply, Phase } from './phase.ts';
import type { ProposalStorage, RoundPages } from './proposal-storage.ts';
import {
  type DriverEffects,
  type LocalEffect,
  type PageWork,
  type Proposing,
  type RoundEffects,
  RoundMachine,
  type RoundMessage,
} from './round-machine.ts';

export interface PaxosRoundDeps extends Pick<CoordinatorDeps, 'self' | 'hlc' | 'currentView'> {
  readonly clock: Pick<Clock, 'monotonicMs'>;
  readonly peerClocks: { nowMs(): number };
  readonly random: Pick<Random, 'next'>;
  readonly store: Pick<Store, 'isBehind'>;
  readonly acceptors: Acceptors;
  readonly acceptorCalls: Pick<AcceptorCalls, 'addressOf' | 'votersOf'>;
  readonly promises: PromiseStore;
  readonly histories: KeyHistories;
  readonly keptReplies: KeptReplies;
  readonly archive: Pick<ReceiptArchive, 'lookUp'>;
  readonly ownVersions: OwnVersions;
  readonly lockQueues: Pick<LockQueues, 'add'>;
  readonly removals: RemovalRecorder;
  readonly proposalStorage: ProposalStorage;
}

type Event = RequestEvent<RoundMessage, AcceptorReply>;

/** The round has no result for the driver, since each request has had its own response. */
const END: DriverEffects = [{ kind: 'respond', result: undefined }];

/**
 * Stands between a {@link RoundMachine} and the driver, which carries its messages and timers. It carries out the
 * machine's other effects: on this node's acceptor, its clocks and the waiting requests. It does so synchronously, so
 * that no other request or message can change the key between them.
 */
export class PaxosRound implements Machine<RoundMessage, AcceptorReply, undefined> {
  private readonly machine: RoundMachine;
  private readonly key: LinearizableKey;
  private ballotSinceMs: number;
  private hasEnded = false;
  /** The last request may time out between two events. Then the driver learns of the end with the next one. */
  private isDriven = true;
  private lazyPages: RoundPages | undefined;

  /** `onEnd` is called once, before the requests get their responses. */
  constructor(
    private readonly deps: PaxosRoundDeps,
    private readonly requests: readonly QueuedRequest[],
    private readonly onEnd: (retryAlone: readonly QueuedRequest[]) => void,
  ) {
    const [{ task }] = requests as readonly [QueuedRequest];
    const tasks = requests.map((request) => request.task);
    this.key = task;
    this.ballotSinceMs = deps.clock.monotonicMs();
    this.machine = new RoundMachine(deps.self, tasks, {
      historyOf: (current) => deps.histories.historyOf(task.key, current),
      lookUpArchived: (current, idempotencyKey) => deps.archive.lookUp(task.key, current, idempotencyKey),
      paging: () => this.pages,
      recordsRemovals: () => deps.removals.needsQuorum,
      floor: () => deps.promises.floorOf(task.partition),
      latest: () => deps.hlc.last,
    });
    for (const request of requests) request.round = this;
  }

  step(event: Event): DriverEffects {
    if (!this.isDriven) return NO_EFFECTS;
    let next: Event | RoundEffects = this.hasEnded ? NO_EFFECTS : event;
    while ('kind' in next) {
      try {
        next = this.handle(next);
      } catch (error) {
        const { machine } = this;
        next =
          error instanceof MissingPages ? machine.onMissingPages(error.names) : machine.onError(storeErrorOf(error));
      }
    }
    this.isDriven = !this.hasEnded;
    return this.isDriven ? next : END;
  }

  /** Makes the round the driver's channel for {@link PageWork}. */
  local(work: PageWork, timeoutMs: number, listener: OutcomeListener<undefined>): void {
    const done =
      work.kind === 'fetch-pages' ? this.pages.fetch(work.names) : this.pages.store(work.proposal, timeoutMs);
    done.then(
      () => listener.done(undefined),
      (error: unknown) => listener.failed(error),
    );
  }

  /** Returns the error for a request that has timed out. The round ends with its last request. */
  onTimeout(request: QueuedRequest): StoreError {
    const error = this.machine.onTimeout(this.requests.indexOf(request));
    if (this.requests.every((one) => one === request || one.isDone)) this.end();
    return error;
  }

  /** Passes an event of the driver to the machine, or carries out a local effect and passes on its result. */
  private handle(next: Event | LocalEffect): RoundEffects {
    const { machine, deps } = this;
    switch (next.kind) {
      case 'start':
        return this.start();
      case 'reply':
      case 'failure':
        return machine.onOutcome(next, deps.peerClocks.nowMs());
      case 'timer':
        return machine.onTimer(deps.peerClocks.nowMs());
      case 'deadline':
        for (const request of this.requests) request.expire();
        return NO_EFFECTS;
      case 'read':
        return machine.onFastRead(fastRead(deps, this.key, next.isOneEnough, true));
      case 'resume':
        return this.resume(next.ballot, next.accepted);
      case 'promise':
        return this.expireOverdue() ? NO_EFFECTS : this.promise(next.after);
      case 'propose':
        return this.expireOverdue() ? NO_EFFECTS : this.propose(next);
      case 'back-off':
        return machine.onJitter(deps.random.next(), deps.clock.monotonicMs() - this.ballotSinceMs);
      case 'end':
        return this.respond(next);
      case 'split':
        this.end(this.requests.filter(({ isDone }) => !isDone));
        return NO_EFFECTS;
    }
  }

  private start(): RoundEffects {
    const { acceptors, ownVersions, peerClocks } = this.deps;
    const address = this.checkedAddress();
    // A write must not even be evaluated, since this node's floor may be ahead of every origin.
    if (this.requests.some(({ task }) => task.write !== undefined)) this.checkClock();
    const { accepted } = acceptors.read(address).reply;
    const holdsNextBallot =
      accepted?.dot.actor === acceptors.actorOf(address) && ownVersions.has(address.key, accepted.dot, address.epoch);
    return this.machine.start(accepted, holdsNextBallot, peerClocks.nowMs());
  }

  private resume(ballot: Ballot, accepted: Sibling): RoundEffects {
    const { store, hlc, acceptorCalls, peerClocks } = this.deps;
    checkBackpressure(store);
    hlc.observe(ballot.timestamp);
    const address = acceptorCalls.addressOf(this.key);
    const voters = acceptorCalls.votersOf(this.key, 'accept');
    return this.machine.onBallotResumed({ kind: 'propose', address, ballot, voters }, accepted, peerClocks.nowMs());
  }

  private promise(after: Ballot): RoundEffects {
    const { acceptors, acceptorCalls, hlc, clock } = this.deps;
    const address = this.checkedAddress();
    this.checkClock();
    this.ballotSinceMs = clock.monotonicMs();
    const ballot: Ballot = { timestamp: hlc.next(after.timestamp), actor: acceptors.actorOf(address) };
    const { reply, sequence } = acceptors.prepare(address, ballot);
    if (isNack(reply)) return this.machine.onOwnPrepareNack(reply);
    const voters = acceptorCalls.votersOf(this.key, 'prepare', true);
    return this.machine.onOwnPromise(address, ballot, { reply, sequence }, voters);
  }

  /** Errors: clock-skew, so that another owner proposes. */
  private checkClock(): void {
    if (isAheadOfOwners(this.deps, this.key))
      throw new Rejection('clock-skew', 'the clock of this node has been ahead of the others');
  }

  /** One atomic step: in between, the acceptor must promise nothing, and no other write may take the dots. */
  private propose(proposing: Proposing): RoundEffects {
    const { machine } = this;
    const { acceptors, proposalStorage, keptReplies, removals } = this.deps;
    const vote = acceptors.beginOwnVote(proposing.address, proposing.ballot, machine.current);
    if (isNack(vote)) return machine.onOwnAcceptNack(vote);
    const proposal = machine.build(proposing, vote.firstDot);
    const fullOwners = proposalStorage.check(proposal);
    const next = machine.onChecked(proposing, proposal);
    if (next !== 'accept') return next;
    const { version } = proposal;
    const sequence = acceptors.acceptOwn(vote, version);
    if (machine.hiddenRemoval !== undefined) removals.onAccepted(vote.address, version.dot, machine.hiddenRemoval);
    // Not earlier: the dots of a proposal that is withdrawn are used again.
    const replies = keptReplies.ofProposal(this.key.key, machine.replies);
    if (replies !== undefined) keptReplies.keep(this.key.key, version.dot, replies);
    return machine.onOwnAccept(proposing, version, sequence, fullOwners, replies);
  }

  private respond({ outcomes, agreed }: Extract<LocalEffect, { kind: 'end' }>): RoundEffects {
    const { ownVersions, lockQueues } = this.deps;
    if (agreed?.kind === 'accept') ownVersions.onChosen(this.key.key, agreed.version.dot, agreed.address.epoch);
    this.end();
    outcomes.forEach((outcome, index) => {
      const request = this.requests[index];
      if (outcome instanceof StoreError) request?.failed(outcome);
      else if (request && 'verdict' in outcome && outcome.verdict === 'locked') lockQueues.add(request, outcome);
      else request?.done(this.completed(request.task, outcome));
    });
    return NO_EFFECTS;
  }

  /** Adds what the machine cannot know: a new origin, or the reply of an update that another round has applied. */
  private completed({ key, write }: LinearizableTask, outcome: ProposerReply): ProposerReply {
    const { hlc, keptReplies } = this.deps;
    if ('nextOrigin' in outcome) return { ...outcome, nextOrigin: hlc.next(outcome.nextOrigin) };
    if ('proposed' in outcome || outcome.verdict !== 'repeated' || write?.change.kind !== 'update') return outcome;
    const receipt = receiptOf(outcome.current, write);
    return { ...outcome, reply: outcome.reply ?? (receipt && keptReplies.replyOf(key, receipt.dot)) };
  }

  /**
   * The key in the current epoch: its owners may have changed since the last ballot. Acceptors see only that epoch, so
   * they cannot tell that a request is older than the deletion of its bucket. Errors: not-ready, conflict.
   */
  private checkedAddress(): KeyAddress {
    for (const { task } of this.requests)
      if (task.epoch !== undefined) checkNotDeleted(this.deps.currentView(), { epoch: task.epoch, key: task.key });
    return this.deps.acceptorCalls.addressOf(this.key);
  }

  /** Enforces deadlines (rule no-late-writes), even if their timers are late. Returns whether the round has ended. */
  private expireOverdue(): boolean {
    const nowMs = this.deps.clock.monotonicMs();
    for (const request of this.requests) if (request.deadlineMs < nowMs) request.expire();
    return this.hasEnded;
  }

  private end(retryAlone: readonly QueuedRequest[] = []): void {
    if (this.hasEnded) return;
    this.hasEnded = true;
    this.onEnd(retryAlone);
  }

  private get pages(): RoundPages {
    this.lazyPages ??= this.deps.proposalStorage.pagesOf(this.key);
    return this.lazyPages;
  }
}

/** Makes a read without a ballot, to which this node's acceptor has replied already. Errors: as `Acceptors.read`. */
export function fastRead(
  deps: Pick<PaxosRoundDeps, 'acceptors' | 'acceptorCalls' | 'peerClocks'>,
  key: LinearizableKey,
  isOneEnough: boolean,
  isForRound = false,
): FastReadMachine {
  const { acceptors, acceptorCalls, peerClocks } = deps;
  const address = acceptorCalls.addressOf(key);
  const own = acceptors.read(address);
  const baseline = baselineVersion(own.reply.accepted, own.sequence === 0);
  const query = { kind: 'query', address, ballot: NO_BALLOT, baseline, own } as const;
  const voters = acceptorCalls.votersOf(key, 'query', isForRound);
  return new FastReadMachine(new Phase(query, voters), isOneEnough, peerClocks.nowMs());
}
