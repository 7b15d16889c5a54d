/** The results of the gate's steps: their file and their table. */
import { appendFileSync, existsSync, mkdirSync, readFileSync } from 'node:fs';
import { dirname } from 'node:path';
import { z } from 'zod';
import { parseAs } from '../../bench/report/report-file.ts';
import type { Table } from '../../bench/report/table.ts';
import { count, duration, NOT_MEASURED } from '../../bench/report/units.ts';

/** One result in each line, in any order, so the files of several clones can be concatenated. */
export const RESULTS = '.cache/gate.jsonl';

const result = z.object({
  fingerprint: z.string(),
  passed: z.boolean(),
  /** Repeats the step. */
  command: z.string(),
  commit: z.string(),
  seconds: z.number(),
  counts: z.record(z.string(), z.number()),
});
export type Result = z.infer<typeof result>;

/** A stage with the results that stand. */
export interface StageState {
  readonly name: string;
  readonly steps: number;
  readonly results: readonly Result[];
}

export function readResults(file: string): Result[] {
  const lines = existsSync(file) ? readFileSync(file, 'utf8').split('\n') : [];
  return lines.flatMap((line, i) => (line === '' ? [] : parseAs(result, line, `${file}, line ${i + 1}`)));
}

export function appendResult(file: string, added: Result): void {
  mkdirSync(dirname(file), { recursive: true });
  appendFileSync(file, `${JSON.stringify(added)}\n`);
}

export const hasPassed = ({ steps, results }: StageState): boolean =>
  results.filter(({ passed }) => passed).length === steps;

export function tableOf(stages: readonly StageState[]): Table {
  return { words: 4, rows: [['stage', 'result', 'commit', 'covered', 'time'], ...stages.map(rowOf)] };
}

function rowOf(stage: StageState): readonly string[] {
  const { name, results } = stage;
  if (results.length === 0) return [name, 'not run', NOT_MEASURED, NOT_MEASURED, NOT_MEASURED];
  const totals = new Map<string, number>();
  for (const [what, number] of results.flatMap(({ counts }) => Object.entries(counts)))
    if (number > 0) totals.set(what, (totals.get(what) ?? 0) + number);
  return [
    name,
    verdictOf(stage),
    [...new Set(results.map(({ commit }) => commit))].join(', '),
    Array.from(totals, ([what, number]) => `${count(number)} ${what}`).join(', '),
    duration(results.reduce((sum, { seconds }) => sum + seconds, 0)),
  ];
}

function verdictOf({ steps, results }: StageState): string {
  const failed = results.filter(({ passed }) => !passed).length;
  if (failed > 0) return `FAILED in ${failed} of ${steps} steps`;
  return results.length < steps ? `${results.length} of ${steps} steps run` : 'passed';
}
