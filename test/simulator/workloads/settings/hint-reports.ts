import type { Simulation } from '../../simulation.ts';
import { LABEL } from '../../world/world.ts';

const POLL_MS = 100;
/** Round trips are measured by clocks that drift apart. */
const MARGIN_MS = 500;

/**
 * Rule drop-on-proof: while a member holds a hint, no node has proof that it was without hints after it got that one.
 *
 * This looks inside the nodes. A client would notice a false proof only if a tombstone were due in that second, and the
 * hint had the only copy of an older write to the same key.
 */
export function watchHintReports(simulation: Simulation): void {
  const { machines, world, tally, plan } = simulation;
  for (const holder of machines) {
    const ageMs = Math.max(
      ...(holder.node?.membership.view ? holder.node.api.hints().targets : []).map(({ oldestMs }) => oldestMs),
    );
    // The age of a hint is by the wall clock, and other processes of the node know nothing of it.
    const isUnknown = plan.faults.some(
      (fault) =>
        (fault.kind === 'clock' || fault.kind === 'double' || fault.kind === 'restore') && fault.node === holder.index,
    );
    if (ageMs < MARGIN_MS || isUnknown) continue;
    const heldMs = world.nowMs - ageMs / holder.clock.rate + MARGIN_MS;
    for (const { id, node, clock } of machines) {
      if (node === undefined || id === holder.id) continue;
      if (
        node.membership.detector.hintlessSinceMs(holder.id, world.nowMs * clock.rate, heldMs * clock.rate) === undefined
      )
        tally.judged('hint reports');
      else
        simulation.violated(
          'hint reports',
          `${holder.id} has held a hint for ${ageMs} ms, and ${id} is sure that it has none`,
        );
    }
  }
  if (!simulation.healed) world.schedule(POLL_MS, LABEL.probe, () => watchHintReports(simulation));
}
