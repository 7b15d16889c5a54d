/** What is counted, and when a count is too high. */

/**
 * Totals of all nodes for each key that an operation touches: `messages`, bytes `sent` and `logged`, `records` read,
 * `scans` begun, and `ranges` of clocks visited. Not divided by keys are `step`, the most records read without a break,
 * and `token`, the length of the longest context or cursor.
 */
export const COUNTS = ['messages', 'sent', 'logged', 'records', 'scans', 'ranges', 'step', 'token'] as const;
export type Count = (typeof COUNTS)[number];
export type Counts = Readonly<Record<Count, number>>;

/** At one size, and at ten times that. */
export type Growth = readonly [small: Counts, large: Counts];

export const countsOf = (count: (name: Count, index: number) => number): Counts =>
  Object.fromEntries(COUNTS.map((name, index) => [name, count(name, index)])) as Counts;

export const rounded = (count: number): number => Number(count.toPrecision(3));

const GROWTH_MAX = 1.5;
/** Changed timing moves background work into or out of a measurement. */
const DRIFT_MAX = 1.2;
/** Lower counts are compared as if they were this high: a rise from no range to two is not a trend. */
const FLOORS: Counts = { messages: 1, sent: 20, logged: 20, records: 1, scans: 0.1, ranges: 20, step: 2500, token: 20 };

export const factorOf = ([from, to]: Growth, name: Count): number =>
  Math.max(to[name], FLOORS[name]) / Math.max(from[name], FLOORS[name]);

export function excessGrowth(growth: Growth): readonly string[] {
  return COUNTS.filter((name) => factorOf(growth, name) > GROWTH_MAX).map(
    (name) => `${name} grows from ${growth[0][name]} to ${growth[1][name]}`,
  );
}

export function excessDrift(committed: Growth | undefined, found: Growth): readonly string[] {
  if (committed === undefined) return ['has no committed counts'];
  return ([0, 1] as const).flatMap((size) =>
    COUNTS.filter((name) => factorOf([committed[size], found[size]], name) > DRIFT_MAX).map(
      (name) => `${name} is ${found[size][name]}, but ${committed[size][name]} is committed`,
    ),
  );
}
