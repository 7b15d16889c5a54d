/** The stored reports of `bad-node` as Markdown and a plot, for the README and the page of results. */
import { readdir, readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { isBusy, machineText } from '../report/method.ts';
import { parseAs } from '../report/report-file.ts';
import { markdownTable, markdownText } from '../report/table.ts';
import { count, digits, milliseconds, NOT_MEASURED, plural } from '../report/units.ts';
import { FAULT_NAMES, FAULTS, type FaultName } from './faults.ts';
import { failedIn, requestsIn, worstP99Ms } from './figures.ts';
import { latencyPlot } from './plot.ts';
import { type BadNodeReport, badNodeReport, type Figures, type Run } from './report.ts';
import { hedgeText, setupName, verdictOf } from './text.ts';

/** Within `docs`. */
export const PLOT_FILE = 'bad-node.svg';
const PLOT_TEXT = 'Latency over time while one node is bad, with a panel for each fault';

/** The first has the plot and the headline. */
export type Reports = readonly [BadNodeReport, ...BadNodeReport[]];

/** Reads all reports of a folder, the simplest setup first. Rejects if there is none, or if one is malformed. */
export async function readBadNodeReports(folder: string): Promise<Reports> {
  const files = (await readdir(folder)).filter((name) => name.endsWith('.json')).map((name) => join(folder, name));
  const read = async (file: string) => parseAs(badNodeReport, await readFile(file, 'utf8'), file);
  const reports: BadNodeReport[] = await Promise.all(files.sort().map(read));
  const [first, ...others] = reports.sort((a, b) => complexityOf(a) - complexityOf(b));
  if (first === undefined) throw new Error(`${folder}: expected a report of \`quorate bench bad-node --json\``);
  return [first, ...others];
}

function complexityOf({ runs: [run] }: BadNodeReport): number {
  if (run?.setup.store !== 'quorate') return Number.MAX_SAFE_INTEGER;
  const { nodes, processes, isThroughClient } = run.setup;
  return (isThroughClient ? 1000 : 0) + nodes * processes;
}

export const badNodePlot = ([{ runs, seconds }]: Reports): string => latencyPlot(runs, seconds);

/** For the README: the plot, and what it amounts to. */
export function badNodeHeadline([{ runs, ratePerS, machine }]: Reports): string {
  const sentences = runs.flatMap((run) => {
    const { setup, calm, trials } = run;
    const verdict = verdictOf(run);
    if (verdict === undefined) return [];
    const who = setup.store === 'etcd' ? `etcd with a bad ${setup.role}` : 'Quorate';
    const p99 = `the highest p99 is ${milliseconds(verdict.p99Ms)} (${milliseconds(worstP99Ms(calm.kinds))} without a fault)`;
    const failed = verdict.failed === 0 ? 'no request fails' : `${shareText(verdict.failed, verdict.requests)} fail`;
    return [`- **${who}**, over ${plural(trials.length, 'fault')}: ${p99}, and ${failed}.`];
  });
  const busy = isBusy(machine) ? ' **Other programs kept the machine busy, so these figures are unreliable.**' : '';
  const load = `Clients send ${count(ratePerS)} reads and writes per second to the healthy nodes, while one of ${runs[0]?.setup.nodes} [goes bad](docs/inside/results.md#one-bad-node).`;
  return [`${load}${busy}`, `![${PLOT_TEXT}](docs/${PLOT_FILE})`, sentences.join('\n')].join('\n\n');
}

/** For the page of results. `link` is the path of the reports' folder, relative to the page. */
export function badNodeSection(reports: Reports, link: string): string {
  const runs = reports.flatMap((report) => report.runs);
  const ofStore = (store: string) => runs.filter(({ setup }) => setup.store === store);
  return [
    `![${PLOT_TEXT}](../${PLOT_FILE})`,
    'The p99 of the slowest kind of request, and the share of all requests that failed, if any did:',
    overview([...ofStore('quorate'), ...ofStore('etcd')]),
    ...runs.slice(0, 1).flatMap((run) => [`${setupName(run.setup)}, as p50 / p99 / maximum in ms:`, byKind(run)]),
    notesOn(runs),
    `Each of the [reports](${link}) has all figures of one command:`,
    reports.map(provenance).join('\n'),
  ]
    .filter((part) => part !== '')
    .join('\n\n');
}

const CALM = 'is healthy';

function overview(runs: readonly Run[]): string {
  const cell = (kinds: readonly Figures[] | undefined): string =>
    kinds === undefined ? NOT_MEASURED : `${milliseconds(worstP99Ms(kinds))}${failures(kinds)}`;
  const kindsOf = ({ trials }: Run, name: FaultName) => trials.find(({ fault }) => fault === name)?.kinds;
  const faults = FAULT_NAMES.filter((name) => runs.some((run) => kindsOf(run, name) !== undefined));
  const rises = runs.map(verdictOf).map((verdict) => (verdict ? milliseconds(verdict.extraMs) : NOT_MEASURED));
  const rows = [
    ['the node', ...runs.map(({ setup }) => setupName(setup))],
    [CALM, ...runs.map(({ calm }) => cell(calm.kinds))],
    ...faults.map((name) => [FAULTS[name].title, ...runs.map((run) => cell(kindsOf(run, name)))]),
    ['**largest rise of any p99**', ...rises],
  ];
  return markdownTable({ rows });
}

function byKind({ calm, trials }: Run): string {
  const cell = (one: Figures): string =>
    `${[one.p50Ms, one.p99Ms, one.maxMs].map(digits).join(' / ')}${failures([one])}`;
  const rows = [
    ['the node', ...calm.kinds.map(({ kind }) => kind)],
    [CALM, ...calm.kinds.map(cell)],
    ...trials.map(({ fault, kinds }) => [FAULTS[fault].title, ...kinds.map(cell)]),
  ];
  return markdownTable({ rows });
}

const failures = (kinds: readonly Figures[]): string =>
  failedIn(kinds) === 0 ? '' : `; ${shareText(failedIn(kinds), requestsIn(kinds))} fail`;

/** Never rounds a failure away. */
const shareText = (part: number, all: number): string => `${Number(((100 * part) / all).toPrecision(2))} %`;

function notesOn(runs: readonly Run[]): string {
  const listed = (title: string, textOf: (run: Run) => string | undefined): readonly string[] => {
    const items = runs.flatMap((run) =>
      textOf(run) === undefined ? [] : [`${textOf(run)} (${setupName(run.setup)})`],
    );
    return items.length === 0 ? [] : [`${title}: ${items.join('; ')}.`];
  };
  const notes = [
    ...listed('Hedges among the messages of requests, without a fault', ({ hedgeShare }) =>
      hedgeShare === undefined ? undefined : hedgeText(hedgeShare),
    ),
    ...listed('Time until the returning node served', ({ trials }) => {
      const servesAfterMs = trials.find(({ fault }) => fault === 'return')?.servesAfterMs;
      return servesAfterMs === undefined ? undefined : milliseconds(servesAfterMs);
    }),
    ...new Set(runs.flatMap(({ skipped }) => skipped.map(({ fault, reason }) => `Skipped \`${fault}\`: ${reason}.`))),
  ];
  return notes.map((note) => `- ${markdownText(note)}`).join('\n');
}

function provenance({ command, date, version, machine, ratePerS, seconds, runs }: BadNodeReport): string {
  const etcd = runs.find(({ setup }) => setup.store === 'etcd');
  const stores = `Quorate ${version}${etcd === undefined ? '' : `, etcd ${etcd.version}`}`;
  const load = `${count(ratePerS)} requests a second for ${digits(seconds)} s`;
  const text = `\`${command.replaceAll('`', '')}\`, ${date.slice(0, 10)}: ${stores}; ${load}. ${machineText(machine)}`;
  return `- ${markdownText(text)}`;
}
