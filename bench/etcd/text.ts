/** A report of `etcd` as text: for the terminal, the README and the page of results. */

import { GREEDY } from '../load/greedy.ts';
import type { Sample } from '../report/bench-report.ts';
import { isBusy, originText } from '../report/method.ts';
import { failedOf } from '../report/series.ts';
import { formatTable, markdownTable, markdownText, type Table } from '../report/table.ts';
import { count, NOT_MEASURED, plural, rangeText, ratioText, smallPercent, supported } from '../report/units.ts';
import { median, sum } from '../statistics.ts';
import { failedIn, requestsIn, worstP99Ms } from './freeze.ts';
import type { EtcdReport } from './report.ts';

/** Two identical clusters can differ by this factor. */
const NOISE = 1.15;
/** Of all rounds of a figure together. A shorter measurement may miss the nodes' checkpoints. */
const MEASURED_S_MIN = 20;

interface Cell {
  readonly rounds: readonly number[];
  readonly failedShare: number;
}

interface Row {
  /** What is counted, or when the p99 is measured. */
  readonly subject: string;
  readonly own: Cell;
  readonly etcd: Cell;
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

function greedyRow({ greedy: [own, etcd] }: EtcdReport, client: 'modest' | 'greedy', subject: string): Row {
  const cell = (rounds: typeof own): Cell =>
    cellOf(
      rounds.map((round) => round[client]),
      client === 'modest' ? 'p99Ms' : 'operationsPerS',
    );
  return { subject, own: cell(own), etcd: cell(etcd) };
}

const rateRows = ({ rates }: EtcdReport): readonly Row[] =>
  rates.map(([own, etcd]) => ({
    subject: own.workload,
    own: cellOf(own.repetitions, 'operationsPerS'),
    etcd: cellOf(etcd.repetitions, 'operationsPerS'),
  }));

const latencyRows = (report: EtcdReport): readonly Row[] => [
  { subject: 'when healthy', own: p99Cell(report, 'quorate', 'calm'), etcd: p99Cell(report, 'follower', 'calm') },
  ...(['leader', 'follower'] as const).map((role) => ({
    subject: `with a frozen ${role}`,
    own: p99Cell(report, 'quorate', 'frozen'),
    etcd: p99Cell(report, role, 'frozen'),
  })),
  greedyRow(report, 'modest', 'beside a greedy client'),
];

const withRange = (rounds: readonly number[]): string => `${supported(median(rounds), rounds)} (${rangeText(rounds)})`;

function mainTable(report: EtcdReport): Table {
  const text = ({ rounds, failedShare }: Cell): string =>
    `${withRange(rounds)}${failedShare > 0 ? `; ${smallPercent(failedShare)} fail` : ''}`;
  const rates = [...rateRows(report), greedyRow(report, 'greedy', 'requests of that greedy client')].map(
    ({ subject, own, etcd }) => [`${subject} per second`, text(own), text(etcd)],
  );
  const latencies = latencyRows(report).map(({ subject, own, etcd }) => [
    `p99 in ms ${subject}`,
    text(own),
    text(etcd),
  ]);
  return { rows: [['', 'Quorate', 'etcd'], ...rates.slice(0, -1), ...latencies, ...rates.slice(-1)] };
}

/** The ratios of the rates, and the processor time of an operation, which shows whether the generator was fair. */
function costTable({ rates }: EtcdReport): Table {
  const rows = rates.map((pair) => {
    const times = (name: 'clientCpuUs' | 'serverCpuUs'): string => {
      const found = pair.map(({ repetitions }) => repetitions.flatMap((one) => one[name] ?? []));
      return found.map((rounds) => (rounds.length > 0 ? supported(median(rounds)) : NOT_MEASURED)).join(' / ');
    };
    return [pair[0].workload, ratioText(pair[0].ratios?.[0]), times('clientCpuUs'), times('serverCpuUs')];
  });
  const titles = ['rate, Quorate ÷ etcd (95 % interval)', 'client µs/op, Quorate / etcd', 'server µs/op, likewise'];
  return { rows: [['', ...titles], ...rows] };
}

/** Names each row in which Quorate's median is worse by more than the noise. */
function lossesText(report: EtcdReport): string {
  const quotient = ({ own, etcd }: Row): number => median(own.rounds) / median(etcd.rounds);
  const list = (parts: readonly string[]): string => new Intl.ListFormat('en-GB').format(parts);
  const rates = rateRows(report)
    .filter((row) => quotient(row) < 1 / NOISE)
    .map((row) => `${supported(100 * quotient(row))} % for ${row.subject}`);
  const latencies = latencyRows(report).flatMap((row) => (quotient(row) > NOISE ? row.subject : []));
  const sentences = [
    ...(rates.length > 0 ? [`**Quorate is slower than etcd.** Of etcd's rate, it reaches ${list(rates)}.`] : []),
    ...(latencies.length > 0 ? [`Quorate's p99 is worse than etcd's ${list(latencies)}.`] : []),
  ];
  return sentences.join(' ') || 'In no row is Quorate more than 15 % behind etcd.';
}

function warningsOf({ machine, seconds, greedy }: EtcdReport): readonly string[] {
  const reasons = [
    ...(isBusy(machine) ? ['other programs kept the machine busy'] : []),
    ...(seconds * greedy[0].length < MEASURED_S_MIN ? [`each was measured for less than ${MEASURED_S_MIN} s`] : []),
  ];
  return reasons.length > 0 ? [`**These figures are unreliable: ${reasons.join(', and ')}.**`] : [];
}

const roundsText = ({ greedy, seconds }: EtcdReport): string =>
  `Medians (and ranges) of ${plural(greedy[0].length, 'round')} of ${seconds} s:`;

const etcdVersion = ({ runs }: EtcdReport): string => `${runs.find(({ setup }) => setup.store === 'etcd')?.version}`;

/** For the terminal. */
export const etcdSummary = (report: EtcdReport): string =>
  [
    `etcd ${etcdVersion(report)}. ${roundsText(report)}`,
    ...[mainTable(report), costTable(report)].map(formatTable),
  ].join('\n');

/** For the README. */
export function etcdHeadline(report: EtcdReport): string {
  const stores = `Three nodes of Quorate and three of etcd ${markdownText(etcdVersion(report))}`;
  const cores = plural(report.machine.cores, 'core');
  return [
    `${stores} share ${cores} with their clients, and use majorities. ${roundsText(report)}`,
    markdownTable(mainTable(report)),
    ...warningsOf(report),
    lossesText(report),
  ].join('\n\n');
}

/** For the page of results. `link` is the path of the report, relative to the page. */
export function etcdSection(report: EtcdReport, link: string): string {
  const { rates, greedyKind, ratePerS } = report;
  const { title, connections } = GREEDY[greedyKind];
  const loops = rates.map(([one]) => `${count(one.connections)} for ${one.workload}`);
  const notes = [
    `Closed loops on ${plural(rates[0]?.[0].keys ?? 0, 'key')}. Concurrent requests: ${loops.join(', ')}.`,
    `When healthy and with a frozen node, the store gets ${count(ratePerS)} requests a second.`,
    `The greedy client sends ${title}, ${count(connections)} at a time. Its failures include 429s.`,
    `etcd has version ${etcdVersion(report)}.`,
    `The [report](${link}) of ${originText(report)}.`,
  ];
  return [
    roundsText(report),
    markdownTable(mainTable(report)),
    ...warningsOf(report),
    markdownTable(costTable(report)),
    notes.map((note) => `- ${markdownText(note)}`).join('\n'),
  ].join('\n\n');
}
