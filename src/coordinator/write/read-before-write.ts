/**
 * The read that precedes a blind write (rules read-before-write and idempotent-retries): which writes need one, what
 * they take from it, and which nodes are asked.
 *
 * Each node replies with its *summary* of the key: a context, receipts and a new timestamp, but no values. The write
 * takes these before it is sent anywhere, so it replaces the same values wherever and however late it is stored.
 */

import type { ErrorDetails } from '../../contracts/errors.ts';
import { EMPTY_DOTS, hasDot } from '../../core/causality/dot-set.ts';
import type { Timestamp } from '../../core/causality/timestamp.ts';
import type { Member } from '../../core/cluster/cluster-state.ts';
import type { NodeId } from '../../core/ids.ts';
import { invariant } from '../../core/invariant.ts';
import type { KeyChange } from '../../core/key-change.ts';
import { NO_FACTS } from '../../core/kinds/context-facts.ts';
import { TOKEN_LATEST_RECEIPTS } from '../../core/kinds/context-token.ts';
import { type KeySummary, mergeSummaries } from '../../core/kinds/key-summary.ts';
import { LOWEST_RANK } from '../../core/kinds/rank.ts';
import { latestReceipts } from '../../core/kinds/receipts.ts';
import { type QuorumRequirement, requiredBy } from '../../core/quorum/quorum-spec.ts';
import type { SummaryRequest } from '../../replica/messages/key-summaries.ts';
import type { WriteToStore } from '../../replica/writes/client-write.ts';
import type { WriteRequest } from '../api.ts';
import { type Contact, isOwner, type RequestPlan } from '../routing/request-plan.ts';
import type { SummaryMessage, WriteEffects } from './write-messages.ts';

/**
 * Whether the write replaces values that its client has not read. Under LWW, a put does so by its timestamp alone, so
 * it reads only to learn whether it is a retry.
 */
export function needsRead({ change, context, idempotencyKey }: WriteToStore, isLww: boolean): boolean {
  if (change.kind === 'operate')
    return context === undefined && change.operation.steps.some(({ kind }) => kind === 'remove' || kind === 'assign');
  if (!isLww) return context === undefined;
  return idempotencyKey !== undefined || (context === undefined && change.kind === 'delete');
}

export function purposeOf(change: KeyChange): SummaryRequest['purpose'] {
  invariant(change.kind !== 'touch', 'a touch reads values, not summaries');
  if (change.kind !== 'operate') return change.kind;
  const removesField = change.operation.steps.some((step) => step.kind === 'remove' && step.member === undefined);
  return removesField ? 'remove field' : 'operate';
}

/** Whether the client's token may have omitted receipts that the write must inherit. */
export const mayLackReceipts = ({ receipts = NO_FACTS.receipts }: WriteToStore): boolean =>
  receipts.length >= TOKEN_LATEST_RECEIPTS;

/** Whether the write must find out by a read that it was applied before. */
export const mayBeRetry = (write: WriteToStore, isLww: boolean): boolean =>
  write.idempotencyKey !== undefined && needsRead(write, isLww);

/**
 * A write with a context inherits only the receipts that this covers. Others must go before summaries are merged: the
 * merge keeps one receipt for each write, which might be that of a copy that the client has not seen.
 */
export function asSeenBy({ context }: WriteToStore, summary: KeySummary): KeySummary {
  if (context === undefined) return summary;
  return { ...summary, receipts: summary.receipts.filter(({ dot }) => hasDot(context, dot)) };
}

/**
 * Whether a retry would replace later values if the read missed its first attempt. Not so for a put that may leave
 * siblings: without a majority, {@link withSummary} lets it replace nothing.
 */
export const isRetryDestructive = (write: WriteToStore, isLww: boolean): boolean =>
  mayBeRetry(write, isLww) && (isLww || write.change.kind !== 'put');

/**
 * A write with an `Idempotency-Key` and a context ranks just above what its client has read, and not by its timestamp.
 * A late retry gets a new timestamp, with which it would outrank the writes that have followed its first attempt.
 */
export function rankOf(
  { change, idempotencyKey }: Pick<WriteRequest, 'change' | 'idempotencyKey'>,
  read: Timestamp,
  isLww: boolean,
): Timestamp | undefined {
  return idempotencyKey === undefined || isLww || change.kind === 'operate' ? undefined : ((read + 1) as Timestamp);
}

/** The write after its read. `majorityZone`: where a majority has replied, or `ALL_ZONES`. Undefined if none has. */
export function withSummary(
  write: WriteToStore,
  { context, timestamp, receipts, sums }: KeySummary,
  majorityZone: string | undefined,
  isLww: boolean,
): WriteToStore {
  if (write.context !== undefined) {
    const inherited = latestReceipts([write.receipts ?? NO_FACTS.receipts, receipts]);
    return withFields(write, { receipts: inherited, timestamp: isLww ? timestamp : write.timestamp });
  }
  const isRanked = write.change.kind === 'put' && !isLww;
  // It may be a retry whose receipt the read has missed, so it must neither replace nor outrank any value.
  if (isRanked && majorityZone === undefined && write.idempotencyKey !== undefined)
    return withFields(write, { context: EMPTY_DOTS, timestamp, rank: LOWEST_RANK, isBlind: true });
  const zone = isRanked ? majorityZone : undefined;
  return withFields(write, { context, timestamp, receipts, sums, isBlind: true, majorityZone: zone });
}

/** Every write has all fields from the start, so a copy keeps its hidden class in V8, and its users stay fast. */
export const withFields = (write: WriteToStore, fields: Partial<WriteToStore>): WriteToStore =>
  Object.assign({ ...write }, fields);

export interface SummaryReadSpec {
  /** A majority of these owners makes the read complete. */
  readonly majority: QuorumRequirement<Member>;
  /** The write's own quorum. Without a majority, the nodes that can meet it are read instead. */
  readonly quorum: readonly QuorumRequirement<Member>[];
  /** If so, the read waits for a majority only for one hedge delay, and then makes do with the write's own quorum. */
  readonly isMajorityOptional: boolean;
  /** Whether the summary of an owner that has lost data counts for that quorum. It never counts for the majority. */
  readonly acceptsPartial: boolean;
}

/** `minority`: no majority is in reach, but the nodes that have replied can store the write. */
export type SummaryOutcome = 'pending' | 'majority' | 'minority' | 'failed';

interface Queried {
  readonly contact: Contact;
  state: 'pending' | 'complete' | 'partial' | 'failed';
  reason: string;
}

/** Chooses the nodes whose summaries a write reads, and decides when it has enough. `plan` is always the latest one. */
export class SummaryRead {
  private merged: KeySummary | undefined;
  private readonly queried: Queried[] = [];
  /** To owners. */
  private readonly message: SummaryMessage;
  private ofHints: SummaryMessage | undefined;
  private hedges = 0;

  constructor(
    readonly spec: SummaryReadSpec,
    request: SummaryRequest,
  ) {
    this.message = { kind: 'summary', request };
  }

  /** The merge of all replies. */
  get summary(): KeySummary {
    invariant(this.merged !== undefined, 'a read ends with a reply');
    return this.merged;
  }

  /** False for messages of an earlier read. */
  hasSent(message: unknown): boolean {
    return message === this.message || message === this.ofHints;
  }

  /** Returns the nodes to query now, which count as pending from here on. */
  next(plan: RequestPlan): WriteEffects {
    const { of, total } = this.spec.majority;
    const wantsMajority = this.wantsMajority(plan);
    const majorityOnly = wantsMajority && !this.exceedsMajority;
    // Summaries are small, so the first hedge asks all other owners.
    let wanted = majorityOnly && this.hedges === 0 ? total - this.count(of, 'complete', 'pending') : Infinity;
    const sends = [];
    for (const contact of plan.contacts) {
      if (wanted <= 0) break;
      const counts = !wantsMajority || (majorityOnly ? of.includes(contact.node) : isOwner(contact));
      if (!counts || this.isLost(contact) || this.find(contact.node.id) !== undefined) continue;
      wanted--;
      this.queried.push({ contact, state: 'pending', reason: '' });
      sends.push({ kind: 'send', to: contact.node.id, message: this.messageTo(contact) } as const);
    }
    return sends;
  }

  /** Sets the timer for the next hedge. */
  get timer(): WriteEffects[number] {
    return { kind: 'hedge', message: this.message, earlier: this.hedges, needsNoPermit: this.spec.isMajorityOptional };
  }

  hedge(): void {
    this.hedges++;
  }

  replied(node: NodeId, summary: KeySummary): void {
    this.merged = this.merged === undefined ? summary : mergeSummaries(this.merged, summary);
    if (!summary.isPartial) this.settle(node, 'complete');
    else this.settle(node, this.spec.acceptsPartial ? 'partial' : 'failed', 'has lost data');
  }

  failed(node: NodeId, reason: string): void {
    this.settle(node, 'failed', reason);
  }

  outcome(plan: RequestPlan): SummaryOutcome {
    const { of, total } = this.spec.majority;
    if (this.count(of, 'complete') >= total)
      return this.exceedsMajority && this.awaitsQuorum(plan) ? 'pending' : 'majority';
    if (this.wantsMajority(plan)) return 'pending';
    const contacts = this.responders();
    if (this.meetsQuorum(contacts)) return 'minority';
    return this.meetsQuorum([...contacts, ...this.awaited(plan)]) ? 'pending' : 'failed';
  }

  /** How many other nodes have replied. */
  remoteReplies(self: NodeId): number {
    return this.queried.filter(({ contact, state }) => contact.node.id !== self && state !== 'pending').length;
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
      pending: this.awaited(plan).flatMap(({ node }) => (this.find(node.id) === undefined ? [] : node.id)),
    };
  }

  /** A write that goes to more than a majority reads as many, so that `w=all` replaces even what `w=1` has written. */
  private get exceedsMajority(): boolean {
    const { quorum, majority } = this.spec;
    return (
      requiredBy(quorum) > majority.total ||
      quorum.some(({ of, owners }) => owners > majority.total || of.some((one) => !majority.of.includes(one)))
    );
  }

  private awaitsQuorum(plan: RequestPlan): boolean {
    return !this.meetsQuorum(this.responders()) && this.awaited(plan).some(({ status }) => status === 'up');
  }

  private responders(): readonly Contact[] {
    return this.queried
      .filter(({ state }) => state === 'complete' || state === 'partial')
      .map(({ contact }) => contact);
  }

  private wantsMajority(plan: RequestPlan): boolean {
    const { of, total } = this.spec.majority;
    if (this.spec.isMajorityOptional && this.hedges > 0) return false;
    let possible = this.count(of, 'complete');
    for (const contact of plan.contacts) if (of.includes(contact.node) && this.mayReply(contact)) possible++;
    return possible >= total;
  }

  /** The nodes that have not replied yet, and still may. */
  private awaited({ contacts }: RequestPlan): readonly Contact[] {
    return contacts.filter((contact) => this.mayReply(contact));
  }

  private mayReply(contact: Contact): boolean {
    return !this.isLost(contact) && (this.find(contact.node.id)?.state ?? 'pending') === 'pending';
  }

  /** On an overloaded machine, heartbeats may be late while replies are not. So a suspect gets one hedge delay. */
  private isLost(contact: Contact): boolean {
    return isOwner(contact) && (contact.status === 'down' || (contact.status === 'suspect' && this.hedges > 0));
  }

  private meetsQuorum(contacts: readonly Contact[]): boolean {
    return this.spec.quorum.every(({ of, total, owners }) => {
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
