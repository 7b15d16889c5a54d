import type { Command } from 'commander';
import type { ExitWith } from '../exit-codes.ts';
import { count } from '../option-values.ts';
import { remote, type UrlOptions } from '../remote-command.ts';
import type { RestoreOptions } from './restore-command.ts';

/** Storage code is loaded only when one of these commands runs. */
export function addBackup(program: Command, exitWith: ExitWith): void {
  remote(program, 'backup', 'copy the data of a running node to a new folder here')
    .argument('<folder>', 'the target folder, which must be new or empty')
    .action(
      exitWith(async (folder: string, options: UrlOptions) =>
        (await import('./backup-command.ts')).backup(folder, options),
      ),
    );
  program
    .command('restore')
    .description('create data folders from backups: for one node of a running cluster, or for all nodes of a new one')
    .argument('<backup...>', 'folders that `quorate backup` created')
    .option('--data <folder>', 'restore one node, into this data folder')
    .option('--new-cluster <folder>', 'restore a whole cluster, with the data folders of all nodes in this folder')
    .option('--partitions <count>', 'with --new-cluster: give it more partitions than it had', count)
    .option('--without-tokens', 'with --new-cluster: remove all tokens, including any revoked since the backup')
    .action(
      exitWith(async (backups: readonly string[], options: RestoreOptions) =>
        (await import('./restore-command.ts')).restore(backups, options),
      ),
    );
}
