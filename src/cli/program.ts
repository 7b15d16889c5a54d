import { type Command, Option } from 'commander';
import { addApi } from './admin/api-command.ts';
import { addBucket } from './admin/bucket-command.ts';
import { addBuckets } from './admin/buckets-command.ts';
import { addDrain } from './admin/drain-command.ts';
import { addMembershipCommands } from './admin/membership-commands.ts';
import { addQuorums } from './admin/quorums-command.ts';
import { addStatus } from './admin/status-command.ts';
import { addClose, addToken } from './admin/token-command.ts';
import { addTop } from './admin/top-command.ts';
import type { BackupOptions } from './backup/backup-command.ts';
import type { RecoverOptions } from './backup/recover-command.ts';
import type { RestoreOptions } from './backup/restore-command.ts';
import { addCatchUp } from './catch-up-command.ts';
import { addClusterCommands, addDataCommands } from './data/client-commands.ts';
import { addCrdtCommands } from './data/crdt-commands.ts';
import type { ExitWith } from './exit-codes.ts';
import { AT_HELP, readTimeOptions } from './follow/time-option.ts';
import { another, count, durationMs, onlyOne } from './option-values.ts';
import { remote } from './remote-command.ts';
import type { InitOptions } from './start/init-command.ts';
import type { StartOptions } from './start/start-command.ts';
import { type CliDeps, startProgram } from './start-program.ts';
import type { UndoOptions } from './undo/undo-command.ts';

export function allCommands(deps: CliDeps, exitWith: ExitWith): Command {
  const program = startProgram(deps, exitWith);
  addInit(program, exitWith);
  addStatus(program, exitWith);

  program.commandsGroup('Keys and buckets:');
  addDataCommands(program, exitWith);
  addBuckets(program, exitWith);
  addBucket(program, exitWith);

  program.commandsGroup('Data types:');
  addCrdtCommands(program, exitWith);

  program.commandsGroup('Cluster changes:');
  addMembershipCommands(program, exitWith);
  addDrain(program, exitWith);

  program.commandsGroup('Backup and recovery:');
  addBackup(program, exitWith);
  addCatchUp(program, exitWith);
  addRecover(program, exitWith);

  program.commandsGroup('Security:');
  addToken(program, exitWith);
  addCa(program, exitWith);
  addClose(program, exitWith);

  program.commandsGroup('Diagnostics:');
  addConfig(program, exitWith);
  addClusterCommands(program, exitWith);
  addTop(program, exitWith);
  addQuorums(program, exitWith);
  addApi(program, exitWith);
  addBench(program, exitWith);
  return program;
}

/** These commands load their modules only when they run, since configuration, storage and others take time to load. */
function addInit(program: Command, exitWith: ExitWith): void {
  program
    .command('init')
    .description('write an example cluster.yaml, with three nodes on this machine')
    .argument('[file]', 'the file to write; existing files are never overwritten', 'cluster.yaml')
    .option(
      '--hosts <names>',
      'instead, describe a node on each of these machines, separated by commas, and create a secret. A repeated machine gets several nodes',
      (names: string) => names.split(','),
    )
    .option('--processes <count>', 'with --hosts: number of processes on each machine, one for each core to use', count)
    .action(
      exitWith(async (file: string, options: InitOptions) =>
        (await import('./start/init-command.ts')).init(file, options),
      ),
    );
}

function addConfig(program: Command, exitWith: ExitWith): void {
  program
    .command('config')
    .description('work with the configuration on this machine')
    .command('check')
    .description('validate the file and the environment as `start` would, and print the effective settings')
    .option('--config <file>', 'the cluster file; default: cluster.yaml here, otherwise the packaged one')
    .option('--node <id>', 'the node that is to run here')
    .action(exitWith(async (options: StartOptions) => (await import('./start/check-command.ts')).checkConfig(options)));
}

function addCa(program: Command, exitWith: ExitWith): void {
  program
    .command('ca')
    .description('print the certificates that clients must trust, for `curl --cacert` and applications')
    .option('--config <file>', 'the cluster file; default: cluster.yaml here')
    .action(
      exitWith(async (options: { readonly config?: string }) => (await import('./admin/ca-command.ts')).ca(options)),
    );
}

/** Storage code is loaded only when one of these commands runs. */
function addBackup(program: Command, exitWith: ExitWith): void {
  remote(
    program,
    'backup',
    'copy the cluster, or the node of --node or --url, to a folder; exit with 9 if data is missing',
    { unless: 'moments' },
  )
    .argument('[folder]', 'the target folder, which must be new or empty; only --unfollow needs none')
    .option('--all', 'copy all nodes, also with --node or --url')
    .option('--follow', 'keep a continuous backup of the cluster in the folder, until Ctrl-C')
    .option(
      '--keep <duration>',
      'with --follow: how far back it must reach; default: as before, at first 7d',
      durationMs,
    )
    .option('--yes', 'with --keep: delete the moments that a shorter period does not reach')
    .addOption(
      new Option('--moments', 'list the times that a continuous backup covers; exit with 9 if it is behind').conflicts([
        'follow',
        'unfollow',
        'url',
        'node',
        'config',
      ]),
    )
    .addOption(
      new Option('--unfollow', 'tell the nodes that the continuous backup has ended for good').conflicts('follow'),
    )
    .action(
      exitWith(async (folder: string | undefined, options: BackupOptions) =>
        (await import('./backup/backup-command.ts')).backup(folder, options),
      ),
    );
  program
    .command('restore')
    .description('create data folders from backups: for one node of a running cluster, or for all nodes of a new one')
    .argument('<backup...>', 'folders that `quorate backup` created')
    .option('--data <folder>', 'restore one node, into this data folder')
    .option('--new-cluster <folder>', 'restore a whole cluster, with the data folders of all nodes in this folder')
    .option('--at <time>', AT_HELP)
    .hook('preAction', readTimeOptions)
    .option('--partitions <count>', 'with --new-cluster: give it more partitions than it had', count)
    .option('--accept-loss', 'with --new-cluster: restore even if some partitions are complete in no backup')
    .option('--without-tokens', 'with --new-cluster: remove all tokens, including any revoked since the backup')
    .action(
      exitWith(async (backups: readonly string[], options: RestoreOptions) =>
        (await import('./backup/restore-command.ts')).restore(backups, options),
      ),
    );
  remote(program, 'undo', 'plan how to revert the changes between two times; with --yes, do it')
    .argument('<bucket...>')
    .requiredOption('--from <folder>', 'the folder of `quorate backup --follow`', onlyOne)
    .requiredOption('--since <time>', 'the moment to go back to, such as 2030-05-01T12:00:00Z or 10m (ago)')
    .option('--until <time>', 'keys that have changed after this are left alone; default: now')
    .hook('preAction', readTimeOptions)
    .option('--prefix <prefix>', 'only keys with this prefix, in each bucket; repeatable', another)
    .option('--except <file>', 'leave alone the keys that begin with any line of this file; repeatable', another)
    .option('--split-transactions', 'write even if only some keys of a transaction go back')
    .option('--list', 'list each key, what becomes of it, and the beginnings of its present and its old value')
    .option('--json', 'print that list and the totals as one JSON document per line, and all text to stderr')
    .option('--yes', 'write; needs --since and --until as the plan prints them. Exit with 6 or 9 if a key is left')
    .action(
      exitWith(async (buckets: readonly string[], options: UndoOptions) =>
        (await import('./undo/undo-command.ts')).undo(buckets, options),
      ),
    );
}

function addRecover(program: Command, exitWith: ExitWith): void {
  program
    .command('recover')
    .description('bootstrap a new metadata group from a surviving data folder, after its majority is lost for good')
    .requiredOption('--data <folder>', 'the data folder; its node must not run')
    .option('--config <file>', 'the cluster file, required for a secured cluster; default: cluster.yaml here')
    .option('--without-tokens', 'remove all tokens, including any that the lost majority had revoked')
    .option('--yes', 'do not ask for confirmation')
    .option('--json', 'print `node`, `recovery` and `members` as JSON, and all text to stderr')
    .action(
      exitWith(async (options: RecoverOptions) => (await import('./backup/recover-command.ts')).recover(options)),
    );
}

function addBench(program: Command, exitWith: ExitWith): void {
  program
    .command('bench')
    .description('measure a cluster: see `quorate bench --help`')
    .argument('[arguments...]')
    .helpOption(false)
    .allowUnknownOption()
    .action(exitWith(async (args: readonly string[]) => (await import('./bench-command.ts')).bench(args)));
}
