/**
 * Finds zones and machines without a reachable node. They are reported as one problem, because they have one cause, and
 * an operator should not replace the nodes one by one.
 */

import { locationOf } from '../../core/cluster/member-location.ts';
import { describeNodes } from '../../core/cluster/processes.ts';
import type { NodeId } from '../../core/ids.ts';
import { formatList, groupedBy } from '../../core/lists.ts';
import type { SeenMember } from '../seen-members.ts';

export interface Outage {
  /** `the zones oslo and rome`. */
  readonly name: string;
  readonly nodes: readonly NodeId[];
  readonly members: string;
}

/**
 * Groups unreachable nodes by zone, and the others by machine. All lost zones are reported together, since it may be
 * this node's own zone that is isolated. A single node is not reported as a zone or machine. `members`: those that have
 * been up before, and were not declared lost.
 */
export function outagesOf(members: readonly SeenMember[]): readonly Outage[] {
  const zones = lostGroups(members, ({ member }) => member.zone);
  const isLost = [...zones.values()].some((nodes) => nodes.length > 1);
  const inZones = isLost ? members.filter(({ member }) => zones.has(member.zone)) : [];
  const others = members.filter((one) => !inZones.includes(one));
  const machines = [...lostGroups(others, ({ member }) => locationOf(member).machine)];
  return [
    ...(inZones.length === 0 ? [] : [outage('zone', [...zones.keys()], inZones)]),
    ...machines.filter(([, nodes]) => nodes.length > 1).map(([name, nodes]) => outage('machine', [name], nodes)),
  ];
}

function lostGroups(
  members: readonly SeenMember[],
  nameOf: (one: SeenMember) => string,
): ReadonlyMap<string, readonly SeenMember[]> {
  return new Map([...groupedBy(members, nameOf)].filter(([, nodes]) => nodes.every(({ isUp }) => !isUp)));
}

function outage(kind: string, names: readonly string[], nodes: readonly SeenMember[]): Outage {
  const name = `${kind}${names.length === 1 ? '' : 's'} ${formatList(names)}`;
  const members = nodes.map(({ member }) => member);
  return { name: `the ${name}`, nodes: members.map(({ id }) => id), members: describeNodes(members) };
}
