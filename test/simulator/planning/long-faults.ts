import { Dice } from '../world/chance.ts';
import { drawAbsence } from './draw-faults.ts';
import { type Plan, schedulesOf } from './plan.ts';
import { seedOf } from './swarm.ts';

/** So much of the plan is stretched. Its few requests keep the cluster in use during the long faults. */
const WINDOW_MS = 1000;
/** Beyond takeovers (30 s), grace periods (60 s), and the short lifetimes that plans draw. */
const LONG_MS = [35_000, 130_000] as const;
/** Beyond the lifetimes that cannot be configured: receipts of puts (10 minutes), and holds of readers (15). */
const LONGEST_MS = [620_000, 960_000] as const;

/**
 * Stretches one second of the plan to minutes, and with it every fault that is under way then. One or two more faults
 * cover that time. Before and after it, requests are as dense as ever: a node that returns meets them at once.
 */
export function withLongFaults(plan: Plan): Plan {
  const { seed, shape, healMs } = plan;
  const dice = new Dice(seedOf(seed, 'long-faults'));
  const isCheap = shape.nodes <= 4 && shape.partitions <= 8;
  const [leastMs, mostMs] = dice.chance(0.2) && isCheap ? LONGEST_MS : LONG_MS;
  const addedMs = Math.round(dice.skewed(leastMs, mostMs));
  const fromMs = (0.25 + 0.35 * dice.next()) * healMs;
  const stretched = (atMs: number): number => atMs + addedMs * Math.min(1, Math.max(0, (atMs - fromMs) / WINDOW_MS));
  const absences = Array.from({ length: dice.pick([1, 1, 2]) }, (_, index) => {
    // The second one may begin and end anywhere within the first.
    const margin = (): number => dice.whole(index === 0 ? 0 : -WINDOW_MS / 3, WINDOW_MS);
    const [atMs, endMs] = [fromMs - margin(), fromMs + WINDOW_MS + margin()];
    return drawAbsence(dice, shape, atMs, endMs - atMs);
  });
  const faults = [...plan.faults, ...absences].sort((a, b) => a.atMs - b.atMs);
  const schedules = schedulesOf({ ...plan, faults }).map(([name, schedule]) => [
    name,
    schedule.map((one) => ({
      ...one,
      atMs: stretched(one.atMs),
      ...(one.forMs !== undefined && { forMs: stretched(one.atMs + one.forMs) - stretched(one.atMs) }),
    })),
  ]);
  // Clocks drift apart by as much as in the short plan. A rate that is off by 5 % would otherwise add up to a minute.
  const clocks = shape.clocks.map((clock) => ({ ...clock, rate: 1 + ((clock.rate - 1) * healMs) / stretched(healMs) }));
  return { ...plan, ...Object.fromEntries(schedules), shape: { ...shape, clocks }, healMs: stretched(healMs) };
}
