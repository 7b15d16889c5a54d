/** The main part of a report as Markdown: a table for the page of results, and a headline for the README. */
import type { BenchReport, Series } from './bench-report.ts';
import { machineText, runText } from './method.ts';
import { FIGURES, inSection, sharedSettings, TARGET, tableOf, WORKLOAD } from './series.ts';
import { markdownTable, markdownText } from './table.ts';
import { capital, count, plural, size } from './units.ts';

/** `link` is the path of the report, relative to the page. */
export function resultsSection(report: BenchReport, link: string): string {
  const main = inSection(report, 'main');
  const { rate, spread, p50, p99, errors, serverCpu, clientCpu } = FIGURES;
  const stores = report.targets
    .filter(({ name, store }) => store !== 'memory' && main.some(({ target }) => target === name))
    .map(({ name, version, durability }) => `${name} (${version}, ${durability})`);
  const method = [
    `Machine: ${markdownText(machineText(report.machine))}`,
    `Stores: ${markdownText(stores.join('; '))}`,
    `Method: ${runText({ ...report, series: main })}`,
    `Command: \`${markdownText(report.command.replaceAll('`', ''))}\`. All figures are in the [report](${link})`,
  ];
  return [
    `${capital(sharedSettings(main))}; medians:`,
    markdownTable(tableOf([TARGET, WORKLOAD, rate, spread, p50, p99, errors, serverCpu, clientCpu], main)),
    method.map((line) => `- ${line}`).join('\n'),
  ].join('\n\n');
}

/** The rates with default quorums, and their ratios to those of each peer. */
export function headline(report: BenchReport): string {
  const main = inSection(report, 'main');
  // The first write of a target is the one that a majority acknowledges.
  const measured = report.targets.flatMap((info) => {
    const first = (kind: Series['kind']) => main.find((one) => one.target === info.name && one.kind === kind);
    const [write, read] = [first('write'), first('agreed-read')];
    if (write === undefined || read === undefined || info.store === 'memory') return [];
    return [{ ...info, size: size(write.valueBytes), writes: rateOf(write), reads: rateOf(read) }];
  });
  const own = measured.find(({ store }) => store === 'quorate');
  if (own === undefined) throw new Error('the report has no quorum reads and writes of Quorate');
  const cluster = `${plural(own.nodes, 'node')} that share ${plural(report.machine.cores, 'core')} with their clients`;
  const rates = `${count(own.writes)} writes or ${count(own.reads)} reads per second`;
  const ratios = measured
    .filter((peer) => peer !== own)
    .map(({ store, durability, writes, reads }) => {
      const both = `${(own.writes / writes).toFixed(1)} and ${(own.reads / reads).toFixed(1)}`;
      return `${both} times the rates of ${markdownText(peerText(store, durability))}`;
    });
  return [
    `With values of ${own.size} and default quorums, ${cluster} complete [${rates}](docs/inside/results.md#reads-and-writes).`,
    ...(ratios.length === 0 ? [] : [`That is ${ratios.join(', and ')}.`]),
  ].join(' ');
}

const rateOf = ({ median }: Series): number => median.operationsPerS;

/** Names a peer, with the condition that matters most for a fair comparison. */
function peerText(store: string, durability: string): string {
  if (store === 'etcd') return 'etcd through its JSON gateway';
  return store === 'redis' ? `Redis with \`${durability}\`` : capital(store);
}
