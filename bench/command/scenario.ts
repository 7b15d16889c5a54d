import { writeFile } from 'node:fs/promises';
import { type Command, Option } from 'commander';
import type { Series } from '../report/bench-report.ts';
import { checkMachine } from '../report/machine.ts';
import { machineText, termLines } from '../report/method.ts';
import { announce } from '../report/progress.ts';
import { expectWritable, jsonReport } from '../report/report-file.ts';
import { FIGURES, failedOf, sharedSettings } from '../report/series.ts';
import { formatTable, type Table } from '../report/table.ts';
import { generatorLine, warningLines } from '../report/terminal.ts';
import { expectValid, tallyOf } from '../report/validity.ts';
import { addLoadOptions, DEFAULT_LOAD, type LoadDefaults } from './options.ts';
import { type Runner, type RunnerOptions, withRunner } from './runner.ts';

/** A subcommand that measures one feature. */
interface Scenario<Own> {
  readonly name: string;
  readonly description: string;
  /** The common options that it has. */
  readonly defaults: LoadDefaults;
  readonly options?: readonly Option[];
  /** Estimates the seconds of a run. */
  takesS(options: RunnerOptions & Own): number;
  measure(runner: Runner, options: RunnerOptions & Own): Promise<Findings>;
}

interface Findings {
  readonly table: Table | string;
  /** The series in the table, whose requests must not fail. Default: all of the runner's. */
  readonly series?: readonly Series[];
  /** Default: the settings that the series share. */
  readonly setup?: string;
  /** For {@link jsonOption}. */
  readonly data?: object;
}

export const jsonOption = (): Option => new Option('--json <file>', 'write all figures as JSON');

/** Returns a function that adds the subcommand. */
export function scenario<Own>({ name, description, defaults, options = [], takesS, measure }: Scenario<Own>) {
  const action = async (given: Own & { readonly json?: string }): Promise<void> => {
    const all = { ...DEFAULT_LOAD, ...given };
    await expectWritable(given.json);
    announce(takesS(all));
    const machine = machineText(await checkMachine());
    const found = await withRunner(all, async (runner) => ({ series: runner.series, ...(await measure(runner, all)) }));
    const { table, series, data, setup = `${sharedSettings(series)}; medians of ${all.repetitions}` } = found;
    const text = (typeof table === 'string' ? table : formatTable(table)) + generatorLine(series);
    process.stdout.write(`${machine}\n${setup}\n${termLines(setup + text)}\n${text}${warningLines(series)}`);
    const date = new Date().toISOString().slice(0, 10);
    if (given.json !== undefined) await writeFile(given.json, jsonReport({ machine, setup, date, ...data }));
    expectValid(series.map(tallyOf));
  };
  return (bench: Command): void => {
    const command = bench.command(name).description(description).action(action);
    for (const option of options) command.addOption(option);
    addLoadOptions(command, defaults);
  };
}

/** For tables that have no column for errors. */
export function expectSuccess(series: readonly Series[]): void {
  const failed = series.find((one) => failedOf(one) > 0);
  if (failed) throw new Error(`${failed.target}, ${failed.workload}: failed with ${FIGURES.errors.cell(failed)}`);
}
