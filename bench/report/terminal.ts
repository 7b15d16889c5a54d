import type { BenchReport, Section, Series } from './bench-report.ts';
import { machineText, ratioLines, termLines, warningsOn } from './method.ts';
import {
  costTable,
  FIGURES,
  GENERATOR,
  GENERATOR_TITLES,
  inSection,
  seriesTable,
  settingColumns,
  sharedSettings,
  tableOf,
} from './series.ts';
import { formatTable, printable } from './table.ts';
import { count, duration } from './units.ts';

const TITLES: Readonly<Record<Section, string>> = { workload: 'One workload', main: 'PUT and GET', ycsb: 'YCSB' };

/** The whole report for a terminal: a table for each section, and the costs. */
export function formatReport(report: BenchReport): string {
  const { machine, targets, command, version, failure, tookS, series, costs } = report;
  const stores = targets.map((one) => [one.name, `${one.store} ${one.version}`, one.durability, count(one.nodes)]);
  const end = failure === undefined ? '' : `\nENDED EARLY: ${printable(failure)}`;
  const sections = [...new Set(series.map(({ section }) => section))].map((section) => {
    const found = inSection(report, section);
    return `${TITLES[section]}\n${sharedSettings(found)}\n${formatTable(seriesTable(found))}${warningLines(found)}`;
  });
  const terms = termLines(sections.join());
  return [
    `\n${printable(command)}, version ${printable(version)}\n${printable(machineText(machine))}\ntook ${duration(tookS)}${end}\n`,
    formatTable({ rows: [['target', 'store', 'durability', 'nodes'], ...stores], words: 3 }),
    ...(terms === '' ? [] : [terms]),
    ...sections,
    ...(costs === undefined ? [] : [`Costs\n${formatTable(costTable(costs))}`]),
  ].join('\n');
}

/** The main figures, in one table that fits 80 columns. */
export function formatSummary({ series, machine, tookS }: BenchReport): string {
  const { rate, p50, p99, errors } = FIGURES;
  const settings = settingColumns(series).filter((column) => column !== GENERATOR);
  const setup = sharedSettings(series);
  const table = formatTable(tableOf([...settings, rate, p50, p99, errors], series)) + generatorLine(series);
  return [
    `${setup}\n${termLines(setup + table)}`,
    table + warningLines(series),
    `${printable(machineText(machine))}\ntook ${duration(tookS)}\n`,
  ].join('\n');
}

/** For a table without a column of generators. Empty if all rows have the same one, which their settings name. */
export function generatorLine(series: readonly Series[]): string {
  const own = series.filter(({ generator }) => generator === 'sessions');
  if (own.length === 0 || own.length === series.length) return '';
  const rows = own.map(({ target, workload }) => `  ${printable(`${target}: ${workload}`)}\n`);
  return `Sent by autocannon, except for these rows of ${GENERATOR_TITLES.sessions}:\n${rows.join('')}`;
}

export const warningLines = (series: readonly Series[]): string =>
  [...ratioLines(series).map(printable), ...warningsOn(series), ''].join('\n');
