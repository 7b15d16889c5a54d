import type { Member } from '../../core/cluster/cluster-state.ts';
import { type NodeId, partition } from '../../core/ids.ts';
import type { MembershipView } from '../membership-view.ts';
import { type FailureDetector, HEARTBEAT_MS } from './failure-detector.ts';

/**
 * Whether clients of linearizable buckets must be sent elsewhere: this node reaches a majority of the owners for no
 * partition, or it is in a minority of the members that has one for less than half of the partitions. To require all
 * partitions would turn the loss of a few into the loss of every node.
 */
export function isCutOff(view: MembershipView, self: NodeId, detector: FailureDetector, nowMs: number): boolean {
  const members = view.state.members.filter(({ state }) => state !== 'down');
  const silent = members.filter(({ id }) => id !== self && !detector.isUp(id, nowMs));
  if (silent.length === 0) return false;
  // Peers that are lost together become suspect up to a heartbeat apart. In between, this node would think that it
  // still has a majority, and announce itself as the Redis master in place of the first one. So a peer counts only if
  // it was heard well after the others fell silent.
  const heardMs = ({ id }: Member): number => detector.heardMs(id) ?? Number.NEGATIVE_INFINITY;
  const sinceMs = Math.max(...silent.map(heardMs)) + 1.5 * HEARTBEAT_MS;
  const reachesMost = (nodes: readonly Member[]): boolean =>
    nodes.filter((node) => node.id === self || heardMs(node) > sinceMs).length > nodes.length / 2;
  const { ownership } = view.state;
  const served = ownership.filter((_, index) => reachesMost(view.servingOwnersOf(partition(index)))).length;
  return served === 0 || (served < ownership.length / 2 && !reachesMost(members));
}
