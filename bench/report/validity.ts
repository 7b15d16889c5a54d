/** When failed requests make the figures of a measurement invalid. */
import { CONFLICT } from '../stores/store.ts';
import type { Series } from './bench-report.ts';
import { printable } from './table.ts';
import { count, smallPercent } from './units.ts';

/** Rates and latencies omit failed requests. Above this share, not even a p99 describes what clients saw. */
const FAILED_SHARE_MAX = 0.01;

export interface Tally {
  readonly name: string;
  /** Including those that failed. */
  readonly requests: number;
  readonly failed: number;
}

export const isInvalid = ({ requests, failed }: Tally): boolean => failed > FAILED_SHARE_MAX * requests;

export const tallyText = ({ name, requests, failed }: Tally): string =>
  printable(`${name}: ${smallPercent(failed / requests)} of ${count(requests)} requests failed`);

/** Names the measurements in which too many requests failed. Undefined if there is none. */
export function invalidity(tallies: readonly Tally[]): string | undefined {
  const invalid = tallies.filter(isInvalid);
  return invalid.length === 0 ? undefined : `the figures are invalid: ${invalid.map(tallyText).join('; ')}`;
}

export function expectValid(tallies: readonly Tally[]): void {
  const reason = invalidity(tallies);
  if (reason !== undefined) throw new Error(reason);
}

/** A refused compare-and-set is no failure. */
export function tallyOf({ target, workload, repetitions, median }: Series): Tally {
  const succeeded = Math.round(repetitions.reduce((sum, one) => sum + one.operationsPerS * one.seconds, 0));
  const { [CONFLICT]: conflicts = 0, ...errors } = median.errors;
  const failed = Object.values(errors).reduce((sum, times) => sum + times, 0);
  return { name: `${target}, ${workload}`, requests: succeeded + conflicts + failed, failed };
}
