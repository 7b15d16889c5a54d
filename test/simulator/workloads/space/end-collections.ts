import { type ObjectKey, objectKey } from '../../../../src/core/ids.ts';
import { checkCollections, expectAllPages, expectNoPages } from '../../checkers/collections.ts';
import { lacksVote } from '../../checkers/wrong-clocks.ts';
import type { Excuse } from '../../excuses.ts';
import type { Simulation } from '../../simulation.ts';
import { COLLECTIONS_BUCKET } from '../large-collections.ts';
import { LastClient } from './last-client.ts';

/**
 * After the time was set back, the hybrid clock of an idle owner that has lost its data needs four polls of 10 s to
 * reach its floor. Reads can succeed without that owner's vote, but writes with `w=all` cannot.
 */
const FLOOR_REACHED_MS = 45_000;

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
  if (!simulation.areClocksRight) await waitForVotes(simulation, keys);
  await expectSuccess(() => collections.shrink(types.slice(1)));
  await expectSuccess(() => collections.readAll());
  if (violations.length === 0) checkCollections(simulation);
  await clients[0]?.run();
  await expectNoPages(simulation, collections);
}

/** Excuses only the delay: the writes that follow must succeed. */
async function waitForVotes(simulation: Simulation, keys: readonly ObjectKey[]): Promise<void> {
  for (const key of keys)
    if (lacksVote(simulation, key, 0)) simulation.tally.excused('collections', 'an owner was late to vote');
  await simulation.until(FLOOR_REACHED_MS, () => false);
}
