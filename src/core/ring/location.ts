import type { MemberNumber } from '../ids.ts';

export interface Location {
  readonly zone: string;
  readonly machine: string;
}

export type Locations = ReadonlyMap<MemberNumber, Location>;

/** Names the machine within its zone, so nodes on one machine count as two if they are in different zones. */
export const machineIn = ({ zone, machine }: Location): string => `${zone}/${machine}`;

/** Positive if `a` span more zones than `b`, or as many zones and more machines. */
export function compareSpread(a: readonly MemberNumber[], b: readonly MemberNumber[], locations: Locations): number {
  return zonesOf(a, locations) - zonesOf(b, locations) || machinesOf(a, locations) - machinesOf(b, locations);
}

const zonesOf = (members: readonly MemberNumber[], locations: Locations): number =>
  new Set(members.map((member) => locations.get(member)?.zone)).size;

const machinesOf = (members: readonly MemberNumber[], locations: Locations): number =>
  new Set(members.map((member) => locations.get(member)).map((location) => location && machineIn(location))).size;
