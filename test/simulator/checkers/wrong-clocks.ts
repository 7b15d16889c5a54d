import type { Siblings } from '../../../src/core/causality/sibling-list.ts';
import { timestampMs } from '../../../src/core/causality/timestamp.ts';
import { consistencyOf } from '../../../src/core/cluster/bucket-properties.ts';
import { bucketOf, type ObjectKey } from '../../../src/core/ids.ts';
import { lastTimestamp } from '../../../src/core/reduction/reduction.ts';
import { SKEW_MS_MAX } from '../../../src/replication/membership/failure-detection/peer-clocks.ts';
import type { Excuse } from '../excuses.ts';
import type { Simulation } from '../simulation.ts';
import type { Machine } from '../world/machine.ts';

/**
 * Why an owner may still store something whose time is over: its clock is wrong, so it drops nothing; or the clocks are
 * still so far apart that the time of most nodes may have been set back; or the wrong clock has given one of `stored`
 * a timestamp in the future, from which its TTL counts.
 */
export function whyStillStored(
  { machines, isTimeSteady }: Simulation,
  owner: Machine,
  stored: Siblings = [],
): Excuse | undefined {
  const isWrong = ({ node }: Machine): boolean => node?.membership.peerClocks.agrees === false;
  const nowMs = owner.node?.membership.peerClocks.nowMs() ?? Number.POSITIVE_INFINITY;
  const isAhead = timestampMs(lastTimestamp(stored)) > nowMs;
  return isWrong(owner) || ((!isTimeSteady || isAhead) && machines.some(isWrong)) ? 'clocks differed' : undefined;
}

/**
 * Whether a run may see the end of values that are meant to outlive it: if most clocks can jump, or if its faults last
 * for minutes, and the clocks are then put forward to end tombstones.
 */
export const mayOutlastLongTtls = ({ areClocksRight, plan }: Simulation): boolean =>
  !areClocksRight || (plan.waves !== undefined && plan.healMs > 60_000);

/**
 * Whether owners of a linearizable key will still reject all ballots after `forMs`, each because its own time was set
 * back. A floor that another node has imposed is no excuse.
 */
export function lacksVote(simulation: Simulation, key: ObjectKey, forMs: number): boolean {
  const { clusterState, machines, plan, isTimeSteady } = simulation;
  if (isTimeSteady && !plan.faults.some(({ kind }) => kind === 'clock')) return false;
  if (clusterState === undefined || consistencyOf(clusterState, bucketOf(key)) !== 'linearizable') return false;
  const partition = simulation.partitionOf(key);
  const blocked = machines
    .flatMap(({ id, node }) => (node !== undefined && simulation.owns(id, partition) ? node : []))
    .filter(
      ({ promises, membership }) => timestampMs(promises.floorOf(partition)) > membership.peerClocks.nowMs() + forMs,
    );
  return blocked.length > 0 && blocked.every(({ hlc }) => hlc.isAhead);
}

/** A node compares its clock with a peer's by 16 heartbeats, which take almost this long. */
const COMPARISON_MS = 5000;

/**
 * Lets the nodes compare their clocks again, if the times by which they go are too far apart for each other's ballots.
 * Simulated clocks drift by up to 5 %, so the samples from before a peer's pause can be wrong by most of a second.
 */
export async function awaitCommonTime(simulation: Simulation): Promise<void> {
  await simulation.until(COMPARISON_MS, () => {
    const nodes = simulation.members.flatMap(({ node }) => node ?? []);
    const earliestMs = Math.min(...nodes.map(({ membership }) => membership.peerClocks.nowMs()));
    return nodes.every(
      ({ membership, hlc }) => membership.peerClocks.nowMs() + hlc.leadMs - earliestMs < 2 * SKEW_MS_MAX,
    );
  });
}
