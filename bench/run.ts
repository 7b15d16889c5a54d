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
import { addChanges } from './scenarios/changes.ts';
import { addTwins } from './scenarios/twins.ts';

setSignalDefaults();
process.stdout.on('error', (error) => {
  if (!isClosedPipe(error)) throw error;
});

const say = (text: string): void => void process.stdout.write(text);

const command = benchCommand(bench)
  .exitOverride()
  .configureOutput({ outputError: (text, write) => write(`quorate bench: ${text.replace(/^error: /, '')}`) });
addQuorums(command);
addEtcd(command);
for (const add of [addStaleness, addChanges, addLarge, addTwins, addChurn]) add(command);
command
  .command('docs')
  .description('in a clone: write the measured parts of the manual')
  .option('--results <folder>', 'the reports', 'bench/results')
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
    const isOwn = command.commands.some((one) => one.name() === name);
    process.exitCode = error.exitCode === 0 ? 0 : isOwn ? 1 : 2;
  } else {
    process.stderr.write(`quorate bench: ${error instanceof Error ? error.message : error}\n`);
    process.exitCode = 1;
  }
}
