import { type LogIndex, type MemberNumber, memberNumber, type NodeId } from '../ids.ts';
import type { ClusterState, Member } from './cluster-state.ts';

/** Whether the node is still the member with this number. One that an operator has declared lost is not. */
export function isMember({ members }: Pick<ClusterState, 'members'>, id: NodeId, number: MemberNumber): boolean {
  const member = members.find((one) => one.number === number);
  return member?.id === id && member.state !== 'down';
}

/**
 * The members whose release may not know this protocol version. There must be none before a command, a field or a
 * format that is new in the version is proposed: a member that cannot read it stops. There are some again when a member
 * starts with an earlier release, or joins.
 */
export function membersBefore({ members }: Pick<ClusterState, 'members'>, version: number): readonly NodeId[] {
  return members.filter((member) => member.state !== 'down' && member.protocol < version).map(({ id }) => id);
}

/** A member that last ran a release before this protocol version. One that never started holds nothing yet. */
export function olderMember({ members }: Pick<ClusterState, 'members'>, version: number): Member | undefined {
  return members.find((member) => hasStarted(member) && member.protocol < version);
}

const hasStarted = ({ grant, state }: Member): boolean => grant > 0 && state !== 'down';

/**
 * Whether the member with this number has left or was declared lost. Numbers are never reused, so a later member of the
 * same name is another one. False if the state is too old to know the number.
 */
export function isGone(state: ClusterState, id: NodeId, number: MemberNumber): boolean {
  return number <= state.lastNumber && !isMember(state, id, number);
}

type Numbered = Pick<ClusterState, 'members' | 'lastNumber'>;

/** The numbers of the members that have left, or were replaced. */
export function formerMembers({ members, lastNumber }: Numbered): readonly MemberNumber[] {
  const all = Array.from({ length: lastNumber }, (_, index) => memberNumber(index + 1));
  return all.filter((number) => !members.some((member) => member.number === number));
}

/** Whether the member's incarnations up to this one are over, because it has started again, or is no member any more. */
export function hasEnded({ members, lastNumber }: Numbered, number: MemberNumber, incarnation: LogIndex): boolean {
  const member = members.find((one) => one.number === number);
  return member === undefined ? number <= lastNumber : member.grant > incarnation;
}
