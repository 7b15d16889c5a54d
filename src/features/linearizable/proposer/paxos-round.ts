import { StoreError } from '../../../contracts/errors.ts';
import type { QuorumReport } from '../../../coordinator/api.ts';
import { requireView } from '../../../coordinator/coordinator-deps.ts';
import { drive } from '../../../coordinator/driver/driver.ts';
import { type Effect, type Machine, NO_EFFECTS, type RequestEvent } from '../../../coordinator/driver/machine.ts';
import { NO_SPACE } from '../../../coordinator/routing/request-plan.ts';
import { backoffMs } from '../../../core/backoff.ts';
import { EMPTY_CONTAINER } from '../../../core/causality/container.ts';
import type { Actor } from '../../../core/causality/dot.ts';
import type { Sibling } from '../../../core/causality/sibling-list.ts';
import type { NodeId } from '../../../core/ids.ts';
import { isAbsent } from '../../../core/kinds/linearizable.ts';
import { MissingPages } from '../../../core/pages/page.ts';
import type { MembershipView } from '../../../membership/membership-view.ts';
import { checkBackpressure } from '../../../replica/admission.ts';
import { checkNotDeleted } from '../../../replica/deleted-buckets.ts';
import type { KeyAddress } from '../../../replica/messages/key-address.ts';
import { storeErrorOf } from '../../../replica/partition/damaged-records.ts';
import { isGrowth, pageClaimOf } from '../../../replica/writes/capacity-guard.ts';
import { notApplied, Rejection } from '../../../rpc/transport/rejection.ts';
import { storePages } from '../../collections/pages/change-pages.ts';
import type { PageDeps } from '../../collections/pages/page-deps.ts';
import { PageReader } from '../../collections/pages/page-reader.ts';
import type { Acceptors, ReplyAfterFlush } from '../acceptor/acceptors.ts';
import type { KeyHistories } from '../acceptor/key-histories.ts';
import type { PromiseStore } from '../acceptor/promise-store.ts';
import { type Ballot, isNack, NO_BALLOT, nextBallot } from '../paxos/ballot.ts';
import type { Electorate } from '../paxos/electorate.ts';
import { hasExpired } from '../paxos/linearizable-write.ts';
import { Proposer, type RequestResult, type Step } from '../paxos/proposer.ts';
import { MAYBE_CHANGED, UNCHANGED, withUnknownOutcome } from '../requests/unknown-outcome.ts';
import type { AcceptorCalls } from './acceptor-calls.ts';
import type { FastReadMachine } from './fast-read-machine.ts';
import { acceptsOneOwner, type LinearizableKey, type QueuedRequest } from './key-queues.ts';
import type { OwnVersions } from './own-versions.ts';
import { PAGE_WORK, type PageWork, UnstoredPages } from './page-work.ts';
import { type AcceptorMessage, type AcceptorReply, Phase, type Voters } from './phase.ts';

export interface PaxosRoundDeps extends PageDeps {
  readonly acceptors: Acceptors;
  readonly acceptorCalls: AcceptorCalls;
  readonly promises: Pick<PromiseStore, 'floorOf'>;
  readonly histories: KeyHistories;
  readonly ownVersions: OwnVersions;
}

type State =
  | { readonly kind: 'new' }
  | { readonly kind: 'reading'; readonly read: FastReadMachine }
  | { readonly kind: 'preparing' | 'accepting'; readonly phase: Phase; readonly ballot: Ballot }
  | { readonly kind: 'paging'; readonly work: PageWork; readonly next: () => Effects }
  /** A higher ballot has preempted this one. */
  | { readonly kind: 'backing-off'; readonly after: Ballot }
  | { readonly kind: 'ended' };

type Voting = Extract<State, { kind: 'preparing' | 'accepting' }>;
type Message = AcceptorMessage | PageWork;
type Event = RequestEvent<Message, AcceptorReply>;
type Vote = Extract<RequestEvent<AcceptorMessage, AcceptorReply>, { from: NodeId }>;
type Effects = readonly Effect<Message, undefined>[];

const NEW = { kind: 'new' } as const;
const ENDED = { kind: 'ended' } as const;
/** Each request has had its own response. */
const END: Effects = [{ kind: 'respond', result: undefined }];
const NOBODY: readonly NodeId[] = [];

/** Exponential backoff with jitter after a nack, so that competing proposers can finish. */
const BACKOFF = { firstMs: 4, maxMs: 250 };

/**
 * Runs Paxos for a batch of requests to one key. A {@link Proposer} decides each step, and the driver exchanges the
 * messages. The round itself calls only this node's acceptor, which must act before any other one hears of a ballot.
 *
 * It starts with the first case that applies:
 * 1. As far as this node knows, no new version is needed: {@link tryFastRead}.
 * 2. This node proposed the current version, and so holds the next ballot: {@link proposeWithoutPrepare}.
 * 3. {@link prepare}. The other cases also lead there if the owners do not agree.
 *
 * A paged value interrupts it in two places: to fetch pages that this node lacks, and to store new ones.
 */
export class PaxosRound implements Machine<Message, AcceptorReply, undefined> {
  private state: State = NEW;
  private view: MembershipView;
  private readonly key: LinearizableKey;
  private readonly proposer: Proposer<NodeId>;
  /** The latest one, for reports. */
  private phase: Phase | undefined;
  private prepareCount = 0;
  private ballotSinceMs: number;
  /** Under the current ballot. */
  private hasStoredPages = false;
  private isDriven = true;
  private lazyPages: PageReader | undefined;

  /** `onEnd` is called once, before the requests get their responses. Errors: not-ready. */
  constructor(
    private readonly deps: PaxosRoundDeps,
    private readonly requests: readonly QueuedRequest[],
    private readonly onEnd: (retryAlone: readonly QueuedRequest[]) => void,
  ) {
    const [{ task }] = requests as readonly [QueuedRequest];
    this.key = task;
    this.ballotSinceMs = deps.clock.monotonicMs();
    this.view = requireView(deps);
    this.proposer = new Proposer(
      deps.self,
      requests.map((request) => request.task),
      {
        historyOf: (current) => deps.histories.historyOf(task.key, current),
        paging: () => ({
          pages: this.pages,
          newId: deps.newPageId,
          bytesMax: deps.replicas.capacity.collectionBytesOf(task.key),
        }),
        floor: () => deps.promises.floorOf(task.partition),
        latest: () => deps.hlc.last,
      },
    );
  }

  start(): void {
    const { deps, requests } = this;
    const timeoutMs = Math.max(...requests.map(({ deadlineMs }) => deadlineMs)) - deps.clock.monotonicMs();
    const channels = (message: Message) =>
      message.kind === 'pages' ? PAGE_WORK : deps.acceptorCalls.channelOf(message);
    drive<Message, AcceptorReply, undefined>(deps, {
      machine: this,
      channels,
      timeoutMs,
      done: ignore,
      failed: rethrow,
    });
  }

  step(event: Event): Effects {
    if (!this.isDriven) return NO_EFFECTS;
    let effects: Effects = NO_EFFECTS;
    try {
      effects = this.handleWithPages(event);
    } catch (error) {
      this.fail(storeErrorOf(error));
    }
    this.isDriven = this.state.kind !== 'ended';
    return this.isDriven ? effects : END;
  }

  private handleWithPages(event: Event): Effects {
    try {
      return this.handle(event);
    } catch (error) {
      if (!(error instanceof MissingPages)) throw error;
      // This node's own version may be so old that its pages are gone.
      if (event.kind === 'start') return this.prepare(NO_BALLOT);
      return this.withPages(
        () => this.pages.fetchMissing(error.names),
        () => this.prepare(NO_BALLOT),
      );
    }
  }

  private withPages(run: PageWork['run'], next: () => Effects): Effects {
    const work = { kind: 'pages', run } as const;
    this.state = { kind: 'paging', work, next };
    return [{ kind: 'send', to: this.deps.self, message: work }];
  }

  private handle(event: Event): Effects {
    const { state } = this;
    if (event.kind === 'deadline') {
      for (const request of this.requests) request.expire();
      return NO_EFFECTS;
    }
    if (event.kind === 'start') return this.begin();
    if (state.kind === 'paging') {
      if (event.kind === 'timer' || event.message !== state.work) return NO_EFFECTS;
      if (event.kind === 'reply') return state.next();
      throw event.error ?? new StoreError('not-ready', event.reason, { retryable: true });
    }
    // Late replies to an earlier phase are dropped.
    if (event.kind !== 'timer' && !this.isOfPhase(event)) return NO_EFFECTS;
    switch (state.kind) {
      case 'reading':
        return this.afterRead(state.read, event.kind === 'timer' ? state.read.onTimer() : state.read.onOutcome(event));
      case 'preparing':
      case 'accepting':
        return event.kind === 'timer' ? state.phase.askRest() : this.onVote(state, event);
      case 'backing-off':
        return event.kind === 'timer' ? this.prepare(state.after) : NO_EFFECTS;
      default:
        return NO_EFFECTS;
    }
  }

  private isOfPhase(event: Extract<Event, { from: NodeId }>): event is Vote {
    return event.message === this.phase?.message;
  }

  /** The expiry of a value is a write, which always needs a ballot (rule agreed-expiry). */
  private begin(): Effects {
    const { proposer, nowMs } = this;
    this.checkBucket();
    const areReads = this.requests.every(({ task }) => task.write === undefined);
    if (areReads && acceptsOneOwner(this.key)) return this.tryFastRead(true);
    const { accepted } = this.deps.acceptors.read(this.address).reply;
    const needsVersion = hasExpired(accepted, nowMs) || proposer.needsVersionAfter(accepted, nowMs);
    if (!needsVersion) return this.tryFastRead(false);
    // The ballot after its own version may be as old as that version.
    const needsPrepare = this.requests.some(({ task }) => task.needsBallot === true);
    return accepted !== undefined && !needsPrepare && this.isOwnProposal(accepted)
      ? this.proposeWithoutPrepare(accepted)
      : this.prepare(NO_BALLOT);
  }

  /** Acceptors check only the round's epoch, which may be later than those of its requests. Errors: conflict. */
  private checkBucket(): void {
    for (const { task } of this.requests)
      if (task.epoch !== undefined) checkNotDeleted(this.view, { epoch: task.epoch, key: task.key });
  }

  private tryFastRead(isOneEnough: boolean): Effects {
    const read = this.deps.acceptorCalls.fastRead(this.view, this.key, isOneEnough);
    this.state = { kind: 'reading', read };
    this.phase = read.phase;
    return read.start();
  }

  private afterRead({ state }: FastReadMachine, effects: Effects): Effects {
    if (state.kind === 'undecided') return this.prepare(NO_BALLOT);
    if (state.kind !== 'chosen') return effects;
    const results = this.proposer.evaluate(state.current, this.nowMs);
    return this.proposer.needsVersion(results) ? this.prepare(NO_BALLOT) : this.finish(results, state.quorum);
  }

  /** Whether this node got the version chosen, so that a quorum has promised it the next ballot. */
  private isOwnProposal({ dot }: Sibling): boolean {
    return dot.actor === this.actor && this.deps.ownVersions.has(this.key.key, dot, this.view.epoch);
  }

  private proposeWithoutPrepare(accepted: Sibling): Effects {
    const { store, hlc, acceptorCalls } = this.deps;
    checkBackpressure(store);
    const ballot = nextBallot(accepted);
    hlc.observe(ballot.timestamp);
    const voters = acceptorCalls.votersOf(this.view, this.key, 'accept');
    this.proposer.skipPrepare(ballot, voters.electorate, accepted, this.nowMs);
    return this.propose(ballot, voters);
  }

  /** Phase 1, with a ballot higher than `after`. */
  private prepare(after: Ballot): Effects {
    if (this.expireOverdue()) return NO_EFFECTS;
    const { acceptors, acceptorCalls, hlc } = this.deps;
    // The owners may have changed since the last ballot.
    this.view = requireView(this.deps);
    this.checkBucket();
    const { address } = this;
    this.prepareCount++;
    this.ballotSinceMs = this.deps.clock.monotonicMs();
    this.hasStoredPages = false;
    const ballot: Ballot = { timestamp: hlc.next(after.timestamp), actor: this.actor };
    const { reply, sequence } = acceptors.prepare(address, ballot);
    if (isNack(reply)) return this.prepare(reply);
    const voters = acceptorCalls.votersOf(this.view, this.key, 'prepare');
    this.proposer.prepare(ballot, voters.electorate);
    // The baseline may not be flushed yet. That is harmless: every quorum has the local promise, which awaits the flush.
    const own = { reply, sequence };
    this.phase = new Phase({ kind: 'prepare', address, ballot, baseline: reply.accepted, own }, voters);
    this.state = { kind: 'preparing', phase: this.phase, ballot };
    return this.phase.start(voters.othersNeeded);
  }

  private onVote(voting: Voting, event: Vote): Effects {
    const { proposer, deps } = this;
    const { phase } = voting;
    phase.record(event);
    if (event.kind === 'failure') {
      if (proposer.onUnreachable(event.from).kind === 'wait') return phase.askRest();
      return this.failWithoutQuorum(
        event.from === deps.self ? `because ${event.reason}` : 'since too few of them can be reached',
      );
    }
    const { from, reply, message } = event;
    if (reply !== undefined)
      return this.take(isNack(reply) ? proposer.onNack(reply) : proposer.onPromise(from, reply, this.nowMs), voting);
    const step = proposer.onAccepted(from);
    if (step.kind === 'done' && message.kind === 'accept')
      deps.ownVersions.onChosen(message.address.key, message.version.dot, message.address.epoch);
    return this.take(step, voting);
  }

  private take(step: Step, { phase, ballot }: Voting): Effects {
    switch (step.kind) {
      case 'propose':
        return this.propose(ballot, phase.voters);
      case 'done':
        return this.finish(step.results, phase.report());
      case 'retry':
        return this.backOff(step.after);
      default:
        // In some zones, the owners that were asked may not be the ones that the quorum needs.
        return phase.pending === 0 ? phase.askRest() : NO_EFFECTS;
    }
  }

  /** Phase 2. Owners that have no space for the version are not asked. */
  private propose(ballot: Ballot, voters: Voters): Effects {
    if (this.expireOverdue()) return NO_EFFECTS;
    const { address, proposer } = this;
    const accepted = this.acceptLocally(ballot, voters.electorate);
    if (accepted instanceof UnstoredPages) return this.storePages(accepted, ballot, voters);
    const [{ reply: version, sequence }, full] = accepted;
    if (isNack(version))
      return this.prepareCount === 0 && !this.hasStoredPages ? this.prepare(version) : this.backOff(version);
    const asked =
      full.length === 0 ? voters : { ...voters, others: voters.others.filter((one) => !full.includes(one)) };
    this.phase = new Phase({ kind: 'accept', address, version, own: { reply: undefined, sequence } }, asked);
    this.state = { kind: 'accepting', phase: this.phase, ballot };
    for (const owner of full) {
      this.phase.recordFailure(owner, NO_SPACE);
      proposer.onUnreachable(owner);
    }
    return this.phase.start(asked.others.length);
  }

  private storePages({ pages, claim }: UnstoredPages, birth: Ballot, voters: Voters): Effects {
    this.hasStoredPages = true;
    return this.withPages(
      () => storePages(this.deps, this.address, voters.electorate, { pages, birth, claim }),
      () => {
        for (const { name, bytes } of pages) this.deps.pageCache.add(name, bytes);
        this.proposer.onPagesStored(pages);
        return this.propose(birth, voters);
      },
    );
  }

  /** Errors: as {@link Acceptors.acceptOwn}; nothing was proposed. */
  private acceptLocally(
    ballot: Ballot,
    electorate: Electorate<NodeId>,
  ): readonly [own: ReplyAfterFlush<Sibling | Ballot>, fullOwners: readonly NodeId[]] | UnstoredPages {
    const { address, proposer, deps } = this;
    let isProposed = false;
    let fullOwners = NOBODY;
    try {
      const own = deps.acceptors.acceptOwn(address, ballot, (counter) => {
        isProposed = true;
        const proposed = proposer.propose({ actor: ballot.actor, counter });
        fullOwners = this.ownersWithoutSpace(proposed, electorate);
        const pages = proposer.unstoredPages(proposed);
        const before = proposer.current === undefined ? [] : [proposer.current];
        if (!this.requests.every(isExemptFromQuota)) deps.replicas.capacity.checkQuota(address.key, before, [proposed]);
        if (pages.length > 0) throw new UnstoredPages(pages, pageClaimOf(before, [proposed]));
        return proposed;
      });
      return [own, fullOwners];
    } catch (error) {
      if (isProposed) proposer.withdraw();
      if (error instanceof UnstoredPages) return error;
      throw error;
    }
  }

  /**
   * The other owners that are known to have no space for the version. Only the proposer can tell whether it adds data:
   * the others may have missed its predecessor. Errors: disk-full, unless this node and a quorum have space.
   */
  private ownersWithoutSpace(proposed: Sibling, electorate: Electorate<NodeId>): readonly NodeId[] {
    const { self, detector, store, replicas } = this.deps;
    const { owners } = electorate;
    const fullOwners = owners.filter((owner) => owner !== self && detector.isFull(owner));
    if (isAbsent(proposed) || (fullOwners.length === 0 && store.hasSpaceFor(proposed.version.length))) return NOBODY;
    const { current } = this.proposer;
    const before = current === undefined ? [] : [current];
    if (!isGrowth(before, [proposed])) return NOBODY;
    replicas.capacity.checkDisk(EMPTY_CONTAINER, { ...EMPTY_CONTAINER, siblings: [proposed] });
    if (electorate.isQuorum(owners.filter((owner) => !fullOwners.includes(owner)))) return fullOwners;
    throw new StoreError('disk-full', 'too few owners have free disk space', { retryable: true });
  }

  private backOff(after: Ballot): Effects {
    this.state = { kind: 'backing-off', after };
    // The rival may need as long for its pages as this proposer did, and must not be preempted meanwhile.
    const lostMs = this.hasStoredPages ? this.deps.clock.monotonicMs() - this.ballotSinceMs : 0;
    const jitterMs = Math.max(lostMs, backoffMs(BACKOFF, this.prepareCount));
    const ms = lostMs + jitterMs * this.deps.random.next();
    return [{ kind: 'wait', ms }];
  }

  /** Enforces deadlines (rule no-late-writes), even if their timers are late. Returns whether the round has ended. */
  private expireOverdue(): boolean {
    const nowMs = this.deps.clock.monotonicMs();
    for (const request of this.requests) if (!request.isDone && request.deadlineMs < nowMs) request.expire();
    return this.state.kind === 'ended';
  }

  /** Returns the error of a request that has timed out. The others continue. */
  onTimeout(request: QueuedRequest): StoreError {
    const index = this.requests.indexOf(request);
    const error = this.noQuorumError(index, 'in time');
    this.proposer.exclude(index);
    if (this.requests.every((one) => one === request || one.isDone)) this.end();
    return error;
  }

  private finish(results: readonly RequestResult[], quorum: QuorumReport): Effects {
    const { proposer } = this;
    this.end();
    this.requests.forEach((request, index) => {
      const { verdict, current, reply, isCancelled } = results[index] ?? { verdict: 'unknown', current: undefined };
      const proposed = verdict === 'out-of-range' ? proposer.proposedReplyOf(index) : undefined;
      if (proposed !== undefined) request.done({ proposed });
      else if (verdict === 'cancelled' || (verdict === 'out-of-range' && !proposer.hasProposed(index)))
        request.done({ nextOrigin: this.deps.hlc.next(proposer.latestKnown), isCancelled: verdict === 'cancelled' });
      else if (verdict === 'unknown' || verdict === 'out-of-range') request.failed(this.unknownOutcomeError(index));
      else request.done({ verdict, current, reply, isCancelled, durable: 'flush', quorum });
    });
    return NO_EFFECTS;
  }

  /** Another owner may have seen more of the key's writes. */
  private unknownOutcomeError(index: number): StoreError {
    if (this.proposer.hasProposed(index))
      return this.noQuorumError(index, 'before more writes had followed than this node remembers');
    const detail = 'this node has not seen all writes to the key since this one was sent';
    return new Rejection('not-ready', detail, { retryable: true });
  }

  /** Fails the whole round. Before anything was proposed, another owner may take over. */
  private fail(error: StoreError): void {
    const pending = this.requests.filter(({ isDone }) => !isDone);
    const hasProposed = this.requests.some((_, index) => this.proposer.hasProposed(index));
    // A single request may be the cause: a full disk still accepts writes that add no data.
    if (pending.length > 1 && !hasProposed) return this.end(pending);
    this.end();
    this.requests.forEach((request, index) => {
      request.failed(this.proposer.hasProposed(index) ? withUnknownOutcome(error) : notApplied(error));
    });
  }

  private failWithoutQuorum(reason: string): Effects {
    this.end();
    this.requests.forEach((request, index) => {
      request.failed(this.noQuorumError(index, reason));
    });
    return NO_EFFECTS;
  }

  private noQuorumError(index: number, reason: string): StoreError {
    const outcome = this.proposer.hasProposed(index) ? 'unknown' : 'not_applied';
    const rest = outcome === 'unknown' ? MAYBE_CHANGED : UNCHANGED;
    const code = outcome === 'unknown' ? 'quorum-not-met' : 'quorum-impossible';
    const isRead = this.requests[index]?.task.write === undefined;
    const details = this.phase?.details ?? { retryable: true };
    return new StoreError(
      code,
      `the owners have not agreed ${reason}; ${rest}`,
      isRead ? details : { ...details, outcome },
    );
  }

  private end(retryAlone: readonly QueuedRequest[] = []): void {
    if (this.state.kind === 'ended') return;
    this.state = ENDED;
    this.onEnd(retryAlone);
  }

  private get address(): KeyAddress {
    const { partition, key } = this.key;
    return { epoch: this.view.epoch, partition, key };
  }

  private get pages(): PageReader {
    this.lazyPages ??= new PageReader(this.deps, this.key.partition, this.key.key);
    return this.lazyPages;
  }

  private get nowMs(): number {
    return this.deps.peerClocks.nowMs();
  }

  /** Errors: not-ready. */
  private get actor(): Actor {
    const { permissions } = this.deps;
    const actor = permissions.actorOf(this.key.partition);
    if (actor === undefined) throw new StoreError('not-ready', permissions.notReadyReason(this.key.partition));
    return actor;
  }
}

function isExemptFromQuota({ task: { write } }: QueuedRequest): boolean {
  return write?.change.kind === 'update' && write.change.isRestoring === true;
}

function ignore(): void {}

/** Only a bug gets here, after which the state of the key's queue is unknown. */
function rethrow(error: unknown): never {
  throw error;
}
