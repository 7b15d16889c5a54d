/**
 * `quorate bench` and `npm run bench`. Ends with 1 when something could not be measured or the figures are invalid, and
 * with 2 when the options make no sense.
 */
import { CommanderError } from 'commander';
import { setSignalDefaults } from '../src/cli/process-signals.ts';
import { isClosedPipe } from '../src/cli/terminal.ts';
import { addChurn } from './churn/command.ts';
import { benchCommand } from './command/options.ts';
import { type DocsOptions, updateDocs } from './docs.ts';
import { addEtcd } from './etcd/command.ts';
import { addLarge } from './large/command.ts';
import { bench } from './parts/bench.ts';
import { addQuorums } from './quorums/command.ts';
import { addStaleness } from './quorums/staleness.ts';
import { addRepair } from './repair/command.ts';
import { compareFiles } from './report/compare.ts';
import { addBatch } from './scenarios/batch.ts';
import { addCache } from './scenarios/cache.ts';
import { addChanges } from './scenarios/changes.ts';
import { addConditional } from './scenarios/conditional.ts';
import { addDataTypes } from './scenarios/data-types.ts';
import { addLayers } from './scenarios/layers.ts';
import { addOverload } from './scenarios/overload.ts';
import { addRebalance } from './scenarios/rebalance.ts';
import { addRedis } from './scenarios/redis.ts';
import { addTwins } from './scenarios/twins.ts';

setSignalDefaults();
process.stdout.on('error', (error) => {
  if (!isClosedPipe(error)) throw error;
});

const say = (text: string): void => void process.stdout.write(text);

const command = benchCommand(bench)
  .enablePositionalOptions()
  .exitOverride()
  .configureOutput({ outputError: (text, write) => write(`quorate bench: ${text.replace(/^error: /, '')}`) });
command.commandsGroup('Commands:');
addQuorums(command);
addEtcd(command);
for (const add of [addBatch, addConditional, addRedis, addCache, addChanges, addDataTypes]) add(command);
for (const add of [addOverload, addRepair, addRebalance, addLarge]) add(command);
command
  .command('compare <before> <after>')
  .description('two reports, as JSON, of the same load generator')
  .action(async (before: string, after: string) => {
    process.exitCode = await compareFiles(before, after, say);
  });
command.commandsGroup('Commands for contributors:');
for (const add of [addTwins, addLayers, addStaleness, addChurn]) add(command);
command
  .command('docs')
  .alias('readme')
  .description('in a clone: write the measured parts of README.md and of the manual')
  .option('--results <file>', 'the main report; those of other parts are beside it', 'bench/results/report.json')
  .option('--check', 'write nothing, and exit with 1 if a page is out of date')
  .action(async (options: Omit<DocsOptions, 'root'>) => {
    process.exitCode = await updateDocs({ ...options, root: '.' }, say);
  });

try {
  await command.parseAsync(process.argv.slice(2), { from: 'user' });
} catch (error) {
  if (error instanceof CommanderError) {
    // It has said what was wrong; help is no error.
    const [, , name = ''] = process.argv;
    const isOwn = name !== 'compare' && command.commands.some((one) => [one.name(), one.alias()].includes(name));
    process.exitCode = error.exitCode === 0 ? 0 : isOwn ? 1 : 2;
  } else {
    process.stderr.write(`quorate bench: ${error instanceof Error ? error.message : error}\n`);
    process.exitCode = 1;
  }
}
