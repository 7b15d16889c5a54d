/**
 * A request to a linearizable bucket, at the node that has received it from a client.
 *
 * 1. An owner first tries to serve a read without a ballot. Owners that leave it unanswered are tried last in step 2.
 * 2. The request goes to the first owner that can propose, which may be this node. If that rejects it or is lost, the
 *    next one gets it at once. If it is slow, the next one gets it too, after the hedge delay.
 * 3. All attempts at a write have the same origin, so at most one applies it (`src/features/linearizable/paxos/origins.ts`).
 * 4. A reply that nothing has changed counts only if no other attempt can still apply the write.
 * 5. The write gets a new origin only if no attempt with the old one has applied it, and none can.
 * 6. If a proposer finds an update applied but lacks its reply, all other owners are asked: a majority has had it
 *    (`src/features/linearizable/acceptor/kept-replies.ts`).
 * 7. If the key is locked, the request is sent again, and waits at the proposer
 *    (`src/features/linearizable/proposer/lock-queues.ts`). It is hedged only once that wait is over.
 */

import { sameDot } from '../../../core/causality/dot.ts';
import type { Sibling } from '../../../core/causality/sibling-list.ts';
import type { Timestamp } from '../../../core/causality/timestamp.ts';
import type { NodeId } from '../../../core/ids.ts';
import { isAbsent } from '../../../core/reduction/linearizable.ts';
import { hasLock } from '../../../core/versions/lock.ts';
import { type ErrorCode, StoreError } from '../../../platform/contracts/errors.ts';
import {
  type Effect,
  type Failed,
  type Machine,
  NO_EFFECTS,
  type RequestEvent,
} from '../../../replication/coordinator/driver/machine.ts';
import { isPatchWrite, type LinearizableWrite, receiptOf, writeDotOf } from '../paxos/linearizable-write.ts';
import type { ProposedReply } from '../paxos/updates.ts';
import type { FastReadMachine } from '../proposer/fast-read-machine.ts';
import type { LinearizableOutcome, OriginRejection, ProposerReply } from '../proposer/key-queues.ts';
import type { AcceptorMessage, AcceptorReply } from '../proposer/phase.ts';
import { MAYBE_CHANGED, withUnknownOutcome } from './unknown-outcome.ts';

/** The request on its way to one proposer. */
export interface Attempt {
  readonly kind: 'attempt';
  readonly to: NodeId;
  readonly origin: Timestamp | undefined;
  /** Another attempt may apply the write. */
  readonly isHedge: boolean;
  /** Set once the key was found locked: how long the proposer may keep the attempt. */
  readonly waitMs?: number;
}

export type RequestMessage = Attempt | AcceptorMessage;
export type RequestReply = ProposerReply | AcceptorReply;

export interface RequestResult {
  readonly outcome: LinearizableOutcome;
  /** The owners that had the request earlier than the one that has replied, and are still silent. */
  readonly overtaken: readonly NodeId[];
}

export interface RequestOptions {
  /** Undefined for a read. */
  readonly write: LinearizableWrite | undefined;
  readonly origin: Timestamp | undefined;
  /** The client says that it has sent the write before. */
  readonly isRetry: boolean;
  /** The client wants the value that the write leaves. */
  readonly withValue: boolean;
  /**
   * All owners must agree, so there are no hedges: a second proposer would wait for the same slow owner, and hold up
   * all other requests for the key in its queue.
   */
  readonly needsAll: boolean;
  readonly fastRead: FastReadMachine | undefined;
  /** The owners that can propose at present, best first. */
  proposers(): readonly NodeId[];
  /** Whether the owner would have answered the fast read by now, if it were as fast as the others. */
  readonly isOverdue: (owner: NodeId) => boolean;
  /** Without it, a request for a locked key ends with the verdict `locked`. */
  readonly waiting?: LockWaiting | undefined;
}

export interface LockWaiting {
  /** The rest of the request's timeout. */
  leftMs(): number;
  /** How long the owner may take for an attempt that does not wait. */
  usualMs(owner: NodeId): number;
  /** An earlier request has found the key locked, so even the first attempt waits. */
  readonly isLocked: boolean;
}

type State =
  | { readonly kind: 'reading'; readonly read: FastReadMachine }
  | { readonly kind: 'forwarding' }
  /** The update was applied, but another owner has its reply. Only its proposer has the value of a patch. */
  | { readonly kind: 'awaiting-reply'; readonly result: RequestResult }
  | { readonly kind: 'ended' };

type Event = RequestEvent<RequestMessage, RequestReply>;
type Effects = readonly Effect<RequestMessage, RequestResult>[];

const FORWARDING = { kind: 'forwarding' } as const;
const ENDED = { kind: 'ended' } as const;
const NOTHING: readonly never[] = [];
const NO_RESPONSE = 'the coordinating node has not responded in time';
/** A new origin comes from the proposer that has rejected the old one, so one is nearly always enough. */
export const RENEWALS_MAX = 8;
/** A frozen proposer is noticed only after the wait, so that is short where the links allow. But each one costs a message and a read. */
const WAIT_MS = { first: 50, later: 100 };

export class RequestMachine implements Machine<RequestMessage, RequestReply, RequestResult> {
  private state: State;
  private origin: Timestamp | undefined;
  /** The attempts with the current origin that have no outcome yet, earliest first. */
  private inFlight: readonly Attempt[] = NOTHING;
  /** The owners that get no further attempt with the current origin. */
  private tried: readonly NodeId[] = NOTHING;
  /** The owners that have not answered the fast read, although that is overdue. */
  private late: readonly NodeId[] = NOTHING;
  /** An attempt with the current origin has ended without an answer. It may have applied the write, or may still. */
  private isInDoubt = false;
  /** An answer that holds unless another attempt applies the write. */
  private unconfirmed: LinearizableOutcome | undefined;
  /** From attempts that could not tell whether their update was applied. */
  private proposedReplies: readonly ProposedReply[] = NOTHING;
  private nextOrigin: Timestamp | undefined;
  private decidedError: StoreError | undefined;
  private rejection: { readonly code: ErrorCode; readonly reason: string } | undefined;
  private hedgeCount = 0;
  private renewals = 0;
  /** How many attempts have found the key locked. */
  private lockedCount: number;

  constructor(private readonly options: RequestOptions) {
    const { fastRead: read } = options;
    this.state = read === undefined ? FORWARDING : { kind: 'reading', read };
    this.origin = options.origin;
    this.lockedCount = options.waiting?.isLocked === true ? 1 : 0;
  }

  step(event: Event): Effects {
    const { state } = this;
    switch (state.kind) {
      case 'reading':
        return this.whileReading(state.read, event);
      case 'forwarding':
        return this.whileForwarding(event);
      case 'awaiting-reply':
        return this.whileAwaitingReply(state.result, event);
      case 'ended':
        return NO_EFFECTS;
    }
  }

  private whileReading(read: FastReadMachine, event: Event): Effects {
    if (event.kind === 'start') return read.start();
    if (event.kind === 'deadline')
      return this.fail(new StoreError('quorum-impossible', 'the owners have not agreed in time', read.phase.details));
    if (event.kind !== 'timer' && !isFromAcceptor(event)) return NO_EFFECTS;
    const effects = event.kind === 'timer' ? read.onTimer() : read.onOutcome(event);
    const { state } = read;
    // Only a proposer can keep the read until the unlock. A read from one owner takes the old value.
    const isLocked = state.kind === 'chosen' && hasLock(state.current) && !read.isOneEnough;
    if (state.kind === 'chosen' && !isLocked)
      return this.respond({ verdict: 'read', current: state.current, quorum: state.quorum });
    if (state.kind === 'missing') return this.respond({ verdict: 'read', current: undefined, quorum: state.quorum });
    if (state.kind !== 'undecided' && !isLocked) return effects;
    if (event.kind === 'timer') this.late = read.phase.awaited.filter(this.options.isOverdue);
    this.state = FORWARDING;
    return this.tryNext();
  }

  private whileForwarding(event: Event): Effects {
    if (event.kind === 'start') return this.tryNext();
    if (event.kind === 'deadline') return this.fail(this.finalError());
    if (event.kind === 'timer') return this.hedge();
    if (!isFromProposer(event) || !this.inFlight.includes(event.message)) return NO_EFFECTS;
    const position = this.inFlight.indexOf(event.message);
    const earlier = position === 0 ? NOTHING : this.inFlight.slice(0, position).map(({ to }) => to);
    this.inFlight = this.inFlight.length === 1 ? NOTHING : this.inFlight.toSpliced(position, 1);
    if (event.kind === 'failure') return this.onFailure(event);
    const { reply, message } = event;
    if ('nextOrigin' in reply) return this.onOriginRejected(reply);
    if ('verdict' in reply && reply.verdict === 'locked') return this.onLocked(reply, message, position);
    if ('verdict' in reply) return this.onAnswer(this.withProposedReply(reply), message, earlier);
    this.proposedReplies = [...this.proposedReplies, reply.proposed];
    this.isInDoubt = true;
    return this.tryNext();
  }

  private whileAwaitingReply({ outcome, overtaken }: RequestResult, event: Event): Effects {
    if (event.kind === 'deadline') return this.respond(outcome, overtaken);
    if (event.kind === 'start' || event.kind === 'timer' || !isFromProposer(event)) return NO_EFFECTS;
    this.inFlight = this.inFlight.filter((attempt) => attempt !== event.message);
    const reply = event.kind === 'reply' ? event.reply : outcome;
    if ('proposed' in reply) this.proposedReplies = [...this.proposedReplies, reply.proposed];
    const best = 'verdict' in reply && isApplied(reply) ? reply : outcome;
    const completed = this.withProposedReply(best);
    return this.inFlight.length > 0 && this.lacksReply(completed) ? NO_EFFECTS : this.respond(completed, overtaken);
  }

  private onAnswer(outcome: LinearizableOutcome, attempt: Attempt, overtaken: readonly NodeId[]): Effects {
    if (this.lacksReply(outcome)) {
      const effects = isPatchWrite(this.options.write) ? NO_EFFECTS : this.askOthersThan(attempt.to);
      this.state = { kind: 'awaiting-reply', result: { outcome, overtaken } };
      return this.inFlight.length > 0 ? effects : this.respond(outcome, overtaken);
    }
    if (isApplied(outcome) || outcome.isCancelled === true || !this.mayBeApplied)
      return this.respond(outcome, overtaken);
    this.unconfirmed = outcome;
    // The same owner may be asked again. As a hedge, that attempt cancels the origin, which makes the answer final.
    if (!attempt.isHedge) this.tried = this.tried.filter((owner) => owner !== attempt.to);
    return this.inFlight.length === 0 ? this.tryNext() : NO_EFFECTS;
  }

  /** The attempt has had no effect. Only the latest one is repeated, or two proposers would race for the free key. */
  private onLocked(outcome: LinearizableOutcome, { to }: Attempt, position: number): Effects {
    if (this.options.waiting === undefined || outcome.givesWay === true) return this.respond(outcome);
    this.lockedCount++;
    this.tried = this.tried.filter((owner) => owner !== to);
    return position < this.inFlight.length ? NO_EFFECTS : this.tryNext();
  }

  /** That includes owners that were tried before: they may have got the reply since. */
  private askOthersThan(lacking: NodeId): Effects {
    const { inFlight, origin } = this;
    const attempts = this.options
      .proposers()
      .filter((owner) => owner !== lacking && !inFlight.some(({ to }) => to === owner))
      .map((to): Attempt => ({ kind: 'attempt', to, origin, isHedge: true }));
    this.inFlight = [...inFlight, ...attempts];
    return attempts.map((message) => ({ kind: 'send', to: message.to, message }));
  }

  /** Whether the reply of an applied update is missing: its receipt has the tag 0 if the reply does not fit in 32 bits. */
  private lacksReply({ verdict, reply, current }: LinearizableOutcome): boolean {
    const { write } = this.options;
    if (verdict !== 'repeated' || write?.change.kind !== 'update') return false;
    if (write.change.patch !== undefined) return this.lacksPatchedValue(write, current);
    return reply === undefined && (receiptOf(current, write)?.tag ?? 0) === 0;
  }

  /** Whether a later write has replaced the value of the patch, which another of these attempts may have. */
  private lacksPatchedValue(write: LinearizableWrite, current: Sibling | undefined): boolean {
    const receipt = this.options.withValue ? receiptOf(current, write) : undefined;
    // A write is later than its origin. So an earlier one is from an earlier request, and waiting would gain nothing.
    if (current === undefined || receipt === undefined || receipt.timestamp <= (this.origin ?? 0)) return false;
    return isAbsent(current) || !sameDot(writeDotOf(current), receipt.dot);
  }

  private withProposedReply(outcome: LinearizableOutcome): LinearizableOutcome {
    const { write } = this.options;
    if (write === undefined || this.proposedReplies.length === 0) return outcome;
    const receipt = receiptOf(outcome.current, write);
    const proposed = receipt && this.proposedReplies.find(({ dot }) => sameDot(dot, receipt.dot));
    if (proposed === undefined) return outcome;
    const { dot, reply, version } = proposed;
    return { ...outcome, reply, current: version === undefined ? outcome.current : { dot, version } };
  }

  private onOriginRejected({ nextOrigin, isCancelled }: OriginRejection): Effects {
    this.nextOrigin = nextOrigin;
    return isCancelled ? this.renewOrigin() : this.tryNext();
  }

  private onFailure({ error, code, reason, mayHaveBegun }: Failed<Attempt>): Effects {
    const isDoubtful = mayHaveBegun && this.options.write !== undefined;
    this.isInDoubt ||= isDoubtful;
    if (error === undefined) {
      if (code !== undefined && !mayHaveBegun) this.rejection = { code, reason };
      return this.tryNext();
    }
    this.decidedError = error;
    // Another owner may be able to tell what has become of the write.
    const isOpen = this.isInDoubt || this.inFlight.length > 0;
    return isOpen || this.unconfirmed !== undefined ? this.tryNext() : this.fail(this.finalError());
  }

  private hedge(): Effects {
    const last = this.inFlight.at(-1);
    if (last === undefined) return NO_EFFECTS;
    this.hedgeCount++;
    // An owner that cannot propose now may be able to by the next time.
    return this.sendToNext() ?? [this.timerFor(last)];
  }

  private tryNext(): Effects {
    if (!this.mayBeApplied && this.unconfirmed !== undefined) return this.respond(this.unconfirmed);
    if (!this.mayBeApplied && this.nextOrigin !== undefined) return this.renewOrigin();
    return this.sendToNext() ?? (this.inFlight.length > 0 ? NO_EFFECTS : this.fail(this.finalError()));
  }

  private sendToNext(): Effects | undefined {
    const { tried, late, options } = this;
    const untried = options.proposers().filter((owner) => !tried.includes(owner));
    const to = untried.find((owner) => !late.includes(owner)) ?? untried[0];
    if (to === undefined) return undefined;
    const attempt: Attempt = { kind: 'attempt', to, origin: this.origin, isHedge: this.mayBeApplied };
    const message = this.lockedCount === 0 ? attempt : { ...attempt, waitMs: this.nextWaitMs(to) };
    this.tried = [...tried, to];
    this.inFlight = [...this.inFlight, message];
    const send = { kind: 'send', to, message } as const;
    return options.needsAll ? [send] : [send, this.timerFor(message)];
  }

  /** The last wait takes all the time that is left: only the proposer can tell that a timeout has changed nothing. */
  private nextWaitMs(to: NodeId): number {
    const { waiting } = this.options;
    // Between two waits a request has no place in the queue. On slow links, short waits would let it miss most turns.
    const waitMs = Math.max(
      this.lockedCount === 1 ? WAIT_MS.first : WAIT_MS.later,
      Math.ceil(waiting?.usualMs(to) ?? 0),
    );
    const leftMs = Math.max(1, Math.ceil(waiting?.leftMs() ?? 0));
    return leftMs < 2 * waitMs ? leftMs : waitMs;
  }

  private timerFor(message: Attempt): Effect<RequestMessage, RequestResult> {
    const { waiting } = this.options;
    if (message.waitMs === undefined || waiting === undefined)
      return { kind: 'hedge', message, earlier: this.hedgeCount };
    return { kind: 'wait', ms: message.waitMs + (1 + this.hedgeCount) * waiting.usualMs(message.to) };
  }

  /** Starts over. Call it only if no attempt with the old origin has applied the write, and none can. */
  private renewOrigin(): Effects {
    this.origin = this.nextOrigin;
    this.nextOrigin = undefined;
    this.inFlight = NOTHING;
    this.tried = NOTHING;
    this.isInDoubt = false;
    this.unconfirmed = undefined;
    this.decidedError = undefined;
    if (++this.renewals <= RENEWALS_MAX) return this.tryNext();
    const detail = 'more writes to the key have overtaken this one than its owners remember';
    return this.fail(new StoreError('overloaded', detail, { outcome: 'not_applied', retryable: true, retryAfterS: 1 }));
  }

  private get mayBeApplied(): boolean {
    return this.options.write !== undefined && (this.isInDoubt || this.inFlight.length > 0);
  }

  private finalError(): StoreError {
    const { decidedError, mayBeApplied } = this;
    const { write, isRetry } = this.options;
    if (decidedError !== undefined) return mayBeApplied ? withUnknownOutcome(decidedError) : decidedError;
    if (mayBeApplied) {
      const detail = `${NO_RESPONSE}; ${MAYBE_CHANGED}`;
      return new StoreError('quorum-not-met', detail, { outcome: 'unknown', retryable: true });
    }
    const cause = this.inFlight.length > 0 ? NO_RESPONSE : 'too few owners can be reached';
    const { code, reason = cause } = this.rejection ?? {};
    const outcome = write === undefined ? {} : ({ outcome: 'not_applied' } as const);
    // A node that has just started will soon know all writes since a new request was sent, so not-ready invites a
    // retry. It may never know enough for a request that is a retry already.
    const passesSoon = code === 'not-ready' && write !== undefined && !isRetry;
    const isReported = code === 'disk-full' || code === 'overloaded' || passesSoon;
    return new StoreError(isReported ? code : 'quorum-impossible', reason, { ...outcome, retryable: true });
  }

  private respond(outcome: LinearizableOutcome, overtaken: readonly NodeId[] = NOTHING): Effects {
    this.state = ENDED;
    return [{ kind: 'respond', result: { outcome, overtaken } }];
  }

  private fail(error: StoreError): Effects {
    this.state = ENDED;
    return [{ kind: 'fail', error }];
  }
}

const isApplied = ({ verdict }: LinearizableOutcome): boolean =>
  verdict === 'change' || verdict === 'repeated' || verdict === 'done';

type OutcomeOf<Message, Reply> = Extract<RequestEvent<Message, Reply>, { from: NodeId }>;

/** Each kind of message has its own kind of reply. */
const isFromAcceptor = (
  event: OutcomeOf<RequestMessage, RequestReply>,
): event is OutcomeOf<AcceptorMessage, AcceptorReply> => event.message.kind !== 'attempt';

const isFromProposer = (event: OutcomeOf<RequestMessage, RequestReply>): event is OutcomeOf<Attempt, ProposerReply> =>
  event.message.kind === 'attempt';
