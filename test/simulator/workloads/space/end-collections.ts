import { objectKey } from '../../../../src/core/ids.ts';
import { CLOCK_SKEW_MS_MAX } from '../../../../src/features/linearizable/paxos/acceptor.ts';
import { checkCollections, expectAllPages, expectNoPages } from '../../checkers/collections.ts';
import type { Excuse } from '../../excuses.ts';
import type { Simulation } from '../../simulation.ts';
import { COLLECTIONS_BUCKET } from '../large-collections.ts';
import { LastClient } from './last-client.ts';

/** A hybrid clock that is ahead takes one step in this time, and each is as long. */
const CLOCK_STEP_MS = 500;

/** After the faults: each owner gets all pages, the collections are read and shrunk, and their pages must go. */
export async function endCollections(simulation: Simulation): Promise<void> {
  const { collections, world, violations } = simulation;
  const { types } = collections;
  if (types.length === 0) return;
  const excuse = simulation.areClocksRight ? undefined : 'the time was set back';
  const expectSuccess = async (request: () => Promise<string | undefined>, unless?: Excuse): Promise<boolean> => {
    const failure = violations.length === 0 ? await simulation.found(request()) : undefined;
    if (failure !== undefined) simulation.violatedUnless(unless, 'collections', `after healing, ${failure}`);
    return failure === undefined;
  };
  await simulation.until(simulation.network.lateUntilMs - world.nowMs, () => false);
  const keys = types.map((type) => objectKey(COLLECTIONS_BUCKET, type));
  await expectAllPages(simulation, keys);
  // The further steps need keys that serve requests. The history so far must be right in any case.
  if (!(await expectSuccess(() => collections.readAll(), excuse))) return checkCollections(simulation);
  const clients = types.map((type) => new LastClient(simulation, type));
  for (const client of clients) await client.expectLittleGarbage();
  await clients[0]?.setQuota(undefined);
  const shrink = () => collections.shrink(types.slice(1));
  if (excuse !== undefined) await advanceClocks(simulation, shrink);
  await expectSuccess(shrink);
  await expectSuccess(() => collections.readAll());
  if (violations.length === 0) checkCollections(simulation);
  await clients[0]?.run();
  await expectNoPages(simulation, collections);
}

/**
 * After the time was set back, hybrid clocks stand still unless a request needs them. An owner that has lost its data
 * votes once they have reached its floor. Reads may have done without that owner, but writes with `w=all` cannot.
 */
async function advanceClocks(simulation: Simulation, write: () => Promise<string | undefined>): Promise<void> {
  for (let advancedMs = 0; advancedMs < CLOCK_SKEW_MS_MAX; advancedMs += CLOCK_STEP_MS) {
    if ((await simulation.found(write())) === undefined) return;
    await simulation.until(CLOCK_STEP_MS, () => false);
  }
}
