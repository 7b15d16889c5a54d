import type { NodeId, Partition } from '../../../core/ids.ts';
import type { SpaceClaim } from '../../../platform/contracts/ports.ts';
import type { CoordinatorDeps } from '../../../replication/coordinator/coordinator-deps.ts';

/**
 * Whether full disks leave the partition without a majority of owners that can store more. This node's disk is judged
 * by the `claim`. That is not possible for the others, whose heartbeats tell only whether they have reached their reserve.
 */
export function lacksSpace(deps: CoordinatorDeps, partition: Partition, claim: SpaceClaim): boolean {
  const { self, store, detector, clock, currentView } = deps;
  const owners = currentView()?.servingOwnersOf(partition) ?? [];
  const reachable = owners.filter(({ id }) => id === self || detector.isUp(id, clock.monotonicMs()));
  const able = reachable.filter(({ id }) => (id === self ? store.hasSpaceFor(1, claim) : !detector.isFull(id)));
  return able.length < reachable.length && able.length <= owners.length / 2;
}

/** The nodes without this one, in the order in which to ask them: slow and unreachable ones last. */
export function othersByPreference(deps: CoordinatorDeps, nodes: readonly { readonly id: NodeId }[]): NodeId[] {
  const nowMs = deps.clock.monotonicMs();
  const lateness = (id: NodeId): number => Number(!deps.detector.isPreferred(id, nowMs));
  const others = nodes.map(({ id }) => id).filter((id) => id !== deps.self);
  return others.sort((one, other) => lateness(one) - lateness(other));
}
