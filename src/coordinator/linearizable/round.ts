import type { ByteWriter } from '../../core/bytes.ts';
import { EMPTY_CONTAINER } from '../../core/causality/container.ts';
import { type Actor, type Dot, sameDot } from '../../core/causality/dot.ts';
import type { Sibling } from '../../core/causality/sibling-list.ts';
import type { Epoch, NodeId, ObjectKey } from '../../core/ids.ts';
import { isGone } from '../../core/kinds/linearizable.ts';
import { type Ballot, ballotOf, isObstacle, NO_BALLOT, nextBallot } from '../../core/paxos/ballot.ts';
import { hasExpired } from '../../core/paxos/linearizable-write.ts';
import { type Answer, Proposer, type Step } from '../../core/paxos/proposer.ts';
import { type ErrorDetails, StoreError } from '../../errors.ts';
import type { AnswerAfterFlush } from '../../replica/acceptors.ts';
import { checkPace } from '../../replica/admission.ts';
import type { KeyHistories } from '../../replica/key-histories.ts';
import { acceptsReducingWrites, isGrowth } from '../../replica/room.ts';
import { readAccepted, readTold, writeAcceptRequest, writePromiseRequest } from '../../replica/vote-messages.ts';
import { isRefusal, notApplied, Refusal } from '../../rpc/refusal.ts';
import type { TurnRequest } from './key-turns.ts';
import { NOBODY, OwnersQuestions, type PollListener, type QuestionNeeds } from './owners-questions.ts';
import { AgreedRead } from './read.ts';

export interface RoundNeeds extends QuestionNeeds {
  readonly histories: KeyHistories;
  readonly ownVersions: OwnVersions;
}

const UNCHANGED = 'nothing was changed';
const MAYBE_CHANGED = 'the write may have been applied';

/**
 * Converts an error to one with an unknown outcome, as the write may have been applied. Codes that promise the opposite are replaced, with their
 * statuses, 429 and 503.
 */
export function asUnknown(error: StoreError): StoreError {
  const { code, message, details } = error;
  const isPromise = code === 'quorum-impossible' || isRefusal(code);
  const { retryAfterS: _, ...others } = details;
  const unknown = { ...others, outcome: 'unknown' } as const;
  const detail = message.replace(UNCHANGED, MAYBE_CHANGED);
  return new StoreError(isPromise ? 'quorum-not-met' : code, detail, unknown, { cause: error });
}

/** Exponential backoff with jitter after a refused ballot, so that competing coordinators can finish. */
const PAUSE_MS = 4;
const PAUSE_MS_MAX = 250;

/**
 * A round of consensus (Paxos) about a key: the owners agree on the result of the batched requests. This node is the coordinator, see
 * {@link Proposer}.
 *
 * It starts with the first case that applies:
 * 1. All requests are reads, and the value has not expired, or one owner is enough: {@link askWithoutBallot}.
 * 2. Another coordinator may have begun one of the writes: {@link askForPromises}.
 * 3. This node has not seen all writes to the key since these were sent, so they may have been applied: they fail here. Another owner may know.
 * 4. Nothing would change, as far as this node knows: {@link askWithoutBallot}.
 * 5. The current version is this node's own. By accepting it, the owners have promised the next ballot: {@link proposeNext}.
 * 6. {@link askForPromises}. The other cases also lead there if the owners do not agree.
 */
export class AgreedRound extends OwnersQuestions {
  declare protected readonly needs: RoundNeeds;
  private readonly proposer: Proposer<NodeId>;
  private ballots = 0;
  /** The owners that have no space for the proposed version. */
  private full = NOBODY;
  private read: AgreedRead | undefined;

  /** `ended` is called once, before the requests get their responses. */
  constructor(
    needs: RoundNeeds,
    private readonly requests: readonly TurnRequest[],
    /** `alone`: requests that must be retried one by one. */
    private readonly ended: (alone: readonly TurnRequest[]) => void,
  ) {
    const [{ task }] = requests as readonly [TurnRequest];
    super(needs, task, Math.max(...requests.map(({ deadlineMs }) => deadlineMs)));
    const historyOf = (present: Sibling | undefined) => needs.histories.follow(task.key, present);
    this.proposer = new Proposer(
      needs.self,
      requests.map((request) => request.task),
      historyOf,
    );
  }

  start(): void {
    this.safely(() => {
      const isRead = this.requests.every(({ task }) => task.write === undefined);
      if (isRead) return this.startReads();
      if (this.requests.some(({ task }) => task.mayHaveBegun)) return this.askForPromises(NO_BALLOT);
      const { held } = this.needs.acceptors.tell(this.address).answer;
      const answers = this.proposer.judge(held, this.nowMs);
      if (answers.every(({ verdict }) => verdict === 'unknown')) this.finish(answers);
      else if (!answers.some(isChange)) this.askWithoutBallot(false);
      else if (held !== undefined && this.isOwn(held)) this.proposeNext(held);
      else this.askForPromises(NO_BALLOT);
    });
  }

  /** Whether this node has proposed the version, so that the owners have promised it the next ballot by accepting that. */
  private isOwn({ dot }: Sibling): boolean {
    const { key, epoch } = this.address;
    return dot.actor === this.actor && this.needs.ownVersions.has(key, dot, epoch);
  }

  private proposeNext(held: Sibling): void {
    const { store, stamps } = this.needs;
    checkPace(store);
    const ballot = nextBallot(held);
    stamps.heard(ballot.stamp);
    this.proposer.beginPromised(ballot, this.electorate, held, this.nowMs);
    this.propose(ballot);
  }

  /** The expiry of a value is a write, which always needs a ballot (rule L8). */
  private startReads(): void {
    const { held } = this.needs.acceptors.tell(this.address).answer;
    if (this.isOneEnough || !hasExpired(held, this.nowMs)) return this.askWithoutBallot(true);
    if (held !== undefined && this.isOwn(held)) this.proposeNext(held);
    else this.askForPromises(NO_BALLOT);
  }

  private get isOneEnough(): boolean {
    return this.key.level === 1 || this.key.level === 'one';
  }

  private askWithoutBallot(areReads: boolean): void {
    const { needs, key, deadlineMs } = this;
    const isOneEnough = areReads && this.isOneEnough;
    this.read = new AgreedRead(needs, key, deadlineMs, isOneEnough, {
      settled: (present, quorum) => {
        const answers = this.proposer.judge(present, this.nowMs);
        if (answers.some(isChange)) this.safely(() => this.askForPromises(NO_BALLOT));
        else this.finish(answers, quorum);
      },
      unsettled: () => this.safely(() => this.askForPromises(NO_BALLOT)),
      failed: (error) => this.failed(error),
    });
    this.read.start();
  }

  /** Phase 1 of Paxos: starts a ballot later than `after`, and asks the owners for their promises. */
  private askForPromises(after: Ballot): void {
    if (this.isTooLate()) return;
    const { acceptors } = this.needs;
    this.renewView();
    const { address, proposer } = this;
    this.ballots++;
    const ballot: Ballot = { stamp: this.needs.stamps.next(after.stamp), actor: this.actor };
    const own = acceptors.promise(address, ballot);
    if (isObstacle(own.answer)) return this.askForPromises(own.answer);
    // `held` may not be flushed yet. This is harmless: nothing is decided without this node's own promise, which waits for the flush.
    const { held } = own.answer;
    const named = ballotOf(held);
    proposer.begin(ballot, this.electorate);
    const poll = this.newPoll(this.needs.gathered.promise, (out) => writePromiseRequest(out, address, ballot, named), {
      answered: (by, body) => {
        const answer = readTold(body, held);
        if (isObstacle(answer)) poll.askRest();
        const step = isObstacle(answer) ? proposer.refused(by, answer) : proposer.promised(by, answer, this.nowMs);
        this.follow(step, ballot);
      },
      lost: (by) => {
        poll.askRest();
        this.follow(proposer.lost(by), ballot);
      },
    });
    poll.ask(this.othersNeeded);
    this.ownAnswer({ answer: own.answer, sequence: own.sequence }, (told) =>
      this.follow(proposer.promised(this.needs.self, told, this.nowMs), ballot),
    );
  }

  private follow(step: Step, ballot: Ballot): void {
    switch (step.kind) {
      case 'propose':
        return this.propose(ballot);
      case 'answer':
        return this.finish(step.answers);
      case 'begin':
        return this.askForPromisesLater(step.after);
      case 'fail':
        return this.unanswered('since too few of them can be reached');
      case 'wait':
    }
  }

  private propose(ballot: Ballot): void {
    // If this node was paused, others may have applied the writes since.
    if (this.isTooLate()) return;
    const { address, proposer, needs } = this;
    const isNext = this.ballots === 0;
    const own = this.acceptHere(ballot);
    if (isObstacle(own.answer)) return isNext ? this.askForPromises(own.answer) : this.askForPromisesLater(own.answer);
    const version = own.answer;
    const accepted = (by: NodeId): void => {
      const step = proposer.accepted(by);
      if (step.kind === 'answer') needs.ownVersions.accepted(address.key, version.dot, address.epoch);
      this.follow(step, ballot);
    };
    const listener: PollListener = {
      answered: (by, body) => {
        const obstacle = readAccepted(body);
        if (obstacle === undefined) accepted(by);
        // The ballot may be older than what some owners have forgotten, which a later one is not.
        else if (isNext) this.askForPromisesLater(obstacle);
        else this.follow(proposer.refused(by, obstacle), ballot);
      },
      lost: (by) => this.follow(proposer.lost(by), ballot),
    };
    const write = (out: ByteWriter): void => writeAcceptRequest(out, address, version);
    const poll = this.newPoll(needs.gathered.accept, write, listener, this.full);
    this.ownAnswer(own, () => accepted(needs.self));
    poll.askRest();
  }

  /** Phase 2 of Paxos, at this node. Errors: as {@link Acceptors.acceptOwn}; nothing was proposed. */
  private acceptHere(ballot: Ballot): AnswerAfterFlush<Sibling | Ballot> {
    const { address, proposer, needs } = this;
    let isProposed = false;
    try {
      return needs.acceptors.acceptOwn(address, ballot, (counter) => {
        isProposed = true;
        const proposed = proposer.propose({ actor: ballot.actor, counter });
        this.full = this.ownersWithoutSpace(proposed);
        return proposed;
      });
    } catch (error) {
      if (isProposed) proposer.withdraw();
      throw error;
    }
  }

  /**
   * Returns the other owners that are known to have no space for the version. Only the coordinator can tell whether it
   * adds data: the others may have missed the one before. Errors: disk-full, unless this node and a quorum have space.
   */
  private ownersWithoutSpace(proposed: Sibling): readonly NodeId[] {
    const { self, detector, store, replica } = this.needs;
    const { owners } = this.electorate;
    let full = owners.filter((owner) => owner !== self && detector.isFull(owner));
    if (isGone(proposed) || (full.length === 0 && store.hasRoomFor(proposed.version.length))) return NOBODY;
    const { present } = this.proposer;
    const before = present === undefined ? [] : [present];
    if (isGrowth(before, [proposed]))
      replica.room.checkDisk(EMPTY_CONTAINER, { ...EMPTY_CONTAINER, siblings: [proposed] });
    else
      full = full.filter((id) => !this.view.state.members.some((one) => one.id === id && acceptsReducingWrites(one)));
    if (this.electorate.isQuorum(owners.filter((owner) => !full.includes(owner)))) return full;
    throw new StoreError('disk-full', 'too few owners have free disk space', { retryable: true });
  }

  private askForPromisesLater(after: Ballot): void {
    const isOutdated = this.newPhase();
    const pauseMs = Math.min(PAUSE_MS_MAX, PAUSE_MS * 2 ** this.ballots) * this.needs.random.next();
    this.needs.clock.after(pauseMs, () => {
      if (!isOutdated()) this.safely(() => this.askForPromises(after));
    });
  }

  /** Expires late requests: none may be applied after its deadline (H33), even if its timer is late. */
  private isTooLate(): boolean {
    const nowMs = this.needs.clock.monotonicMs();
    for (const request of this.requests) if (!request.isOver && request.deadlineMs < nowMs) request.expire();
    return this.isOver;
  }

  /** Returns the error of a request that has timed out. The others continue. */
  expired(request: TurnRequest): StoreError {
    const index = this.requests.indexOf(request);
    const error = this.errorOf(index, 'in time');
    this.proposer.leaveOut(index);
    if (this.requests.every((one) => one === request || one.isOver)) this.endRound();
    return error;
  }

  private finish(answers: readonly Answer[], quorum = this.report()): void {
    if (this.isOver) return;
    this.endRound();
    this.requests.forEach((request, index) => {
      const { verdict, present, answer } = answers[index] ?? { verdict: 'unknown', present: undefined };
      if (verdict !== 'unknown') request.done({ verdict, present, answer, durable: 'flush', quorum });
      else request.failed(this.unknownTo(index));
    });
  }

  /** Returns the error for a write whose outcome this node does not know. Another owner may have seen more of the key's writes. */
  private unknownTo(index: number): StoreError {
    if (this.proposer.hasProposed(index))
      return this.errorOf(index, 'before more writes had followed than this node remembers');
    const detail = 'this node has not seen all writes to the key since this one was sent';
    return new Refusal('not-ready', detail, { retryable: true });
  }

  /** Fails the whole round. Before anything was proposed, another owner may take over. */
  protected failed(error: StoreError): void {
    const open = this.requests.filter(({ isOver }) => !isOver);
    const hasProposed = this.requests.some((_, index) => this.proposer.hasProposed(index));
    // A single request may be the cause: a full disk still accepts writes that add no data.
    if (open.length > 1 && !hasProposed) return this.endRound(open);
    this.endRound();
    this.requests.forEach((request, index) => {
      request.failed(this.proposer.hasProposed(index) ? asUnknown(error) : notApplied(error));
    });
  }

  protected unanswered(why: string): void {
    this.endRound();
    this.requests.forEach((request, index) => {
      request.failed(this.errorOf(index, why));
    });
  }

  private errorOf(index: number, why: string): StoreError {
    const outcome = this.proposer.hasProposed(index) ? 'unknown' : 'not_applied';
    const rest = outcome === 'unknown' ? MAYBE_CHANGED : UNCHANGED;
    const code = outcome === 'unknown' ? 'quorum-not-met' : 'quorum-impossible';
    const isRead = this.requests[index]?.task.write === undefined;
    const details: ErrorDetails = isRead ? this.details : { ...this.details, outcome };
    return new StoreError(code, `the owners have not agreed ${why}; ${rest}`, details);
  }

  private endRound(alone: readonly TurnRequest[] = []): void {
    if (this.isOver) return;
    this.end();
    this.read?.stop();
    this.ended(alone);
  }

  /** Errors: not-ready. */
  private get actor(): Actor {
    const { permissions } = this.needs;
    const actor = permissions.actorOf(this.key.partition);
    if (actor === undefined) throw new StoreError('not-ready', permissions.whyNot(this.key.partition));
    return actor;
  }
}

const isChange = ({ verdict }: Answer): boolean => verdict === 'change';

const KEYS_MAX = 65_536;
/** Number of keys that are evicted together. */
const KEYS_FORGOTTEN = KEYS_MAX / 16;

interface Latest {
  actor: Actor;
  counter: number;
  wasUsed: boolean;
}

/**
 * The versions that this node has proposed and a quorum of owners has accepted, for recently written keys. The next write to such a key needs no
 * promises, see `Proposer.beginPromised`.
 */
export class OwnVersions {
  private readonly latest = new Map<ObjectKey, Latest>();
  private epoch: Epoch | undefined;

  /** `epoch`: that of the view that named the owners. */
  accepted(key: ObjectKey, { actor, counter }: Dot, epoch: Epoch): void {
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
    if (this.latest.size > KEYS_MAX) this.forget();
  }

  has(key: ObjectKey, version: Dot, epoch: Epoch): boolean {
    const latest = this.latest.get(key);
    return latest !== undefined && epoch === this.epoch && sameDot(latest, version);
  }

  /** Second-chance eviction, which costs less per write than LRU order. */
  private forget(): void {
    for (const [key, latest] of this.latest) {
      if (this.latest.size <= KEYS_MAX - KEYS_FORGOTTEN) return;
      this.latest.delete(key);
      if (latest.wasUsed) this.latest.set(key, latest);
      latest.wasUsed = false;
    }
  }
}
