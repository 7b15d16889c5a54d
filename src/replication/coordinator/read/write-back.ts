import type { MergedReplies } from '../../../core/causality/merged-replies.ts';
import type { Member } from '../../../core/cluster/cluster-state.ts';
import type { NodeId } from '../../../core/ids.ts';
import { invariant } from '../../../core/invariant.ts';
import { type QuorumRequirement, requiredBy } from '../../../core/quorum/quorum-spec.ts';
import { type QuorumOutcome, ReplyTally } from '../../../core/quorum/reply-tally.ts';
import { StoreError } from '../../../platform/contracts/errors.ts';
import { type FailureReason, whySkipped } from '../node-failures.ts';
import {
  type Contact,
  describeFullDisks,
  isOwner,
  type MemberTally,
  quorumDetails,
  requirementsOf,
} from '../routing/request-plan.ts';
import type { PlannedRead } from './read-messages.ts';
import type { ReadQuorum } from './read-quorum.ts';

/**
 * Chooses the owners that are sent a read's result before the response, and counts those that have it. They must be
 * enough for every later quorum to include one of them (rule monotonic-reads):
 *
 * 1. As many owners as had to reply, in the same zones. If a fallback was needed, `pr` owners are enough.
 * 2. While the partition changes its owners, as many of the other side. That is not needed if nothing was found, or if
 *    one of several owners was enough: such a read promises nothing about the next one.
 */
export class WriteBack {
  /** How many of the owners that serve reads must have the result. */
  readonly required: number;
  readonly tally: MemberTally;
  private readonly candidates: readonly Member[];

  /** `stale`: the owners that have replied without the result. */
  constructor(
    private readonly read: PlannedRead,
    quorum: ReadQuorum,
    replies: MergedReplies<Contact>,
    private readonly stale: readonly Member[],
  ) {
    const { view, partition, plan } = read;
    const replied = replies.all.filter(({ by }) => isOwner(by)).map(({ by }) => by.node);
    const isMetByOwners = quorum.tally.owners >= requiredBy(read.requirements);
    const ownSide = read.requirements.map(({ of, total, owners }) =>
      atLeast(isMetByOwners ? Math.min(total, of.filter((owner) => replied.includes(owner)).length) : owners, of),
    );
    this.required = requiredBy(ownSide);
    const isFound = replies.container.siblings.length > 0 || replies.keyDots.length > 0;
    const isPromised = this.required > 1 || plan.owners.length === 1;
    const others = isFound && isPromised ? view.transitionOwnersOf(partition) : [];
    const otherSide = (others.length === 0 ? [] : requirementsOf(read.quorum, others, read.zone)).map(
      ({ of, total, owners }) => atLeast(isMetByOwners ? total : owners, of),
    );
    this.candidates = [...new Set([...quorum.ownersByPreference(), ...plan.owners, ...others])];
    this.tally = new ReplyTally(this.candidates, [...ownSide, ...otherSide], 'unqueried');
    for (const owner of replied) if (!stale.includes(owner)) this.tally.acked(owner);
    for (const { owner, status } of plan.skipped) this.tally.failed(owner, whySkipped(status));
  }

  /** The first recipients: all stale owners, and as many others as are needed. */
  begin(): readonly Member[] {
    for (const owner of this.stale) this.tally.markQueried(owner);
    return [...this.stale, ...this.needed()];
  }

  /** The further recipients without which too few would have the result. */
  needed(): readonly Member[] {
    const recipients: Member[] = [];
    for (let next = this.take('slot'); next !== undefined; next = this.take('slot')) recipients.push(next);
    return recipients;
  }

  /** `failure` is undefined if the owner has the result durably. */
  count(id: NodeId, failure: FailureReason | undefined): QuorumOutcome {
    const owner = this.candidates.find((candidate) => candidate.id === id);
    invariant(owner !== undefined, 'only owners are sent the result');
    return failure === undefined ? this.tally.acked(owner) : this.tally.failed(owner, failure);
  }

  /** One more recipient, for a hedge: if possible from the zone or side in which too few have the result. */
  spare(): Member | undefined {
    return this.take('spare', this.tally.unmet?.of) ?? this.take('spare');
  }

  /** The error once too few can get the result. It names the owners that have not stored it. */
  failure(): StoreError {
    const details = quorumDetails(this.read.view, this.required, this.tally);
    const fullDisks = describeFullDisks(details.failed ?? []);
    const detail = `too few owners could store the value that the read found${fullDisks ? `: ${fullDisks}` : ''}`;
    return new StoreError('quorum-impossible', detail, { ...details, retryable: true });
  }

  private take(benefit: 'slot' | 'spare', among = this.candidates): Member | undefined {
    const owner = this.candidates.find((each) => among.includes(each) && this.tally.benefitOf(each) === benefit);
    if (owner !== undefined) this.tally.markQueried(owner);
    return owner;
  }
}

const atLeast = (total: number, of: readonly Member[]): QuorumRequirement<Member> => ({ of, total, owners: 0 });
