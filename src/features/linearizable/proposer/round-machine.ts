import { backoffMs } from '../../../core/backoff.ts';
import type { Dot } from '../../../core/causality/dot.ts';
import type { Sibling } from '../../../core/causality/sibling-list.ts';
import type { NodeId } from '../../../core/ids.ts';
import { invariant } from '../../../core/invariant.ts';
import type { Removal } from '../../../core/key-change.ts';
import { hasLock } from '../../../core/versions/lock.ts';
import { StoreError } from '../../../platform/contracts/errors.ts';
import type { Sequence } from '../../../platform/contracts/ports.ts';
import type { QuorumReport } from '../../../replication/coordinator/api.ts';
import { type Effect, NO_EFFECTS, type RequestEvent } from '../../../replication/coordinator/driver/machine.ts';
import { NO_SPACE } from '../../../replication/coordinator/node-failures.ts';
import { describeFullDisks } from '../../../replication/coordinator/routing/request-plan.ts';
import type { KeyAddress } from '../../../replication/replica/messages/key-address.ts';
import { fitInOneVersion, type RoundReplies, type VersionReplies } from '../acceptor/kept-replies.ts';
import { type Ballot, isNack, NO_BALLOT, nextBallot } from '../paxos/ballot.ts';
import { hasExpired } from '../paxos/linearizable-write.ts';
import { type LocalKnowledge, Proposer, type RequestResult, type Step } from '../paxos/proposer.ts';
import { MAYBE_CHANGED, missingHistory, withOutcome } from '../requests/unknown-outcome.ts';
import type { FastReadMachine } from './fast-read-machine.ts';
import { acceptsOneOwner, type LinearizableTask, type ProposerReply } from './key-queues.ts';
import { type AcceptorMessage, type AcceptorReply, Phase, type Prepare, type Voters } from './phase.ts';
import type { Proposal } from './proposal-storage.ts';

/** Work on a paged value. It takes time, so it is a message to this node, whose reply says that it is done. */
export type PageWork =
  | { readonly kind: 'fetch-pages'; readonly names: readonly string[] }
  | { readonly kind: 'store-pages'; readonly proposal: Proposal };

export type RoundMessage = AcceptorMessage | PageWork;
export type DriverEffects = readonly Effect<RoundMessage, undefined>[];

/** What this node must do before the machine gets any other event. Each comment names the event with the result. */
export type LocalEffect =
  /** Make a read without a ballot: `onFastRead`. */
  | { readonly kind: 'read'; readonly isOneEnough: boolean }
  /** Take up a ballot that a quorum has promised already: `onBallotResumed`. */
  | { readonly kind: 'resume'; readonly ballot: Ballot; readonly accepted: Sibling }
  /** Make a ballot above `after`, and have this node's acceptor promise it: `onOwnPromise` or `onOwnPrepareNack`. */
  | { readonly kind: 'promise'; readonly after: Ballot }
  /** Ask this node's acceptor whether the ballot still holds: `build` and then `onChecked`, or `onOwnAcceptNack`. */
  | Proposing
  /** Draw a random number: `onJitter`. */
  | { readonly kind: 'back-off' }
  /** Give each request its outcome. `agreed`: the message to which a quorum has agreed, if any. */
  | { readonly kind: 'end'; readonly outcomes: readonly Outcome[]; readonly agreed: AcceptorMessage | undefined }
  /** End the round, and give each request that still waits a round of its own. */
  | { readonly kind: 'split' };

export type RoundEffects = LocalEffect | DriverEffects;

export interface Proposing {
  readonly kind: 'propose';
  readonly address: KeyAddress;
  readonly ballot: Ballot;
  readonly voters: Voters;
}

type State =
  /** The round has not begun, or has ended. */
  | { readonly kind: 'idle' }
  | { readonly kind: 'reading'; readonly read: FastReadMachine }
  | Voting
  /** A proposal exists, but no acceptor has it yet, so it can still be withdrawn. */
  | { readonly kind: 'built' }
  | { readonly kind: 'paging'; readonly work: PageWork; readonly next: LocalEffect }
  /** A higher ballot has preempted this one. */
  | { readonly kind: 'backing-off'; readonly after: Ballot };

type Voting = { readonly kind: 'voting'; readonly phase: Phase; readonly ballot: Ballot };
type Outcome = ProposerReply | StoreError;
type OutcomeOf<Message> = Extract<RequestEvent<Message, AcceptorReply>, { from: NodeId }>;

const IDLE: State = { kind: 'idle' };
const BUILT: State = { kind: 'built' };
const PREPARE: LocalEffect = { kind: 'promise', after: NO_BALLOT };
/**
 * The time that a preempted proposer leaves its rival, in multiples of its own ballot's. The rival has the same links,
 * disks and pages to wait for, and needs both phases, whereas most ballots are preempted after the first.
 */
const RIVAL_BALLOTS = { least: 1.5, jitter: 0.5 };
/** Where ballots are short, the jitter grows exponentially instead, so that competing proposers drift apart. */
const BACKOFF = { firstMs: 4, maxMs: 250 };

/**
 * One Paxos round for a batch of requests to one key, as a pure machine. Each public method is an event, and returns
 * what must happen next; `./paxos-round.ts` carries that out. A {@link Proposer} counts the votes and builds versions.
 *
 * 1. If no new version seems to be needed, read without a ballot. That ends the round if the owners agree.
 * 2. Prepare a ballot (phase 1), unless this node has got the current version chosen, and so holds the next ballot.
 * 3. Build the proposal.
 * 4. Have it checked against quotas and full disks.
 * 5. If it refers to new pages, have them stored, and go back to 3: meanwhile the ballot may have been preempted.
 * 6. Have it accepted (phase 2). After a nack in either phase, back off and go back to 2.
 *
 * In both phases this node's acceptor acts before any other one hears of the ballot (rule proposer-votes).
 */
export class RoundMachine {
  private state = IDLE;
  private readonly proposer: Proposer<NodeId>;
  /** The latest phase. Replies to earlier ones are dropped. */
  private phase: Phase | undefined;
  private prepareCount = 0;
  private hasReadAgain = false;
  /** Whether pages were stored for the current ballot. */
  private hasStoredPages = false;

  constructor(
    private readonly self: NodeId,
    private readonly tasks: readonly LinearizableTask[],
    local: LocalKnowledge,
  ) {
    this.proposer = new Proposer(self, tasks, local);
  }

  /** `accepted`: this node's version of the key. `holdsNextBallot`: it has proposed that version, and got it chosen. */
  start(accepted: Sibling | undefined, holdsNextBallot: boolean, nowMs: number): RoundEffects {
    if (this.tasks.every(isReadOfOneOwner)) return { kind: 'read', isOneEnough: true };
    // The expiry of a value is a write, which always needs a ballot (rule agreed-expiry).
    const needsVersion = hasExpired(accepted, nowMs) || this.proposer.needsVersionAfter(accepted, nowMs);
    if (!needsVersion) return { kind: 'read', isOneEnough: false };
    // The next ballot is as old as the version, so it is of no use to a request that needs a recent one.
    if (accepted === undefined || !holdsNextBallot || this.tasks.some(({ needsBallot }) => needsBallot)) return PREPARE;
    return { kind: 'resume', ballot: nextBallot(accepted), accepted };
  }

  onFastRead(read: FastReadMachine): RoundEffects {
    this.state = { kind: 'reading', read };
    this.phase = read.phase;
    return read.start();
  }

  onBallotResumed(proposing: Proposing, accepted: Sibling, nowMs: number): RoundEffects {
    this.proposer.skipPrepare(proposing.ballot, proposing.voters.electorate, accepted, nowMs);
    return proposing;
  }

  onOwnPrepareNack(nack: Ballot): RoundEffects {
    this.prepareCount++;
    return { kind: 'promise', after: nack };
  }

  onOwnPromise(address: KeyAddress, ballot: Ballot, own: Prepare['own'], voters: Voters): RoundEffects {
    this.prepareCount++;
    this.hasStoredPages = false;
    this.proposer.prepare(ballot, voters.electorate);
    // The baseline may not be flushed yet. That is harmless: every quorum has the local promise, which awaits the flush.
    this.phase = new Phase({ kind: 'prepare', address, ballot, baseline: own.reply.accepted, own }, voters);
    this.state = { kind: 'voting', phase: this.phase, ballot };
    return this.phase.start(voters.othersNeeded);
  }

  /** A resumed ballot may have been preempted long ago, so its nack is no sign of a rival that needs time. */
  onOwnAcceptNack(nack: Ballot): RoundEffects {
    return this.isStarting ? { kind: 'promise', after: nack } : this.backOff(nack);
  }

  /** The version that the proposal is to replace. */
  get current(): Sibling | undefined {
    return this.proposer.current;
  }

  /** `first`: the next unused dot of this node. Errors: MissingPages; overloaded, which splits the round. */
  build({ address, ballot, voters: { electorate } }: Proposing, first: Dot): Proposal {
    const { proposer, isDivisible } = this;
    const version = proposer.propose(first);
    this.state = BUILT;
    if (isDivisible && !fitInOneVersion(proposer.repliesToKeep))
      throw new StoreError('overloaded', 'the replies of these requests are too large for one round');
    const pages = proposer.unstoredPages(version);
    const isExemptFromQuota = this.tasks.every(isRestoring);
    return { address, ballot, electorate, version, replaces: proposer.current, pages, isExemptFromQuota };
  }

  /** Of the proposal that was built last. */
  get hiddenRemoval(): Removal | undefined {
    return this.proposer.hiddenRemoval;
  }

  /** Likewise. */
  get replies(): RoundReplies {
    const { repliesToKeep: own, unchosen } = this.proposer;
    const keepMs = own.length === 0 ? 0 : Math.max(...this.tasks.map(({ timeoutMs }) => timeoutMs));
    return { keepMs, own, unchosen: unchosen?.dot };
  }

  /** `accept`: this node's acceptor is to store the proposal, and `onOwnAccept` follows (rule pages-before-head). */
  onChecked(proposing: Proposing, proposal: Proposal): RoundEffects | 'accept' {
    if (proposal.pages.length === 0) return 'accept';
    this.hasStoredPages = true;
    return this.awaitPages({ kind: 'store-pages', proposal }, proposing);
  }

  /** This node's vote counts once `sequence` is flushed. The `full` owners have no space, and are not asked. */
  onOwnAccept(
    proposing: Proposing,
    version: Sibling,
    sequence: Sequence,
    full: readonly NodeId[],
    replies?: VersionReplies,
  ): RoundEffects {
    const { address, ballot, voters } = proposing;
    const asked =
      full.length === 0 ? voters : { ...voters, others: voters.others.filter((one) => !full.includes(one)) };
    const own = { reply: undefined, sequence };
    this.phase = new Phase({ kind: 'accept', address, version, replies, removal: this.hiddenRemoval, own }, asked);
    this.state = { kind: 'voting', phase: this.phase, ballot };
    for (const owner of full) {
      this.phase.recordFailure(owner, NO_SPACE);
      this.proposer.onUnreachable(owner);
    }
    return this.phase.start(asked.others.length);
  }

  /** `random`: from 0 to 1. `ballotMs`: the time spent on the ballot that was preempted. */
  onJitter(random: number, ballotMs: number): RoundEffects {
    const { least, jitter } = RIVAL_BALLOTS;
    const jitterMs = Math.max(jitter * ballotMs, backoffMs(BACKOFF, this.prepareCount));
    return [{ kind: 'wait', ms: least * ballotMs + jitterMs * random }];
  }

  onTimer(nowMs: number): RoundEffects {
    const { state } = this;
    if (state.kind === 'reading') return this.afterRead(state.read, state.read.onTimer(), nowMs);
    if (state.kind === 'voting') return state.phase.askRest();
    return state.kind === 'backing-off' ? { kind: 'promise', after: state.after } : NO_EFFECTS;
  }

  /** The reply to a message, or its failure. Errors: MissingPages. */
  onOutcome(event: OutcomeOf<RoundMessage>, nowMs: number): RoundEffects {
    const { state } = this;
    if (state.kind === 'paging' && event.message === state.work) {
      if (event.kind === 'reply') return state.next;
      return this.onError(event.error ?? new StoreError('not-ready', event.reason, { retryable: true }));
    }
    if (!this.isOfPhase(event)) return NO_EFFECTS;
    if (state.kind === 'reading') return this.afterRead(state.read, state.read.onOutcome(event), nowMs);
    return state.kind === 'voting' ? this.onVote(state, event, nowMs) : NO_EFFECTS;
  }

  /**
   * An update has needed pages that this node lacks. At the start they are not fetched: only this node's own version
   * was evaluated, which may be so old that its pages are gone everywhere.
   */
  onMissingPages(names: readonly string[]): RoundEffects {
    return this.isStarting ? PREPARE : this.awaitPages({ kind: 'fetch-pages', names }, PREPARE);
  }

  /** Returns the error for a request that has timed out. The others continue. */
  onTimeout(index: number): StoreError {
    this.proposer.exclude(index);
    return this.noQuorumError(index, 'in time');
  }

  /** A local effect has failed. Unless a write was proposed, another owner may take its request over. */
  onError(error: StoreError): RoundEffects {
    const { tasks } = this;
    this.withdrawProposal();
    // A single request may be the cause: a full disk still accepts writes that add no data.
    if (this.isDivisible) return { kind: 'split' };
    const outcomes = tasks.map(({ write }, index) =>
      write === undefined && error.code === 'disk-full'
        ? this.noQuorumError(index, `since ${describeFullDisks([{ node: this.self, ...NO_SPACE }])}`)
        : withOutcome(error, this.outcomeOfFailure(index)),
    );
    return this.end(outcomes);
  }

  /** Whether several requests wait, and each can start over in a round of its own. */
  private get isDivisible(): boolean {
    const { proposer, tasks } = this;
    return proposer.waitingCount > 1 && !tasks.some((_, index) => proposer.hasProposed(index));
  }

  /** Nothing was sent yet, so all that the round knows comes from this node. */
  private get isStarting(): boolean {
    return this.phase === undefined && !this.hasStoredPages;
  }

  private isOfPhase(event: OutcomeOf<RoundMessage>): event is OutcomeOf<AcceptorMessage> {
    return event.message === this.phase?.message;
  }

  private afterRead(read: FastReadMachine, effects: DriverEffects, nowMs: number): RoundEffects {
    const { state } = read;
    if (state.kind === 'querying' || state.kind === 'disputed') return effects;
    // A write that changes nothing must also void its earlier attempts, which may be stranded on a minority.
    if (state.kind !== 'chosen' && this.tasks.some(({ write }) => write !== undefined)) return PREPARE;
    if (state.kind === 'undecided') return read.hasFoundNothing ? this.readAgain(read) : PREPARE;
    // The value has expired since the read judged it. No result may rest on that before the owners have agreed.
    if (state.kind === 'chosen' && hasExpired(state.current, nowMs)) return PREPARE;
    const results = this.proposer.evaluate(state.kind === 'chosen' ? state.current : undefined, nowMs);
    return this.proposer.needsVersion(results) ? PREPARE : this.finish(results, state.quorum);
  }

  /**
   * Tries once more, since the owners may have changed. A ballot would leave a promise for each missing key that is
   * read without a quorum, and later a tombstone (rule misses-store-nothing).
   */
  private readAgain({ phase }: FastReadMachine): RoundEffects {
    if (this.hasReadAgain) return this.failWithoutQuorum(phase.shortfall);
    this.hasReadAgain = true;
    return { kind: 'read', isOneEnough: this.tasks.every(isReadOfOneOwner) };
  }

  private failWithoutQuorum(reason: string): RoundEffects {
    return this.end(this.tasks.map((_, index) => this.noQuorumError(index, reason)));
  }

  private onVote({ phase, ballot }: Voting, event: OutcomeOf<AcceptorMessage>, nowMs: number): RoundEffects {
    phase.record(event);
    let step: Step;
    if (event.kind === 'failure') step = this.proposer.onUnreachable(event.from);
    else if (event.reply === undefined) step = this.proposer.onAccepted(event.from);
    // One nack ends the ballot, although a quorum may still be possible: the silent owners may never reply.
    else if (isNack(event.reply)) return this.backOff(event.reply);
    else step = this.proposer.onPromise(event.from, event.reply, nowMs);
    switch (step.kind) {
      case 'propose':
        return { kind: 'propose', address: phase.message.address, ballot, voters: phase.voters };
      case 'done':
        return this.finish(step.results, phase.report());
      case 'fail': {
        const isOwn = event.kind === 'failure' && event.from === this.self;
        return this.failWithoutQuorum(isOwn ? `because ${event.reason}` : phase.shortfall);
      }
      case 'wait':
        // A quorum may need owners of certain zones, so it can be missed even if all that were asked have agreed.
        return event.kind === 'failure' || phase.pending === 0 ? phase.askRest() : NO_EFFECTS;
    }
  }

  private awaitPages(work: PageWork, next: LocalEffect): RoundEffects {
    this.withdrawProposal();
    this.state = { kind: 'paging', work, next };
    return [{ kind: 'send', to: this.self, message: work }];
  }

  private withdrawProposal(): void {
    if (this.state === BUILT) this.proposer.withdraw();
    this.state = IDLE;
  }

  private backOff(after: Ballot): RoundEffects {
    this.state = { kind: 'backing-off', after };
    return { kind: 'back-off' };
  }

  private finish(results: readonly RequestResult[], quorum: QuorumReport): RoundEffects {
    invariant(results.length === this.tasks.length, 'each request has a result');
    const outcomes = results.map((result, index) => this.outcomeOf(index, result, quorum));
    return this.end(outcomes, this.phase?.message);
  }

  private end(outcomes: readonly Outcome[], agreed?: AcceptorMessage): RoundEffects {
    this.state = IDLE;
    return { kind: 'end', outcomes, agreed };
  }

  private outcomeOf(index: number, result: RequestResult, quorum: QuorumReport): Outcome {
    const { proposer } = this;
    const { verdict, current, reply, isCancelled } = result;
    if (verdict === 'read' && hasLock(current) && !passesLocks(this.tasks[index]))
      return { verdict: 'locked', current, quorum };
    if (verdict === 'cancelled') return { nextOrigin: proposer.latestKnown, isCancelled: true };
    if (verdict !== 'unknown' && verdict !== 'out-of-range') return { verdict, current, reply, isCancelled, quorum };
    if (!proposer.hasProposed(index))
      return verdict === 'unknown' ? missingHistory() : { nextOrigin: proposer.latestKnown, isCancelled: false };
    // An earlier ballot of this round may have applied the write. Another owner may still have its receipt.
    const proposed = verdict === 'out-of-range' ? proposer.proposedReplyOf(index) : undefined;
    if (proposed !== undefined) return { proposed };
    return this.noQuorumError(index, 'before more writes had followed than this node remembers');
  }

  /** A write that was proposed may be chosen at any later time (rule honest-outcomes). */
  private outcomeOfFailure(index: number): 'unknown' | 'not_applied' {
    return this.proposer.hasProposed(index) ? 'unknown' : 'not_applied';
  }

  private noQuorumError(index: number, reason: string): StoreError {
    const outcome = this.outcomeOfFailure(index);
    const detail = `the owners have not agreed ${reason}; ${outcome === 'unknown' ? MAYBE_CHANGED : 'nothing was changed'}`;
    const code = outcome === 'unknown' ? 'quorum-not-met' : 'quorum-impossible';
    const details = this.phase?.details ?? { retryable: true };
    return new StoreError(code, detail, this.tasks[index]?.write === undefined ? details : { ...details, outcome });
  }
}

const isReadOfOneOwner = (task: LinearizableTask): boolean => task.write === undefined && acceptsOneOwner(task);

const passesLocks = (task: LinearizableTask | undefined): boolean =>
  task !== undefined && (task.passesLocks === true || isReadOfOneOwner(task));

const isRestoring = ({ write }: LinearizableTask): boolean =>
  write?.change.kind === 'update' && write.change.isRestoring === true;
