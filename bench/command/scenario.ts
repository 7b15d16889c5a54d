import { type Command, Option } from 'commander';
import { checkMachine } from '../report/machine.ts';
import { machineText, termLines } from '../report/method.ts';
import { announce } from '../report/progress.ts';
import { sharedSettings } from '../report/series.ts';
import { formatTable, type Table } from '../report/table.ts';
import { generatorLine, warningLines } from '../report/terminal.ts';
import { expectValid, tallyOf } from '../report/validity.ts';
import { addLoadOptions, DEFAULT_LOAD, type LoadDefaults } from './options.ts';
import { type Runner, type RunnerOptions, withRunner } from './runner.ts';

/** A subcommand that prints one table. */
interface Scenario {
  readonly name: string;
  readonly description: string;
  /** The common options that it has. */
  readonly defaults: LoadDefaults;
  /** Estimates the seconds of a run. */
  takesS(options: RunnerOptions): number;
  measure(runner: Runner): Promise<Table>;
}

export const jsonOption = (): Option => new Option('--json <file>', 'write all figures as JSON');

/** Returns a function that adds the subcommand. */
export function scenario({ name, description, defaults, takesS, measure }: Scenario) {
  const action = async (given: LoadDefaults): Promise<void> => {
    const options = { ...DEFAULT_LOAD, ...given };
    announce(takesS(options));
    const machine = machineText(await checkMachine());
    const { table, series } = await withRunner(options, async (runner) => ({
      table: await measure(runner),
      series: runner.series,
    }));
    const setup = `${sharedSettings(series)}; medians of ${options.repetitions}`;
    const text = formatTable(table) + generatorLine(series);
    process.stdout.write(`${machine}\n${setup}\n${termLines(setup + text)}\n${text}${warningLines(series)}`);
    expectValid(series.map(tallyOf));
  };
  return (bench: Command): void => {
    addLoadOptions(bench.command(name).description(description).action(action), defaults);
  };
}
