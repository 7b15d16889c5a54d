const FIRST_MS = 100;
/** The maximum pause. It is reset after a process has run for longer than this. */
const LONGEST_MS = 60_000;

/** Exponential backoff before a process that has died is restarted. `pausedMs`: the previous pause, 0 at first. */
export function restartBackoffMs(pausedMs: number, ranMs: number): number {
  if (pausedMs === 0 || ranMs > LONGEST_MS) return FIRST_MS;
  return Math.min(2 * pausedMs, LONGEST_MS);
}
