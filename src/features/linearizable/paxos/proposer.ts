/**
 * The Paxos proposer for one key (Lamport, "Paxos Made Simple", 2001; Rystsov, "CASPaxos", 2018). It does no I/O.
 *
 * 1. Prepare: the owners promise a ballot higher than any known here, and each returns its accepted version.
 * 2. With a quorum of promises, the highest of these versions is the current one. Requests are evaluated against it.
 * 3. Accept: the owners accept a version under this ballot: the changed one, or the current one again unless it is
 *    known to be chosen. A quorum of accepts makes it chosen.
 *
 * The requests of a round apply in order, each with its own result. Only the version after the last is proposed.
 *
 * Accepting a version also promises its proposer the next ballot (rule keep-promises). So a proposer skips phase 1 as
 * long as its own version is the latest (Multi-Paxos).
 *
 * Rules, each with what goes wrong otherwise:
 * - The proposer is an owner, and part of every quorum. Otherwise a quorum could consist of owners that voted, lost
 *   their disks and voted again.
 * - No result, not even a failed condition, rests on a version that only a minority has. The next read may not find it.
 * - A proposed version may be chosen at any later time. Only receipts can tell what became of its writes.
 * - Another proposer may have the same write. So a write is evaluated only if all writes since its origin are known
 *   (./origins.ts), and for a client's retry all since it was first sent. Otherwise it could be applied twice.
 */

import type { Dot } from '../../../core/causality/dot.ts';
import type { Sibling } from '../../../core/causality/sibling-list.ts';
import { type Timestamp, timestampAt } from '../../../core/causality/timestamp.ts';
import { invariant } from '../../../core/invariant.ts';
import type { Removal } from '../../../core/key-change.ts';
import { isPaged } from '../../../core/pages/head.ts';
import { mapWithPages, type Page } from '../../../core/pages/page.ts';
import { isAbsent } from '../../../core/reduction/linearizable.ts';
import { hasLock, type LockedWrite, withLock } from '../../../core/versions/lock.ts';
import type { Receipt } from '../../../core/versions/receipt.ts';
import type { PromiseReply } from './acceptor.ts';
import { type Ballot, NO_BALLOT } from './ballot.ts';
import type { Electorate } from './electorate.ts';
import { KeyPast, type PastSources, type ProposalBase } from './key-past.ts';
import {
  hasExpired,
  isPatchWrite,
  isPlainWrite,
  type LinearizableWrite,
  lastWrittenOf,
  type PlainWrite,
  type Verdict,
  verdictOn,
  withReceipt,
} from './linearizable-write.ts';
import { type Claim, type LockStep, verdictOnStep } from './lock-steps.ts';
import { hasLeaseEnded } from './page-lease.ts';
import { nextChunk } from './receipt-chunk.ts';
import { type PageDrafts, type ProposedReply, Updates } from './updates.ts';
import { VersionChain } from './version-chain.ts';

/** What the caller is to do next. */
export type Step =
  | { readonly kind: 'wait' }
  /** Call {@link Proposer.propose}. */
  | { readonly kind: 'propose' }
  /** One result for each request, in order. */
  | { readonly kind: 'done'; readonly results: readonly RequestResult[] }
  /** Too few owners are left. */
  | { readonly kind: 'fail' };

const WAIT: Step = { kind: 'wait' };
const NO_NEW_PAGES: readonly Page[] = [];
const NO_REPLIES: readonly ProposedReply[] = [];

/** An origin that is further ahead is rejected, or a sender's wrong clock would drag the key's timestamps along. */
const ORIGIN_AHEAD = timestampAt(1000);

export interface RequestResult {
  /**
   * With the last three, the write is not applied now:
   * - `unknown`: nobody can tell whether its client has had it applied before.
   * - `out-of-range`: its origin is behind the horizon, or too far ahead. Another attempt may have applied it, or may still.
   * - `cancelled`: it would change the key, but its origin is cancelled. No attempt has applied it, and none will.
   */
  readonly verdict: Verdict | 'unknown' | 'out-of-range' | 'cancelled';
  /** The version after the request, with the receipt of a write that was applied before. */
  readonly current: Sibling | undefined;
  /** The reply of an update. Undefined if another coordinator has applied it. */
  readonly reply?: Uint8Array | undefined;
  /** The write changes nothing, and its origin is cancelled: no other attempt can come to another result. */
  readonly isCancelled?: boolean | undefined;
  /** The write is a removal that has found nothing. */
  readonly removal?: Removal | undefined;
}

interface BaseState {
  readonly current: Sibling | undefined;
  readonly isChosen: boolean;
  readonly nowMs: number;
}

export interface ProposedRequest {
  /** Undefined for a read. */
  readonly write: LinearizableWrite | undefined;
  /**
   * When the client first sent it. `NO_TIMESTAMP` if it has an `Idempotency-Key`, and may be a retry of any age. For the
   * put of a head: when it is due (./page-lease.ts).
   */
  readonly sent: Timestamp;
  /** Undefined for a read. */
  readonly origin: Timestamp | undefined;
  /** Another proposer may have the write, with the same origin. */
  readonly isHedge: boolean;
  /** A read that must leave a version with a new ballot, which rules out all earlier proposals. */
  readonly needsBallot?: boolean | undefined;
}

/** What the proposer's own node knows at present. */
export interface LocalKnowledge extends PastSources {
  paging?(): PageDrafts;
  /** Whether a removal that finds nothing must reach a quorum. */
  recordsRemovals(): boolean;
  /** The latest timestamp of its hybrid logical clock. */
  latest(): Timestamp;
}

export class Proposer<N> {
  /** A removal in the latest proposal that its version does not show (rule removals-are-recorded). */
  hiddenRemoval: Removal | undefined;
  private ballot = NO_BALLOT;
  private electorate: Electorate<N> | undefined;
  private promises: Map<N, PromiseReply> | undefined;
  private acceptedBy: N[] = [];
  private unreachable: N[] = [];
  private baseState: BaseState | undefined;
  private results: readonly RequestResult[] = [];
  /** For each request that was proposed, the version that its latest proposal was to replace. */
  private proposalBases: readonly (ProposalBase | undefined)[] = [];
  private previousBases = this.proposalBases;
  private excluded: readonly number[] = [];
  private lazyUpdates: Updates | undefined;
  private past: KeyPast;

  constructor(
    private readonly self: N,
    private readonly requests: readonly ProposedRequest[],
    private readonly local: LocalKnowledge,
  ) {
    this.past = new KeyPast(undefined, local);
  }

  /** A request that was proposed may take effect at any later time, even if this round fails. */
  hasProposed(index: number): boolean {
    return this.proposalBases[index] !== undefined;
  }

  /** Undefined unless the request is an update that was proposed. */
  proposedReplyOf(index: number): ProposedReply | undefined {
    const change = this.requests[index]?.write?.change;
    return change?.kind === 'update' && this.hasProposed(index) ? this.updates.lastProposalOf(change) : undefined;
  }

  /** The version that a proposal under the current ballot replaces. */
  get current(): Sibling | undefined {
    return this.baseState?.current;
  }

  /** {@link Proposer.current}, unless it is known to be chosen. */
  get unchosen(): Sibling | undefined {
    return this.baseState?.isChosen === true ? undefined : this.current;
  }

  /** The replies of the updates in the current proposal, as far as their receipts cannot hold them. */
  get repliesToKeep(): readonly ProposedReply[] {
    const updates = this.lazyUpdates;
    if (updates === undefined) return NO_REPLIES;
    return this.results.flatMap(({ verdict }, index) => {
      const change = this.requests[index]?.write?.change;
      return (verdict === 'change' && change?.kind === 'update' && updates.replyToKeep(change)) || NO_REPLIES;
    });
  }

  /** Excludes a request that has timed out from later proposals. */
  exclude(index: number): void {
    this.excluded = [...this.excluded, index];
  }

  get waitingCount(): number {
    return this.requests.length - this.excluded.length;
  }

  /** What each request would do to the version if it were the first. Errors: MissingPages. */
  evaluate(current: Sibling | undefined, nowMs: number): readonly RequestResult[] {
    this.past = new KeyPast(current, this.local);
    return mapWithPages(this.requests, (_, index) => this.resultOf(index, current, nowMs));
  }

  /** As {@link Proposer.needsVersion}, but evaluates only as many requests as it must. Errors: MissingPages. */
  needsVersionAfter(current: Sibling | undefined, nowMs: number): boolean {
    this.past = new KeyPast(current, this.local);
    return this.requests.some((_, index) => this.isNewVersion(index, this.resultOf(index, current, nowMs)));
  }

  /** Whether these results hold only once a new version is chosen. */
  needsVersion(results: readonly RequestResult[]): boolean {
    return results.some((result, index) => this.isNewVersion(index, result));
  }

  private isNewVersion(index: number, result: RequestResult): boolean {
    if (result.verdict === 'read') return this.requests[index]?.needsBallot === true;
    if (result.removal !== undefined && this.local.recordsRemovals()) return true;
    return result.verdict === 'change' || this.originToCancel(index, result) !== undefined;
  }

  /** Any origin after this timestamp is valid for the version that was evaluated last. */
  get latestKnown(): Timestamp {
    return Math.max(
      lastWrittenOf(this.past.current),
      this.past.origins.horizonAfterPurge,
      this.local.floor(),
    ) as Timestamp;
  }

  /** `chain`: what the earlier requests of the round have done. */
  private resultOf(index: number, current: Sibling | undefined, nowMs: number, chain?: VersionChain): RequestResult {
    const request = this.requests[index];
    if (request === undefined || this.excluded.includes(index)) return { verdict: 'unknown', current };
    const { write, origin, sent } = request;
    if (write === undefined) return { verdict: 'read', current };
    const ofStep = write.step && verdictOnStep(write.step, current);
    if (ofStep !== undefined) return { verdict: ofStep, current };
    invariant(origin !== undefined, 'every write has an origin');
    const receipt =
      chain?.receiptOf(write.idempotencyKey) ??
      this.past.findReceipt(write, origin, sent, this.proposalBases[index], nowMs);
    if (receipt === 'unknown') return { verdict: 'unknown', current };
    const origins = chain?.origins ?? this.past.origins;
    const isOutOfRange = this.past.isBehindHorizon(origin, origins) || this.isTooFarAhead(origin, nowMs);
    if (receipt === undefined && isOutOfRange) return { verdict: 'out-of-range', current };
    const result = this.resultOfWrite(write, sent, current, nowMs, receipt);
    if (result.verdict === 'repeated') return result;
    if (isOutOfRange) return { verdict: 'out-of-range', current };
    if (!origins.isCancelled(origin)) return result;
    return result.verdict === 'change' ? { verdict: 'cancelled', current } : { ...result, isCancelled: true };
  }

  private resultOfWrite(
    write: LinearizableWrite,
    sent: Timestamp,
    current: Sibling | undefined,
    nowMs: number,
    receipt: Receipt | undefined,
  ): RequestResult {
    const verdict = verdictOn(write, current, nowMs, receipt);
    const { change } = write;
    if (receipt !== undefined && verdict === 'repeated') {
      const own = change.kind === 'update' ? this.updates.replyOf(change, receipt.dot) : undefined;
      const version = own?.version === undefined ? current : { dot: own.dot, version: own.version };
      return { verdict, current: version && withReceipt(version, receipt), reply: own?.reply };
    }
    if (change.kind === 'put' && isPaged(change) && hasLeaseEnded(sent, current, this.local.floor()))
      return { verdict: 'late', current };
    if (verdict === 'unmet') return { verdict, current: unlessExpired(current, nowMs) };
    if (verdict === 'unneeded') return { verdict, current: unlessExpired(current, nowMs), removal: 'key' };
    if (change.kind !== 'update' || verdict !== 'change') return { verdict, current };
    const updated = this.updates.of(change, current, nowMs, write.ttlMs);
    if (updated.change !== undefined) return { verdict, current, reply: updated.reply };
    return {
      verdict: 'unneeded',
      current: unlessExpired(current, nowMs),
      reply: updated.reply,
      removal: updated.removal,
    };
  }

  private isTooFarAhead(origin: Timestamp, nowMs: number): boolean {
    const earliest = origin - ORIGIN_AHEAD;
    return earliest > timestampAt(nowMs) && earliest > this.local.latest() && earliest > this.latestKnown;
  }

  /** The origin of a hedge that changes nothing, unless it is cancelled already. */
  private originToCancel(index: number, { verdict, isCancelled }: RequestResult): Timestamp | undefined {
    const request = this.requests[index];
    const isUnchanged = verdict === 'unmet' || verdict === 'unneeded' || verdict === 'mismatch' || verdict === 'late';
    return request?.isHedge === true && isUnchanged && isCancelled !== true ? request.origin : undefined;
  }

  /**
   * Begins phase 1. The caller sends prepare to all owners, this one first, and drops replies to earlier ballots. The
   * electorate must stay the same for both phases, or their quorums may not intersect.
   */
  prepare(ballot: Ballot, electorate: Electorate<N>): void {
    invariant(electorate.owners.includes(this.self), 'the coordinator is an owner');
    if (this.ballot !== NO_BALLOT) this.lazyUpdates?.onNewBallot();
    this.ballot = ballot;
    this.electorate = electorate;
    this.promises = undefined;
    this.acceptedBy = [];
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
    this.baseState = { current, isChosen: true, nowMs };
  }

  /** `state` is the acceptor's state before the promise. */
  onPromise(by: N, state: PromiseReply, nowMs: number): Step {
    if (this.baseState !== undefined || this.electorate === undefined) return WAIT;
    const promises = this.promises ?? new Map<N, PromiseReply>();
    this.promises = promises.set(by, state);
    if (!this.isQuorum([...promises.keys()])) return WAIT;
    const { current, isChosen } = this.electorate.highestAccepted(promises);
    this.baseState = { current, isChosen, nowMs };
    // Each patch would be computed for this version, although all but the first will be applied to another.
    const results =
      this.hasPatches && this.needsVersionAfter(current, nowMs) ? undefined : this.evaluate(current, nowMs);
    // If this node has missed the version, add it to the history now. Otherwise the next one would leave a gap.
    if (current !== this.promises.get(this.self)?.accepted) this.local.historyOf(current);
    if (results === undefined) return { kind: 'propose' };
    const canSkipAccept = isChosen && !hasExpired(current, nowMs);
    const isDone = canSkipAccept ? !this.needsVersion(results) : results.every(isUndecided);
    return isDone ? { kind: 'done', results } : { kind: 'propose' };
  }

  /**
   * Begins phase 2: returns the version for all owners to accept, this one first. The caller drops late promises. Each
   * write takes a new dot of this node, from `first` on, and the version has the last. If this throws, nothing counts
   * as proposed.
   */
  propose(first: Dot): Sibling {
    invariant(this.baseState !== undefined && this.results.length === 0, 'a version is proposed once for each ballot');
    const { current, nowMs } = this.baseState;
    if (this.past.current !== current) this.past = new KeyPast(current, this.local);
    const origins = this.past.origins.withoutOld(nowMs);
    const receiptChunk = nextChunk(current, first, nowMs);
    const chain = new VersionChain(current, this.ballot, first, nowMs, origins, receiptChunk);
    const proposalBases = [...this.proposalBases];
    const hasUpdates = this.requests.some(({ write }) => write?.change.kind === 'update');
    const writtenVersions: Sibling[] = [];
    const results = this.requests.map(({ write, origin }, index): RequestResult => {
      const result = this.resultOf(index, chain.current, nowMs, chain);
      const cancelled = this.originToCancel(index, result);
      if (cancelled !== undefined) {
        chain.cancel(cancelled);
        return { ...result, isCancelled: true };
      }
      if (write === undefined || result.verdict !== 'change') return result;
      proposalBases[index] = { current };
      const plain = isPlainWrite(write) ? write : this.updates.toPlainWrite(write, chain.current, nowMs);
      if (write.step !== undefined) {
        const after = this.takeStep(chain, write.step, { ...plain, tag: write.tag }, origin);
        if (chain.length > writtenVersions.length) writtenVersions.push(after);
        return { ...result, current: after };
      }
      const written = chain.write(plain, origin);
      writtenVersions.push(written);
      if (hasUpdates) this.updates.onWritten(written, plain, write);
      return { ...result, current: written };
    });
    const isUnchanged = chain.length === 0;
    if (isUnchanged) chain.repropose();
    const proposal = chain.toProposal();
    this.hiddenRemoval = this.local.recordsRemovals() ? hiddenRemovalIn(results, writtenVersions) : undefined;
    this.previousBases = this.proposalBases;
    this.proposalBases = proposalBases;
    // A reader compares ballots (`mayBeChosenLater`), so it must get the version that is chosen now.
    this.results = isUnchanged
      ? results.map((one) => (one.verdict === 'read' ? { ...one, current: asSeenBy(one, proposal) } : one))
      : results;
    this.unreachable = [];
    return proposal;
  }

  private takeStep(chain: VersionChain, step: LockStep, write: PlainWrite, origin: Timestamp | undefined): Sibling {
    invariant(step.kind !== 'recall' && origin !== undefined, 'the step changes the key, and has an origin');
    if (step.kind === 'unlock') return chain.unlock(step.isApplied);
    if (step.kind === 'claim') return this.claim(chain, step, write);
    const { record, since, patienceMs, lifeMs, isWrite } = step;
    const locked = isWrite ? lockedWriteOf(write) : undefined;
    // Unlike a timestamp of the coordinator's own, the origin is known not to come from a wrong clock.
    return chain.lock({ record, stamp: origin, since, patienceMs, write: locked }, lifeMs);
  }

  /** The record's tombstone marks it as claimed. It is stored even if the commit is refused (rule aborts-stay). */
  private claim(chain: VersionChain, { record, stamp, lifeMs, commit }: Claim, tombstone: PlainWrite): Sibling {
    const mayHaveAborted = this.past.isBehindHorizon(stamp, chain.origins);
    const aborted = chain.write(tombstone, stamp);
    if (commit === undefined || mayHaveAborted) return aborted;
    return chain.lock({ record, stamp, since: stamp, patienceMs: 0, commit }, lifeMs);
  }

  private get hasPatches(): boolean {
    return this.requests.some(({ write }) => isPatchWrite(write));
  }

  private get updates(): Updates {
    this.lazyUpdates ??= new Updates(this.local.paging?.());
    return this.lazyUpdates;
  }

  /**
   * The pages that must be on a majority before the proposal may be stored or sent (rule pages-before-head), with those
   * of the versions that reads in this round return. If there are any, withdraw the proposal, store them, and propose
   * again.
   */
  unstoredPages(proposal: Sibling): readonly Page[] {
    const pages = this.lazyUpdates?.drafts;
    if (pages === undefined) return NO_NEW_PAGES;
    const shown = this.results.filter(({ verdict, reply }) => verdict !== 'change' && reply === undefined);
    return pages.unstoredOf([proposal, ...shown.map(({ current }) => current)]);
  }

  /** Call this if the proposal was neither stored here nor sent to any other node. */
  withdraw(): void {
    this.proposalBases = this.previousBases;
    this.results = [];
  }

  onAccepted(by: N): Step {
    if (!this.acceptedBy.includes(by)) this.acceptedBy.push(by);
    if (this.results.length === 0 || !this.isQuorum(this.acceptedBy)) return WAIT;
    return { kind: 'done', results: this.results };
  }

  /** An owner has not replied, or may not vote at present. */
  onUnreachable(by: N): Step {
    this.unreachable.push(by);
    const reachable = (this.electorate?.owners ?? []).filter((owner) => !this.unreachable.includes(owner));
    return this.isQuorum(reachable) ? WAIT : { kind: 'fail' };
  }

  private isQuorum(voters: readonly N[]): boolean {
    return voters.includes(this.self) && this.electorate?.isQuorum(voters) === true;
  }
}

/** A removal is hidden if it has found nothing, or if a later write of the round has replaced its tombstone. */
function hiddenRemovalIn(results: readonly RequestResult[], written: readonly Sibling[]): Removal | undefined {
  if (written.slice(0, -1).some(isAbsent) || results.some(({ removal }) => removal === 'key')) return 'key';
  return results.some(({ removal }) => removal === 'part') ? 'part' : undefined;
}

function lockedWriteOf({ change, ttlMs, idempotencyKey: name, tag, sum }: PlainWrite): LockedWrite {
  return { content: change.kind === 'put' ? change : undefined, ttlMs, name, tag, sum };
}

/** A read comes before the lock of its round, and does not see that. */
const asSeenBy = ({ current }: RequestResult, proposal: Sibling): Sibling =>
  hasLock(proposal) && !hasLock(current) ? withLock(proposal, undefined) : proposal;

/** An earlier write of the round may have expired at once. A write that has found no value must not return that one. */
const unlessExpired = (current: Sibling | undefined, nowMs: number): Sibling | undefined =>
  hasExpired(current, nowMs) ? undefined : current;

/** Such a result says nothing about the key, so its version need not be chosen. */
const isUndecided = ({ verdict }: RequestResult): boolean => verdict === 'unknown' || verdict === 'out-of-range';
