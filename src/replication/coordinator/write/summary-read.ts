import type { Member } from '../../../core/cluster/cluster-state.ts';
import { type KeySummary, mergeSummaries } from '../../../core/contexts/key-summary.ts';
import type { NodeId } from '../../../core/ids.ts';
import { invariant } from '../../../core/invariant.ts';
import { type Quorum, type QuorumLevel, type QuorumRequirement, requiredBy } from '../../../core/quorum/quorum-spec.ts';
import type { ErrorDetails } from '../../../platform/contracts/errors.ts';
import { type Effect, NO_EFFECTS } from '../driver/machine.ts';
import { type FailureReason, whySkipped } from '../node-failures.ts';
import { type Contact, isOwner, type RequestPlan } from '../routing/request-plan.ts';
import { ByPlace, firstOf, type Placed } from './by-place.ts';
import { asSeenBy } from './read-before-write.ts';
import { replyOf } from './usual-replies.ts';
import type { SummaryMessage, SummaryReader, WriteMessage, WriteReplies } from './write-messages.ts';
import type { WritePolicy } from './write-policy.ts';

type Effects = readonly Effect<WriteMessage, never>[];

const MAJORITY = { total: 'quorum', owners: 0 } as const;
const LOCAL_MAJORITY = { total: 'local_quorum', owners: 0 } as const;

export const majorityFor = (level: QuorumLevel): Quorum => (level === 'local_quorum' ? LOCAL_MAJORITY : MAJORITY);

/**
 * `minority`: the write has asked for no more, or no majority is in reach, but the owners that are up have replied, and
 * the write can meet its quorum.
 */
type SummaryOutcome = 'pending' | 'majority' | 'minority' | 'failed';

interface Queried {
  readonly contact: Contact;
  state: 'pending' | 'complete' | 'partial' | 'failed';
  why: FailureReason | undefined;
}

/** Chooses the nodes whose summaries the writes of a lane read, and decides when they have enough. */
export class SummaryRead {
  /** The owners whose replies make the read complete: a majority, or fewer if the write's `r` says so. */
  readonly wanted: QuorumRequirement<Member>;
  readonly wantsMinority: boolean;
  /** The write's `r`, or else its own quorum. */
  private readonly quorum: readonly QuorumRequirement<Member>[];
  /** If that is more than a majority, as many are read, so that `w=all` replaces even what `w=1` has written. */
  private readonly exceedsMajority: boolean;
  /** The write's `r`, which is never lowered to fit (rule exact-quorums). Fallbacks count for it, as in a read. */
  private readonly ofRead: readonly QuorumRequirement<Member>[];
  /** Without the wanted owners, nodes that meet this are read instead. Only an `r` below a majority may fall short of `w`. */
  private readonly withoutWanted: readonly QuorumRequirement<Member>[];
  private readonly policy: WritePolicy;
  private readonly merged = new ByPlace<KeySummary>();
  private readonly queried: Queried[] = [];
  /** To owners. */
  private readonly message: SummaryMessage;
  private hedges = 0;
  private forgetfulOwners = 0;

  constructor(
    private readonly writes: readonly SummaryReader[],
    private plan: RequestPlan,
    round = 0,
  ) {
    const { write, policy, zone, r } = firstOf(writes).task;
    const ofRead = r === undefined ? [] : plan.requirementsOf({ total: r, owners: 0 }, zone);
    // A retry must meet the nodes that have its first attempt, whatever its `r`.
    const followsWrite = r === undefined || write.idempotencyKey !== undefined;
    const [majority] = plan.requirementsOf(majorityFor(followsWrite ? write.w : r), zone);
    invariant(majority !== undefined, 'a majority is one requirement');
    const fewer = ofRead.find(
      ({ of, total }) => !followsWrite && of.length === majority.of.length && total < majority.total,
    );
    this.wanted = fewer ?? majority;
    this.wantsMinority = fewer !== undefined;
    const ofWrite = this.wantsMinority ? [] : plan.requirementsOf({ total: write.w, owners: write.pw }, zone);
    this.withoutWanted = ofRead.length === 0 ? ofWrite : [...ofWrite, ...ofRead];
    this.quorum = followsWrite ? this.withoutWanted : ofRead;
    this.exceedsMajority = (followsWrite && exceeds(ofWrite, majority)) || exceeds(ofRead, majority);
    this.ofRead = ofRead;
    this.policy = policy;
    this.message = { kind: 'summary', entries: writes, round, ofHints: false };
  }

  copyFor(writes: readonly SummaryReader[]): SummaryRead {
    const copy = new SummaryRead(writes, this.plan, this.message.round);
    Object.assign(copy, this, { writes, message: copy.message, queried: this.queried.map((one) => ({ ...one })) });
    return copy;
  }

  /** The merge of all replies. */
  summaryOf(write: Placed): KeySummary {
    return this.merged.get(write);
  }

  /** Whether an owner may have forgotten an earlier attempt, and no majority rules one out. */
  get isInDoubt(): boolean {
    return this.forgetfulOwners > 0 && this.count(this.wanted.of, 'complete') < this.wanted.total;
  }

  /** Whether the owners that have not replied could still end that doubt. */
  get mayBeSettled(): boolean {
    return (
      this.queried.some(({ state }) => state !== 'complete' && state !== 'partial') ||
      this.queried.length < this.wanted.of.length
    );
  }

  /** False for messages of an earlier read. */
  hasSent(message: WriteMessage): boolean {
    return message.kind === 'summary' && message.round === this.message.round;
  }

  /** Returns the nodes to query now, which count as pending from here on. */
  next(): Effects {
    const { of, total } = this.wanted;
    const wantsMajority = this.wantsMajority();
    const majorityOnly = wantsMajority && !this.exceedsMajority;
    // Summaries are small, so the first hedge asks all other owners.
    let missing = majorityOnly && this.hedges === 0 ? total - this.count(of, 'complete', 'pending') : Infinity;
    if (missing <= 0) return NO_EFFECTS;
    const asksFallbacks = this.ofRead.length > 0;
    const sends = [];
    for (const contact of this.plan.contacts) {
      const counts = !wantsMajority || (majorityOnly ? of.includes(contact.node) : asksFallbacks || isOwner(contact));
      if (!counts || this.isLost(contact) || this.find(contact.node.id) !== undefined) continue;
      this.queried.push({ contact, state: 'pending', why: undefined });
      sends.push({ kind: 'send', to: contact.node.id, message: this.messageTo(contact) } as const);
      if (--missing === 0) break;
    }
    return sends;
  }

  /** Sets the timer for the next hedge. */
  get timer(): Effects[number] {
    return { kind: 'hedge', message: this.message, earlier: this.hedges, needsNoPermit: this.isMajorityOptional };
  }

  /** `plan` is a new one, since the delay may have shown which nodes are unreachable. */
  hedge(plan: RequestPlan): void {
    this.plan = plan;
    this.hedges++;
  }

  /**
   * An owner that has lost data, or may have forgotten an earlier attempt, never counts for the majority. It may for the
   * write's own quorum.
   */
  replied(node: NodeId, replies: WriteReplies): void {
    const { writes, merged, policy } = this;
    for (const one of writes) {
      const [before, seen] = [merged.find(one), asSeenBy(one.task.write, replyOf('summary', replies, one).summary)];
      merged.set(one, before === undefined ? seen : mergeSummaries(before, seen));
    }
    const { summary } = replyOf('summary', replies, firstOf(writes));
    // A retry would replace later values if the read missed its first attempt. A ranked put then replaces nothing.
    const isRetryDestructive = policy.mayBeRetry && !policy.isRanked;
    this.forgetfulOwners += Number(summary.mayHaveForgotten);
    if (!summary.isPartial) this.settle(node, summary.mayHaveForgotten ? 'partial' : 'complete');
    else if (isRetryDestructive) this.settle(node, 'failed', { code: 'declined', reason: 'has lost data' });
    else this.settle(node, 'partial');
  }

  failed(node: NodeId, why: FailureReason, plan: RequestPlan): void {
    this.plan = plan;
    this.settle(node, 'failed', why);
  }

  outcome(): SummaryOutcome {
    const { of, total } = this.wanted;
    if (this.count(of, 'complete') >= total) return this.outcomeWithWanted();
    if (this.wantsMajority()) return 'pending';
    const [responders, awaited] = [this.responders(), this.awaited()];
    if (!this.meetsQuorum([...responders, ...awaited], this.withoutWanted)) return 'failed';
    if (!this.meetsQuorum(responders, this.withoutWanted) || this.awaitsOwner()) return 'pending';
    if (this.hasReadOwner || !this.policy.needsOwner) return 'minority';
    return awaited.some(isOwner) ? 'pending' : 'failed';
  }

  private outcomeWithWanted(): SummaryOutcome {
    if (this.wantsMinority) return 'minority';
    if (!this.exceedsMajority) return 'majority';
    if (this.awaitsQuorum()) return 'pending';
    const responders = this.responders();
    if (this.meetsQuorum(responders, this.ofRead)) return 'majority';
    return this.meetsQuorum([...responders, ...this.awaited()], this.ofRead) ? 'pending' : 'failed';
  }

  hasReplied(node: NodeId): boolean {
    return this.find(node)?.state === 'complete';
  }

  get fallbackReplies(): number {
    return this.responders().filter((contact) => !isOwner(contact)).length;
  }

  /** How many other nodes have replied. */
  remoteReplies(self: NodeId): number {
    return this.queried.filter(({ contact, state }) => contact.node.id !== self && state !== 'pending').length;
  }

  shortfall(): Pick<ErrorDetails, 'failed' | 'pending'> {
    const lost = [...this.plan.skipped, ...this.plan.contacts].filter(
      (contact) => this.isLost(contact) && (this.find(contact.node.id)?.state ?? 'pending') === 'pending',
    );
    return {
      failed: [
        ...lost.map(({ node, status }) => ({ node: node.id, ...whySkipped(status) })),
        ...this.queried.flatMap(({ contact, why }) => (why === undefined ? [] : { node: contact.node.id, ...why })),
      ],
      pending: this.awaited().flatMap(({ node }) => (this.find(node.id) === undefined ? [] : node.id)),
    };
  }

  /**
   * A client with `w=1` or `r=1` has chosen latency, so its write waits for a majority only for one hedge delay. A
   * possible retry that replaces values waits longer, because it could undo later writes.
   */
  private get isMajorityOptional(): boolean {
    return requiredBy(this.quorum) === 1 && !this.policy.mayBeRetry;
  }

  private get hasReadOwner(): boolean {
    return this.queried.some(({ contact, state }) => state === 'complete' && isOwner(contact));
  }

  /**
   * Fallbacks know only their hints, so their replies cannot replace that of an owner which is up. A write for which the
   * majority is optional waits for one owner only.
   */
  private awaitsOwner(): boolean {
    if (this.isMajorityOptional && this.hasReadOwner) return false;
    return this.awaited().some((contact) => isOwner(contact) && contact.status !== 'suspect');
  }

  private awaitsQuorum(): boolean {
    return !this.meetsQuorum(this.responders(), this.quorum) && this.awaited().some(({ status }) => status === 'up');
  }

  private responders(): readonly Contact[] {
    return this.queried
      .filter(({ state }) => state === 'complete' || state === 'partial')
      .map(({ contact }) => contact);
  }

  private wantsMajority(): boolean {
    const { of, total } = this.wanted;
    if (this.hedges > 0 && this.isMajorityOptional) return false;
    let possible = this.count(of, 'complete');
    for (const contact of this.plan.contacts) if (of.includes(contact.node) && this.mayReply(contact)) possible++;
    return possible >= total;
  }

  /** The nodes that have not replied yet, and still may. */
  private awaited(): readonly Contact[] {
    return this.plan.contacts.filter((contact) => this.mayReply(contact));
  }

  private mayReply(contact: Contact): boolean {
    return !this.isLost(contact) && (this.find(contact.node.id)?.state ?? 'pending') === 'pending';
  }

  /** On an overloaded machine, heartbeats may be late while replies are not. So a suspect gets one hedge delay. */
  private isLost(contact: Contact): boolean {
    return isOwner(contact) && (contact.status === 'down' || (contact.status === 'suspect' && this.hedges > 0));
  }

  private meetsQuorum(contacts: readonly Contact[], quorum: readonly QuorumRequirement<Member>[]): boolean {
    return quorum.every(({ of, total, owners }) => {
      const served = of.filter((owner) => contacts.some((contact) => contact.owner === owner));
      const direct = of.filter((owner) => contacts.some(({ node }) => node === owner));
      return served.length >= total && direct.length >= owners;
    });
  }

  private count(of: readonly Member[], state: Queried['state'], other = state): number {
    let count = 0;
    for (const one of this.queried)
      if ((one.state === state || one.state === other) && of.includes(one.contact.node)) count++;
    return count;
  }

  private settle(node: NodeId, state: Queried['state'], why?: FailureReason): void {
    const queried = this.find(node);
    if (queried === undefined) return;
    queried.state = state;
    queried.why = why;
  }

  private find(node: NodeId): Queried | undefined {
    for (const one of this.queried) if (one.contact.node.id === node) return one;
    return undefined;
  }

  private messageTo(contact: Contact): SummaryMessage {
    return isOwner(contact) ? this.message : { ...this.message, ofHints: true };
  }
}

function exceeds(quorum: readonly QuorumRequirement<Member>[], majority: QuorumRequirement<Member>): boolean {
  return (
    requiredBy(quorum) > majority.total ||
    quorum.some(({ of, owners }) => owners > majority.total || of.some((one) => !majority.of.includes(one)))
  );
}
