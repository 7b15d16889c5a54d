/** `bench docs`: writes the measured parts of the manual. */
import { existsSync } from 'node:fs';
import { readFile, writeFile } from 'node:fs/promises';
import { join, relative } from 'node:path';
import { etcdReport } from './etcd/report.ts';
import { etcdHeadline, etcdSection } from './etcd/text.ts';
import { quorumsPlot } from './quorums/plot.ts';
import { quorumsReport } from './quorums/report.ts';
import { problemsOf, quorumsSection } from './quorums/text.ts';
import type { BenchReport, Machine } from './report/bench-report.ts';
import { BUSY_SHARE_MAX, isBusy } from './report/method.ts';
import { parseAs, readReport } from './report/report-file.ts';
import { ycsbSection } from './report/results-text.ts';
import { inSection } from './report/series.ts';
import { printable } from './report/table.ts';
import { percent } from './report/units.ts';
import { invalidity, tallyOf } from './report/validity.ts';

/** A page has at most one generated section of each name. */
type SectionName = 'bench' | 'etcd' | 'quorums' | 'ycsb';

export const markersOf = (name: SectionName) => [`<!-- ${name}:begin -->`, `<!-- ${name}:end -->`] as const;

const QUORUMS_IMAGE = '![Latency, stale reads and tolerated failures for each r and w](docs/quorums.svg)';

const RUNS_MIN = 3;
const TOO_FEW_RUNS = `a p99 needs at least ${RUNS_MIN} runs`;

export interface DocsOptions {
  /** The top folder of the repository. */
  readonly root: string;
  /** The folder of the reports, which are named after their sections. */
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
  const etcd = join(results, 'etcd.json');
  if (existsSync(etcd)) {
    const found = parseAs(etcdReport, await readFile(etcd, 'utf8'), etcd);
    expectRuns(etcd, found.greedy);
    await update(figures, etcd, etcdSection(found, linkTo(etcd)), 'etcd');
    await update(readme, etcd, etcdHeadline(found), 'etcd');
  }
  const ycsb = join(results, 'ycsb.json');
  if (existsSync(ycsb)) {
    const report = await readReport(ycsb);
    expectNoReason(ycsb, reasonToDistrust(report.machine) ?? reasonToRefuse(report));
    await update(figures, ycsb, ycsbSection(report, linkTo(ycsb)), 'ycsb');
  }
  const quorums = join(results, 'quorums.json');
  if (existsSync(quorums)) {
    const found = parseAs(quorumsReport, await readFile(quorums, 'utf8'), quorums);
    expectNoReason(quorums, reasonToDistrust(found.machine) ?? problemsOf(found)[0]);
    await update(figures, quorums, quorumsSection(found, linkTo(quorums)), 'quorums');
    await update(readme, quorums, QUORUMS_IMAGE, 'quorums');
    await draw('quorums.svg', quorums, quorumsPlot(found));
  }
  return code;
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

function reasonToRefuse(report: BenchReport): string | undefined {
  if (report.failure !== undefined) return `the run ended early: ${report.failure}`;
  if (!report.warmupS && !report.warmupRequests) return 'it was measured without a warm-up';
  const series = inSection(report, 'ycsb');
  if (series.some(({ repetitions }) => repetitions.length < RUNS_MIN)) return TOO_FEW_RUNS;
  return series.length === 0 ? 'it has no measurement of --part ycsb' : invalidity(series.map(tallyOf));
}

/** Replaces the text between the markers. Throws unless there is one marker of each kind, in order. */
export function withSection(document: string, section: string, page = 'the page', name: SectionName = 'bench'): string {
  const [begin, end] = markersOf(name);
  const [from, to] = [document.indexOf(begin), document.indexOf(end)];
  const isUnique = document.lastIndexOf(begin) === from && document.lastIndexOf(end) === to;
  if (from < 0 || to < from || !isUnique) throw new Error(`${page}: expected one ${begin} and one ${end} after it`);
  return `${document.slice(0, from + begin.length)}\n${section}\n${document.slice(to)}`;
}
