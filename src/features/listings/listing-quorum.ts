import type { Member } from '../../core/cluster/cluster-state.ts';
import type { NodeId } from '../../core/ids.ts';
import type { QuorumLevel, QuorumRequirement } from '../../core/quorum/quorum-spec.ts';
import type { PartitionQuery } from '../../replication/coordinator/queries/query-machine.ts';
import type { RequestPlan } from '../../replication/coordinator/routing/request-plan.ts';
import type { Group, OfGroup } from './partition-groups.ts';

/** How many owners of each partition a listing asks. */
export interface ListingQuorum {
  /** With fewer than `required`, the listing is incomplete. With fewer than `preferred`, it is degraded: it needs one. */
  readonly kind: 'required' | 'preferred';
  readonly level: QuorumLevel;
}

/** The owners of one group of partitions that have responded for one page. */
export class GroupTally implements PartitionQuery, OfGroup<GroupTally> {
  readonly owners: readonly NodeId[];
  missing: number;
  readonly responded = new Set<NodeId>();
  /** The owners that count for the quorum, and have yet to reply. */
  private pending: readonly NodeId[];
  private readonly requirements: readonly QuorumRequirement<Member>[];

  constructor(
    public partitions: Group,
    private readonly quorum: ListingQuorum,
    private readonly plan: RequestPlan,
    private readonly zone: string,
  ) {
    this.owners = plan.contacts.map(({ node }) => node.id);
    this.requirements = plan.requirementsOf({ total: quorum.level, owners: 0 }, zone);
    this.pending = this.owners.filter((owner) => this.requirements.some(({ of }) => of.some(({ id }) => id === owner)));
    this.missing = this.wanted();
  }

  copyFor(partitions: Group): GroupTally {
    const copy = new GroupTally(partitions, this.quorum, this.plan, this.zone);
    for (const owner of this.responded) copy.responded.add(owner);
    copy.pending = this.pending;
    copy.missing = this.missing;
    return copy;
  }

  add(owner: NodeId): void {
    this.responded.add(owner);
    this.dismiss(owner);
    this.missing = this.wanted();
  }

  /** Stops waiting for an owner. */
  dismiss(owner: NodeId): void {
    this.pending = this.pending.filter((one) => one !== owner);
  }

  /** The owners whose response would still count. */
  get awaited(): readonly NodeId[] {
    return this.missing === 0 ? [] : this.pending;
  }

  /** Whether each set of replies that completes the page has one that is not from a witness. */
  get allowsWitnesses(): boolean {
    return this.quorum.kind === 'required' && this.requirements.length === 1;
  }

  get count(): number {
    return this.responded.size;
  }

  get isComplete(): boolean {
    return this.quorum.kind === 'required' ? this.shortfall() === 0 : this.count > 0;
  }

  get isDegraded(): boolean {
    return this.quorum.kind === 'preferred' && this.shortfall() > 0;
  }

  /** The quorum for reading a key on which the owners differ. */
  get readLevel(): QuorumLevel {
    return this.isDegraded ? this.count : this.quorum.level;
  }

  /** How many more owners to ask. */
  private wanted(): number {
    const [shortfall, left] = [this.shortfall(), this.owners.length - this.count];
    // Owners are asked nearest first, so only all of them are sure to include a majority of each zone.
    return shortfall > 0 && this.requirements.length > 1 ? left : Math.min(shortfall, left);
  }

  /** How many responses the quorum lacks. */
  private shortfall(): number {
    let sum = 0;
    for (const { of, total } of this.requirements)
      sum += Math.max(0, total - of.filter(({ id }) => this.responded.has(id)).length);
    return sum;
  }
}
