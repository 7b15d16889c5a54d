/** Reports as Markdown: tables for the page of results, and a headline for the README. */

import type { BenchReport, Series } from './bench-report.ts';
import { originText, runText, warningsOn } from './method.ts';
import {
  FIGURES,
  GENERATOR,
  inSection,
  LATENCIES,
  settingColumns,
  sharedSettings,
  TARGET,
  tableOf,
  WORKLOAD,
} from './series.ts';
import { markdownTable, markdownText, type Table } from './table.ts';
import { capital, count, plural, size } from './units.ts';

const { rate, spread, p50, p99, errors, serverCpu, clientCpu } = FIGURES;

/** None if all rows have the same generator, which their settings name. */
const generatorColumn = (all: readonly Series[]) => settingColumns(all).filter((column) => column === GENERATOR);

function mixesTable(all: readonly Series[]): Table {
  const names = new Set(all.map(({ target }) => target)).size > 1 ? [WORKLOAD, TARGET] : [WORKLOAD];
  return tableOf([...names, ...generatorColumn(all), rate, ...LATENCIES, errors, serverCpu], all);
}

const TABLES = {
  main: (all) =>
    tableOf([TARGET, WORKLOAD, ...generatorColumn(all), rate, spread, p50, p99, errors, serverCpu, clientCpu], all),
  ycsb: mixesTable,
  workload: mixesTable,
} satisfies Record<string, (series: readonly Series[]) => Table>;

export type PublishedPart = keyof typeof TABLES;

/** `link` is the path of the report, relative to the page. */
export function resultsSection(report: BenchReport, link: string, part: PublishedPart = 'main'): string {
  const series = inSection(report, part);
  const stores = report.targets
    .filter(({ name, store }) => store !== 'memory' && series.some(({ target }) => target === name))
    .map(({ name, version, durability }) => `${name} (${version}, ${durability})`);
  const method = [
    ...warningsOn(series),
    `Stores: ${markdownText(stores.join('; '))}`,
    `Method: ${runText({ ...report, series })}`,
    `The [report](${link}) of ${markdownText(originText(report))}.`,
  ];
  return [
    `${capital(sharedSettings(series))}; medians:`,
    markdownTable(TABLES[part](series)),
    method.map((line) => `- ${line}`).join('\n'),
  ].join('\n\n');
}

/** The rates of Quorate with default quorums. */
export function headline(report: BenchReport): string {
  const own = report.targets.find(({ store }) => store === 'quorate');
  // The first write of a target is the one that a majority acknowledges.
  const [write, read] = (['write', 'agreed-read'] as const).map((kind) =>
    inSection(report, 'main').find((one) => one.target === own?.name && one.kind === kind),
  );
  if (write === undefined || read === undefined)
    throw new Error('the report has no quorum reads and writes of Quorate');
  const cluster = `${plural(write.nodes, 'node')} that share ${plural(report.machine.cores, 'core')} with their clients`;
  const rates = `${count(rateOf(write))} writes or ${count(rateOf(read))} reads per second`;
  return `With values of ${size(write.valueBytes)} and default quorums, ${cluster} complete [${rates}](docs/inside/results.md#reads-and-writes).`;
}

const rateOf = ({ median }: Series): number => median.operationsPerS;
