/** A report of `etcd` as text: for the terminal, the README and the page of results. */

import { BULK_KEYS, GREEDY_CONNECTIONS } from '../load/greedy.ts';
import type { Sample } from '../report/bench-report.ts';
import { isBusy, originText } from '../report/method.ts';
import { failedOf } from '../report/series.ts';
import { formatTable, markdownTable, markdownText, type Table } from '../report/table.ts';
import { count, NOT_MEASURED, plural, rangeText, ratioText, smallPercent, supported } from '../report/units.ts';
import { median, sum } from '../statistics.ts';
import { STEP_MS } from './freeze.ts';
import type { Calm, EtcdReport, Freeze, FreezeName } from './report.ts';
import { VALUE_BYTES } from './traffic.ts';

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

function calmRow({ calm: [own, etcd] }: EtcdReport): Row {
  const cell = (rounds: readonly Calm[]): Cell => ({
    rounds: rounds.map(({ p99Ms }) => p99Ms),
    failedShare: sum(rounds.map(({ failed }) => failed)) / sum(rounds.map(({ requests }) => requests)),
  });
  return { subject: 'when healthy', own: cell(own), etcd: cell(etcd) };
}

function greedyRow({ greedy: [own, etcd] }: EtcdReport, client: 'modest' | 'greedy', subject: string): Row {
  const cell = (rounds: typeof own): Cell =>
    cellOf(
      rounds.map((round) => round[client]),
      client === 'modest' ? 'p99Ms' : 'operationsPerS',
    );
  return { subject, own: cell(own), etcd: cell(etcd) };
}

const rateRows = (rates: EtcdReport['rates']): readonly Row[] =>
  rates.map(([own, etcd]) => ({
    subject: own.workload,
    own: cellOf(own.repetitions, 'operationsPerS'),
    etcd: cellOf(etcd.repetitions, 'operationsPerS'),
  }));

const allRates = ({ rates, clients }: EtcdReport): EtcdReport['rates'] => [...rates, ...clients];

const modestRow = (report: EtcdReport): Row => greedyRow(report, 'modest', 'beside a greedy client');

const roundsOf = ({ freezes }: EtcdReport, name: FreezeName) => freezes.filter((one) => one.name === name);

const failedShareOf = (rounds: readonly Freeze[]): number =>
  sum(rounds.flatMap(({ errors }) => Object.values(errors))) / (sum(rounds.map(({ writes }) => writes)) || 1);

const p99sOf = (rounds: readonly Freeze[]): readonly number[] => rounds.flatMap(({ p99Ms }) => p99Ms ?? []);

const withRange = (rounds: readonly number[]): string => `${supported(median(rounds), rounds)} (${rangeText(rounds)})`;

function mainTable(report: EtcdReport): Table {
  const text = ({ rounds, failedShare }: Cell): string =>
    `${withRange(rounds)}${failedShare > 0 ? `; ${smallPercent(failedShare)} fail` : ''}`;
  const rate = ({ subject, own, etcd }: Row) => [`${subject} per second`, text(own), text(etcd)];
  const latency = ({ subject, own, etcd }: Row) => [`p99 in ms ${subject}`, text(own), text(etcd)];
  const rows = [
    ['', 'Quorate', 'etcd'],
    ...rateRows(allRates(report)).map(rate),
    latency(calmRow(report)),
    latency(modestRow(report)),
    rate(greedyRow(report, 'greedy', 'its batches')),
  ];
  return { rows };
}

/** The share of the writes that fail, and for how long they do. */
function failuresText(report: EtcdReport, name: FreezeName): string {
  const rounds = roundsOf(report, name);
  const [share, spans] = [failedShareOf(rounds), rounds.map(({ failingMs }) => failingMs)];
  return share === 0 ? 'none' : `${smallPercent(share)}, for ${withRange(spans)} ms`;
}

const HEADLINE_ROWS = /^(?:writes|linearizable writes|reads|writes through Node clients) per second$/;

function headlineTable(report: EtcdReport): Table {
  const [head = [], ...rows] = mainTable(report).rows;
  const frozen = [failuresText(report, 'default'), `if it is the leader: ${failuresText(report, 'etcdLeader')}`];
  const rates = rows.filter(([name]) => HEADLINE_ROWS.test(String(name)));
  return {
    rows: [
      head,
      ...rates,
      [
        `share of writes that fail or take over ${count(report.deadlineMs)} ms while a node hangs for ${report.freezeS} s`,
        ...frozen,
      ],
    ],
  };
}

const FROZEN_NODES: readonly (readonly [FreezeName, string])[] = [
  ['default', 'Quorate, default bucket: any node'],
  ['linearizableLeader', "Quorate, linearizable bucket: the key's leader"],
  ['etcdLeader', 'etcd: the leader'],
  ['linearizableFollower', "Quorate, linearizable bucket: a key's follower"],
  ['etcdFollower', 'etcd: a follower'],
];

function freezeTable(report: EtcdReport): Table {
  const rows = FROZEN_NODES.map(([name, title]) => {
    const p99s = p99sOf(roundsOf(report, name));
    return [title, failuresText(report, name), p99s.length > 0 ? withRange(p99s) : NOT_MEASURED];
  });
  return { rows: [['frozen node', 'writes that fail', 'p99 in ms of the other writes'], ...rows] };
}

const freezeText = ({ deadlineMs, freezeS }: EtcdReport): string =>
  `In a freeze of ${freezeS} s, a write fails if it gets an error or takes over ${count(deadlineMs)} ms. The time adds up the steps of ${STEP_MS} ms in which such a write began.`;

/** The ratios of the rates, and the processor time of an operation, which shows whether the generator was fair. */
function costTable(report: EtcdReport): Table {
  const rows = allRates(report).map((pair) => {
    const times = (name: 'clientCpuUs' | 'serverCpuUs'): string => {
      const found = pair.map(({ repetitions }) => repetitions.flatMap((one) => one[name] ?? []));
      return found.map((rounds) => (rounds.length > 0 ? supported(median(rounds)) : NOT_MEASURED)).join(' / ');
    };
    return [pair[0].workload, ratioText(pair[0].ratios?.[0]), times('clientCpuUs'), times('serverCpuUs')];
  });
  const titles = ['rate, Quorate ÷ etcd (95 % interval)', 'client µs/op, Quorate / etcd', 'server µs/op, likewise'];
  return { rows: [['', ...titles], ...rows] };
}

/** Gives the range of Quorate's share of the rates, and names each p99 whose median is worse than all of etcd's rounds. */
function verdictText(report: EtcdReport): string {
  const shares = rateRows(report.rates)
    .map(({ subject, own, etcd }) => ({ subject, share: (100 * median(own.rounds)) / median(etcd.rounds) }))
    .sort((a, b) => a.share - b.share)
    .map(({ subject, share }) => `${supported(share)} % (${subject})`);
  const worse = [calmRow(report), modestRow(report)]
    .filter(({ own, etcd }) => median(own.rounds) > Math.max(...etcd.rounds))
    .map(({ subject }) => subject);
  const rates = `**Over plain HTTP, Quorate reaches ${shares[0]} to ${shares.at(-1)} of etcd's rates.**`;
  return worse.length === 0 ? rates : `${rates} Its p99 latency is worse ${worse.join(', and ')}.`;
}

/** The rows of the Node clients flatter Quorate, unless the reader knows what etcd's client costs. */
function clientsText({ clients }: EtcdReport): readonly string[] {
  const times = clients.flatMap(([, etcd]) => etcd.repetitions.flatMap(({ clientCpuUs }) => clientCpuUs ?? []));
  if (times.length === 0) return [];
  return [
    `Quorate's Node client sends concurrent calls in one request. The Node client for etcd, etcd3, is slow: it takes ${supported(median(times))} µs of processor time for a call.`,
  ];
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

const PROMISES =
  "etcd's rates are for linearizable requests and atomic batches; Quorate's figures are for a default bucket, unless marked.";

/** For the terminal. */
export const etcdSummary = (report: EtcdReport): string =>
  [
    `etcd ${report.etcdVersion}. ${PROMISES}\n${roundsText(report)}`,
    ...[mainTable(report), costTable(report)].map(formatTable),
    freezeText(report),
    formatTable(freezeTable(report)),
  ].join('\n');

/** For the README. */
export function etcdHeadline(report: EtcdReport): string {
  const stores = `Three nodes of Quorate and three of etcd ${markdownText(report.etcdVersion)}`;
  const cores = plural(report.machine.cores, 'core');
  return [
    `${stores} share ${cores} with their clients, and use majorities. ${PROMISES} ${roundsText(report)}`,
    markdownTable(headlineTable(report)),
    ...warningsOf(report),
    [verdictText(report), ...clientsText(report)].join(' '),
  ].join('\n\n');
}

/** For the page of results. `link` is the path of the report, relative to the page. */
export function etcdSection(report: EtcdReport, link: string): string {
  const { rates, ratePerS } = report;
  const loops = allRates(report).map(([one]) => `${count(one.connections)} for ${one.workload}`);
  const notes = [
    `Closed loops on ${plural(rates[0]?.[0].keys ?? 0, 'key')} with values of ${VALUE_BYTES} bytes. Concurrent requests: ${loops.join(', ')}.`,
    `When healthy and with a frozen node, the store gets ${count(ratePerS)} requests a second.`,
    `The greedy client sends batches of ${count(BULK_KEYS)} puts, ${GREEDY_CONNECTIONS} at a time. Its failures include 429s.`,
    `etcd has version ${report.etcdVersion}.`,
    ...clientsText(report),
    `The [report](${link}) of ${originText(report)}.`,
  ];
  return [
    `${PROMISES} ${roundsText(report)}`,
    markdownTable(mainTable(report)),
    ...warningsOf(report),
    markdownTable(costTable(report)),
    `${freezeText(report)}`,
    markdownTable(freezeTable(report)),
    notes.map((note) => `- ${markdownText(note)}`).join('\n'),
  ].join('\n\n');
}
