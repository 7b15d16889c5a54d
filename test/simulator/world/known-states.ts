import type { ClusterState } from '../../../src/core/cluster/cluster-state.ts';
import type { Epoch } from '../../../src/core/ids.ts';
import type { Tally } from '../totals.ts';
import type { Machine } from './machine.ts';

/** The cluster states that the nodes were seen to have. */
export class KnownStates {
  readonly byEpoch = new Map<Epoch, ClusterState>();
  latest: ClusterState | undefined;

  note(machines: readonly Machine[], tally: Tally): void {
    for (const { node } of machines) {
      const state = node?.membership.view?.state;
      if (node === undefined || state === undefined) continue;
      // A view keeps its epoch when it takes the properties of a later one from a peer.
      const hasLaterProperties = node.membership.properties.epoch > state.epoch;
      if (!hasLaterProperties || !this.byEpoch.has(state.epoch)) this.byEpoch.set(state.epoch, state);
      if (state.epoch <= (this.latest?.epoch ?? 0)) continue;
      for (const what of suspensionsBetween(this.latest ?? state, state)) tally.note(what);
      this.latest = state;
    }
  }
}

/** One text for each partition whose suspension has begun or ended. */
function suspensionsBetween(before: ClusterState, after: ClusterState): readonly string[] {
  return after.ownership.flatMap(({ change, suspended }, index) => {
    const wasSuspended = before.ownership[index]?.suspended !== undefined;
    if (wasSuspended === (suspended !== undefined)) return [];
    if (!wasSuspended) return 'a joint partition stepped back';
    return change === undefined ? 'a suspended move was cancelled' : 'a suspended move went on';
  });
}
