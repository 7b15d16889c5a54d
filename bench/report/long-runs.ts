/**
 * Long runs look for broken promises: simulated clusters, faults on real processes, keys that come and go. Each can append a line to a file that says what
 * it did, and `bench docs` makes the table of docs/inside/evidence.md from these lines.
 */
import { createHash } from 'node:crypto';
import { appendFileSync, existsSync, readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { z } from 'zod';
import { firstLine, messageOf } from '../../src/errors.ts';
import { markdownTable, markdownText } from './table.ts';
import { count, duration, NOT_MEASURED } from './units.ts';

const whole = z.number().int().nonnegative();
const outcome = z.strictObject({
  /** Clusters that were simulated. */
  seeds: whole.optional(),
  /** Requests of clients. */
  operations: whole,
  faults: whole.optional(),
  /** Whatever must not happen, each in a line that says how to repeat it if that is possible. */
  failures: z.array(z.string()),
});
const longRun = outcome.extend({
  /** Without what only says for how long, or with which seed. Equal ones share a row. */
  command: z.string(),
  version: z.string(),
  /** See {@link programHash}: runs of the same program add up. */
  program: z.string(),
  date: z.iso.datetime(),
  seconds: whole,
});
export type Outcome = z.infer<typeof outcome>;
export type LongRun = z.infer<typeof longRun>;

const manifest = z.object({ version: z.string() });

/** In characters: a node that does not start has a whole log to show. */
const FAILURE_MAX = 300;

/** Resolves as `run` does. With a `file`, that gets a line also if the run fails. */
export async function recorded(
  file: string | undefined,
  command: string,
  run: () => Promise<Outcome>,
): Promise<Outcome> {
  if (file === undefined) return run();
  const program = programHash();
  const { version } = manifest.parse(JSON.parse(readFileSync('package.json', 'utf8')));
  // Hours of work must not end in a file that cannot be written.
  appendFileSync(file, '');
  const startMs = performance.now();
  const append = (found: Outcome): void => {
    const seconds = Math.round((performance.now() - startMs) / 1000);
    const date = new Date().toISOString();
    const failures = found.failures.map((text) => text.slice(0, FAILURE_MAX));
    const line: LongRun = { command, version, program, date, seconds, ...found, failures };
    appendFileSync(file, `${JSON.stringify(line)}\n`);
  };
  const found = await run().catch((error: unknown) => {
    append({ operations: 0, failures: [`ended early: ${messageOf(error)}`] });
    throw error;
  });
  append(found);
  return found;
}

const NOT_OF_NODES = /^ui\b|\.(test|contract)\.ts$|-builders?\.ts$|\btest-[^/\\]*\.ts$/;
const COMMENT_OR_EMPTY = /^\s*(\/\/|\/\*|\*[ /]|$)/;

/** Of the code that nodes run, in `src/` of this folder. Comments, tests and the web UI change nothing about it. */
export function programHash(folder = 'src'): string {
  if (!existsSync(folder))
    throw new Error(`--report needs the sources of the program: run it in a clone, not in ${process.cwd()}`);
  const files = readdirSync(folder, { recursive: true, encoding: 'utf8' });
  const hash = createHash('sha256');
  for (const file of files.filter((name) => name.endsWith('.ts') && !NOT_OF_NODES.test(name)).sort()) {
    const lines = readFileSync(join(folder, file), 'utf8').split('\n');
    hash.update(`${file}\n${lines.filter((line) => !COMMENT_OR_EMPTY.test(line)).join('\n')}\n`);
  }
  return hash.digest('hex').slice(0, 12);
}

/** Throws if a line is no run, and names it. */
export function readLongRuns(file: string): readonly LongRun[] {
  const lines = readFileSync(file, 'utf8').split('\n');
  return lines.flatMap((line, i) => {
    if (line === '') return [];
    try {
      return [longRun.parse(JSON.parse(line))];
    } catch (error) {
      throw new Error(`${file}, line ${i + 1}: ${messageOf(error)}`);
    }
  });
}

const SHOWN_FAILURES = 30;
/** Of a run with more failures, only the first is shown: one cause, found in many keys, must not hide the other runs. */
const SHOWN_OF_RUN = 10;

/** Sums of the runs of the latest program. Apart from them, those of earlier states of the same release; and every failure of both. */
export function longRunsTable(runs: readonly LongRun[]): string {
  const last = runs.at(-1);
  if (last === undefined) return 'No long run has been recorded yet.';
  const ofRelease = runs.filter(({ version }) => version === last.version);
  const latest = runs.filter(({ program }) => program === last.program);
  const earlier = ofRelease.filter(({ program }) => program !== last.program);
  const failures = failureLines(ofRelease);
  return [
    `Release ${last.version}, program \`${last.program}\`, ${daysOf(latest)}:`,
    sumsTable(latest),
    ...(earlier.length === 0 ? [] : [`Earlier states of this release, ${daysOf(earlier)}:`, sumsTable(earlier)]),
    ...(failures.length === 0 ? [] : ['What failed, in any state of this release:', failures.join('\n')]),
  ].join('\n\n');
}

function daysOf(runs: readonly LongRun[]): string {
  const days = [...new Set(runs.map(({ date }) => date.slice(0, 10)))].sort();
  return days.length === 1 ? `${days[0]}` : `${days[0]} to ${days.at(-1)}`;
}

function sumsTable(runs: readonly LongRun[]): string {
  const rows = [...new Set(runs.map(({ command }) => command))].map((command) => {
    const same = runs.filter((run) => run.command === command);
    const sum = (of: (run: LongRun) => number | undefined): string =>
      same.every((run) => of(run) === undefined)
        ? NOT_MEASURED
        : count(same.reduce((total, run) => total + (of(run) ?? 0), 0));
    const seconds = same.reduce((total, run) => total + run.seconds, 0);
    const counts = [sum(({ seeds }) => seeds), sum(({ faults }) => faults), sum(({ operations }) => operations)];
    return [`\`${command}\``, duration(seconds), ...counts, sum(({ failures }) => failures.length)];
  });
  return markdownTable({ rows: [['run', 'time', 'seeds', 'faults', 'operations', 'failures'], ...rows] });
}

function failureLines(runs: readonly LongRun[]): readonly string[] {
  const lines = runs.flatMap(({ date, command, program, failures }) => {
    const all = failures.map((text) => markdownText(firstLine(text)));
    const shown = all.length > SHOWN_OF_RUN ? [`${all.length} failures, the first: ${all[0]}`] : all;
    return shown.map((text) => `- ${date.slice(0, 10)}, ${command}, program ${program}: ${text}`);
  });
  const more = lines.length - SHOWN_FAILURES;
  return more > 0 ? [...lines.slice(0, SHOWN_FAILURES), `- and ${more} more`] : lines;
}
