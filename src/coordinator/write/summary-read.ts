import type { ErrorDetails } from '../../contracts/errors.ts';
import type { Member } from '../../core/cluster/cluster-state.ts';
import type { NodeId } from '../../core/ids.ts';
import { type KeySummary, mergeSummaries } from '../../core/kinds/key-summary.ts';
import { type QuorumRequirement, requiredBy } from '../../core/quorum/quorum-spec.ts';
import type { SummaryRequest } from '../../replica/messages/key-summaries.ts';
import { type Contact, isOwner, type RequestPlan } from '../routing/request-plan.ts';
import type { SummaryMessage, WriteEffects } from './write-messages.ts';

export interface SummaryReadSpec {
  /** A majority of these owners makes the read complete. */
  readonly majority: QuorumRequirement<Member>;
  /** The write's own quorum. Without a majority, the nodes that can meet it are read instead. */
  readonly quorum: readonly QuorumRequirement<Member>[];
  /** Whether it waits for a majority only until the first hedge. With `w=1`, only a possible retry is worth more. */
  readonly isImpatient: boolean;
  /** Whether an owner that has lost data can stand for itself in that quorum. */
  readonly acceptsPartial: boolean;
}

/** `minority`: no majority is in reach, but the nodes that have replied can store the write. */
export type ReadOutcome = 'pending' | 'majority' | 'minority' | 'failed';

interface Queried {
  readonly contact: Contact;
  state: 'pending' | 'complete' | 'partial' | 'failed';
  reason: string;
}

/** Chooses the nodes whose summaries a write reads, and decides when it has enough. `plan` is always the latest one. */
export class SummaryRead {
  /** Of all replies so far. */
  summary: KeySummary | undefined;
  private readonly queried: Queried[] = [];
  /** To owners. */
  private readonly message: SummaryMessage;
  private ofHints: SummaryMessage | undefined;
  /** Summaries are small, so the first hedge asks all other owners. */
  private hedges = 0;

  constructor(
    readonly spec: SummaryReadSpec,
    request: SummaryRequest,
  ) {
    this.message = { kind: 'summary', request };
  }

  /** False for messages of an earlier read. */
  hasSent(message: unknown): boolean {
    return message === this.message || message === this.ofHints;
  }

  /** Returns the nodes to query now, which count as pending from here on. */
  next(plan: RequestPlan): WriteEffects {
    const { of, total } = this.spec.majority;
    const wantsMajority = this.wantsMajority(plan);
    const isEnough = wantsMajority && !this.exceedsMajority;
    const isSparing = isEnough && this.hedges === 0;
    let wanted = isSparing ? total - this.count(of, 'complete', 'pending') : Number.POSITIVE_INFINITY;
    const sends = [];
    for (const contact of plan.contacts) {
      if (wanted <= 0) break;
      if (!this.isUntried(contact) || (wantsMajority && !(isEnough ? of.includes(contact.node) : isOwner(contact))))
        continue;
      wanted--;
      this.queried.push({ contact, state: 'pending', reason: '' });
      sends.push({ kind: 'send', to: contact.node.id, message: this.messageTo(contact) } as const);
    }
    return sends;
  }

  /** Sets the timer for the next hedge. */
  get timer(): WriteEffects[number] {
    return { kind: 'hedge', message: this.message, earlier: this.hedges, needsNoPermit: this.spec.isImpatient };
  }

  hedge(): void {
    this.hedges++;
  }

  replied(node: NodeId, summary: KeySummary): void {
    this.summary = this.summary === undefined ? summary : mergeSummaries(this.summary, summary);
    if (!summary.isPartial) this.settle(node, 'complete');
    else this.settle(node, this.spec.acceptsPartial ? 'partial' : 'failed', 'has lost data');
  }

  failed(node: NodeId, reason: string): void {
    this.settle(node, 'failed', reason);
  }

  outcome(plan: RequestPlan): ReadOutcome {
    const { of, total } = this.spec.majority;
    if (this.count(of, 'complete') >= total)
      return this.exceedsMajority && this.awaitsQuorum(plan) ? 'pending' : 'majority';
    if (this.wantsMajority(plan)) return 'pending';
    const contacts = this.responders();
    if (this.meetsQuorum(contacts)) return 'minority';
    return this.meetsQuorum([...contacts, ...this.hopefuls(plan)]) ? 'pending' : 'failed';
  }

  /** How many other nodes have replied. */
  remoteReplies(self: NodeId): number {
    const hasReplied = ({ contact, state }: Queried): boolean => contact.node.id !== self && state !== 'pending';
    return this.queried.filter(hasReplied).length;
  }

  shortfall(plan: RequestPlan): Pick<ErrorDetails, 'failed' | 'pending'> {
    const failed = this.queried.filter(({ state }) => state === 'failed');
    const lost = [...plan.skipped, ...plan.contacts].filter(
      (contact) => this.isLost(contact) && (this.find(contact.node.id)?.state ?? 'pending') === 'pending',
    );
    return {
      failed: [
        ...lost.map(({ node, status }) => ({ node: node.id, reason: status })),
        ...failed.map(({ contact, reason }) => ({ node: contact.node.id, reason })),
      ],
      pending: this.hopefuls(plan).flatMap(({ node }) => (this.find(node.id) === undefined ? [] : node.id)),
    };
  }

  /** A write with `w=all` replaces even what one owner has acknowledged, so it reads as many as it writes to. */
  private get exceedsMajority(): boolean {
    const { quorum, majority } = this.spec;
    return (
      requiredBy(quorum) > majority.total ||
      quorum.some(({ of, owners }) => owners > majority.total || of.some((one) => !majority.of.includes(one)))
    );
  }

  private awaitsQuorum(plan: RequestPlan): boolean {
    const responders = this.responders();
    const healthy = this.hopefuls(plan).filter(({ status }) => status === 'up');
    return !this.meetsQuorum(responders) && healthy.length > 0;
  }

  private responders(): readonly Contact[] {
    return this.queried
      .filter(({ state }) => state === 'complete' || state === 'partial')
      .map(({ contact }) => contact);
  }

  private wantsMajority(plan: RequestPlan): boolean {
    const { of, total } = this.spec.majority;
    if (this.spec.isImpatient && this.hedges > 0) return false;
    let possible = this.count(of, 'complete');
    for (const contact of plan.contacts) if (of.includes(contact.node) && this.isHopeful(contact)) possible++;
    return possible >= total;
  }

  /** The nodes that have not replied yet, and still may. */
  private hopefuls({ contacts }: RequestPlan): readonly Contact[] {
    return contacts.filter((contact) => this.isHopeful(contact));
  }

  private isHopeful(contact: Contact): boolean {
    return !this.isLost(contact) && (this.find(contact.node.id)?.state ?? 'pending') === 'pending';
  }

  private isUntried(contact: Contact): boolean {
    return !this.isLost(contact) && this.find(contact.node.id) === undefined;
  }

  /** On an overloaded machine, heartbeats may be late while replies are not. So a suspect gets one hedge delay. */
  private isLost(contact: Contact): boolean {
    return isOwner(contact) && (contact.status === 'down' || (contact.status === 'suspect' && this.hedges > 0));
  }

  private meetsQuorum(contacts: readonly Contact[]): boolean {
    return this.spec.quorum.every(({ of, total, owners }) => {
      const served = of.filter((owner) => contacts.some((contact) => contact.owner === owner));
      return (
        served.length >= total && of.filter((owner) => contacts.some(({ node }) => node === owner)).length >= owners
      );
    });
  }

  private count(of: readonly Member[], state: Queried['state'], other = state): number {
    let count = 0;
    for (const one of this.queried)
      if ((one.state === state || one.state === other) && of.includes(one.contact.node)) count++;
    return count;
  }

  private settle(node: NodeId, state: Queried['state'], reason = ''): void {
    const queried = this.find(node);
    if (queried === undefined) return;
    queried.state = state;
    queried.reason = reason;
  }

  private find(node: NodeId): Queried | undefined {
    for (const one of this.queried) if (one.contact.node.id === node) return one;
    return undefined;
  }

  private messageTo(contact: Contact): SummaryMessage {
    if (isOwner(contact)) return this.message;
    this.ofHints ??= { kind: 'summary', request: { ...this.message.request, ofHints: true } };
    return this.ofHints;
  }
}
