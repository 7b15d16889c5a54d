import { unlisted } from '../checkers/listings.ts';
import { countStaleDueKeys, remembered } from '../checkers/remains.ts';
import type { Simulation } from '../simulation.ts';
import { wallMsOf } from '../world/world.ts';

/** Minutes pass in so many seconds. Deletes, and writes with an `Idempotency-Key`, are remembered for ten of them. */
const MINUTE_MS = 60_000;
const SHORT_MINUTE_MS = 2000;
/** Less than the `ttl` of values that must not expire in a run. */
const MINUTES_MAX = 25;
/** If most clocks were put back, the ten minutes begin once they show the time of the write again. Such runs have no values with that `ttl`. */
const MINUTES_PUT_BACK = 60;
/**
 * Counts from the last jump of the clocks. A tombstone with receipts waits for a minute after it, and then for up to two
 * retries, each of which adds half of the time so far.
 */
const FORGOTTEN_MS = 150_000;
/** Only syncs after the last jump of the clocks count for stability, so nodes need a rest from the jumps to drop anything. */
const REST_MS = 12_000;
const MINUTES_BETWEEN_RESTS = 12;

/**
 * Something of a deleted key is remembered for minutes. In runs where many keys come and go, this puts the clocks
 * forward until nothing is left, and returns by how much.
 */
export async function forgetDeletedKeys(simulation: Simulation): Promise<number> {
  const { churn, violations, world } = simulation;
  if (churn.waves.length === 0 || violations.length > 0) return 0;
  const minutesPutBack = simulation.areClocksRight ? 0 : MINUTES_PUT_BACK;
  let endMs = world.nowMs + FORGOTTEN_MS;
  let left = remembered(simulation);
  let minutes = 0;
  while (left !== undefined && world.nowMs < endMs) {
    let waitMs = SHORT_MINUTE_MS;
    if (minutes < minutesPutBack + minutesMax(simulation)) {
      passMinute(simulation);
      if (++minutes % MINUTES_BETWEEN_RESTS === 0) waitMs += REST_MS;
      endMs = world.nowMs + FORGOTTEN_MS;
    }
    await simulation.until(waitMs, () => false);
    if (violations.length > 0) return minutes * MINUTE_MS;
    left = remembered(simulation);
  }
  if (left !== undefined) simulation.violated('remains', `when nothing has to be remembered: ${left}`);
  else countStaleDueKeys(simulation);
  const unlike = left === undefined ? await simulation.found(unlisted(simulation)) : undefined;
  if (unlike !== undefined) simulation.violated('listings', unlike);
  return minutes * MINUTE_MS;
}

/** A promise may end with a delete, so half of the minutes are kept for the time after the last one. */
function minutesMax({ machines }: Simulation): number {
  return machines.some(({ node }) => node?.promises.size) ? MINUTES_MAX / 2 : MINUTES_MAX;
}

/** All clocks show a minute more than most did. */
function passMinute({ machines, world }: Simulation): void {
  const times = machines.flatMap(({ node }) => node?.membership.peerClocks.nowMs() ?? []);
  const toMs = Math.max(...times) + MINUTE_MS;
  for (const { clock } of machines) clock.offsetMs += toMs - wallMsOf(world, clock);
}
