import type { ByteWriter } from '../../core/bytes.ts';
import { EMPTY_CONTAINER } from '../../core/causality/container.ts';
import { type Actor, type Dot, sameDot } from '../../core/causality/dot.ts';
import type { Sibling } from '../../core/causality/sibling-list.ts';
import type { Epoch, NodeId, ObjectKey } from '../../core/ids.ts';
import { isAbsent } from '../../core/kinds/linearizable.ts';
import { type Ballot, ballotOf, isNack, NO_BALLOT, nextBallot } from '../../core/paxos/ballot.ts';
import { hasExpired } from '../../core/paxos/linearizable-write.ts';
import { Proposer, type RequestResult, type Step } from '../../core/paxos/proposer.ts';
import { type ErrorDetails, StoreError } from '../../errors.ts';
import type { ReplyAfterFlush } from '../../replica/acceptors.ts';
import { checkBackpressure } from '../../replica/admission.ts';
import { isGrowth } from '../../replica/capacity-guard.ts';
import type { KeyHistories } from '../../replica/key-histories.ts';
import { acceptsReducingWrites } from '../../replica/legacy-full-disk.ts';
import {
  readAcceptReply,
  readPromiseReply,
  writeAcceptRequest,
  writePrepareRequest,
} from '../../replica/paxos-messages.ts';
import { isRejection, notApplied, Rejection } from '../../rpc/rejection.ts';
import { FastRead } from './fast-read.ts';
import type { QueuedRequest } from './key-queues.ts';
import { NOBODY, PaxosOperation, type PaxosOperationDeps, type QuorumCallListener } from './paxos-operation.ts';

export interface PaxosRoundDeps extends PaxosOperationDeps {
  readonly histories: KeyHistories;
  readonly ownVersions: OwnVersions;
}

const UNCHANGED = 'nothing was changed';
const MAYBE_CHANGED = 'the write may have been applied';

/** For a write that may have been applied. Replaces codes (status 429 and 503) and texts that promise the opposite. */
export function withUnknownOutcome(error: StoreError): StoreError {
  const { code, message, details } = error;
  const impliesNotApplied = code === 'quorum-impossible' || isRejection(code);
  const { retryAfterS: _, ...others } = details;
  const unknown = { ...others, outcome: 'unknown' } as const;
  // Of the errors that such a write can get, only `noQuorumError` has both. It may come from another node.
  const saysUnchanged = details.outcome === 'not_applied' && details.required !== undefined;
  const detail =
    saysUnchanged && message.endsWith(UNCHANGED) ? message.slice(0, -UNCHANGED.length) + MAYBE_CHANGED : message;
  return new StoreError(impliesNotApplied ? 'quorum-not-met' : code, detail, unknown, { cause: error });
}

/** Exponential backoff with jitter after a nack, so that competing proposers can finish. */
const BACKOFF_MS = 4;
const BACKOFF_MS_MAX = 250;

/**
 * Runs Paxos for a batch of requests to one key: the I/O around a {@link Proposer}.
 *
 * It starts with the first case that applies:
 * 1. All requests are reads, and the value has not expired, or one owner is enough: {@link tryFastRead}.
 * 2. Another coordinator may have begun one of the writes: {@link prepare}.
 * 3. This node has not seen all writes to the key since these were sent: it rejects them. Another owner may know.
 * 4. Nothing would change, as far as this node knows: {@link tryFastRead}.
 * 5. This node proposed the current version, and so holds the next ballot: {@link proposeWithoutPrepare}.
 * 6. {@link prepare}. The other cases also lead there if the owners do not agree.
 */
export class PaxosRound extends PaxosOperation {
  declare protected readonly deps: PaxosRoundDeps;
  private readonly proposer: Proposer<NodeId>;
  private prepareCount = 0;
  private fullOwners = NOBODY;
  private read: FastRead | undefined;

  /** `onEnd` is called once, before the requests get their responses. */
  constructor(
    deps: PaxosRoundDeps,
    private readonly requests: readonly QueuedRequest[],
    private readonly onEnd: (retryAlone: readonly QueuedRequest[]) => void,
  ) {
    const [{ task }] = requests as readonly [QueuedRequest];
    super(deps, task, Math.max(...requests.map(({ deadlineMs }) => deadlineMs)));
    const historyOf = (current: Sibling | undefined) => deps.histories.historyOf(task.key, current);
    this.proposer = new Proposer(
      deps.self,
      requests.map((request) => request.task),
      historyOf,
    );
  }

  start(): void {
    this.guarded(() => {
      const isRead = this.requests.every(({ task }) => task.write === undefined);
      if (isRead) return this.startReads();
      if (this.requests.some(({ task }) => task.mayHaveBegun)) return this.prepare(NO_BALLOT);
      const { accepted } = this.deps.acceptors.read(this.address).reply;
      const results = this.proposer.evaluate(accepted, this.nowMs);
      if (results.every(({ verdict }) => verdict === 'unknown')) this.finish(results);
      else if (!results.some(isChange)) this.tryFastRead(false);
      else if (accepted !== undefined && this.isOwnProposal(accepted)) this.proposeWithoutPrepare(accepted);
      else this.prepare(NO_BALLOT);
    });
  }

  /** Whether this node got the version chosen, so that a quorum has promised it the next ballot. */
  private isOwnProposal({ dot }: Sibling): boolean {
    const { key, epoch } = this.address;
    return dot.actor === this.actor && this.deps.ownVersions.has(key, dot, epoch);
  }

  private proposeWithoutPrepare(accepted: Sibling): void {
    const { store, hlc } = this.deps;
    checkBackpressure(store);
    const ballot = nextBallot(accepted);
    hlc.observe(ballot.timestamp);
    this.proposer.skipPrepare(ballot, this.electorate, accepted, this.nowMs);
    this.propose(ballot);
  }

  /** The expiry of a value is a write, which always needs a ballot (rule L8). */
  private startReads(): void {
    const { accepted } = this.deps.acceptors.read(this.address).reply;
    if (this.isOneEnough || !hasExpired(accepted, this.nowMs)) return this.tryFastRead(true);
    if (accepted !== undefined && this.isOwnProposal(accepted)) this.proposeWithoutPrepare(accepted);
    else this.prepare(NO_BALLOT);
  }

  private get isOneEnough(): boolean {
    return this.key.level === 1 || this.key.level === 'one';
  }

  private tryFastRead(areReads: boolean): void {
    const { deps, key, deadlineMs } = this;
    const isOneEnough = areReads && this.isOneEnough;
    this.read = new FastRead(deps, key, deadlineMs, isOneEnough, {
      onChosen: (current, quorum) => {
        const results = this.proposer.evaluate(current, this.nowMs);
        if (results.some(isChange)) this.guarded(() => this.prepare(NO_BALLOT));
        else this.finish(results, quorum);
      },
      onUndecided: () => this.guarded(() => this.prepare(NO_BALLOT)),
      failed: (error) => this.failed(error),
    });
    this.read.start();
  }

  /** Phase 1, with a ballot higher than `after`. */
  private prepare(after: Ballot): void {
    if (this.expireOverdue()) return;
    const { acceptors } = this.deps;
    this.refreshView();
    const { address, proposer } = this;
    this.prepareCount++;
    const ballot: Ballot = { timestamp: this.deps.hlc.next(after.timestamp), actor: this.actor };
    const own = acceptors.prepare(address, ballot);
    if (isNack(own.reply)) return this.prepare(own.reply);
    // `accepted` may not be flushed yet. That is harmless: every quorum has the local promise, which awaits the flush.
    const { accepted } = own.reply;
    const baseline = ballotOf(accepted);
    proposer.prepare(ballot, this.electorate);
    const call = this.newCall(this.deps.batched.prepare, (out) => writePrepareRequest(out, address, ballot, baseline), {
      onReply: (by, body) => {
        const reply = readPromiseReply(body, accepted);
        if (isNack(reply)) call.sendToRest();
        const step = isNack(reply) ? proposer.onNack(by, reply) : proposer.onPromise(by, reply, this.nowMs);
        this.takeStep(step, ballot);
      },
      onFailure: (by) => {
        call.sendToRest();
        this.takeStep(proposer.onUnreachable(by), ballot);
      },
    });
    call.send(this.othersNeeded);
    this.awaitLocalReply({ reply: own.reply, sequence: own.sequence }, (promise) =>
      this.takeStep(proposer.onPromise(this.deps.self, promise, this.nowMs), ballot),
    );
  }

  private takeStep(step: Step, ballot: Ballot): void {
    switch (step.kind) {
      case 'propose':
        return this.propose(ballot);
      case 'done':
        return this.finish(step.results);
      case 'retry':
        return this.prepareAfterBackoff(step.after);
      case 'fail':
        return this.onNoQuorum('since too few of them can be reached');
      case 'wait':
    }
  }

  private propose(ballot: Ballot): void {
    // If this node was paused, others may have applied the writes since.
    if (this.expireOverdue()) return;
    const { address, proposer, deps } = this;
    const skippedPrepare = this.prepareCount === 0;
    const own = this.acceptLocally(ballot);
    if (isNack(own.reply)) return skippedPrepare ? this.prepare(own.reply) : this.prepareAfterBackoff(own.reply);
    const version = own.reply;
    const accepted = (by: NodeId): void => {
      const step = proposer.onAccepted(by);
      if (step.kind === 'done') deps.ownVersions.onChosen(address.key, version.dot, address.epoch);
      this.takeStep(step, ballot);
    };
    const listener: QuorumCallListener = {
      onReply: (by, body) => {
        const nack = readAcceptReply(body);
        if (nack === undefined) accepted(by);
        // The ballot may only be below an acceptor's floor, which a new one is not.
        else if (skippedPrepare) this.prepareAfterBackoff(nack);
        else this.takeStep(proposer.onNack(by, nack), ballot);
      },
      onFailure: (by) => this.takeStep(proposer.onUnreachable(by), ballot),
    };
    const write = (out: ByteWriter): void => writeAcceptRequest(out, address, version);
    const call = this.newCall(deps.batched.accept, write, listener, this.fullOwners);
    this.awaitLocalReply(own, () => accepted(deps.self));
    call.sendToRest();
  }

  /** Phase 2 at this node. Errors: as {@link Acceptors.acceptOwn}; nothing was proposed. */
  private acceptLocally(ballot: Ballot): ReplyAfterFlush<Sibling | Ballot> {
    const { address, proposer, deps } = this;
    let isProposed = false;
    try {
      return deps.acceptors.acceptOwn(address, ballot, (counter) => {
        isProposed = true;
        const proposed = proposer.propose({ actor: ballot.actor, counter });
        this.fullOwners = this.ownersWithoutSpace(proposed);
        return proposed;
      });
    } catch (error) {
      if (isProposed) proposer.withdraw();
      throw error;
    }
  }

  /**
   * The other owners that are known to have no space for the version. Only the proposer can tell whether it adds data:
   * the others may have missed its predecessor. Errors: disk-full, unless this node and a quorum have space.
   */
  private ownersWithoutSpace(proposed: Sibling): readonly NodeId[] {
    const { self, detector, store, replicas } = this.deps;
    const { owners } = this.electorate;
    let fullOwners = owners.filter((owner) => owner !== self && detector.isFull(owner));
    if (isAbsent(proposed) || (fullOwners.length === 0 && store.hasSpaceFor(proposed.version.length))) return NOBODY;
    const { current } = this.proposer;
    const before = current === undefined ? [] : [current];
    if (isGrowth(before, [proposed]))
      replicas.capacity.checkDisk(EMPTY_CONTAINER, { ...EMPTY_CONTAINER, siblings: [proposed] });
    else
      fullOwners = fullOwners.filter(
        (id) => !this.view.state.members.some((one) => one.id === id && acceptsReducingWrites(one)),
      );
    if (this.electorate.isQuorum(owners.filter((owner) => !fullOwners.includes(owner)))) return fullOwners;
    throw new StoreError('disk-full', 'too few owners have free disk space', { retryable: true });
  }

  private prepareAfterBackoff(after: Ballot): void {
    const isOutdated = this.newPhase();
    const backoffMs = Math.min(BACKOFF_MS_MAX, BACKOFF_MS * 2 ** this.prepareCount) * this.deps.random.next();
    this.deps.clock.after(backoffMs, () => {
      if (!isOutdated()) this.guarded(() => this.prepare(after));
    });
  }

  /** Enforces deadlines (H33), even if their timers are late. Returns whether the round is done. */
  private expireOverdue(): boolean {
    const nowMs = this.deps.clock.monotonicMs();
    for (const request of this.requests) if (!request.isDone && request.deadlineMs < nowMs) request.expire();
    return this.isDone;
  }

  /** Returns the error of a request that has timed out. The others continue. */
  onTimeout(request: QueuedRequest): StoreError {
    const index = this.requests.indexOf(request);
    const error = this.noQuorumError(index, 'in time');
    this.proposer.exclude(index);
    if (this.requests.every((one) => one === request || one.isDone)) this.endRound();
    return error;
  }

  private finish(results: readonly RequestResult[], quorum = this.report()): void {
    if (this.isDone) return;
    this.endRound();
    this.requests.forEach((request, index) => {
      const { verdict, current, reply } = results[index] ?? { verdict: 'unknown', current: undefined };
      if (verdict !== 'unknown') request.done({ verdict, current, reply, durable: 'flush', quorum });
      else request.failed(this.unknownOutcomeError(index));
    });
  }

  /** Another owner may have seen more of the key's writes. */
  private unknownOutcomeError(index: number): StoreError {
    if (this.proposer.hasProposed(index))
      return this.noQuorumError(index, 'before more writes had followed than this node remembers');
    const detail = 'this node has not seen all writes to the key since this one was sent';
    return new Rejection('not-ready', detail, { retryable: true });
  }

  /** Fails the whole round. Before anything was proposed, another owner may take over. */
  protected failed(error: StoreError): void {
    const pending = this.requests.filter(({ isDone }) => !isDone);
    const hasProposed = this.requests.some((_, index) => this.proposer.hasProposed(index));
    // A single request may be the cause: a full disk still accepts writes that add no data.
    if (pending.length > 1 && !hasProposed) return this.endRound(pending);
    this.endRound();
    this.requests.forEach((request, index) => {
      request.failed(this.proposer.hasProposed(index) ? withUnknownOutcome(error) : notApplied(error));
    });
  }

  protected onNoQuorum(reason: string): void {
    this.endRound();
    this.requests.forEach((request, index) => {
      request.failed(this.noQuorumError(index, reason));
    });
  }

  private noQuorumError(index: number, reason: string): StoreError {
    const outcome = this.proposer.hasProposed(index) ? 'unknown' : 'not_applied';
    const rest = outcome === 'unknown' ? MAYBE_CHANGED : UNCHANGED;
    const code = outcome === 'unknown' ? 'quorum-not-met' : 'quorum-impossible';
    const isRead = this.requests[index]?.task.write === undefined;
    const details: ErrorDetails = isRead ? this.details : { ...this.details, outcome };
    return new StoreError(code, `the owners have not agreed ${reason}; ${rest}`, details);
  }

  private endRound(retryAlone: readonly QueuedRequest[] = []): void {
    if (this.isDone) return;
    this.end();
    this.read?.stop();
    this.onEnd(retryAlone);
  }

  /** Errors: not-ready. */
  private get actor(): Actor {
    const { permissions } = this.deps;
    const actor = permissions.actorOf(this.key.partition);
    if (actor === undefined) throw new StoreError('not-ready', permissions.notReadyReason(this.key.partition));
    return actor;
  }
}

const isChange = ({ verdict }: RequestResult): boolean => verdict === 'change';

const KEYS_MAX = 65_536;
const KEYS_EVICTED = KEYS_MAX / 16;

interface OwnVersion {
  actor: Actor;
  counter: number;
  wasUsed: boolean;
}

/** The chosen versions that this node has proposed lately. The next write to such a key skips phase 1. */
export class OwnVersions {
  private readonly latest = new Map<ObjectKey, OwnVersion>();
  private epoch: Epoch | undefined;

  onChosen(key: ObjectKey, { actor, counter }: Dot, epoch: Epoch): void {
    // New owners have promised nothing.
    if (epoch !== this.epoch) this.latest.clear();
    this.epoch = epoch;
    const known = this.latest.get(key);
    if (known !== undefined) {
      known.actor = actor;
      known.counter = counter;
      known.wasUsed = true;
      return;
    }
    this.latest.set(key, { actor, counter, wasUsed: false });
    if (this.latest.size > KEYS_MAX) this.evict();
  }

  has(key: ObjectKey, version: Dot, epoch: Epoch): boolean {
    const latest = this.latest.get(key);
    return latest !== undefined && epoch === this.epoch && sameDot(latest, version);
  }

  /** Second-chance eviction, which costs less per write than LRU order. */
  private evict(): void {
    for (const [key, latest] of this.latest) {
      if (this.latest.size <= KEYS_MAX - KEYS_EVICTED) return;
      this.latest.delete(key);
      if (latest.wasUsed) this.latest.set(key, latest);
      latest.wasUsed = false;
    }
  }
}
