import type { MemberNumber } from '../ids.ts';
import { invariant } from '../invariant.ts';
import { memoized } from '../memoized.ts';
import { fairShares, type Holder } from './fair-share.ts';
import { FlowNetwork } from './min-cost-flow.ts';
import { type SpreadGroup, spreadGroups } from './spread.ts';

/** The members that are to own partitions, and how many owners each partition is to have. */
export interface Placement {
  readonly members: readonly (Holder & { readonly number: MemberNumber })[];
  readonly partitions: number;
  readonly replicas: number;
}

/** A division of the members into groups, or into subgroups. Members are named by their index in the placement. */
interface Level {
  /** Members, by set. */
  readonly sets: readonly (readonly number[])[];
  /** The set of each member. */
  readonly setOf: readonly number[];
  /** The network's node through which a partition's replicas reach a set, by partition x sets + set. */
  readonly nodes: Map<number, number>;
}

/** A node from which new replicas of a partition can flow to these members. */
interface Branch {
  readonly partition: number;
  readonly members: readonly number[];
  readonly node: number;
}

/** How many edges a branch gets per search. With fewer, there are more searches; with more, each takes longer. */
const EDGES_AT_ONCE = 8;

/**
 * Chooses the owners of each partition by min-cost flow, with as few new replicas as the shares and the spread over
 * zones and machines allow.
 *
 * A unit of flow is one replica. It flows partition -> (partition, group) -> (partition, subgroup) -> member -> zone ->
 * sink, where {@link spreadGroups} defines the groups and subgroups. The limits are the replicas of each partition,
 * those of each group, one for each subgroup and each member, and the rounded shares. A replica that exists already
 * costs 0, another 1.
 *
 * Any member may get a replica of any partition, so 256 members and 65,536 partitions would need 17 million edges. So
 * the network starts with the replicas that exist, and gets an edge for a new one only where that shortens a path. The
 * flow is as cheap as with all edges. For 256 members and 4,096 partitions this takes a quarter of the time and of the
 * memory.
 */
export class OwnerNetwork {
  private readonly network: FlowNetwork;
  private readonly branches: Branch[] = [];
  private readonly limits: readonly SpreadGroup<Holder>[];
  private readonly groups: Level;
  private readonly subgroups: Level;
  private readonly firstPartition: number;
  /** The edge for a member's replica of a partition, by partition x members + member. */
  private readonly edges = new Map<number, number>();

  constructor(
    private readonly placement: Placement,
    before: readonly (readonly MemberNumber[])[],
  ) {
    const { members, partitions, replicas } = placement;
    this.limits = spreadGroups(members, replicas);
    const groups = this.limits.map(({ subgroups }) => subgroups.flat());
    const subgroups = this.limits.flatMap(({ subgroups }) => subgroups);
    this.groups = levelOf(members, groups);
    this.subgroups = levelOf(members, subgroups);
    const shares = fairShares(members, partitions, replicas);
    const zones = [...shares.zones.keys()];
    // The nodes are members, zones, the sink and partitions. Those of partitions in groups follow as they are needed.
    const sink = members.length + zones.length;
    this.firstPartition = sink + 1;
    this.network = new FlowNetwork(this.firstPartition + partitions);
    this.network.supply(sink, -partitions * replicas);
    for (const [zone, { floor, ceil }] of [...shares.zones.values()].entries()) {
      this.network.edge(members.length + zone, sink, { lower: floor, upper: ceil, cost: 0 });
    }
    for (const [member, { floor, ceil }] of shares.members.entries()) {
      const zone = members.length + zones.indexOf(members[member]?.zone ?? '');
      this.network.edge(member, zone, { lower: floor, upper: ceil, cost: 0 });
    }
    const positions = new Map(members.map(({ number }, member) => [number, member]));
    for (let partition = 0; partition < partitions; partition++) {
      this.addPartition(partition);
      for (const owner of before[partition] ?? []) {
        const member = positions.get(owner);
        if (member !== undefined) this.addReplica(partition, member, 0);
      }
    }
  }

  solve(): MemberNumber[][] {
    const isSolved = this.network.solve(() => this.addMissing());
    invariant(isSolved, 'the rules of placement can always be met');
    const { members, partitions } = this.placement;
    const owners: MemberNumber[][] = Array.from({ length: partitions }, () => []);
    for (const [key, edge] of this.edges) {
      const member = members[key % members.length];
      if (member !== undefined && this.network.flow(edge) === 1) {
        owners[Math.floor(key / members.length)]?.push(member.number);
      }
    }
    return owners.map(scattered);
  }

  /** Adds the partition's supply, and a node for each group: an edge with a lower limit cannot be added later. */
  private addPartition(partition: number): void {
    const root = this.firstPartition + partition;
    this.network.supply(root, this.placement.replicas);
    for (const [group, { least, most }] of this.limits.entries()) {
      const node = this.limits.length === 1 ? root : this.network.branch(root, least, most);
      this.addNode(this.groups, partition, group, node);
    }
  }

  private addReplica(partition: number, member: number, cost: number): void {
    const subgroup = this.subgroups.setOf[member] ?? 0;
    // A subgroup's node limits it to one replica, which the edge of its only member does too. If the subgroups are
    // zones, the node is added anyway: without it, the solver would choose another of the equally good tables, and the
    // simulator's recorded schedules depend on that choice.
    const isAlone = this.subgroups.sets[subgroup]?.length === 1 && this.limits.length > 1;
    if (!isAlone && nodeFor(this.subgroups, partition, member) === undefined)
      this.addNode(this.subgroups, partition, subgroup, this.network.branch(this.nodeTowards(partition, member), 0, 1));
    const edge = this.network.edge(this.nodeTowards(partition, member), member, { lower: 0, upper: 1, cost });
    this.edges.set(this.replicaKey(partition, member), edge);
  }

  private addNode({ sets, nodes }: Level, partition: number, set: number, node: number): void {
    nodes.set(partition * sets.length + set, node);
    this.branches.push({ partition, members: sets[set] ?? [], node });
  }

  /** The last node that the partition's replicas share on their way to the member. */
  private nodeTowards(partition: number, member: number): number {
    const node = nodeFor(this.subgroups, partition, member) ?? nodeFor(this.groups, partition, member);
    invariant(node !== undefined, 'every group has its node');
    return node;
  }

  /** Adds edges for new replicas that shorten a path. Returns false if there are none. */
  private addMissing(): boolean {
    const distances = this.placement.members.map((_, member) => this.network.distanceTo(member));
    // Many branches have the same members and distance, and share their list of candidates.
    const cache = new Map<readonly number[], Map<number, number[]>>();
    const edgeCount = this.edges.size;
    // New edges may add branches, which are handled after the next search.
    for (const { partition, members, node } of [...this.branches]) {
      const through = this.network.distanceTo(node) + 1;
      const farther = () => members.filter((member) => (distances[member] ?? 0) > through);
      const byDistance = memoized(cache, members, () => new Map<number, number[]>());
      this.addShortcuts(partition, memoized(byDistance, through, farther));
    }
    return this.edges.size > edgeCount;
  }

  /**
   * Adds up to {@link EDGES_AT_ONCE} edges to pseudo-random members, and shuffles the list for it. With one order for
   * all partitions, the same members would share all their partitions, and the load of a dead member would fall on a
   * few instead of on all.
   */
  private addShortcuts(partition: number, members: number[]): void {
    const enough = this.edges.size + EDGES_AT_ONCE;
    for (let tried = 0; tried < members.length && this.edges.size < enough; tried++) {
      const drawn = tried + (hash(partition, tried) % (members.length - tried));
      const member = members[drawn] ?? 0;
      members[drawn] = members[tried] ?? 0;
      members[tried] = member;
      if (this.isShortcut(partition, member)) this.addReplica(partition, member, 1);
    }
  }

  private isShortcut(partition: number, member: number): boolean {
    if (this.edges.has(this.replicaKey(partition, member))) return false;
    const from = this.nodeTowards(partition, member);
    return this.network.distanceTo(from) + 1 < this.network.distanceTo(member);
  }

  private replicaKey(partition: number, member: number): number {
    return partition * this.placement.members.length + member;
  }
}

function levelOf<Member>(members: readonly Member[], sets: readonly (readonly Member[])[]): Level {
  const setOf = new Map(sets.flatMap((those, set) => those.map((member) => [member, set] as const)));
  const numbers = members.map((member) => setOf.get(member) ?? 0);
  const positions = sets.map((_, set) => [...members.keys()].filter((position) => numbers[position] === set));
  return { sets: positions, setOf: numbers, nodes: new Map() };
}

const nodeFor = ({ sets, setOf, nodes }: Level, partition: number, member: number): number | undefined =>
  nodes.get(partition * sets.length + (setOf[member] ?? 0));

/** The partition's owners in a pseudo-random order. */
function scattered(owners: readonly MemberNumber[], partition: number): MemberNumber[] {
  return [...owners].sort((a, b) => hash(partition, a) - hash(partition, b));
}

function hash(partition: number, number: number): number {
  return mix(Math.imul(partition + 1, 0x9e37_79b1) ^ mix(number));
}

/** The finalizer of MurmurHash3: a permutation of 32-bit integers in which every bit depends on every other. */
function mix(value: number): number {
  let bits = Math.imul(value ^ (value >>> 16), 0x85eb_ca6b);
  bits = Math.imul(bits ^ (bits >>> 13), 0xc2b2_ae35);
  return (bits ^ (bits >>> 16)) >>> 0;
}
