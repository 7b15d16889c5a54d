/**
 * The Paxos proposer for one key (Lamport, "Paxos Made Simple", 2001; Rystsov, "CASPaxos", 2018). It does no I/O.
 *
 * 1. Prepare: the owners promise a ballot higher than any known here, and each returns its accepted version.
 * 2. With a quorum of promises, the highest of these versions is the current one. Requests are evaluated against it.
 * 3. Accept: the owners accept a version under this ballot: the changed one, or the current one again unless it is
 *    known to be chosen. A quorum of accepts makes it chosen.
 *
 * Queued requests for a key share a round. They apply in order, each with its own result, and one version decides all.
 *
 * Accepting a version also promises its proposer the next ballot. So a proposer skips phase 1 as long as its own
 * version is the latest (Multi-Paxos).
 *
 * Rules, each with what goes wrong otherwise:
 * - The proposer is an owner, and part of every quorum. Otherwise a quorum could consist of owners that voted, lost
 *   their disks and voted again.
 * - No result, not even a failed condition, rests on a version that only a minority has. The next read may not find it.
 * - A proposed version may be chosen at any later time. Only receipts can tell what became of its writes.
 * - A client may retry a write elsewhere while this request waits. So a write is evaluated only if all writes since it
 *   was first sent are known. Otherwise it could be applied twice.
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

/** What the caller is to do next. */
export type Step =
  | { readonly kind: 'wait' }
  /** Call {@link Proposer.propose}. */
  | { readonly kind: 'propose' }
  /** One result for each request, in order. */
  | { readonly kind: 'done'; readonly results: readonly RequestResult[] }
  /** Prepare again, with a ballot higher than `after`. */
  | { readonly kind: 'retry'; readonly after: Ballot }
  /** Too few owners are left. */
  | { readonly kind: 'fail' };

const WAIT: Step = { kind: 'wait' };

export interface RequestResult {
  /** `unknown`: nobody can tell whether the write was applied before. It is not applied now. */
  readonly verdict: Verdict | 'unknown';
  /** The version after the request, with the receipt of a write that was applied before. */
  readonly current: Sibling | undefined;
  /** The reply of an update. Undefined if another coordinator has applied it. */
  readonly reply?: Uint8Array | undefined;
}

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
  private highestNack = NO_BALLOT;
  private baseState: BaseState | undefined;
  private results: readonly RequestResult[] = [];
  /** For each request that was proposed, the version that its latest proposal was to replace. */
  private proposalBases: readonly (Pick<BaseState, 'current'> | undefined)[] = [];
  private previousBases = this.proposalBases;
  private excluded: readonly number[] = [];
  private lazyUpdates: Updates | undefined;
  /** The history of the version evaluated last. It is loaded lazily, since most writes are first attempts. */
  private history: { readonly current: Sibling | undefined; loaded: KeyHistory | undefined } | undefined;

  constructor(
    private readonly self: N,
    private readonly requests: readonly ProposedRequest[],
    private readonly historyOf = (current: Sibling | undefined) => new KeyHistory().advanceTo(current),
  ) {}

  /** If so, the request may take effect at any later time. */
  hasProposed(index: number): boolean {
    return this.proposalBases[index] !== undefined;
  }

  /** The version that a proposal under the current ballot replaces. */
  get current(): Sibling | undefined {
    return this.baseState?.current;
  }

  /** Excludes a request that has timed out from later proposals. */
  exclude(index: number): void {
    this.excluded = [...this.excluded, index];
  }

  /** What each request would do to the version if it were the first. */
  evaluate(current: Sibling | undefined, nowMs: number): readonly RequestResult[] {
    this.history = { current, loaded: undefined };
    return this.requests.map((_, index) => this.resultOf(index, current, nowMs));
  }

  private get knownWrites(): KeyHistory {
    const { history } = this;
    invariant(history !== undefined, 'a version is judged');
    history.loaded ??= this.historyOf(history.current);
    return history.loaded;
  }

  private resultOf(index: number, current: Sibling | undefined, nowMs: number, knownReceipt?: Receipt): RequestResult {
    const { write } = this.requests[index] ?? {};
    if (this.excluded.includes(index)) return { verdict: 'unknown', current };
    if (write === undefined) return { verdict: 'read', current };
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

  /** Whether absence from the history proves that the write was not applied. */
  private isHistoryComplete(index: number, nowMs: number): boolean {
    const base = this.proposalBases[index];
    // All that came before was known when the write was proposed.
    if (base !== undefined) return this.knownWrites.isCompleteSince(base.current);
    return (
      this.isFirstAttempt(index) ||
      this.knownWrites.isCompleteSinceTime(this.requests[index]?.sent ?? NO_TIMESTAMP, nowMs)
    );
  }

  /** True if no client can retry the write, and no other coordinator has had it. */
  private isFirstAttempt(index: number): boolean {
    const { write, mayHaveBegun } = this.requests[index] ?? {};
    const hasGeneratedKey = write?.idempotencyKey.startsWith(GENERATED_PREFIX) === true;
    return hasGeneratedKey && mayHaveBegun === false && !this.hasProposed(index);
  }

  /**
   * Begins phase 1. The caller sends prepare to all owners, this one first, and drops replies to earlier ballots. The
   * electorate must stay the same for both phases, or their quorums may not intersect.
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
   * Skips phase 1; {@link Proposer.propose} is next. Requires that this node proposed `current`, the same owners
   * accepted it, `ballot` is the next one, and there is something to write: a change, or an expiry.
   */
  skipPrepare(ballot: Ballot, electorate: Electorate<N>, current: Sibling, nowMs: number): void {
    this.prepare(ballot, electorate);
    this.baseState = { current, nowMs };
  }

  /** `state` is the acceptor's state before the promise. */
  onPromise(by: N, state: PromiseReply, nowMs: number): Step {
    if (this.baseState !== undefined || this.electorate === undefined) return WAIT;
    const promises = this.promises ?? new Map<N, PromiseReply>();
    this.promises = promises.set(by, state);
    if (!this.isQuorum([...promises.keys()])) return WAIT;
    const { current, isChosen } = this.electorate.highestAccepted(promises);
    this.baseState = { current, nowMs };
    const results = this.evaluate(current, nowMs);
    // If this node missed the version, record it now: it links the known history to what follows.
    if (current !== this.promises.get(this.self)?.accepted) this.historyOf(current);
    const canSkipAccept = isChosen && !hasExpired(current, nowMs);
    const isDone = results.every(({ verdict }) => verdict === 'unknown' || (canSkipAccept && verdict !== 'change'));
    return isDone ? { kind: 'done', results } : { kind: 'propose' };
  }

  /**
   * Begins phase 2: returns the version for all owners to accept, this one first. The caller drops late promises. Each
   * write takes a new dot of this node, from `first` on, and the version has the last.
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
   * A first attempt may be delayed until another coordinator has taken the write over. Its deadline should stop it
   * (H33), but is late if clock rates differ. That coordinator is never this node: no request is forwarded to a node
   * twice.
   */
  private receiptIfTakenOver(index: number, { idempotencyKey }: LinearizableWrite): Receipt | undefined {
    return this.isFirstAttempt(index) ? this.knownWrites.receiptByOther(idempotencyKey, this.ballot.actor) : undefined;
  }

  private get updates(): Updates {
    this.lazyUpdates ??= new Updates();
    return this.lazyUpdates;
  }

  /** Call this if the proposal was neither stored here nor sent to any other node. */
  withdraw(): void {
    this.proposalBases = this.previousBases;
  }

  onAccepted(by: N): Step {
    if (!this.acceptedBy.includes(by)) this.acceptedBy.push(by);
    if (this.results.length === 0 || !this.isQuorum(this.acceptedBy)) return WAIT;
    return { kind: 'done', results: this.results };
  }

  onNack(by: N, nack: Ballot): Step {
    this.highestNack = maxBallot(this.highestNack, nack);
    this.nackedBy.push(by);
    return this.stepAfterFailure();
  }

  /** Also for an owner that may not vote at present. */
  onUnreachable(by: N): Step {
    this.unreachable.push(by);
    return this.stepAfterFailure();
  }

  private stepAfterFailure(): Step {
    const reachable = (this.electorate?.owners ?? []).filter((owner) => !this.unreachable.includes(owner));
    if (!this.isQuorum(reachable)) return { kind: 'fail' };
    const notNacked = reachable.filter((owner) => !this.nackedBy.includes(owner));
    return this.isQuorum(notNacked) ? WAIT : { kind: 'retry', after: this.highestNack };
  }

  private isQuorum(voters: readonly N[]): boolean {
    return voters.includes(this.self) && this.electorate?.isQuorum(voters) === true;
  }
}
