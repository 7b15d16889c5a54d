import { type BenchReport, SECTIONS, type Section, type TimelinePoint } from './bench-report.ts';
import { machineText } from './method.ts';
import {
  COSTS_TITLE,
  costTable,
  FIGURES,
  inSection,
  seriesTable,
  settingColumns,
  sharedSettings,
  tableOf,
} from './series.ts';
import { formatTable, printable } from './table.ts';
import { count, duration, milliseconds, perSecond } from './units.ts';

/** The whole report for a terminal: a table for each section, and the costs. */
export function formatReport(report: BenchReport): string {
  const { machine, targets, command, version, failure, tookS, series, costs } = report;
  const stores = targets.map((one) => [one.name, `${one.store} ${one.version}`, one.durability, count(one.nodes)]);
  const end = failure === undefined ? '' : `\nENDED EARLY: ${printable(failure)}`;
  const sections = [...new Set(series.map(({ section }) => section))].map((section: Section) => {
    const found = inSection(report, section);
    return `${SECTIONS[section].title}\n${sharedSettings(found)}\n${formatTable(seriesTable(found))}`;
  });
  return [
    `\n${printable(command)}, version ${printable(version)}\n${printable(machineText(machine))}\ntook ${duration(tookS)}${end}\n`,
    formatTable({ rows: [['target', 'store', 'durability', 'nodes'], ...stores], words: 3 }),
    ...sections,
    ...(costs === undefined ? [] : [`${COSTS_TITLE}\n${formatTable(costTable(costs))}`]),
  ].join('\n');
}

/** The main figures, in one table that fits 80 columns. */
export function formatSummary({ series, machine, tookS }: BenchReport): string {
  const { rate, p50, p99, errors } = FIGURES;
  return [
    `${sharedSettings(series)}\n`,
    formatTable(tableOf([...settingColumns(series), rate, p50, p99, errors], series)),
    `${printable(machineText(machine))}\ntook ${duration(tookS)}\n`,
  ].join('\n');
}

/** What a run is doing. Parts differ in length, so it does not say how long the rest will take. */
export interface Progress {
  readonly done: number;
  readonly all: number;
  readonly text: string;
  readonly elapsedS: number;
  /** The second just past. */
  readonly now?: Pick<TimelinePoint, 'operations' | 'p99Ms' | 'errors'> | undefined;
}

/** "2/10  quorate, PUT w=2  9,820/s  p99 9.8 ms  1 min 5 s" */
export function progressText({ done, all, text, elapsedS, now }: Progress): string {
  const live = now === undefined ? [] : [perSecond(now.operations), `p99 ${milliseconds(now.p99Ms)}`];
  const errors = now === undefined || now.errors === 0 ? [] : [`${now.errors} errors`];
  return [`${done}/${all}`, text, ...live, ...errors, duration(elapsedS)].join('  ');
}
