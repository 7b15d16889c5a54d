import type { ClusterState, Member } from '../../core/cluster/cluster-state.ts';
import { locationOf } from '../../core/cluster/member-location.ts';
import { holdersOf } from '../../core/cluster/ownership-change.ts';
import {
  type Epoch,
  type MemberNumber,
  type NodeId,
  type Partition,
  partition as partitionAt,
} from '../../core/ids.ts';
import { invariant } from '../../core/invariant.ts';
import { memoized } from '../../core/memoized.ts';
import { FallbackPlacement } from '../../core/ring/fallback-placement.ts';
import { type PreferenceList, preferenceList, type Ring } from '../../core/ring/preference-list.ts';

/**
 * The cluster state, indexed for requests: this is where they look up a partition's owners and fallbacks on the ring. A
 * view is immutable, so a request that keeps one sees consistent owners while the state changes.
 */
export class MembershipView {
  readonly epoch: Epoch;
  private readonly readers: readonly (readonly Member[])[];
  private readonly stages: readonly Epoch[];
  private readonly otherSides: ReadonlyMap<Partition, readonly Member[]>;
  private readonly byNumber: ReadonlyMap<MemberNumber, Member>;
  private readonly byId: ReadonlyMap<NodeId, Member>;
  private readonly machines: ReadonlyMap<Member, string>;
  /** The ring for fallbacks: only active members accept hints, and none of weight 0. */
  readonly ring: Ring;
  private readonly preferences: PreferenceList[] = [];
  /** By node, computed on first use: every round of anti-entropy needs them. */
  private readonly ownedPartitions = new Map<NodeId, readonly Partition[]>();
  private readonly heldPartitions = new Map<NodeId, readonly Partition[]>();
  private readonly partners = new Map<NodeId, readonly NodeId[]>();

  constructor(readonly state: ClusterState) {
    this.epoch = state.epoch;
    this.byNumber = new Map(state.members.map((member) => [member.number, member]));
    this.byId = new Map(state.members.map((member) => [member.id, member]));
    this.machines = new Map(state.members.map((member) => [member, locationOf(member).machine]));
    // Partitions with the same owners share one list, which saves cache misses on every request.
    const lists = new Map<string, readonly Member[]>();
    this.readers = state.ownership.map(({ owners }) =>
      memoized(lists, owners.join(), () => owners.map((number) => this.withNumber(number))),
    );
    this.stages = state.ownership.map(({ since }) => since);
    this.otherSides = new Map(
      state.ownership.flatMap(({ change }, index) =>
        change === undefined ? [] : [[partitionAt(index), change.others.map((number) => this.withNumber(number))]],
      ),
    );
    const active = state.members.filter((member) => member.state === 'active' && member.weight > 0);
    this.ring = {
      table: state.ownership.map(({ owners }) => owners),
      locations: new Map(active.map((member) => [member.number, locationOf(member)])),
    };
  }

  /** The owners that serve reads, in order of preference. */
  servingOwnersOf(partition: Partition): readonly Member[] {
    const readers = this.readers[partition];
    invariant(readers !== undefined, 'a partition of the cluster');
    return readers;
  }

  /** During an ownership change, the next or previous owners, of which writes need a quorum too. Else empty. */
  transitionOwnersOf(partition: Partition): readonly Member[] {
    return this.otherSides.get(partition) ?? NOBODY;
  }

  /** The owners of both sides, each once. Writes go to all of them. */
  allOwnersOf(partition: Partition): readonly Member[] {
    const [readers, otherSide] = [this.servingOwnersOf(partition), this.transitionOwnersOf(partition)];
    return otherSide.length === 0 ? readers : [...new Set([...readers, ...otherSide])];
  }

  /** All owners, and the standbys and former owners that still have a replica. */
  holdersOf(partition: Partition): readonly Member[] {
    const entry = this.state.ownership[partition];
    if (entry?.former === undefined && entry?.suspended === undefined) return this.allOwnersOf(partition);
    return holdersOf(entry).map((number) => this.withNumber(number));
  }

  preferenceOf(partition: Partition): PreferenceList {
    const otherSide = this.transitionOwnersOf(partition).map(({ number }) => number);
    const list = this.preferences[partition] ?? preferenceList(this.ring, partition, otherSide);
    this.preferences[partition] = list;
    return list;
  }

  /** Considers only machines: nodes in different zones may still share a disk. */
  fallbackPlacementOf(partition: Partition): FallbackPlacement<Member> {
    const sides = [this.servingOwnersOf(partition), this.transitionOwnersOf(partition)];
    return new FallbackPlacement(sides, (member) => this.machines.get(member) ?? member.id);
  }

  /** When the partition's owners last changed. A request from an older view is rejected (rule epoch-check). */
  since(partition: Partition): Epoch {
    const since = this.stages[partition];
    invariant(since !== undefined, 'a partition of the cluster');
    return since;
  }

  /** Whether the node is an owner, on either side of an ownership change. */
  owns(node: NodeId, partition: Partition): boolean {
    return (
      this.servingOwnersOf(partition).some(({ id }) => id === node) ||
      this.transitionOwnersOf(partition).some(({ id }) => id === node)
    );
  }

  /** Whether the node is to become an owner, and has yet to fetch the partition. */
  isFetching(node: NodeId, partition: Partition): boolean {
    const { owners = [], change } = this.state.ownership[partition] ?? {};
    const number = this.member(node)?.number;
    if (number === undefined || change?.stage !== 'joint') return false;
    return change.others.includes(number) && !owners.includes(number) && !change.done.includes(number);
  }

  /**
   * Whether the node fetches the partition, and may wait for disk space first. It may not if an owner was declared
   * lost, because the partition has too few replicas until the fetch is done.
   */
  mayPostponeFetch(node: NodeId, partition: Partition): boolean {
    return this.isFetching(node, partition) && this.servingOwnersOf(partition).every(({ state }) => state !== 'down');
  }

  holds(node: NodeId, partition: Partition): boolean {
    return this.owns(node, partition) || this.holdersOf(partition).some(({ id }) => id === node);
  }

  partitionsOf(node: NodeId): readonly Partition[] {
    return memoized(this.ownedPartitions, node, () => this.partitionsWhere((partition) => this.owns(node, partition)));
  }

  /** Includes partitions that the node has yet to drop. */
  partitionsHeldBy(node: NodeId): readonly Partition[] {
    return memoized(this.heldPartitions, node, () => this.partitionsWhere((partition) => this.holds(node, partition)));
  }

  /** The other nodes that hold any partition that this one holds. */
  partnersOf(node: NodeId): readonly NodeId[] {
    return memoized(this.partners, node, () => {
      const all = new Set(this.partitionsHeldBy(node).flatMap((partition) => this.holdersOf(partition)));
      return Array.from(all, ({ id }) => id).filter((id) => id !== node);
    });
  }

  private partitionsWhere(isWanted: (partition: Partition) => boolean): readonly Partition[] {
    return this.readers.map((_, index) => partitionAt(index)).filter(isWanted);
  }

  member(id: NodeId): Member | undefined {
    return this.byId.get(id);
  }

  withNumber(number: MemberNumber): Member {
    const member = this.byNumber.get(number);
    invariant(member !== undefined, 'every owner is a member');
    return member;
  }
}

const NOBODY: readonly never[] = [];
