import { appended } from '../../core/appended.ts';
import { type Container, dotsOf } from '../../core/causality/container.ts';
import { sameDot } from '../../core/causality/dot.ts';
import { type DotSet, dotSetOf, without } from '../../core/causality/dot-set.ts';
import { type HiddenWrites, MergedReplies } from '../../core/causality/merged-replies.ts';
import type { Member } from '../../core/cluster/cluster-state.ts';
import { type NodeId, objectKey } from '../../core/ids.ts';
import { invariant } from '../../core/invariant.ts';
import { type Quorum, type QuorumRequirement, requiredBy } from '../../core/quorum/quorum-spec.ts';
import { ReplyTally } from '../../core/quorum/reply-tally.ts';
import { type ErrorCode, StoreError } from '../../errors.ts';
import type { MembershipView } from '../../membership/membership-view.ts';
import type { Timer } from '../../ports.ts';
import type { KeyAddress, ReplicateRequest } from '../../protocol.ts';
import type { ReplicateCallback } from '../../replica/replicate.ts';
import type { GetRequest, GetResult, QuorumReport, SiblingView } from '../api.ts';
import { type CoordinatorDeps, localZone, requireView } from '../coordinator-deps.ts';
import { type AskedAs, explained, ReadTimeline } from '../explanation.ts';
import {
  type Contact,
  describeShortfall,
  isOwner,
  quorumDetails,
  type RequestPlan,
  requirementsOf,
  requireQuorum,
} from '../request-plan.ts';
import { contextOfRead, visibleSiblings } from '../visible-siblings.ts';
import { type ReadRepairs, type WriteBackTask, writeBack } from './read-repairs.ts';
import { NO_HINT, type ReadListener, readFromPeer, readFromSelf } from './replica-read.ts';

export interface ReadDeps extends CoordinatorDeps {
  readonly readRepairs: ReadRepairs;
}

export function readEventual(deps: ReadDeps, request: GetRequest): Promise<GetResult> {
  return new Promise((resolve, reject) => new ReadOperation(deps, request, resolve, reject).start());
}

/**
 * Returns the filled container, for this node's own use. No minority can delay it for long: it hedges with all owners,
 * requests no digests, and writes nothing back, since no client sees the result.
 */
export function readInternal(deps: ReadDeps, request: GetRequest): Promise<Container> {
  return new Promise((resolve, reject) =>
    new ReadOperation(deps, request, (_, all) => resolve(all), reject, true).start(),
  );
}

/** `failed`: no replica that reported the sibling could supply its version. */
type FetchOutcome = 'complete' | 'failed' | 'timeout';

/**
 * Coordinates one read:
 *
 * 1. Queries as many nodes as must reply, in the order of the plan: another for each that fails, and one more after the
 *    hedging delay. Until `pr` owners were queried, owners come before fallbacks.
 * 2. Writes the result back until as many owners have it as had to reply (H11), so that the next read finds it. If a
 *    fallback was needed, `pr` owners are enough. While the partition changes its owners, this holds for both sides.
 * 3. Returns the result.
 * 4. Read repair: updates the other stale owners after the last reply. Fallbacks hold only hints, and are not repaired.
 *
 * With callbacks and shared lists, a local read allocates 3.8 KB. Promises would more than double that.
 */
class ReadOperation implements ReadListener {
  private readonly view: MembershipView;
  private readonly address: KeyAddress;
  private readonly quorum: Quorum;
  private readonly requirements: readonly QuorumRequirement<Member>[];
  private readonly startedMs: number;
  private timeline: ReadTimeline | undefined;
  private readonly tally: ReplyTally<Member>;
  private readonly plan: RequestPlan;
  private contacts: readonly Contact[];
  private ownersQueried = 0;
  /** Includes late replies. */
  private ownersReplied = 0;
  private hedged = 0;
  private inFlight = 0;
  private readonly replies = new MergedReplies<Contact>();
  private timings: QuorumReport['timings'] = [];
  private timer: Timer | undefined;
  private cancelLocalRead: (() => boolean) | undefined;
  private isMet = false;
  /** No replica can supply some version any more: another source is needed. */
  private needsOtherSource = false;
  /** Nodes that reported a version but could not supply it. */
  private failedHolders: readonly Contact[] = [];
  private isDone = false;

  constructor(
    private readonly deps: ReadDeps,
    private readonly request: GetRequest,
    private readonly resolve: (result: GetResult, container: Container) => void,
    private readonly reject: (error: unknown) => void,
    private readonly isInternal = false,
  ) {
    const view = requireView(deps);
    const key = objectKey(request.bucket, request.key);
    const partition = deps.partitionOf(key);
    this.view = view;
    this.address = { epoch: view.epoch, partition, key };
    this.quorum = requireQuorum(view, 'r', request.bucket, request.r, request.pr);
    this.startedMs = deps.clock.monotonicMs();
    this.plan = deps.plans.plan(view, partition, request.sloppy ?? true);
    const { owners, skipped } = this.plan;
    this.requirements = this.plan.requirementsOf(this.quorum, localZone(deps, view));
    const contacts = requiredBy(this.requirements) > 1 ? this.plan.quorumContacts : this.plan.contacts;
    this.contacts = contacts;
    this.tally = new ReplyTally(owners, this.requirements, 'unqueried');
    for (const contact of contacts)
      if (!isOwner(contact)) this.tally.addFallback(contact.node, contact.owner, 'unqueried');
    for (const { owner, status } of skipped) this.tally.failed(owner, status);
    if (request.explain === true) this.ensureTimeline();
  }

  start(): void {
    const { clock, hedge } = this.deps;
    if (this.tally.outcome === 'failed') return this.fail('quorum-impossible', 'too few owners are reachable');
    while (!this.isMet && !this.isDone && this.queryNext('owner'));
    // One timer serves the hedge first and then the deadline, because most reads need neither.
    if (!this.isMet && !this.isDone)
      this.timer = clock.after(Math.min(hedge.delayMs, this.request.timeoutMs), () => this.hedge());
  }

  onReply(contact: Contact, container: Container, hidden: HiddenWrites): void {
    this.inFlight--;
    const { self, clock, latencies } = this.deps;
    const nowMs = clock.monotonicMs();
    const ms = nowMs - this.startedMs;
    this.timings = appended(this.timings, { node: contact.node.id, ms });
    if (isOwner(contact)) this.ownersReplied++;
    // `readFromPeer` records the latencies of other nodes.
    if (isOwner(contact) && contact.node.id === self) latencies.record('reads', self, ms, nowMs);
    this.replies.add(contact, container, hidden);
    this.timeline?.replied(contact.node.id, container);
    if (this.isMet || this.isDone) return this.onLateReply();
    if (this.tally.acked(contact.node) === 'met') this.onQuorumMet();
  }

  onFailure(contact: Contact, reason: string): void {
    this.inFlight--;
    this.markSlowPath();
    this.timeline?.failed(contact.node.id, reason);
    if (this.isMet || this.isDone) return this.onLateReply();
    const fallback = reason === NO_HINT ? undefined : this.plan.replacement(contact, this.tally);
    if (fallback !== undefined) this.contacts = [...this.contacts, fallback];
    if (this.tally.failed(contact.node, reason) === 'failed')
      this.fail('quorum-impossible', 'too few owners could respond');
    else this.queryNext('replacement');
  }

  /** A call gets all of the remaining time, so the request has timed out as well. */
  onTimeout(contact: Contact): void {
    this.inFlight--;
    this.timeline?.failed(contact.node.id, 'timeout');
    if (this.isDone) this.repairWhenIdle();
    else this.failTimeout();
  }

  /** Returns false if no node is left. */
  private queryNext(askedAs: AskedAs): boolean {
    const contact = this.nextContact(askedAs !== 'owner');
    if (contact === undefined) return false;
    const { node, owner } = contact;
    this.inFlight++;
    this.tally.markQueried(node);
    if (isOwner(contact)) {
      this.ownersQueried++;
      this.timeline?.queried(node.id, askedAs);
    } else this.timeline?.queried(node.id, 'fallback', owner.id);
    if (node.id === this.deps.self) {
      const { durability } = this.view.state.settings;
      this.cancelLocalRead = readFromSelf(this.deps, contact, this.address, durability, this);
    } else {
      const isDigestEnough = askedAs === 'owner' && isOwner(contact) && this.ownersQueried > 1 && !this.isInternal;
      readFromPeer(this.deps, contact, this.address, isDigestEnough, this.leftMs(), this);
    }
    return true;
  }

  /** The first node that a requirement needs, owners for `pr` first; else a spare one. */
  private nextContact(orSpare: boolean): Contact | undefined {
    let next: Contact | undefined;
    let spare: Contact | undefined;
    for (const contact of this.contacts) {
      const benefit = this.tally.benefitOf(contact.node);
      if (benefit === 'owner') return contact;
      if (benefit === 'slot') next ??= contact;
      else if (benefit === 'spare') spare ??= contact;
    }
    return next ?? (orSpare ? spare : undefined);
  }

  private unqueriedOwners(): readonly Contact[] {
    return this.contacts.filter((contact) => isOwner(contact) && this.tally.isUnqueried(contact.node));
  }

  private hedge(): void {
    this.markSlowPath();
    if (this.leftMs() <= 0) return this.failTimeout();
    if (this.queryNext('hedge')) this.hedged++;
    while (this.isInternal && !this.isDone && this.queryNext('hedge'));
    if (!this.isDone) this.awaitDeadline();
  }

  private awaitDeadline(): void {
    this.timer?.cancel();
    this.timer = this.deps.clock.after(this.leftMs(), () => this.failTimeout());
  }

  private leftMs(): number {
    return this.request.timeoutMs - (this.deps.clock.monotonicMs() - this.startedMs);
  }

  private onQuorumMet(): void {
    this.isMet = true;
    this.timeline?.met();
    if (this.replies.isComplete) return this.decideResult();
    this.markSlowPath();
    this.awaitDeadline();
    this.completeVersions();
  }

  private completeVersions(): void {
    this.needsOtherSource = false;
    this.fetchVersions((outcome) => {
      if (this.isDone) return;
      this.needsOtherSource = outcome === 'failed';
      if (outcome === 'complete') this.decideResult();
      else if (outcome === 'timeout') this.failTimeout();
      else if (this.inFlight === 0 && !this.queryNext('replacement'))
        this.fail('quorum-impossible', 'the owners that returned the value are no longer reachable');
    });
  }

  /**
   * Fetches the versions that digests omitted, from one replica after another. `done` may be called synchronously.
   *
   * A full reply replaces its digest. It may be newer, and then covers the siblings that were overwritten since.
   */
  private fetchVersions(done: (outcome: FetchOutcome) => void): void {
    if (this.replies.isComplete) return done('complete');
    const holder = this.replies.holderOfOmitted(this.failedHolders);
    if (holder === undefined) return done('failed');
    readFromPeer(this.deps, holder, this.address, false, this.leftMs(), {
      onReply: (_, container) => {
        this.replies.replace(holder, container);
        this.timeline?.fetched(holder.node.id, container);
        this.fetchVersions(done);
      },
      onFailure: () => {
        this.failedHolders = [...this.failedHolders, holder];
        this.fetchVersions(done);
      },
      onTimeout: () => done('timeout'),
    });
  }

  private onLateReply(): void {
    if (this.needsOtherSource && !this.isDone) this.completeVersions();
    else this.repairWhenIdle();
  }

  /** Fixes the result. Later responses only serve read repair. */
  private decideResult(): void {
    const { container } = this.replies;
    this.timeline?.decided(container);
    if (this.isInternal) return this.finish(container);
    const stale = this.staleOwners();
    const needed = this.ownersRequired - (this.ownersReplied - stale.length);
    const others = this.otherSideWriteBack(stale);
    if (needed <= 0 && others === undefined) this.finish(container);
    else this.writeBack(container, stale, needed, others);
  }

  /** How many owners must have the result before it is returned: `pr` if a fallback was needed, else a quorum. */
  private get ownersRequired(): number {
    return this.ownersRequiredBy(this.requirements);
  }

  private ownersRequiredBy(requirements: readonly QuorumRequirement<Member>[]): number {
    if (this.tally.owners >= requiredBy(this.requirements)) return requiredBy(requirements);
    return requirements.reduce((sum, { owners }) => sum + owners, 0);
  }

  /**
   * The write-back to the other side of a change of owners. Undefined if enough have the result, if nothing was found,
   * or if one of several owners was enough: that promises nothing about the next read.
   */
  private otherSideWriteBack(stale: readonly Contact[]): Omit<WriteBackTask, 'writeTo'> | undefined {
    const { partition } = this.address;
    const others = this.view.transitionOwnersOf(partition);
    const { container, keyDots } = this.replies;
    if (others.length === 0 || (container.siblings.length === 0 && keyDots.length === 0)) return undefined;
    if (this.ownersRequired < 2 && this.view.readersOf(partition).length > 1) return undefined;
    const total = this.ownersRequiredBy(requirementsOf(this.quorum, others, localZone(this.deps, this.view)));
    const hasReplied = ({ id }: Member): boolean => this.timings.some(({ node }) => node === id);
    const lacking = others.filter((owner) => !hasReplied(owner) || stale.some(({ node }) => node === owner));
    const needed = total - (others.length - lacking.length);
    if (needed <= 0) return undefined;
    const ids = lacking.map(({ id }) => id);
    return { needed, stale: ids.slice(0, needed), spare: ids.slice(needed) };
  }

  private staleOwners(): readonly Contact[] {
    const stale = this.replies.stale();
    return stale.length === 0 ? stale : stale.filter(isOwner);
  }

  private writeBack(
    container: Container,
    stale: readonly Contact[],
    needed: number,
    others: Omit<WriteBackTask, 'writeTo'> | undefined,
  ): void {
    this.markSlowPath();
    this.awaitDeadline();
    const update = this.updateFor(stale);
    const writeTo = (owner: NodeId, done: ReplicateCallback) => this.writeTo(owner, update, done);
    const own = {
      needed,
      stale: stale.map(({ node }) => node.id),
      spare: this.unqueriedOwners().map(({ node }) => node.id),
    };
    const onWrittenBack = (isEnough: boolean): void => {
      if (this.isDone) return;
      if (isEnough) this.finish(container);
      else if (this.leftMs() < 1) this.failTimeout();
      else this.fail('quorum-impossible', 'too few owners could store the value that the read found');
    };
    writeBack({ ...own, writeTo }, (isEnough) => {
      if (isEnough && others !== undefined) writeBack({ ...others, writeTo }, onWrittenBack);
      else onWrittenBack(isEnough);
    });
  }

  private writeTo(owner: NodeId, update: ReplicateRequest, done: ReplicateCallback): void {
    this.timeline?.writesBack(owner);
    this.deps.readRepairs.writeBack(owner, update, this.leftMs(), (failure) => {
      this.timeline?.wroteBack(owner, failure);
      done(failure);
    });
  }

  /** Creates the update for these owners, which count as up to date from now on. */
  private updateFor(stale: readonly Contact[]): ReplicateRequest {
    const { container, keyDots, isComplete } = this.replies;
    invariant(isComplete, 'only what is known is sent on');
    for (const contact of stale) this.replies.markRepaired(contact);
    const { epoch, partition, key } = this.address;
    return { epoch, partition, key, dots: keyDots, container };
  }

  private repairWhenIdle(): void {
    if (!this.isDone || this.inFlight > 0) return;
    if (this.staleOwners().length > 0) this.fetchVersions((outcome) => outcome === 'complete' && this.repair());
  }

  private repair(): void {
    const stale = this.staleOwners();
    const owners = stale.map(({ node }) => node.id);
    this.timeline?.repairs(owners);
    this.deps.readRepairs.repairLater(owners, this.updateFor(stale));
  }

  private finish(container: Container): void {
    const { timings } = this;
    this.end(undefined);
    try {
      this.resolve(this.resultOf(container, timings), container);
    } catch (error) {
      // A value that cannot be decoded must fail this request, not the handling of the last response.
      this.reject(error);
    }
  }

  private resultOf(container: Container, timings: QuorumReport['timings']): GetResult {
    const { dot } = this.request;
    const { tally, hedged, view } = this;
    const { key } = this.address;
    const all = visibleSiblings(this.deps, key, container.siblings);
    const siblings = dot === undefined ? all : all.filter((one) => sameDot(one.dot, dot));
    const seen = dot === undefined ? container : { ...container, context: contextOfSibling(siblings, container) };
    const result: GetResult = {
      siblings,
      context: contextOfRead(this.deps, view, key, seen, siblings),
      quorum: {
        required: requiredBy(this.requirements),
        owners: tally.owners,
        fallbacks: tally.fallbacks,
        hedged,
        epoch: view.epoch,
        timings,
      },
    };
    return this.request.explain === true ? { ...result, explanation: this.ensureTimeline().explanation() } : result;
  }

  private failTimeout(): void {
    const detail = this.isMet
      ? `could not store the value on ${this.ownersRequired} owners in time`
      : `${describeShortfall(this.tally, requiredBy(this.requirements), 'responses')} in time`;
    this.fail('deadline-exceeded', detail);
  }

  private fail(code: ErrorCode, message: string): void {
    if (this.isDone) return;
    const details = quorumDetails(this.view, requiredBy(this.requirements), this.tally);
    this.end(code);
    const error = new StoreError(code, message, { ...details, retryable: true });
    this.reject(this.request.explain === true ? explained(error, this.ensureTimeline().explanation()) : error);
  }

  private end(code: ErrorCode | undefined): void {
    this.isDone = true;
    this.timer?.cancel();
    if (this.cancelLocalRead?.()) this.inFlight--;
    this.repairWhenIdle();
    const { clock, slowLog } = this.deps;
    const nowMs = clock.monotonicMs();
    const tookMs = nowMs - this.startedMs;
    if (slowLog.isSlow(tookMs, nowMs))
      slowLog.write(this.request, tookMs, code, () => this.ensureTimeline().explanation());
  }

  /** Call this before each step that fast reads lack, so that the slow log includes it. */
  private markSlowPath(): void {
    if (!this.isDone && this.deps.slowLog.isOn) this.ensureTimeline();
  }

  /** Starts recording steps, and reconstructs the earlier ones. */
  private ensureTimeline(): ReadTimeline {
    if (this.timeline !== undefined) return this.timeline;
    const { deps, view, replies, timings } = this;
    const head = { coordinator: deps.self, epoch: view.epoch, required: requiredBy(this.requirements) };
    const timeline = new ReadTimeline(deps.clock, this.startedMs, head);
    for (const { owner, status } of this.plan.skipped) timeline.skipped(owner.id, status);
    for (const contact of this.contacts) {
      if (this.tally.isUnqueried(contact.node)) continue;
      if (isOwner(contact)) timeline.queried(contact.node.id, 'owner', undefined, 0);
      else timeline.queried(contact.node.id, 'fallback', contact.owner.id, 0);
    }
    for (const [index, { by, container }] of replies.all.entries())
      timeline.replied(by.node.id, container, timings[index]?.ms);
    if (this.isMet) timeline.met();
    if (this.isMet && replies.isComplete) timeline.decided(replies.container);
    this.timeline = timeline;
    return timeline;
  }
}

/** Covers the sibling or its CRDT entries. If it no longer exists, covers everything but the other siblings. */
function contextOfSibling(returned: readonly SiblingView[], container: Container): DotSet {
  if (returned.length === 0) return without(container.context, dotsOf(container));
  return dotSetOf(returned.flatMap(({ dot, merged }) => merged?.dots ?? [dot]));
}
