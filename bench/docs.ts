/** `bench docs`: writes the measured parts of the manual. */
import { existsSync } from 'node:fs';
import { readFile, writeFile } from 'node:fs/promises';
import { dirname, join, relative } from 'node:path';
import { etcdReport } from './etcd/report.ts';
import { etcdHeadline, etcdSection } from './etcd/text.ts';
import { quorumsPlot } from './quorums/plot.ts';
import { quorumsReport } from './quorums/report.ts';
import { problemsOf, quorumsSection } from './quorums/text.ts';
import type { BenchReport, Machine } from './report/bench-report.ts';
import { BUSY_SHARE_MAX, isBusy } from './report/method.ts';
import { parseAs, readReport } from './report/report-file.ts';
import { type PublishedPart, resultsSection } from './report/results-text.ts';
import { inSection } from './report/series.ts';
import { printable } from './report/table.ts';
import { percent } from './report/units.ts';
import { invalidity, tallyOf } from './report/validity.ts';

/** A page has at most one generated section of each name. */
type SectionName = 'bench' | 'etcd' | 'quorums' | 'quorums-down' | 'ycsb' | 'timeline';

export const markersOf = (name: SectionName) => [`<!-- ${name}:begin -->`, `<!-- ${name}:end -->`] as const;

const QUORUMS_IMAGE = '![Latency, stale reads and tolerated failures for each r and w](docs/quorums.svg)';

const RUNS_MIN = 3;
const TOO_FEW_RUNS = `a p99 needs at least ${RUNS_MIN} runs`;

export interface DocsOptions {
  /** The top folder of the repository. */
  readonly root: string;
  /** The report of the part `main`, if the page has a section for it. The others are beside it, and named after their sections. */
  readonly results: string;
  /** Write nothing, and only compare. */
  readonly check?: boolean;
}

/** Resolves to the exit code: 1 if a checked page is out of date. Rejects if the report must not be published. */
export async function updateDocs(options: DocsOptions, say: (text: string) => void): Promise<number> {
  const { root, results, check = false } = options;
  const inside = join(root, 'docs', 'inside');
  const [figures, readme] = [join(inside, 'results.md'), join(root, 'README.md')];
  let code = 0;
  const replace = async (page: string, source: string, before: string, after: string): Promise<void> => {
    if (before === after) return say(`${page} matches ${source}\n`);
    if (check) code = 1;
    else await writeFile(page, after);
    say(check ? `${page} does not match ${source}: run without --check\n` : `${page}: written from ${source}\n`);
  };
  const update = async (page: string, source: string, section: string, name?: SectionName): Promise<void> => {
    const before = await readFile(page, 'utf8');
    await replace(page, source, before, withSection(before, section, page, name));
  };
  const draw = async (name: string, source: string, svg: string): Promise<void> => {
    const plot = join(root, 'docs', name);
    await replace(plot, source, existsSync(plot) ? await readFile(plot, 'utf8') : '', svg);
  };
  const linkTo = (path: string): string => relative(inside, path).replaceAll('\\', '/');
  if ((await readFile(figures, 'utf8')).includes(markersOf('bench')[0])) {
    const report = await publishable(results, 'main');
    // etcd has a section of its own.
    const series = report.series.filter(({ target }) => !target.startsWith('etcd'));
    await update(figures, results, resultsSection({ ...report, series }, linkTo(results)));
  }
  const etcd = join(dirname(results), 'etcd.json');
  if (existsSync(etcd)) {
    const found = parseAs(etcdReport, await readFile(etcd, 'utf8'), etcd);
    expectRuns(etcd, found.greedy);
    await update(figures, etcd, etcdSection(found, linkTo(etcd)), 'etcd');
    await update(readme, etcd, etcdHeadline(found), 'etcd');
  }
  for (const name of ['ycsb', 'timeline'] as const) {
    const file = join(dirname(results), `${name}.json`);
    if (!existsSync(file)) continue;
    const part = name === 'timeline' ? 'workload' : name;
    const report = await publishable(file, part);
    // YCSB C sends only plain reads, whose rate stands in the section on etcd.
    const series = report.series.filter(({ workload }) => workload !== 'YCSB C');
    await update(figures, file, resultsSection({ ...report, series }, linkTo(file), part), name);
  }
  for (const name of ['quorums', 'quorums-down'] as const) {
    const file = join(dirname(results), `${name}.json`);
    if (!existsSync(file)) continue;
    const found = parseAs(quorumsReport, await readFile(file, 'utf8'), file);
    expectNoReason(file, reasonToDistrust(found.machine) ?? problemsOf(found)[0]);
    await update(figures, file, quorumsSection(found, linkTo(file)), name);
    if (name !== 'quorums') continue;
    await update(readme, file, QUORUMS_IMAGE, name);
    await draw('quorums.svg', file, quorumsPlot(found));
  }
  return code;
}

async function publishable(file: string, part: PublishedPart): Promise<BenchReport> {
  const report = await readReport(file);
  expectNoReason(file, reasonToDistrust(report.machine) ?? reasonToRefuse(report, part));
  return report;
}

function expectRuns(file: string, setups: readonly (readonly unknown[])[]): void {
  expectNoReason(file, setups.some((runs) => runs.length < RUNS_MIN) ? TOO_FEW_RUNS : undefined);
}

function expectNoReason(file: string, reason: string | undefined): void {
  if (reason !== undefined) throw new Error(`${file} cannot be published: ${printable(reason)}`);
}

function reasonToDistrust(machine: Machine): string | undefined {
  if (machine.busyShare === undefined) return 'it does not say whether the machine was busy; measure again';
  const used = `${percent(machine.busyShare)} of the processors (at most ${percent(BUSY_SHARE_MAX)} is allowed)`;
  return isBusy(machine) ? `other programs used ${used}; measure again on a quiet machine` : undefined;
}

function reasonToRefuse(report: BenchReport, part: PublishedPart): string | undefined {
  if (report.failure !== undefined) return `the run ended early: ${report.failure}`;
  if (!report.warmupS && !report.warmupRequests) return 'it was measured without a warm-up';
  const series = inSection(report, part);
  if (series.some(({ repetitions }) => repetitions.length < RUNS_MIN)) return TOO_FEW_RUNS;
  return series.length === 0 ? `it has no measurement of --part ${part}` : invalidity(series.map(tallyOf));
}

/** Replaces the text between the markers. Throws unless there is one marker of each kind, in order. */
export function withSection(document: string, section: string, page = 'the page', name: SectionName = 'bench'): string {
  const [begin, end] = markersOf(name);
  const [from, to] = [document.indexOf(begin), document.indexOf(end)];
  const isUnique = document.lastIndexOf(begin) === from && document.lastIndexOf(end) === to;
  if (from < 0 || to < from || !isUnique) throw new Error(`${page}: expected one ${begin} and one ${end} after it`);
  return `${document.slice(0, from + begin.length)}\n${section}\n${document.slice(to)}`;
}
