/**
 * The Paxos proposer for one key, which the coordinator of a request runs (Lamport, "Paxos Made Simple", 2001; Rystsov, "CASPaxos", 2018).
 *
 * 1. Phase 1: it asks the owners to promise a ballot that is later than all that it knows. Each tells the version that it has.
 * 2. With a quorum of promises, the latest version among them is the present one, and the request is judged by it.
 * 3. Phase 2: the owners are asked to accept a version under this ballot: the changed one, or the present one again if it was not settled. With a
 *    quorum of votes it is decided.
 *
 * The requests for a key that have waited for each other go in one round, in their order. Each finds what those before it have left, and has an answer
 * of its own. A version that the owners have accepted settles all of them.
 *
 * By accepting a version, an owner also promises the next ballot to its coordinator. So a coordinator skips phase 1 as long as its own version is the
 * latest (Multi-Paxos).
 *
 * Rules, each with what goes wrong otherwise:
 * - The coordinator is an owner, and its own promise and vote are part of every quorum. Another owner may vote, lose its disk and vote again: without
 *   this, one quorum could consist of such votes.
 * - Nothing is answered from a version that only a minority has, not even that a condition does not hold. The next read may not find it.
 * - After the request's version has been proposed, it may be decided at any later time. Only its receipt, or those of the versions that followed, can
 *   tell what became of it.
 * - A client may send a write elsewhere as well while this request waits. So a write is judged only if all writes are known that may be the same one:
 *   those since the client has sent it. Otherwise it is applied twice.
 */

import type { Dot } from '../causality/dot.ts';
import type { Sibling } from '../causality/sibling-list.ts';
import { NO_TIMESTAMP, type Timestamp } from '../causality/timestamp.ts';
import { invariant } from '../invariant.ts';
import type { Receipt } from '../kinds/receipt.ts';
import type { PromiseReply } from './acceptor.ts';
import { type Ballot, maxBallot, NO_BALLOT } from './ballot.ts';
import type { Electorate } from './electorate.ts';
import { KeyHistory } from './key-history.ts';
import {
  GENERATED_PREFIX,
  hasExpired,
  isPlainWrite,
  type LinearizableWrite,
  type Verdict,
  verdictOn,
  withReceipt,
} from './linearizable-write.ts';
import { Updates } from './updates.ts';
import { VersionChain } from './version-chain.ts';

/** What the coordinator is to do next. */
export type Step =
  | { readonly kind: 'wait' }
  /** Call {@link Proposer.propose}. */
  | { readonly kind: 'propose' }
  /** One answer for each request, in order. */
  | { readonly kind: 'answer'; readonly results: readonly RequestResult[] }
  /** Begin again under a ballot later than this one. */
  | { readonly kind: 'begin'; readonly after: Ballot }
  /** Too few owners are left. */
  | { readonly kind: 'fail' };

const WAIT: Step = { kind: 'wait' };

/** The outcome of a request. */
export interface RequestResult {
  /** `unknown`: nobody can tell whether the write was applied before. It is not applied now. */
  readonly verdict: Verdict | 'unknown';
  /** The version after the request, with the receipt of a write that was applied before. */
  readonly current: Sibling | undefined;
  /** The answer of an update. Undefined if another coordinator has applied it. */
  readonly reply?: Uint8Array | undefined;
}

/** The state that the requests are applied to. */
interface BaseState {
  readonly current: Sibling | undefined;
  readonly nowMs: number;
}

export interface ProposedRequest {
  /** Undefined for a read. */
  readonly write: LinearizableWrite | undefined;
  /** When the client first sent it, as far as that is known. */
  readonly sent: Timestamp;
  /** Another node may have proposed the write. */
  readonly mayHaveBegun: boolean;
}

export class Proposer<N> {
  private ballot = NO_BALLOT;
  private electorate: Electorate<N> | undefined;
  private promises: Map<N, PromiseReply> | undefined;
  private acceptedBy: N[] = [];
  private nackedBy: N[] = [];
  private unreachable: N[] = [];
  /** The latest ballot that was in the way. */
  private highestNack = NO_BALLOT;
  private baseState: BaseState | undefined;
  private results: readonly RequestResult[] = [];
  /** For each request of which a version was proposed, the latest that this was to replace. */
  private proposalBases: readonly (Pick<BaseState, 'current'> | undefined)[] = [];
  private previousBases = this.proposalBases;
  private excluded: readonly number[] = [];
  /** Most rounds have none. */
  private lazyUpdates: Updates | undefined;
  /**
   * The history of the version that was judged last, read only if needed: most writes are new. What the version leads to is proposed in the same
   * step.
   */
  private history: { readonly current: Sibling | undefined; loaded: KeyHistory | undefined } | undefined;

  /** `historyOf`: what this node knows of the writes that have led to a version. */
  constructor(
    private readonly self: N,
    private readonly requests: readonly ProposedRequest[],
    private readonly historyOf = (current: Sibling | undefined) => new KeyHistory().advanceTo(current),
  ) {}

  /** Whether a version of the request was proposed, so that it may be applied at any later time. */
  hasProposed(index: number): boolean {
    return this.proposalBases[index] !== undefined;
  }

  /** The version that a proposal under the current ballot replaces. */
  get current(): Sibling | undefined {
    return this.baseState?.current;
  }

  /** Excludes a request whose time is over: it is not applied from now on. */
  exclude(index: number): void {
    this.excluded = [...this.excluded, index];
  }

  /** What each request would do to the version if it were the first. */
  evaluate(current: Sibling | undefined, nowMs: number): readonly RequestResult[] {
    this.history = { current, loaded: undefined };
    return this.requests.map((_, index) => this.resultOf(index, current, nowMs));
  }

  /** The history of the version that the round begins with. */
  private get knownWrites(): KeyHistory {
    const { history } = this;
    invariant(history !== undefined, 'a version is judged');
    history.loaded ??= this.historyOf(history.current);
    return history.loaded;
  }

  /** `given`: the receipt of the write, if it is known already. */
  private resultOf(index: number, current: Sibling | undefined, nowMs: number, knownReceipt?: Receipt): RequestResult {
    const { write } = this.requests[index] ?? {};
    if (this.excluded.includes(index)) return { verdict: 'unknown', current };
    if (write === undefined) return { verdict: 'shown', current };
    const receipt =
      knownReceipt ?? (this.isFirstAttempt(index) ? undefined : this.knownWrites.receiptOf(write.idempotencyKey));
    if (receipt === undefined && !this.isHistoryComplete(index, nowMs)) return { verdict: 'unknown', current };
    const verdict = verdictOn(write, current, nowMs, receipt);
    const { change } = write;
    if (receipt !== undefined && verdict === 'repeated') {
      const reply = change.kind === 'update' ? this.updates.replyOf(change, receipt.dot) : undefined;
      return { verdict, current: current && withReceipt(current, receipt), reply };
    }
    if (change.kind !== 'update' || verdict !== 'change') return { verdict, current };
    const updated = this.updates.of(change, current, nowMs, write.ttlMs);
    return { verdict: updated.change === undefined ? 'unneeded' : verdict, current, reply: updated.reply };
  }

  /** Whether the write has certainly not been applied if it is not in the history. */
  private isHistoryComplete(index: number, nowMs: number): boolean {
    const base = this.proposalBases[index];
    // All that came before was known when the write was proposed.
    if (base !== undefined) return this.knownWrites.isCompleteSince(base.current);
    return (
      this.isFirstAttempt(index) ||
      this.knownWrites.isCompleteSinceTime(this.requests[index]?.sent ?? NO_TIMESTAMP, nowMs)
    );
  }

  /** Whether this is the first attempt at the write: no client can retry it, and no other coordinator had it before. */
  private isFirstAttempt(index: number): boolean {
    const { write, mayHaveBegun } = this.requests[index] ?? {};
    const hasGeneratedKey = write?.idempotencyKey.startsWith(GENERATED_PREFIX) === true;
    return hasGeneratedKey && mayHaveBegun === false && !this.hasProposed(index);
  }

  /**
   * Begins phase 1: ask all owners for their promise, this one first. Answers to earlier attempts must not be passed on. The owners must stay the
   * same until it ends, or quorums of its two phases may not intersect.
   */
  prepare(ballot: Ballot, electorate: Electorate<N>): void {
    invariant(electorate.owners.includes(this.self), 'the coordinator is an owner');
    this.ballot = ballot;
    this.electorate = electorate;
    this.promises = undefined;
    this.acceptedBy = [];
    this.nackedBy = [];
    this.unreachable = [];
    this.baseState = undefined;
    this.results = [];
  }

  /**
   * Skips phase 1. {@link Proposer.propose} is next. Call it only if this node has proposed the present version, the same owners have accepted it,
   * the ballot is the next one, and a write is to be applied: one of which {@link Proposer.evaluate} says so, or the end of a value that has expired.
   */
  skipPrepare(ballot: Ballot, electorate: Electorate<N>, current: Sibling, nowMs: number): void {
    this.prepare(ballot, electorate);
    this.baseState = { current, nowMs };
  }

  /** The owner has promised the ballot. `state` is what it had before. */
  onPromise(by: N, state: PromiseReply, nowMs: number): Step {
    if (this.baseState !== undefined || this.electorate === undefined) return WAIT;
    const promises = this.promises ?? new Map<N, PromiseReply>();
    this.promises = promises.set(by, state);
    if (!this.isQuorum([...promises.keys()])) return WAIT;
    const { current, isChosen } = this.electorate.highestAccepted(promises);
    this.baseState = { current, nowMs };
    const results = this.evaluate(current, nowMs);
    // This node may have missed the version, which alone ties what it knows to what follows.
    if (current !== this.promises.get(this.self)?.accepted) this.historyOf(current);
    const canSkipAccept = isChosen && !hasExpired(current, nowMs);
    const isDone = results.every(({ verdict }) => verdict === 'unknown' || (canSkipAccept && verdict !== 'change'));
    return isDone ? { kind: 'answer', results } : { kind: 'propose' };
  }

  /**
   * Begins phase 2: returns the version that all owners are to accept, this one first. `first` is a new dot of this node. Each write of the round
   * takes one, and the version has the last of them. Late promises must not be passed on after this.
   */
  propose(first: Dot): Sibling {
    invariant(this.baseState !== undefined && this.results.length === 0, 'a version is proposed once for each ballot');
    const { current, nowMs } = this.baseState;
    const chain = new VersionChain(current, this.ballot, first, nowMs);
    this.previousBases = this.proposalBases;
    this.results = this.applyRequests(chain, this.baseState);
    if (chain.length === 0) {
      chain.repropose();
      this.results = this.applyRequests(chain, this.baseState);
    }
    this.nackedBy = [];
    this.unreachable = [];
    return chain.toProposal();
  }

  private applyRequests(chain: VersionChain, { current, nowMs }: BaseState): readonly RequestResult[] {
    if (this.history === undefined || this.history.current !== current) this.history = { current, loaded: undefined };
    const proposalBases = [...this.proposalBases];
    const results = this.requests.map(({ write }, index) => {
      const knownReceipt = write && (chain.receiptOf(write.idempotencyKey) ?? this.receiptIfTakenOver(index, write));
      const result = this.resultOf(index, chain.current, nowMs, knownReceipt);
      if (write === undefined || result.verdict !== 'change') return result;
      proposalBases[index] = { current };
      const plain = isPlainWrite(write) ? write : this.updates.toPlainWrite(write, chain.current, chain.next, nowMs);
      return { ...result, current: chain.write(plain) };
    });
    this.proposalBases = proposalBases;
    return results;
  }

  /**
   * A first attempt may have been delayed until another coordinator has taken the write over. Its deadline should stop it then (H33), but comes too
   * late if the clocks of the two nodes run at different rates. This node cannot be that coordinator: no request is forwarded to a node twice.
   */
  private receiptIfTakenOver(index: number, { idempotencyKey }: LinearizableWrite): Receipt | undefined {
    return this.isFirstAttempt(index) ? this.knownWrites.receiptByOther(idempotencyKey, this.ballot.actor) : undefined;
  }

  private get updates(): Updates {
    this.lazyUpdates ??= new Updates();
    return this.lazyUpdates;
  }

  /** Withdraws the proposed version. Call it if not even this node could store it, and no other node was sent it. */
  withdraw(): void {
    this.proposalBases = this.previousBases;
  }

  /** The owner has accepted the proposed version. */
  onAccepted(by: N): Step {
    if (!this.acceptedBy.includes(by)) this.acceptedBy.push(by);
    if (this.results.length === 0 || !this.isQuorum(this.acceptedBy)) return WAIT;
    return { kind: 'answer', results: this.results };
  }

  /** The owner has promised the ballot `obstacle` to another attempt, or has a version of it. */
  onNack(by: N, highestNack: Ballot): Step {
    this.highestNack = maxBallot(this.highestNack, highestNack);
    this.nackedBy.push(by);
    return this.stepAfterFailure();
  }

  /** The owner is unreachable, or has no vote at present. */
  onUnreachable(by: N): Step {
    this.unreachable.push(by);
    return this.stepAfterFailure();
  }

  private stepAfterFailure(): Step {
    const reachable = (this.electorate?.owners ?? []).filter((owner) => !this.unreachable.includes(owner));
    if (!this.isQuorum(reachable)) return { kind: 'fail' };
    const notNacked = reachable.filter((owner) => !this.nackedBy.includes(owner));
    return this.isQuorum(notNacked) ? WAIT : { kind: 'begin', after: this.highestNack };
  }

  private isQuorum(acceptedBy: readonly N[]): boolean {
    return acceptedBy.includes(this.self) && this.electorate?.isQuorum(acceptedBy) === true;
  }
}
