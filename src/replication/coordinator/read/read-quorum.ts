import type { Member } from '../../../core/cluster/cluster-state.ts';
import { requiredBy } from '../../../core/quorum/quorum-spec.ts';
import { type QuorumOutcome, ReplyTally } from '../../../core/quorum/reply-tally.ts';
import { StoreError } from '../../../platform/contracts/errors.ts';
import { type FailureReason, NO_HINT, whySkipped } from '../node-failures.ts';
import { type Contact, describeShortfall, isOwner, type MemberTally, quorumDetails } from '../routing/request-plan.ts';
import type { PlannedRead, ReplicaQuery } from './read-messages.ts';

/** Chooses the nodes that a read queries, in the order of its plan, and counts their replies. */
export class ReadQuorum {
  readonly tally: MemberTally;
  private contacts: readonly Contact[];
  private hasQueriedOwner = false;

  constructor(private readonly read: PlannedRead) {
    const { plan, requirements } = read;
    this.contacts = requiredBy(requirements) > 1 ? plan.quorumContacts : plan.contacts;
    this.tally = new ReplyTally(plan.owners, requirements, 'unqueried');
    for (const contact of this.contacts)
      if (!isOwner(contact)) this.tally.addFallback(contact.node, contact.owner, 'unqueried');
    for (const { owner, status } of plan.skipped) this.tally.failed(owner, whySkipped(status));
  }

  /**
   * The query for the next node, which counts as queried from now on. Undefined if none is left, and for `owner` also
   * if enough were queried. Of the owners that are queried from the start, only the first sends large values.
   */
  next(askedAs: 'owner' | 'hedge' | 'replacement'): ReplicaQuery | undefined {
    const contact = this.nextContact(askedAs);
    if (contact === undefined) return undefined;
    const areDotsEnough = askedAs === 'owner' && isOwner(contact) && this.hasQueriedOwner;
    this.hasQueriedOwner ||= isOwner(contact);
    this.tally.markQueried(contact.node);
    return { kind: 'query', read: this.read, contact, askedAs, areDotsEnough };
  }

  /** The query for one more owner than the quorum needs, if one is up in the zones of that quorum. */
  spareOwner(): ReplicaQuery | undefined {
    const contact = this.contacts.find((one) => isOwner(one) && one.status === 'up' && this.tally.benefitOf(one.node));
    if (contact === undefined) return undefined;
    this.tally.markQueried(contact.node);
    return { kind: 'query', read: this.read, contact, askedAs: 'owner', areDotsEnough: false };
  }

  /** A node that has failed gets a fallback, if one is left. */
  failed(contact: Contact, why: FailureReason): QuorumOutcome {
    const fallback = this.read.plan.replacement(this.read.partition, contact, this.tally, 'unqueried');
    if (fallback !== undefined) this.contacts = [...this.contacts, fallback];
    return this.tally.failed(contact.node, why);
  }

  /** The owners that are not known to be down. Those that were not queried come first: they have not been slow. */
  ownersByPreference(): readonly Member[] {
    const owners = this.contacts.filter(isOwner).map(({ node }) => node);
    const isUnqueried = (owner: Member): boolean => this.tally.isUnqueried(owner);
    return [...owners.filter(isUnqueried), ...owners.filter((owner) => !isUnqueried(owner))];
  }

  impossible(message: string): StoreError {
    return this.error('quorum-impossible', message);
  }

  /** `missed` says what did not happen in time. */
  timedOut(missed = describeShortfall(this.tally, requiredBy(this.read.requirements), 'responses')): StoreError {
    return this.error('deadline-exceeded', `${missed} in time`);
  }

  private error(code: 'quorum-impossible' | 'deadline-exceeded', message: string): StoreError {
    const { failed = [], ...details } = quorumDetails(this.read.view, requiredBy(this.read.requirements), this.tally);
    const healthy = this.tally.report().failed.filter(({ why }) => why === NO_HINT);
    const faulty = failed.filter(({ node }) => !healthy.some((one) => one.node.id === node));
    return new StoreError(code, message, { ...details, failed: faulty, retryable: true });
  }

  /** The first node that a requirement needs, owners for `pr` first; else a spare one for a hedge or replacement. */
  private nextContact(askedAs: ReplicaQuery['askedAs']): Contact | undefined {
    let next: Contact | undefined;
    let spare: Contact | undefined;
    for (const contact of this.contacts) {
      const benefit = this.tally.benefitOf(contact.node);
      if (benefit === 'owner') return contact;
      if (benefit === 'slot') next ??= contact;
      else if (benefit === 'spare') spare ??= contact;
    }
    return next ?? (askedAs === 'owner' ? undefined : spare);
  }
}
