/**
 * Long runs look for broken guarantees: simulations, faults on real processes, and churn. Each can append its outcome
 * to a file, from which `bench docs` makes the table of docs/inside/evidence.md.
 */

import { appendFileSync, readFileSync } from 'node:fs';
import { z } from 'zod';
import { messageOf } from '../../src/platform/contracts/errors.ts';
import { commitOf } from './origin.ts';
import { markdownTable } from './table.ts';
import { count, duration, NOT_MEASURED } from './units.ts';

const whole = z.number().int().nonnegative();
const outcome = z.object({
  /** Clusters that were simulated. */
  seeds: whole.optional(),
  /** Requests of clients. */
  operations: whole,
  faults: whole.optional(),
  /** Whatever must not happen, each in a line that says how to repeat it if that is possible. */
  failures: z.array(z.string()),
});
const longRun = outcome.extend({
  /** The kind of run: its command, without the options for duration and seed. */
  command: z.string(),
  version: z.string(),
  /** As from {@link commitOf}. */
  commit: z.string(),
  seconds: whole,
  /** What has caused each of the failures, in their order, and what was done. Whoever finds that out adds it. */
  causes: z.array(z.string()).optional(),
});
export type Outcome = z.infer<typeof outcome>;
export type LongRun = z.infer<typeof longRun>;

/** In characters: a node that does not start has a whole log to show. */
const FAILURE_MAX = 300;

/** Resolves as `run` does. With a `file`, that gets a line also if the run fails. */
export async function recorded(
  file: string | undefined,
  command: string,
  run: () => Promise<Outcome>,
): Promise<Outcome> {
  if (file === undefined) return run();
  const version = releaseOfClone();
  const commit = commitOf('.');
  // Hours of work must not end in a file that cannot be written.
  appendFileSync(file, '');
  const startMs = performance.now();
  const append = (found: Outcome): void => {
    const seconds = Math.round((performance.now() - startMs) / 1000);
    const failures = found.failures.map((text) => text.slice(0, FAILURE_MAX));
    const line: LongRun = { command, version, commit, seconds, ...found, failures };
    appendFileSync(file, `${JSON.stringify(line)}\n`);
  };
  const found = await run().catch((error: unknown) => {
    append({ operations: 0, failures: [`ended early: ${messageOf(error)}`] });
    throw error;
  });
  append(found);
  return found;
}

const manifest = z.object({ name: z.literal('quorate'), version: z.string() });

/** Returns the version of the clone that is the working directory. */
export function releaseOfClone(): string {
  try {
    return manifest.parse(JSON.parse(readFileSync('package.json', 'utf8'))).version;
  } catch (cause) {
    throw new Error(`long runs are recorded in the top folder of a clone, not in ${process.cwd()}`, { cause });
  }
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

/** Returns a row for every run of `release`, and below them each failure with its cause. */
export function longRunsTable(all: readonly LongRun[], release: string): string {
  const runs = all.filter(({ version }) => version === release);
  if (runs.length === 0) return `No long run of release ${release} has been recorded yet.`;
  const rows = runs.map((run) => [
    `\`${run.command}\``,
    run.commit,
    duration(run.seconds),
    ...[run.seeds, run.faults, run.operations, run.failures.length].map((number) =>
      number === undefined ? NOT_MEASURED : count(number),
    ),
  ]);
  const head = ['run', 'commit', 'time', 'seeds', 'faults', 'operations', 'failures'];
  const failures = runs.flatMap(({ commit, failures, causes = [] }) =>
    failures.map((text, i) => `- ${commit}, ${inlineCode(text)}: ${causes[i] ?? '**The cause is not known.**'}`),
  );
  return [markdownTable({ rows: [head, ...rows] }), ...(failures.length > 0 ? ['', ...failures] : [])].join('\n');
}

/** A failure may quote a log, with any characters. */
const inlineCode = (text: string): string => `\`${text.replace(/[`\s]+/g, ' ').trim()}\``;
