import type { DotSet } from '../../../core/causality/dot-set.ts';
import type { KeySummary } from '../../../core/contexts/key-summary.ts';
import type { NodeId } from '../../../core/ids.ts';
import { requiredBy } from '../../../core/quorum/quorum-spec.ts';
import { ALL_ZONES } from '../../../core/versions/version.ts';
import { type ErrorDetails, StoreError } from '../../../platform/contracts/errors.ts';
import type { WriteToStore } from '../../replica/writes/client-write.ts';
import { type Failed, type Failure, type LaneMachine, NO_EFFECTS, type Replied } from '../driver/machine.ts';
import { whyFailed } from '../node-failures.ts';
import { type RequestPlan, type RequestPlans, requirementsOf } from '../routing/request-plan.ts';
import { ByPlace, firstOf } from './by-place.ts';
import type { LaneWrite, TimestampSource } from './lane-write.ts';
import { mayLackReceipts } from './read-before-write.ts';
import { ReplicationMachine } from './replication-machine.ts';
import { StoreAttempts } from './store-attempts.ts';
import { majorityFor, SummaryRead } from './summary-read.ts';
import { isUsual, outcomeFor, replyOf, resentIfCold } from './usual-replies.ts';
import type {
  AppliedWrites,
  StoreMessage,
  StoreMode,
  WriteEffects,
  WriteEvent,
  WriteMessage,
  WriteReplies,
  WriteTask,
} from './write-messages.ts';
import { policyOf } from './write-policy.ts';

/** What the machine may ask of its node. */
export interface WriteQueries extends TimestampSource {
  readonly self: NodeId;
  readonly plans: Pick<RequestPlans, 'plan'>;
  readonly isSuspect: (node: NodeId) => boolean;
}

type State =
  | { readonly name: 'reading' | 'confirming'; readonly read: SummaryRead }
  | { readonly name: 'storing'; readonly mode: StoreMode }
  | { readonly name: 'replicating'; readonly replication: ReplicationMachine }
  | { readonly name: 'ended' };

const ENDED: State = { name: 'ended' };

/** How often a forwarded put looks whether its coordinator is suspected. */
const AWAIT_COORDINATOR = { kind: 'wait', ms: 50 } as const;

const SUSPECTED: Failure = { reason: 'suspect', code: undefined, mayHaveBegun: true, error: undefined };

const TOO_FEW_OWNERS: Failure = {
  reason: 'too few owners are reachable',
  code: 'not-ready',
  cause: 'declined',
  mayHaveBegun: false,
  error: undefined,
};

/**
 * A lane of puts, deletes, touches or CRDT operations at the node that has received them, or a forwarded operation that
 * reads for its receipt. Each write has its own context and timestamp, and all share the state. The states, and the modes in which it stores:
 *
 * ```
 * blind write     reading -> (confirming) -> storing final     -> replicating if this node stores it, else ended
 * with a context                             storing tentative -> the same, unless an owner objects
 * a retry         reading -> (confirming) -> storing repeat    -> the same, at a node that has the first attempt
 *
 * within storing, at the owner:              (key refresh) -> store
 * ```
 *
 * - `reading`: a write that replaces values which its client has not read takes its context and timestamp from a
 *   majority's summaries, as in ABD, or from as many as its `r` says (rule read-before-write). A summary with its receipt
 *   shows that it is a retry. An operation with an `Idempotency-Key` reads at the node that stores it, and takes its
 *   timestamp from there (rule final-timestamps).
 * - `confirming`: a write with an `Idempotency-Key` reads once more, for its receipt alone (rule idempotent-retries).
 *   Its first attempt may have reached a majority between two replies, and the later reply may show a write that has
 *   followed that attempt. Stored again, the retry would replace that write.
 * - `storing`: this node stores the write if it is an owner. Else it forwards it to one. A put that may leave siblings
 *   goes to no other owner once that one may have stored it (rule forward-once). A repeatable write goes to the next
 *   too, after a delay: all copies have one context and timestamp, so they count as one (rule hedge-same-write).
 * - key refresh: an owner that may have missed writes fetches them before it changes a CRDT, or rejects a write for the
 *   key's type (./key-refresh.ts). The machine sees only a later reply.
 * - `replicating`: this node has stored it, and {@link ReplicationMachine} does the rest.
 */
export class WriteMachine implements LaneMachine<WriteMessage, WriteReplies, AppliedWrites, LaneWrite> {
  private state: State = { name: 'storing', mode: 'tentative' };
  private attempts = new StoreAttempts();
  private hasRead = false;
  private lastRead: SummaryRead | undefined;
  private reads = 0;
  /** How many other nodes have replied to a read that found no receipt: see {@link WriteMachine.mustConfirm}. */
  private unconfirmedReplies = 0;
  /** The merged context of the majority that an operation has read for its receipt. */
  private majorityContext: DotSet | undefined;
  /** An LWW write took so long to travel that its timestamp was too old. One owner stamps it on arrival instead. */
  private isStampedByOwner = false;
  /** The write's `r` has asked for less than a majority. */
  private hasChosenMinority = false;

  constructor(
    private readonly queries: WriteQueries,
    private readonly writes: readonly LaneWrite[],
  ) {}

  isUsual(replies: WriteReplies, write: LaneWrite): boolean {
    return isUsual(replies.get(write));
  }

  copyFor(writes: readonly LaneWrite[]): WriteMachine {
    const lastRead = this.lastRead?.copyFor(writes);
    let { state } = this;
    if ('read' in state && lastRead !== undefined) state = { ...state, read: lastRead };
    if ('replication' in state) state = { ...state, replication: state.replication.copyFor(writes) };
    const copy = new WriteMachine(this.queries, writes);
    Object.assign(copy, this, { writes, state, lastRead, attempts: this.attempts.copy() });
    return copy;
  }

  /** The first write stands for all in what they have in common: owners, quorums and policy. */
  private get task(): WriteTask {
    return firstOf(this.writes).task;
  }

  private get write(): WriteToStore {
    return firstOf(this.writes).write;
  }

  step(event: WriteEvent): WriteEffects {
    const { state } = this;
    if (state.name === 'ended') return NO_EFFECTS;
    if (state.name === 'replicating') return state.replication.step(event);
    switch (event.kind) {
      case 'start':
        return this.start();
      case 'reply':
        return this.onReply(event);
      case 'failure':
        return this.onFailure(event);
      case 'timer':
        return state.name === 'storing' ? this.onLateStore(state.mode) : this.hedgeRead(state.read);
      case 'deadline':
        return this.fail();
    }
  }

  private start(): WriteEffects {
    return this.task.policy.readsFirst || this.isRetriedPut ? this.readSummaries('reading') : this.store('tentative');
  }

  /**
   * A retry reads even if it has a context. Else it might go to the silent owner that has failed its first attempt, or
   * bring back a value that only other owners remember.
   */
  private get isRetriedPut(): boolean {
    return this.task.policy.isRanked && this.write.attempt === 'retry';
  }

  private onReply(event: Replied<WriteMessage, WriteReplies>): WriteEffects {
    const { from, message, reply: replies, ms } = event;
    const outcome = outcomeFor(firstOf(this.writes), event);
    if (outcome.kind === 'failure') return this.onFailure(outcome);
    const { reply } = outcome;
    if (message.kind !== 'store') {
      const read = this.readOf(message);
      if (read === undefined) return NO_EFFECTS;
      if (reply.kind === 'summary' && reply.summary.hasWrite) return this.store('repeat', from);
      read.replied(from, replies);
      return this.continueRead(read);
    }
    if (reply.kind === 'objection') return this.onObjection(from, reply.summary);
    if (reply.kind === 'send alone') return [{ kind: 'send', to: from, message: { ...message, entries: this.writes } }];
    if (reply.kind === 'applied') {
      this.state = ENDED;
      return [{ kind: 'respond', result: ByPlace.of(this.writes, (one) => replyOf('applied', replies, one).applied) }];
    }
    const stored = this.writes.map((one) => replyOf('stored', replies, one));
    const replication = new ReplicationMachine(message, stored, ms);
    this.state = { name: 'replicating', replication };
    return replication.step({ kind: 'start' });
  }

  private onFailure(failure: Failed<WriteMessage>): WriteEffects {
    const { state, attempts } = this;
    const resent = this.isOfThisState(failure.message) ? resentIfCold(firstOf(this.writes), failure) : undefined;
    if (resent !== undefined) return [resent];
    if (failure.message.kind !== 'store') {
      const read = this.readOf(failure.message);
      read?.failed(failure.from, whyFailed(failure), this.readPlan);
      return read === undefined ? NO_EFFECTS : this.continueRead(read);
    }
    attempts.failed(failure.from, failure);
    if (failure.cause === 'stale-timestamp' && this.write.idempotencyKey === undefined && !attempts.mayHaveStored) {
      this.isStampedByOwner = true;
      for (const one of this.writes) one.amend({ timestamp: undefined });
      attempts.forget(failure.from);
      return this.store('final');
    }
    if (this.hasChosenMinority && attempts.decision?.code === 'sibling-limit' && !attempts.mayHaveStored)
      return this.restartWithMajority();
    return state.name === 'storing' ? this.store(state.mode) : NO_EFFECTS;
  }

  /**
   * Racing puts that have read a minority become siblings, so a burst of them fills the key. Of those that have read a
   * majority, only one stays. So a put that has chosen a minority starts over with a majority if its key is full (rule
   * read-before-write). No copy of this write was stored, so it may take another context (rule hedge-same-write).
   */
  private restartWithMajority(): WriteEffects {
    for (const one of this.writes) one.restartWith(majorityFor(one.write.w).total);
    this.attempts = new StoreAttempts();
    this.hasChosenMinority = false;
    return this.readSummaries('reading');
  }

  private readSummaries(name: 'reading' | 'confirming'): WriteEffects {
    const read = new SummaryRead(this.writes, this.readPlan, ++this.reads);
    this.state = { name, read };
    this.lastRead = read;
    return this.continueAndHedge(read);
  }

  private hedgeRead(read: SummaryRead): WriteEffects {
    read.hedge(this.readPlan);
    return this.continueAndHedge(read);
  }

  private continueAndHedge(read: SummaryRead): WriteEffects {
    const before = this.state;
    const effects = this.continueRead(read);
    return this.state === before ? [...effects, read.timer] : effects;
  }

  private continueRead(read: SummaryRead): WriteEffects {
    const outcome = read.outcome();
    if (outcome !== 'pending' && read.isInDoubt) return this.refuseForgottenRetry(read);
    switch (outcome) {
      case 'pending':
        return read.next();
      case 'majority':
        return this.state.name === 'confirming' ? this.store('final') : this.onMajority(read);
      case 'minority':
        return this.onMinority(read);
      case 'failed':
        return this.task.policy.readsForReceipt && this.attempts.silent.length > 0 ? this.awaitOthers() : this.fail();
    }
  }

  /** Applied again, it could erase the writes that have followed its first attempt (rule retries-are-recognised). */
  private refuseForgottenRetry({ mayBeSettled: retryable }: SummaryRead): WriteEffects {
    const [owners, advice] = retryable ? ['the reachable owners', 'try again'] : ['the owners', 'read the key'];
    const detail = `${owners} no longer know whether an earlier attempt of this write was applied: ${advice}`;
    const details = { outcome: 'unknown', retryable, epoch: this.task.view.epoch } as const;
    this.state = ENDED;
    return [{ kind: 'fail', error: new StoreError('quorum-not-met', detail, details) }];
  }

  /** This node was a hedge, and cannot store the operation. The coordinators that were asked before still may. */
  private awaitOthers(): WriteEffects {
    const { self } = this.queries;
    this.attempts.asked(self);
    this.attempts.failed(self, TOO_FEW_OWNERS);
    return this.store('final');
  }

  private onMajority(read: SummaryRead): WriteEffects {
    const { write, view, zone, policy } = this.task;
    const { wanted: majority } = read;
    const majorityZone = majority.of.length === view.servingOwnersOf(write.partition).length ? ALL_ZONES : zone;
    for (const one of this.writes) one.adopt(read.summaryOf(one), majorityZone, this.attempts.mayHaveStored);
    this.hasRead = true;
    if (policy.readsForReceipt) this.majorityContext = read.summaryOf(firstOf(this.writes)).context;
    if ((policy.mayBeRetry || policy.readsForReceipt) && majority.total > 1)
      this.unconfirmedReplies = read.remoteReplies(this.queries.self);
    return this.store('final');
  }

  /**
   * A possible retry must be confirmed: every node but the last to reply must be asked for the receipt again. If that
   * leaves only this node, its replica checks the receipt as it stores the write. If the coordinator of a forwarded
   * operation reads for the receipt, that is the confirmation.
   */
  private mustConfirm(isLocal: boolean): boolean {
    const { policy, isLww } = this.task;
    if (isLocal) return this.unconfirmedReplies > 1;
    if (this.unconfirmedReplies === 0 || !policy.mayBeRetry) return false;
    return !policyOf(this.write, isLww).readsForReceipt;
  }

  private confirm(): WriteEffects {
    this.unconfirmedReplies = 0;
    return this.readSummaries('confirming');
  }

  /** Each write gets a new timestamp, because the replies may have aged while it waited in vain for a majority. */
  private onMinority(read: SummaryRead): WriteEffects {
    for (const one of this.writes) {
      const summary = read.summaryOf(one);
      const timestamp = this.queries.summaries.timestampAfter(one.write.key, summary.timestamp);
      one.adoptMinority({ ...summary, timestamp }, read, this.attempts.mayHaveStored);
    }
    this.hasRead = true;
    this.hasChosenMinority = read.wantsMinority;
    return this.store('final');
  }

  /** An owner has found that a write which has read nothing would lose receipts, or lose to an earlier LWW write. */
  private onObjection(from: NodeId, summary: KeySummary): WriteEffects {
    const { state, attempts } = this;
    attempts.forget(from);
    if (state.name !== 'storing') return NO_EFFECTS;
    if (state.mode !== 'tentative') return this.store(state.mode);
    if (mayLackReceipts(this.write)) return this.readSummaries('reading');
    if (!attempts.mayHaveStored) firstOf(this.writes).amend({ timestamp: summary.timestamp });
    return this.store('final');
  }

  private onLateStore(mode: StoreMode): WriteEffects {
    if (!this.isForwardedOnce(mode)) return this.hedgeStore(mode);
    const [coordinator] = this.attempts.silent;
    if (coordinator === undefined || coordinator === this.queries.self) return NO_EFFECTS;
    if (!this.queries.isSuspect(coordinator)) return [AWAIT_COORDINATOR];
    this.attempts.failed(coordinator, SUSPECTED);
    return this.fail();
  }

  private hedgeStore(mode: StoreMode): WriteEffects {
    const to = this.isHedged && this.attempts.silent.length > 0 ? this.nextCoordinator(mode) : undefined;
    if (to === undefined) return NO_EFFECTS;
    for (const one of this.writes) one.hedges++;
    return this.store(mode, to);
  }

  private store(mode: StoreMode, to = this.nextCoordinator(mode)): WriteEffects {
    const { view, zone, batchSize, policy } = this.task;
    this.state = { name: 'storing', mode };
    if (to === undefined) return this.attempts.silent.length > 0 ? NO_EFFECTS : this.fail();
    const isLocal = to === this.queries.self;
    if (mode !== 'repeat' && isLocal && policy.readsForReceipt && !this.hasRead) return this.readSummaries('reading');
    if (mode === 'final' && this.mustConfirm(isLocal)) return this.confirm();
    if (!isLocal && !this.isStampedByOwner) for (const one of this.writes) one.fixTimestamp(this.queries);
    this.attempts.asked(to);
    const { writes: entries, write, majorityContext } = this;
    // Returned values may be large: each has a message of its own.
    const isBatched = batchSize > 0 && !write.returnValue;
    const message: StoreMessage = { kind: 'store', entries, mode, view, zone, isBatched, majorityContext };
    const send = { kind: 'send', to, message } as const;
    if (isLocal) return [send];
    if (this.isForwardedOnce(mode)) return [send, AWAIT_COORDINATOR];
    // An increment that two owners store leaves receipts that stay long after their expiry.
    const isCostly = write.change.kind === 'operate' && write.change.operation.type === 'counter';
    return [send, { kind: 'hedge', message, earlier: firstOf(entries).hedges, isCostly }];
  }

  /** A write that was forwarded to this node goes on only to one that has its receipt, which stores nothing new. */
  private nextCoordinator(mode: StoreMode): NodeId | undefined {
    const { attempts, write } = this;
    const { self } = this.queries;
    if (this.task.isForwarded && mode !== 'repeat') return attempts.wasAsked(self) ? undefined : self;
    if (this.isDecided(mode) || (!this.isRepeatable(mode) && attempts.mayHaveStored)) return undefined;
    const plan = this.writePlan;
    const next = attempts.next(plan, this.task.view.servingOwnersOf(write.partition));
    return next !== self && this.isForwardedOnce(mode) ? (this.responsiveOwner(plan) ?? next) : next;
  }

  /**
   * An owner that wakes from a pause suspects the others for a moment, and refuses what was forwarded to it meanwhile.
   * No hedge serves such a put, so the next owner gets it.
   */
  private isDecided(mode: StoreMode): boolean {
    const { decision } = this.attempts;
    if (decision?.code !== 'quorum-impossible') return decision !== undefined;
    return !this.isForwardedOnce(mode) || this.attempts.wasAsked(this.queries.self);
  }

  /** The best other owner that has just replied to the read, and so is unlikely to be frozen. */
  private responsiveOwner({ coordinators }: RequestPlan): NodeId | undefined {
    const { lastRead, attempts, queries } = this;
    for (const { node, status } of coordinators)
      if (status === 'up' && node.id !== queries.self && lastRead?.hasReplied(node.id) && !attempts.wasAsked(node.id))
        return node.id;
    return undefined;
  }

  /** Whether several coordinators may get the write. */
  private isRepeatable(mode: StoreMode): boolean {
    const { policy } = this.task;
    return policy.isRanked ? !this.isForwardedOnce(mode) : policy.isRepeatable && !this.isStampedByOwner;
  }

  /** Each coordinator would give such a put a dot of its own. A repetition stores nothing new. */
  private isForwardedOnce(mode: StoreMode): boolean {
    return this.task.policy.isRanked && mode !== 'repeat';
  }

  /** A write that needs every owner, or every zone, is as slow at any coordinator. */
  private get isHedged(): boolean {
    const { w, partition } = this.write;
    const owners = this.task.view.servingOwnersOf(partition).length;
    return w !== 'each_quorum' && requiredBy(this.quorum) < owners;
  }

  private fail(): WriteEffects {
    const { attempts, task, queries } = this;
    const error = this.error();
    this.state = ENDED;
    return [{ kind: 'fail', error: task.isForwarded ? attempts.errorForForwarder(queries.self, error) : error }];
  }

  private error(): StoreError {
    const { state, attempts } = this;
    const { epoch } = this.task.view;
    const details: ErrorDetails = { required: requiredBy(this.quorum), acked: [], retryable: true, epoch };
    if (!('read' in state) || attempts.mayHaveStored) {
      const isRepeat = state.name === 'storing' && state.mode === 'repeat';
      return attempts.error(this.writePlan, isRepeat, details);
    }
    const problem = state.read.outcome() === 'failed' ? 'are reachable' : 'have responded in time';
    const all = { ...details, ...state.read.shortfall(), outcome: 'not_applied' } as const;
    return new StoreError('quorum-impossible', `too few owners ${problem}; nothing was stored`, all);
  }

  private isOfThisState(message: WriteMessage): boolean {
    const { state } = this;
    if (message.kind !== 'store') return this.readOf(message) !== undefined;
    return state.name === 'storing' && state.mode === message.mode;
  }

  /** The running read, unless the message is of an earlier one. */
  private readOf(message: WriteMessage): SummaryRead | undefined {
    const { state } = this;
    return 'read' in state && state.read.hasSent(message) ? state.read : undefined;
  }

  private get quorum(): ReturnType<typeof requirementsOf> {
    const { write, view, zone } = this.task;
    return requirementsOf({ total: write.w, owners: write.pw }, view.servingOwnersOf(write.partition), zone);
  }

  /** Planned anew each time: the last message may have shown which nodes are unreachable. */
  private get readPlan(): RequestPlan {
    const { write, view } = this.task;
    return this.queries.plans.plan(view, write.partition, write.sloppy);
  }

  private get writePlan(): RequestPlan {
    const { write, view } = this.task;
    return this.queries.plans.plan(view, write.partition, write.sloppy, write);
  }
}
