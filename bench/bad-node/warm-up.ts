import { median } from '../statistics.ts';
import type { Warmup } from './report.ts';

export const WINDOW_S = 5;
const WINDOWS_MAX = 24;
/** One stall decides the p99 of a window, so medians of this many are compared. */
const GROUP = 3;
const RATIO_MAX = 1.25;
/** The resolution of the load generator's timers. */
const NOISE_MS = 1;

/** Sends windows of load until their p99 has settled, or for two minutes. `p99MsOfWindow` sends one. */
export async function warmUp(p99MsOfWindow: () => Promise<number>): Promise<Warmup> {
  const p99Ms: number[] = [];
  while (p99Ms.length < WINDOWS_MAX && !hasSettled(p99Ms)) p99Ms.push(await p99MsOfWindow());
  return { seconds: WINDOW_S * p99Ms.length, p99Ms, hasSettled: hasSettled(p99Ms) };
}

function hasSettled(p99Ms: readonly number[]): boolean {
  if (p99Ms.length < 2 * GROUP) return false;
  const medians = [p99Ms.slice(-2 * GROUP, -GROUP), p99Ms.slice(-GROUP)].map((group) => median(group));
  return Math.max(...medians) <= RATIO_MAX * Math.min(...medians) + NOISE_MS;
}
