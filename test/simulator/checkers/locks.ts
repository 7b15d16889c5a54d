import type { Sibling } from '../../../src/core/causality/sibling-list.ts';
import type { ObjectKey } from '../../../src/core/ids.ts';
import { isRecordKey } from '../../../src/core/ring/record-keys.ts';
import { hasLock, lockOf } from '../../../src/core/versions/lock.ts';
import { headOf } from '../../../src/core/versions/version.ts';
import type { Excuse } from '../excuses.ts';
import type { Simulation } from '../simulation.ts';
import type { Machine } from '../world/machine.ts';
import { siblingsOf } from '../world/observed-store.ts';
import { ALL, partitionsOf } from './remains.ts';
import { lacksVote, whyStillStored } from './wrong-clocks.ts';

/** Other owners take an overdue lock over after 30 s. A tombstone lives for a minute, and an open promise can renew it. */
const GONE_MS = { locks: 60_000, records: 300_000 };
const LOOK_MS = 1000;
/** It takes a minute to see records go, so only one run in so many does. */
const RUNS_PER_RECORDS = 4;

interface Left {
  readonly machine: Machine;
  readonly key: ObjectKey;
  readonly sibling: Sibling;
}

/** Rule bounded-locks: no lock stays at rest, although no request meets it, and no record. */
export async function checkLocksAtRest(simulation: Simulation): Promise<void> {
  await awaitNone(simulation, 'locks', ({ sibling }) => hasLock(sibling));
  if (simulation.plan.seed % RUNS_PER_RECORDS === 0)
    await awaitNone(simulation, 'records', ({ key }) => isRecordKey(key));
}

/** For a person. Undefined if no lock is left that is due soon. */
export function dueLock(simulation: Simulation): string | undefined {
  const left = stored(simulation).find((one) => hasLock(one.sibling) && leftMsOf(one) < 5000);
  return left && `${left.machine.id} has a lock on ${JSON.stringify(left.key)}`;
}

async function awaitNone(simulation: Simulation, what: keyof typeof GONE_MS, isLeft: (one: Left) => boolean) {
  const { world, plan, tally, violations } = simulation;
  // What had to stay during the faults is looked at again after half the time that it has waited.
  const endMs = world.nowMs + GONE_MS[what] + plan.healMs;
  const isAwaited = (one: Left): boolean => isLeft(one) && excuseOf(simulation, one) === undefined;
  while (world.nowMs < endMs && violations.length === 0 && stored(simulation).some(isAwaited))
    await simulation.until(LOOK_MS, () => false);
  tally.judged('locks');
  for (const one of violations.length === 0 ? stored(simulation).filter(isLeft) : [])
    simulation.violatedUnless(
      excuseOf(simulation, one),
      'locks',
      `${one.machine.id} still has ${what}: ${JSON.stringify(one.key)}`,
    );
}

/** Locks and tombstones go at a time of the wall clock. */
function excuseOf(simulation: Simulation, left: Left): Excuse | undefined {
  const { machine, key, sibling } = left;
  if (lacksVote(simulation, key, 0)) return 'the time was set back';
  const isFarOff = !simulation.isTimeSteady && leftMsOf(left) > GONE_MS.locks;
  return isFarOff ? 'clocks differed' : whyStillStored(simulation, machine, [sibling]);
}

function leftMsOf({ machine, sibling }: Left): number {
  const dueMs = lockOf(sibling)?.dueMs ?? headOf(sibling.version).expiresMs ?? 0;
  return dueMs - (machine.node?.membership.peerClocks.nowMs() ?? 0);
}

function stored(simulation: Simulation): readonly Left[] {
  return simulation.members.flatMap((machine) =>
    partitionsOf(simulation)
      .filter((partition) => simulation.owns(machine.id, partition))
      .flatMap((partition) => machine.store?.scan(partition, undefined, ALL) ?? [])
      .flatMap(({ key, object }) => siblingsOf(object).map((sibling) => ({ machine, key, sibling }))),
  );
}
