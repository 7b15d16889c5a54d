import type { ObjectKey } from '../../../src/core/ids.ts';
import type { Simulation } from '../simulation.ts';
import { type Call, describeCall, type KeyHistory, type Read } from '../workloads/retries/calls.ts';
import type { CallOrder } from './call-order.ts';

/**
 * `quiet delete`: If all owners have been read, and then the key gets only one delete, that makes nothing appear, and
 * what it leaves expires no later (rule deletes-leave-expiry).
 */
export function checkQuietDeletes(simulation: Simulation, order: CallOrder, key: ObjectKey, history: KeyHistory): void {
  const { calls, reads } = history;
  for (const call of calls) {
    if (call.operation.kind !== 'delete' || call.isBeforeUpgrade || !order.needsMajority(call)) continue;
    const before = reads.findLast(({ isOfAllOwners, endedMs }) => isOfAllOwners && endedMs <= call.beganMs);
    if (before === undefined) continue;
    const isOver = (other: Call): boolean =>
      order.isDue(other, before) && other.copies.every(({ atMs }) => atMs < before.beganMs);
    const isQuietUntil = ({ endedMs }: Read): boolean =>
      calls.every((other) => other === call || other.beganMs > endedMs || isOver(other));
    for (const after of reads.filter((read) => order.isDue(call, read) && isQuietUntil(read))) {
      simulation.tally.judged('quiet delete');
      // Nodes whose clocks differ disagree for a while on whether a value has expired.
      const isNearExpiry = after.expiresMs <= before.endedMs + order.skewMs;
      const problem = after.fields.size === 0 || isNearExpiry ? undefined : problemOf(before, after);
      if (problem !== undefined)
        simulation.violated('quiet delete', `${key}: after ${describeCall(call)}, ${after.name} ${problem}`);
    }
  }
}

function problemOf(before: Read, after: Read): string | undefined {
  const field = [...after.fields.keys()].find((name) => !before.fields.has(name));
  if (field !== undefined) return `shows the field "${field}", which was gone`;
  // Each is rounded.
  if (after.expiresMs <= before.expiresMs + 1) return undefined;
  return `expires at ${after.expiresMs} instead of ${before.expiresMs}`;
}
