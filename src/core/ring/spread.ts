import { invariant } from '../invariant.ts';
import { groupsBy, sum } from '../lists.ts';
import { type Location, machineIn } from './location.ts';

/** A group of members that holds between `least` and `most` replicas of each partition, no two in the same subgroup. */
export interface SpreadGroup<Member> {
  readonly subgroups: readonly (readonly Member[])[];
  readonly least: number;
  readonly most: number;
}

/**
 * Groups the members so that the replicas of each partition are on as many zones and machines as possible (rack
 * awareness). If there are fewer machines than replicas, none has more than it must, so that the loss of one costs as
 * few replicas as possible.
 *
 * Zones, machines and members divide the cluster ever more finely. The number of replicas lies between two of these
 * levels: every group of the upper one has a replica, and no subgroup of the lower one has two.
 */
export function spreadGroups<Member extends Location>(
  members: readonly Member[],
  replicas: number,
): readonly SpreadGroup<Member>[] {
  invariant(replicas >= 1 && replicas <= members.length, `${replicas} distinct owners among ${members.length} members`);
  const zones = groupsBy(members, ({ zone }) => zone);
  if (zones.length >= replicas) return [{ subgroups: zones, least: replicas, most: replicas }];
  const machines = groupsBy(members, machineIn);
  if (machines.length >= replicas)
    return zones.map((zone) => ({ subgroups: groupsBy(zone, machineIn), least: 1, most: replicas }));
  const fits = (height: number): boolean => sum(machines.map(({ length }) => Math.min(length, height))) <= replicas;
  let height = 1;
  while (height < replicas && fits(height + 1)) height++;
  return machines.map((machine) => ({
    subgroups: machine.map((member) => [member]),
    least: Math.min(machine.length, height),
    most: Math.min(machine.length, height + 1),
  }));
}
