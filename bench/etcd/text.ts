/** A report of `etcd` as tables: for the terminal, the README and the page of results. */
import { failedIn, requestsIn, worstP99Ms } from '../bad-node/figures.ts';
import { GREEDY } from '../load/greedy.ts';
import type { Sample } from '../report/bench-report.ts';
import { isBusy, originText } from '../report/method.ts';
import { failedOf } from '../report/series.ts';
import { markdownTable, markdownText, type Table } from '../report/table.ts';
import { count, plural, rangeText, ratioText, smallPercent, supported } from '../report/units.ts';
import { median, type Ratio, ratioOf, sum } from '../statistics.ts';
import type { EtcdReport } from './report.ts';

interface Cell {
  readonly rounds: readonly number[];
  readonly failedShare: number;
}

interface Row {
  readonly title: string;
  readonly cells: readonly Cell[];
  /** Default: that of the rounds. */
  readonly ratio?: Ratio | undefined;
}

function cellOf(samples: readonly Sample[], figure: 'operationsPerS' | 'p99Ms'): Cell {
  const failed = sum(samples.map((one) => failedOf({ median: one })));
  const served = sum(samples.map((one) => one.operationsPerS * one.seconds));
  return { rounds: samples.map((one) => one[figure]), failedShare: failed / (failed + served) };
}

function p99Cell({ runs }: EtcdReport, bad: 'quorate' | 'leader' | 'follower', state: 'calm' | 'frozen'): Cell {
  const own = runs.filter(({ setup }) => (setup.store === 'etcd' ? setup.role : setup.store) === bad);
  const rounds = own.flatMap(({ calm, trials }) =>
    state === 'calm' ? [calm.kinds] : trials.map(({ kinds }) => kinds),
  );
  return { rounds: rounds.map(worstP99Ms), failedShare: failedIn(rounds.flat()) / requestsIn(rounds.flat()) };
}

function greedyCells({ greedy }: EtcdReport, client: 'modest' | 'greedy'): readonly Cell[] {
  const samples = greedy.map((rounds) => rounds.map((round) => round[client]));
  return samples.map((one) => cellOf(one, client === 'modest' ? 'p99Ms' : 'operationsPerS'));
}

const mainRows = (report: EtcdReport): readonly Row[] => [
  ...report.rates.map((pair) => ({
    title: `${pair[0].workload} per second`,
    cells: pair.map(({ repetitions }) => cellOf(repetitions, 'operationsPerS')),
    ratio: pair[0].ratios?.[0],
  })),
  {
    title: 'p99 in ms without a fault',
    cells: [p99Cell(report, 'quorate', 'calm'), p99Cell(report, 'follower', 'calm')],
  },
  ...(['leader', 'follower'] as const).map((role) => ({
    title: `p99 in ms while a node freezes (etcd: ${role})`,
    cells: [p99Cell(report, 'quorate', 'frozen'), p99Cell(report, role, 'frozen')],
  })),
  { title: 'p99 in ms beside a greedy client', cells: greedyCells(report, 'modest') },
];

function ratioIn({ cells, ratio }: Row): Ratio | undefined {
  const [own = [], other = []] = cells.map(({ rounds }) => rounds);
  return ratio ?? ratioOf(own, other);
}

function tableOf(all: readonly Row[], hasRanges: boolean): Table {
  const text = ({ rounds, failedShare }: Cell): string => {
    const failed = failedShare > 0 ? `; ${smallPercent(failedShare)} fail` : '';
    return `${supported(median(rounds), rounds)}${hasRanges ? ` (${rangeText(rounds)})` : ''}${failed}`;
  };
  const rows = all.map((row) => [row.title, ...row.cells.map(text), ratioText(ratioIn(row))]);
  return { rows: [['', 'Quorate', 'etcd', 'Quorate ÷ etcd (95 % interval)'], ...rows] };
}

export const summaryTable = (report: EtcdReport): Table => tableOf(mainRows(report), false);

/** For the README. */
export function etcdHeadline(report: EtcdReport): string {
  const { machine } = report;
  return [
    `Three nodes of each store share ${plural(machine.cores, 'core')} with their clients, and use majorities:`,
    markdownTable(summaryTable(report)),
    ...(isBusy(machine) ? ['**Other programs kept the machine busy, so these figures are unreliable.**'] : []),
  ].join('\n\n');
}

/** For the page of results. `link` is the path of the report, relative to the page. */
export function etcdSection(report: EtcdReport, link: string): string {
  const { rates, runs, greedy, greedyKind, seconds, ratePerS } = report;
  const { title, connections } = GREEDY[greedyKind];
  const rows = [
    ...mainRows(report),
    { title: 'requests of the greedy client per second', cells: greedyCells(report, 'greedy') },
  ];
  const loops = rates.map(([one]) => `${one.workload} over ${plural(one.connections, 'connection')}`);
  const notes = [
    `Closed loops on ${plural(rates[0]?.[0].keys ?? 0, 'key')}: ${loops.join(', ')}.`,
    `While a node freezes, the others get ${count(ratePerS)} requests a second.`,
    `The greedy client sends ${title} over ${plural(connections, 'connection')}. Its failures include 429s.`,
    `etcd has version ${runs.find(({ setup }) => setup.store === 'etcd')?.version}.`,
    `The [report](${link}) of ${originText(report)}.`,
  ];
  return [
    `Medians (and ranges) of ${plural(greedy[0].length, 'run')} of ${seconds} s:`,
    markdownTable(tableOf(rows, true)),
    notes.map((note) => `- ${markdownText(note)}`).join('\n'),
  ].join('\n\n');
}
