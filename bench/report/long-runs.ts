/**
 * Long runs look for broken guarantees: simulations, faults on real processes, and churn. Each can append its outcome
 * to a file, from which `bench docs` makes the table of docs/inside/evidence.md.
 */
import { appendFileSync, readFileSync } from 'node:fs';
import { z } from 'zod';
import { messageOf } from '../../src/contracts/errors.ts';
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
  /** Without what only says for how long, or with which seed. Equal ones share a row. */
  command: z.string(),
  version: z.string(),
  seconds: whole,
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
  // Hours of work must not end in a file that cannot be written.
  appendFileSync(file, '');
  const startMs = performance.now();
  const append = (found: Outcome): void => {
    const seconds = Math.round((performance.now() - startMs) / 1000);
    const failures = found.failures.map((text) => text.slice(0, FAILURE_MAX));
    const line: LongRun = { command, version, seconds, ...found, failures };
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

/** Adds up the runs of one release, with a row for each command. */
export function longRunsTable(all: readonly LongRun[], release: string): string {
  const runs = all.filter(({ version }) => version === release);
  if (runs.length === 0) return `No long run of release ${release} has been recorded yet.`;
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
  const head = ['run', 'time', 'seeds', 'faults', 'operations', 'failures'];
  return `Release ${release}:\n\n${markdownTable({ rows: [head, ...rows] })}`;
}
