import type { MemberNumber, NodeId } from '../ids.ts';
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
