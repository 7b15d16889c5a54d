import type { BenchReport, Series } from './bench-report.ts';
import { termLines } from './method.ts';
import { readReport } from './report-file.ts';
import { FIGURES, failedOf, settingColumns, tableOf } from './series.ts';
import { formatTable, printable } from './table.ts';
import { warningLines } from './terminal.ts';
import { NOT_MEASURED, times } from './units.ts';

/** Series of the same target, workload and setting, in two reports; and those that have no counterpart. */
export interface Comparison {
  readonly both: readonly { readonly before: Series; readonly after: Series }[];
  readonly onlyBefore: readonly Series[];
  readonly onlyAfter: readonly Series[];
}

/** Resolves to the exit code: 1 when the reports have nothing in common. */
export async function compareFiles(before: string, after: string, write: (text: string) => void): Promise<number> {
  const found = compareReports(await readReport(before), await readReport(after));
  write(formatComparison(found));
  return found.both.length === 0 ? 1 : 0;
}

/** The machines are the reader's to judge. */
export function compareReports(before: BenchReport, after: BenchReport): Comparison {
  const later = new Map(after.series.map((one) => [identity(one), one]));
  const both = before.series.flatMap((one) => {
    const other = later.get(identity(one));
    return other === undefined ? [] : [{ before: one, after: other }];
  });
  const paired = new Set(both.map((one) => identity(one.before)));
  const alone = ({ series }: BenchReport) => series.filter((one) => !paired.has(identity(one)));
  return { both, onlyBefore: alone(before), onlyAfter: alone(after) };
}

/**
 * Open loops are the same only at the same rate: one that follows from a maximum differs from run to run, and so does
 * what it finds.
 */
function settingOf(series: Series): string {
  const { section, target, workload, loop, connections, nodes, keys, valueBytes, distribution, r, w } = series;
  return JSON.stringify([section, target, workload, loop, connections, nodes, keys, valueBytes, distribution, r, w]);
}

/** Load generators differ in their own limits and costs. */
const identity = (series: Series): string => `${series.generator} ${settingOf(series)}`;

/**
 * Of four repetitions on each side, chance alone sets all of one side above all of the other in 2 of 70 cases; of
 * three, in 2 of 20.
 */
const APART_REPETITIONS_MIN = 4;

/** Whether all repetitions of one are above all those of the other; undefined where there are too few to tell. */
export function isApart(a: Series, b: Series): boolean | undefined {
  if (Math.min(a.repetitions.length, b.repetitions.length) < APART_REPETITIONS_MIN) return undefined;
  return a.spread.minPerS > b.spread.maxPerS || a.spread.maxPerS < b.spread.minPerS;
}

export function formatComparison({ both, onlyBefore, onlyAfter }: Comparison): string {
  const all = both.map(({ before }) => before);
  const { rows, words = 1 } = tableOf(settingColumns(all), all);
  const [head = [], ...settings] = rows;
  const titles = ['before/s', 'after/s', '×', 'p99 before', 'p99 after', '×', 'apart', 'errors'];
  const figures = settings.map((row, i) => [...row, ...(both[i] === undefined ? [] : figuresOf(both[i]))]);
  const alone = (where: string, series: readonly Series[]) =>
    series.map((one) => `${printable(`only ${where}: ${one.section}, ${one.target}, ${one.workload}`)}\n`);
  return [
    formatTable({ rows: [[...head, ...titles], ...figures], words }),
    termLines(settings.join()),
    `apart: all repetitions of one are above all of the other; not said of fewer than ${APART_REPETITIONS_MIN} each\n`,
    warningLines(both.flatMap(({ before, after }) => [before, after]).map((one) => ({ ...one, ratios: [] }))),
    onlyBefore.some((one) => onlyAfter.map(settingOf).includes(settingOf(one)))
      ? 'rows of different load generators are not paired: measure both with the same --generator\n'
      : '',
    ...alone('before', onlyBefore),
    ...alone('after', onlyAfter),
  ].join('');
}

function figuresOf({ before, after }: Comparison['both'][number]): readonly string[] {
  // The rounds of two reports are no pairs, so this ratio has no interval.
  const ratio = (of: 'operationsPerS' | 'p99Ms'): string =>
    before.median[of] === 0 ? '' : times(after.median[of] / before.median[of]);
  const apart = isApart(before, after);
  return [
    FIGURES.rate.cell(before),
    FIGURES.rate.cell(after),
    ratio('operationsPerS'),
    FIGURES.p99.cell(before),
    FIGURES.p99.cell(after),
    ratio('p99Ms'),
    apart === undefined ? NOT_MEASURED : apart ? 'yes' : 'no',
    `${failedOf(before)} / ${failedOf(after)}`,
  ];
}
