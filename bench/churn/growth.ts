import { median } from '../statistics.ts';

export interface Growth {
  /** `unknown`: there were too few readings, or they are NaN. */
  readonly kind: 'steady' | 'growing' | 'unknown';
  /** The median of the second third of the readings, and that of the last third. */
  readonly before: number;
  readonly after: number;
}

/** Standard deviations: of a thousand series that do not grow, one lies beyond. */
const DEVIATIONS = 3;
/** With fewer readings in a third, not even a perfect order lies beyond that. */
const THIRD_MIN = 7;

/**
 * Whether a figure that was read at equal intervals still grows in the end. The first third does not count: nodes warm
 * up. A figure grows if the last third is higher than the one before it
 *
 * 1. by more than `tolerance`, a share: median against median, so that single readings do not matter, however far off
 *    they are
 * 2. and by more than chance explains (Mann-Whitney U test): the late reading must be the higher one in 9 of 10 pairs
 *    if there are 30 readings, in 4 of 5 if there are 60.
 */
export function growthOf(readings: readonly number[], tolerance: number): Growth {
  const third = Math.floor(readings.length / 3);
  const late = readings.slice(readings.length - third);
  const earlier = readings.slice(readings.length - 2 * third, readings.length - third);
  const [before, after] = [median(earlier), median(late)];
  if (third < THIRD_MIN || Number.isNaN(before + after)) return { kind: 'unknown', before, after };
  const isGrowing = after > before * (1 + tolerance) && isHigher(late, earlier);
  return { kind: isGrowing ? 'growing' : 'steady', before, after };
}

/** For two lists of the same length. */
function isHigher(late: readonly number[], earlier: readonly number[]): boolean {
  const { length } = late;
  let u = 0;
  for (const one of late) for (const other of earlier) u += one > other ? 1 : one === other ? 0.5 : 0;
  const deviation = length * Math.sqrt((2 * length + 1) / 12);
  return u > length ** 2 / 2 + DEVIATIONS * deviation;
}
