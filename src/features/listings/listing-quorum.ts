import type { PartitionQuery } from '../../coordinator/queries/query-machine.ts';
import type { RequestPlan } from '../../coordinator/routing/request-plan.ts';
import type { Member } from '../../core/cluster/cluster-state.ts';
import type { NodeId, Partition } from '../../core/ids.ts';
import { type QuorumLevel, type QuorumRequirement, requiredBy } from '../../core/quorum/quorum-spec.ts';

/** How many owners of each partition a listing asks. */
export type ListingQuorum =
  /** With fewer, the listing is incomplete. */
  | { readonly kind: 'required'; readonly level: number }
  /** With fewer, it is degraded. It is complete with one. */
  | { readonly kind: 'preferred'; readonly level: QuorumLevel };

/** The owners of one partition that have responded for one page. */
export class PartitionTally implements PartitionQuery {
  readonly owners: readonly NodeId[];
  missing: number;
  readonly responded = new Set<NodeId>();
  private readonly requirements: readonly QuorumRequirement<Member>[];

  constructor(
    readonly partition: Partition,
    private readonly quorum: ListingQuorum,
    plan: RequestPlan,
    zone: string,
  ) {
    this.owners = plan.contacts.map(({ node }) => node.id);
    this.requirements = plan.requirementsOf({ total: quorum.level, owners: 0 }, zone);
    // Owners are asked nearest first, so only all of them are sure to include a majority of each zone.
    const wanted = this.requirements.length > 1 ? this.owners.length : requiredBy(this.requirements);
    const live = plan.contacts.filter(({ status }) => status !== 'suspect').length;
    this.missing = quorum.kind === 'required' ? quorum.level : Math.max(1, Math.min(wanted, live));
  }

  add(owner: NodeId): void {
    this.responded.add(owner);
    this.missing = Math.max(0, this.missing - 1);
  }

  /** The owners whose response would still count. */
  get awaited(): readonly NodeId[] {
    return this.missing === 0 ? [] : this.owners.filter((owner) => !this.responded.has(owner));
  }

  get count(): number {
    return this.responded.size;
  }

  get isComplete(): boolean {
    return this.count >= (this.quorum.kind === 'required' ? this.quorum.level : 1);
  }

  get isDegraded(): boolean {
    if (this.quorum.kind === 'required') return false;
    return this.requirements.some(({ of, total }) => of.filter(({ id }) => this.responded.has(id)).length < total);
  }

  /** The quorum for reading a key on which the owners differ. */
  get readLevel(): QuorumLevel {
    return this.isDegraded ? this.count : this.quorum.level;
  }
}
