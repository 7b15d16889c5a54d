import type { MemberNumber } from '../ids.ts';
import { invariant } from '../invariant.ts';
import { groupsBy, occurrences } from '../lists.ts';
import type { fairShares, Holder } from './fair-share.ts';
import { compareSpread, type Locations } from './location.ts';
import { FlowNetwork } from './min-cost-flow.ts';
import { OwnerNetwork } from './owner-network.ts';
import { isPartitionCount } from './partitioner.ts';
import type { spreadGroups } from './spread.ts';

/** The owners of each partition, in order of preference. */
export type OwnershipTable = readonly (readonly MemberNumber[])[];

export interface PlanMember extends Holder {
  readonly number: MemberNumber;
}

export interface PlanRequest {
  /** The members that may own partitions. Their order does not affect the plan. */
  readonly members: readonly PlanMember[];
  /** Q, a power of two. */
  readonly partitions: number;
  /** N, from 1. */
  readonly n: number;
  /** The current table, kept as far as possible. It may have other members and another N, but not another Q. */
  readonly before?: OwnershipTable;
  /** Members that are unreachable, or lack data that others have. */
  readonly unreachable?: ReadonlySet<MemberNumber>;
}

/**
 * Decides who owns each partition. The ring is cut into Q equal partitions once ({@link ./partitioner.ts}), and a table
 * in the cluster state names the N owners of each (Dynamo 6.2, strategy 3). So a change of members moves whole
 * partitions, and a request only looks up a row ({@link ./preference-list.ts}). This function computes that table when
 * the cluster is created or an operator changes it. The same request gives the same table.
 *
 * With k = min(N, members), in this order of importance:
 * 1. Every partition has k distinct owners, in min(k, zones) distinct zones, and on min(k, machines) distinct machines,
 *    spread as {@link spreadGroups} says.
 * 2. Every member holds its fair share ({@link fairShares}) rounded up or down, and so does every zone.
 * 3. No table that meets 1 and 2 needs fewer replicas, that is, owners that a partition did not have before.
 *    {@link withReachable} may depart from 2 and 3 where owners are unreachable, and from 1 where a whole zone or
 *    machine is.
 * 4. Every member comes first in an even part of its partitions (1/k, rounded up or down), second in an even part of
 *    the rest, and so on, with as few changes from before as that allows.
 *
 * 1 and 2 can always be met: if partitions were divisible, every member could take its share/Q of each, and a flow
 * between integer limits that exists in fractions also exists in integers. 3 is the least cost of such a flow.
 */
export function planOwnership(request: PlanRequest): OwnershipTable {
  const { partitions, n, before = [], unreachable = new Set() } = request;
  const members = [...request.members].sort((a, b) => a.number - b.number);
  invariant(isPartitionCount(partitions), `${partitions} partitions`);
  invariant(Number.isInteger(n) && n >= 1, `n is ${n}`);
  invariant(new Set(members.map((member) => member.number)).size === members.length, 'each member is named once');
  invariant(request.before === undefined || before.length === partitions, 'the table before has as many partitions');
  const replicas = Math.min(n, members.length);
  if (replicas === 0) return Array.from({ length: partitions }, () => []);
  const byZone = groupsBy(members, ({ zone }) => zone).flat();
  const chosen = new OwnerNetwork({ members: byZone, partitions, replicas }, before).solve();
  const locations = new Map(members.map((member) => [member.number, member]));
  return orderOwners(withReachable(chosen, before, locations, unreachable), before);
}

/**
 * Orders the owners of each partition, one position at a time (goal 4 of {@link planOwnership}). The first position
 * matters most: in a linearizable bucket, the first live owner proposes the partition's writes.
 *
 * An even choice always exists: to take the same fraction of every remaining owner is even, and integers can do the
 * same up to rounding (an equitable edge colouring; de Werra 1971).
 */
function orderOwners(owners: OwnershipTable, before: OwnershipTable): OwnershipTable {
  const ordered: MemberNumber[][] = owners.map(() => []);
  let left = owners;
  for (let position = 0; position < (owners[0]?.length ?? 0); position++) {
    const current = before.map((all) => all[position]);
    const chosen = chooseOne(left, current);
    for (const [partition, member] of chosen.entries()) ordered[partition]?.push(member);
    left = left.map((members, partition) => members.filter((member) => member !== chosen[partition]));
  }
  return ordered;
}

/** Chooses one of each partition's members, evenly, and keeps the current one where possible. */
function chooseOne(table: OwnershipTable, current: readonly (MemberNumber | undefined)[]): readonly MemberNumber[] {
  const held = [...holdings(table)];
  const nodes = new Map(held.map(([member], index) => [member, index]));
  const sink = held.length;
  const network = new FlowNetwork(sink + 1 + table.length);
  network.supply(sink, -table.length);
  for (const [node, [, count]] of held.entries()) {
    const even = count / (table[0]?.length ?? 1);
    network.edge(node, sink, { lower: Math.floor(even), upper: Math.ceil(even), cost: 0 });
  }
  const edges = table.map((members, partition) => {
    const node = sink + 1 + partition;
    network.supply(node, 1);
    return members.map((member) => {
      const cost = current[partition] === member ? 0 : 1;
      return network.edge(node, nodes.get(member) ?? 0, { lower: 0, upper: 1, cost });
    });
  });
  invariant(network.solve(), 'an even choice always exists');
  return table.map((members, partition) => {
    const chosen = members.find((_, index) => network.flow(edges[partition]?.[index] ?? 0) === 1);
    invariant(chosen !== undefined, 'every partition has an owner at this place');
    return chosen;
  });
}

/** How many partitions each member owns. */
export const holdings = (table: OwnershipTable): Map<MemberNumber, number> => occurrences(table.flat());

type Owners = readonly MemberNumber[];

/**
 * Lets no partition have fewer reachable owners than before, as far as N allows (rule keep-reachable-owners): a
 * reachable current owner replaces a planned one that is unreachable. Otherwise an even plan for fewer replicas could
 * leave a partition to an owner that is lost.
 *
 * Where a partition with an unreachable owner is to have fewer owners, a newcomer counts as unreachable too: it has yet
 * to fetch its replica, and enough current owners serve the partition.
 *
 * `locations`: of the members that may own partitions.
 */
function withReachable(
  planned: readonly Owners[],
  before: readonly Owners[],
  locations: Locations,
  unreachable: ReadonlySet<MemberNumber>,
): readonly Owners[] {
  if (unreachable.size === 0) return planned;
  return planned.map((owners, partition) => {
    const current = before[partition] ?? [];
    const excludesNewcomers = owners.length < current.length && current.some((member) => unreachable.has(member));
    const isAvailable = (member: MemberNumber): boolean =>
      !unreachable.has(member) && (!excludesNewcomers || current.includes(member));
    const kept = current.filter((member) => locations.has(member) && isAvailable(member));
    let next = owners;
    while (next.filter(isAvailable).length < Math.min(kept.length, next.length))
      next = swaps(next, current, kept, isAvailable).reduce((best, one) =>
        compareSpread(one, best, locations) > 0 ? one : best,
      );
    return next;
  });
}

/** Every way to replace an unavailable owner by one of `kept`. Owners without a replica yet are replaced first. */
function swaps(
  owners: Owners,
  current: Owners,
  kept: Owners,
  isAvailable: (member: MemberNumber) => boolean,
): readonly Owners[] {
  const hasReplica = (member: MemberNumber): number => Number(current.includes(member));
  const gone = owners.filter((member) => !isAvailable(member)).toSorted((a, b) => hasReplica(a) - hasReplica(b));
  const missing = kept.filter((member) => !owners.includes(member));
  return gone.flatMap((one) => missing.map((other) => owners.map((owner) => (owner === one ? other : owner))));
}
