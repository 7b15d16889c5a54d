/** Replicas that share a machine although they could be on different ones. A plan would move them. */

import type { ClusterState, Member } from '../../core/cluster/cluster-state.ts';
import { locationOf } from '../../core/cluster/member-location.ts';
import { mayOwn } from '../../core/cluster/staged-changes.ts';
import { occurrences, sum } from '../../core/lists.ts';
import type { MembershipView } from '../../replication/membership/membership-view.ts';
import { byNumber, defaultLevels, hasQuorum, named } from '../seen-members.ts';

export interface SharedMachines {
  /** Partitions with more replicas on one machine than necessary. */
  readonly partitions: number;
  /** The maximum number of them that would lose a default quorum with one machine. */
  readonly withoutQuorum: number;
  /** Whether nodes of one machine are in different zones, which misleads the planner. */
  readonly hasMixedZones: boolean;
}

const found = new WeakMap<MembershipView, SharedMachines | undefined>();

/** Undefined if no plan could spread the replicas better, and while they move. Cached for each view. */
export function sharedMachines(view: MembershipView): SharedMachines | undefined {
  if (!found.has(view)) found.set(view, find(view.state));
  return found.get(view);
}

export function describeShared({ partitions, withoutQuorum, hasMixedZones }: SharedMachines, of: number): string {
  const cost =
    withoutQuorum > 0
      ? `Up to ${withoutQuorum} of ${of} partitions would lose their quorum with one machine`
      : `${partitions} of ${of} partitions have more copies on one machine than they need to`;
  const action = hasMixedZones
    ? 'give all nodes of a machine the same zone (`quorate zone ID ZONE`)'
    : '`quorate plan` shows which copies to move';
  return `${cost}: ${action}.`;
}

const machineOf = (member: Member): string => locationOf(member).machine;

function find(state: ClusterState): SharedMachines | undefined {
  const { members, ownership, target } = state;
  const nodes = [...occurrences(members.filter(mayOwn).map(machineOf)).values()];
  if (nodes.length < 2 || target !== undefined) return undefined;
  const known = new Map(members.map(byNumber));
  const levels = [...defaultLevels(state)];
  let partitions = 0;
  const withoutQuorum = new Map<string, number>();
  for (const { owners } of ownership) {
    const all = named(owners, known);
    const fewest = fewestTogether(nodes, all.length);
    const crowded = [...occurrences(all.map(machineOf))].filter(([, replicaCount]) => replicaCount > fewest);
    if (crowded.length > 0) partitions++;
    for (const [machine] of crowded) {
      const isUnavailable = (member: Member): boolean => machineOf(member) === machine;
      const zone = all.find(isUnavailable)?.zone ?? '';
      if (levels.some((level) => !hasQuorum(level, all, { zone, isUnavailable })))
        withoutQuorum.set(machine, (withoutQuorum.get(machine) ?? 0) + 1);
    }
  }
  if (partitions === 0) return undefined;
  const locations = new Set(members.map((member) => `${machineOf(member)} ${member.zone}`));
  return {
    partitions,
    withoutQuorum: Math.max(0, ...withoutQuorum.values()),
    hasMixedZones: locations.size > new Set(members.map(machineOf)).size,
  };
}

/** The minimum number of replicas that one machine must hold. `nodes`: the number of nodes on each machine. */
function fewestTogether(nodes: readonly number[], replicaCount: number): number {
  let together = 1;
  while (together < replicaCount && sum(nodes.map((on) => Math.min(on, together))) < replicaCount) together++;
  return together;
}
