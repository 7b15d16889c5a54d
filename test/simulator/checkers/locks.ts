import type { Sibling } from '../../../src/core/causality/sibling-list.ts';
import type { ObjectKey } from '../../../src/core/ids.ts';
import { isRecordKey } from '../../../src/core/ring/record-keys.ts';
import { TIMEOUT_MS_MAX } from '../../../src/core/timeout.ts';
import { hasLock, lockOf } from '../../../src/core/versions/lock.ts';
import { headOf } from '../../../src/core/versions/version.ts';
import { TOMBSTONES_GONE_MS } from '../../support/requests.ts';
import type { Excuse } from '../excuses.ts';
import type { Simulation } from '../simulation.ts';
import type { Machine } from '../world/machine.ts';
import { siblingsOf } from '../world/observed-store.ts';
import { ALL, partitionsOf } from './remains.ts';
import { lacksVote, whyStillStored } from './wrong-clocks.ts';

/**
 * A round that stores nothing, such as a late claim, leaves an open promise. `PromiseResolver` ends that with a version
 * once it is older than any request, and looks every 10 s. If the record was purged by then, it gets a new tombstone.
 * That happens once: all owners accept this version, which ends their promises.
 */
const RENEWAL_MS = TIMEOUT_MS_MAX + 10_000;
/** Other owners take an overdue lock over after 30 s, so the last claim may come that late. */
const TAKEOVER_MS = 30_000;
const GONE_MS = { locks: 2 * TAKEOVER_MS, records: TAKEOVER_MS + RENEWAL_MS + TOMBSTONES_GONE_MS };
const LOOK_MS = 1000;
/** It takes minutes to see records go, so only one run in so many does. */
const RUNS_PER_RECORDS = { ordinary: 4, dense: 12 };

interface Left {
  readonly machine: Machine;
  readonly key: ObjectKey;
  readonly sibling: Sibling;
}

/** Rule bounded-locks: no lock stays at rest, although no request meets it, and no record. */
export async function checkLocksAtRest(simulation: Simulation): Promise<void> {
  await awaitNone(simulation, 'locks', ({ sibling }) => hasLock(sibling));
  const { seed, isDense } = simulation.plan;
  if (seed % RUNS_PER_RECORDS[isDense ? 'dense' : 'ordinary'] !== 0) return;
  await awaitNone(simulation, 'records', ({ key }) => isRecordKey(key));
  const promised = promisedRecord(simulation);
  if (promised !== undefined && simulation.violations.length === 0) simulation.violated('locks', promised);
}

/** Such a record will come back. A promise ends at a time of the wall clock, so this needs right clocks. */
function promisedRecord({ members, isTimeSteady, plan }: Simulation): string | undefined {
  if (!isTimeSteady || plan.faults.some(({ kind }) => kind === 'clock')) return undefined;
  return members.flatMap(({ id, node }) =>
    (node?.promises.olderThan(Number.POSITIVE_INFINITY, ALL) ?? [])
      .filter(({ key }) => isRecordKey(key))
      .map(({ key }) => `${id} still has a promise for ${JSON.stringify(key)}`),
  )[0];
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
  const isAnyLeft = (): boolean =>
    stored(simulation).some(isAwaited) || (what === 'records' && promisedRecord(simulation) !== undefined);
  while (world.nowMs < endMs && violations.length === 0 && isAnyLeft()) await simulation.until(LOOK_MS, () => false);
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
