/**
 * `quorate bench` and `npm run bench`. Ends with 1 when something could not be measured, and with 2 when the options
 * make no sense.
 */
import { CommanderError } from 'commander';
import { setSignalDefaults } from '../src/cli/process-signals.ts';
import { addBadNode } from './bad-node/command.ts';
import { addBatch } from './batch.ts';
import { addCache } from './cache/command.ts';
import { addChanges } from './changes.ts';
import { addChurn } from './churn/command.ts';
import { bench } from './command/bench.ts';
import { benchCommand } from './command/options.ts';
import { addConditional } from './conditional.ts';
import { addDataTypes } from './data-types.ts';
import { addLayers } from './layers.ts';
import { addOverload } from './overload.ts';
import { addRebalance } from './rebalance/command.ts';
import { addRedis } from './redis.ts';
import { addRepair } from './repair/command.ts';
import { compareFiles } from './report/compare.ts';
import { type DocsOptions, updateDocs } from './report/docs.ts';
import { addStaleness } from './staleness.ts';

setSignalDefaults();

const say = (text: string): void => void process.stdout.write(text);

const command = benchCommand(bench)
  .enablePositionalOptions()
  .exitOverride()
  .configureOutput({ outputError: (text, write) => write(`quorate bench: ${text.replace(/^error: /, '')}`) });
addRepair(command);
addRebalance(command);
addLayers(command);
addBatch(command);
addOverload(command);
addDataTypes(command);
addConditional(command);
addRedis(command);
addStaleness(command);
addChanges(command);
addCache(command);
addChurn(command);
addBadNode(command);
command
  .command('compare <before> <after>')
  .description('two reports, as JSON, of the same load generator')
  .action(async (before: string, after: string) => {
    process.exitCode = await compareFiles(before, after, say);
  });
command
  .command('docs')
  .alias('readme')
  .description('in a clone: write the measured parts of README.md and of the manual')
  .option('--results <file>', 'the report of the benchmark', 'bench/results/report.json')
  .option('--bad-node <folder>', 'the reports of `bad-node`', 'bench/results/bad-node')
  .option('--runs <file>', 'what long runs have appended with --report', 'bench/results/long-runs.jsonl')
  .option('--check', 'write nothing, and exit with 1 if a page is out of date')
  .action(async (options: Omit<DocsOptions, 'root'>) => {
    process.exitCode = await updateDocs({ ...options, root: '.' }, say);
  });

try {
  await command.parseAsync(process.argv.slice(2), { from: 'user' });
} catch (error) {
  if (error instanceof CommanderError) {
    // It has said what was wrong; help is no error.
    const isOwn = [
      'repair',
      'rebalance',
      'layers',
      'batch',
      'overload',
      'data-types',
      'conditional',
      'redis',
      'staleness',
      'changes',
      'cache',
      'churn',
      'bad-node',
      'docs',
      'readme',
    ].includes(process.argv[2] ?? '');
    process.exitCode = error.exitCode === 0 ? 0 : isOwn ? 1 : 2;
  } else {
    process.stderr.write(`quorate bench: ${error instanceof Error ? error.message : error}\n`);
    process.exitCode = 1;
  }
}
