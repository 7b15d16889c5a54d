/** `bench docs`: writes the measured parts of the manual. */
import { readFile, writeFile } from 'node:fs/promises';
import { join, relative } from 'node:path';
import type { BenchReport } from './bench-report.ts';
import { longRunsTable, readLongRuns, releaseOfClone } from './long-runs.ts';
import { BUSY_SHARE_MAX, isBusy } from './method.ts';
import { readReport } from './report-file.ts';
import { headline, resultsSection } from './results-text.ts';
import { inSection } from './series.ts';
import { printable } from './table.ts';
import { percent } from './units.ts';

export const BEGIN = '<!-- bench:begin -->';
export const END = '<!-- bench:end -->';

export interface DocsOptions {
  /** The top folder of the repository. */
  readonly root: string;
  /** The report of the benchmark. */
  readonly results: string;
  /** The outcomes of long runs. */
  readonly runs: string;
  /** Write nothing, and only compare. */
  readonly check?: boolean;
}

/** Resolves to the exit code: 1 if a checked page is out of date. Rejects if the report must not be published. */
export async function updateDocs(options: DocsOptions, say: (text: string) => void): Promise<number> {
  const { root, results, runs, check = false } = options;
  const inside = join(root, 'docs', 'inside');
  let code = 0;
  const update = async (page: string, source: string, section: string): Promise<void> => {
    const before = await readFile(page, 'utf8');
    const after = withSection(before, section, page);
    if (before === after) return say(`${page} matches ${source}\n`);
    if (check) code = 1;
    else await writeFile(page, after);
    say(check ? `${page} does not match ${source}: run without --check\n` : `${page}: written from ${source}\n`);
  };
  await update(join(inside, 'evidence.md'), runs, longRunsTable(readLongRuns(runs), releaseOfClone()));
  const report = await readReport(results);
  const reason = reasonToRefuse(report);
  if (reason !== undefined) throw new Error(`${results} cannot be published: ${reason}`);
  const link = relative(inside, results).replaceAll('\\', '/');
  await update(join(inside, 'results.md'), results, resultsSection(report, link));
  await update(join(root, 'README.md'), results, headline(report));
  return code;
}

function reasonToRefuse(report: BenchReport): string | undefined {
  const { machine, failure } = report;
  if (machine.busyShare === undefined) return 'it does not say whether the machine was busy; measure again';
  if (isBusy(machine)) {
    const used = `${percent(machine.busyShare)} of the processors (at most ${percent(BUSY_SHARE_MAX)} is allowed)`;
    return `other programs used ${used}; measure again on a quiet machine`;
  }
  if (failure !== undefined) return `the run ended early: ${printable(failure)}`;
  return inSection(report, 'main').length === 0 ? 'it has no measurement of --part main' : undefined;
}

/** Replaces the text between the markers. Throws unless there is one marker of each kind, in order. */
export function withSection(document: string, section: string, name = 'the page'): string {
  const [from, to] = [document.indexOf(BEGIN), document.indexOf(END)];
  const isUnique = document.lastIndexOf(BEGIN) === from && document.lastIndexOf(END) === to;
  if (from < 0 || to < from || !isUnique) throw new Error(`${name}: expected one ${BEGIN} and one ${END} after it`);
  return `${document.slice(0, from + BEGIN.length)}\n${section}\n${document.slice(to)}`;
}
