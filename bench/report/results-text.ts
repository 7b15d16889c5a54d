/** The report of YCSB as Markdown, for the page of results. */
import type { BenchReport } from './bench-report.ts';
import { originText, runText, warningsOn } from './method.ts';
import { FIGURES, GENERATOR, inSection, LATENCIES, sharedSettings, tableOf, WORKLOAD } from './series.ts';
import { markdownTable, markdownText } from './table.ts';
import { capital } from './units.ts';

const { rate, errors, serverCpu } = FIGURES;

/** `link` is the path of the report, relative to the page. */
export function ycsbSection(report: BenchReport, link: string): string {
  // YCSB C sends only plain reads, whose rate stands in the section on etcd.
  const series = inSection(report, 'ycsb').filter(({ workload }) => workload !== 'YCSB C');
  const stores = report.targets
    .filter(({ name }) => series.some(({ target }) => target === name))
    .map(({ name, version, durability }) => `${name} (${version}, ${durability})`);
  const method = [
    ...warningsOn(series),
    `Stores: ${markdownText(stores.join('; '))}`,
    `Method: ${runText({ ...report, series })}`,
    `The [report](${link}) of ${markdownText(originText(report))}.`,
  ];
  return [
    `${capital(sharedSettings(series))}; medians:`,
    markdownTable(tableOf([WORKLOAD, GENERATOR, rate, ...LATENCIES, errors, serverCpu], series)),
    method.map((line) => `- ${line}`).join('\n'),
  ].join('\n\n');
}
