import { Command, Option } from 'commander';
import type { ExitWith } from './exit-codes.ts';
import { rejectPlugNPlay } from './plug-n-play.ts';
import type { RunNode } from './start/node-process.ts';
import type { StartOptions } from './start/start-command.ts';

export interface CliDeps {
  readonly runNode: RunNode;
  readonly version: string;
}

const STORING_COMMANDS = ['start', 'init', 'backup', 'restore', 'recover', 'bench'];

/** The program with only its first command, `start`. */
export function startProgram({ runNode, version }: CliDeps, exitWith: ExitWith): Command {
  const program = new Command('quorate')
    .description('A leaderless, replicated key-value store.')
    .version(version)
    .exitOverride()
    .configureOutput({ outputError: (text, write) => write(`quorate: ${oneLine(text)}\n`) })
    .hook('preAction', (_, command) => {
      if (STORING_COMMANDS.includes(command.name()) || 'output' in command.opts()) rejectPlugNPlay();
    });
  program.commandsGroup('Getting started:').helpCommand(true);
  const logLevel = new Option(
    '--log-level <level>',
    'log this level and above; default: info with --node, otherwise warn',
  );
  program
    .command('start')
    .description('run one node or, without --node, all nodes of the file on this machine')
    .option('--config <file>', 'the cluster file; default: cluster.yaml here, otherwise the packaged one')
    .option('--node <id>', 'the node to run')
    .addOption(logLevel.choices(['debug', 'info', 'warn', 'error']))
    .action(
      exitWith(async (options: StartOptions) => (await import('./start/start-command.ts')).start(options, runNode)),
    );
  return program;
}

function oneLine(text: string): string {
  return text
    .trim()
    .replace(/^error: /, '')
    .replace(/\n/g, ' ');
}
