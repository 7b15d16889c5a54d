/**
 * Protects a cluster that skips a release. This release rejects nodes older than the previous one. But a node of the
 * previous release works with both, and would replicate this node's writes to one that misreads them. Every rolling
 * upgrade has this risk, so this file stays.
 */
import type { ClusterState } from '../../../core/cluster/cluster-state.ts';
import { olderMember } from '../../../core/cluster/member-status.ts';
import type { NodeId } from '../../../core/ids.ts';
import { PROTOCOL_VERSION, PROTOCOL_VERSION_MIN, RELEASE_MIN } from '../../../platform/rpc/protocol.ts';

/** Why this node must not write yet, and what the operator can do. */
export interface UpgradeObstacle {
  readonly problem: string;
  readonly action: string;
}

export function upgradeObstacle(state: ClusterState): UpgradeObstacle | undefined {
  const id = incompatibleMember(state);
  if (id === undefined) return undefined;
  return {
    problem: `${id} last ran a release before ${RELEASE_MIN}, which would misread the writes of this one`,
    action: `Start ${id} with ${RELEASE_MIN} or a later release. If it is lost, return this node to ${RELEASE_MIN}, and replace ${id} first`,
  };
}

/**
 * A member that is too old for this release, and that may get its writes through a node of the previous release. This
 * node must not write meanwhile.
 *
 * Each start records its release with its incarnation. A node of the previous release may run without a record: as a
 * voter, it can help to elect a leader before it has its own incarnation. So it is ruled out only if no member has
 * recorded the previous release, and a majority of the voters have recorded this one. This is why a cluster of any
 * release can be stopped, and started with this one.
 */
function incompatibleMember({ members, metadata }: ClusterState): NodeId | undefined {
  const tooOld = olderMember({ members }, PROTOCOL_VERSION_MIN);
  if (tooOld === undefined) return undefined;
  const compatible = members.filter(({ protocol }) => protocol >= PROTOCOL_VERSION_MIN);
  const previous = olderMember({ members: compatible }, PROTOCOL_VERSION);
  const voters = members.filter(({ raft }) => metadata.voters.includes(raft));
  const upgraded = voters.filter(({ protocol }) => protocol >= PROTOCOL_VERSION);
  return previous === undefined && upgraded.length > voters.length / 2 ? undefined : tooOld.id;
}
