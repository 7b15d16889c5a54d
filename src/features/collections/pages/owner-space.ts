import type { SpaceClaim } from '../../../contracts/ports.ts';
import type { CoordinatorDeps } from '../../../coordinator/coordinator-deps.ts';
import type { Partition } from '../../../core/ids.ts';

/**
 * Whether full disks leave the partition without a majority of owners that can store more. This node's disk is judged
 * by the claim. Heartbeats tell only whether the others have reached their reserve.
 */
export function lacksSpace(deps: CoordinatorDeps, partition: Partition, claim: SpaceClaim): boolean {
  const { self, store, detector, clock, currentView } = deps;
  const owners = currentView()?.readersOf(partition) ?? [];
  const reachable = owners.filter(({ id }) => id === self || detector.isUp(id, clock.monotonicMs()));
  const able = reachable.filter(({ id }) => (id === self ? store.hasSpaceFor(1, claim) : !detector.isFull(id)));
  return able.length < reachable.length && able.length <= owners.length / 2;
}
