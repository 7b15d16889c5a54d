/** The unit, its length, and the shortest duration that uses it. */
const UNITS = [
  ['days', 86_400_000, 2 * 86_400_000],
  ['h', 3_600_000, 2 * 3_600_000],
  ['min', 60_000, 2 * 60_000],
  ['s', 1000, 1000],
] as const;

/** Human-readable, and rounded: `0.45 ms`, `312 ms`, `1.5 s`, `90 min`, `3 days`. */
export function readableDuration(ms: number): string {
  if (ms === 0) return '0 s';
  const [unit, length] = UNITS.find(([, , least]) => ms >= least) ?? ['ms', 1];
  const value = ms / length;
  return `${value >= 10 ? Math.round(value) : Number(value.toPrecision(2))} ${unit}`;
}
