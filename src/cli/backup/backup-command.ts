import { join } from 'node:path';
import { FatalError } from '../../platform/contracts/errors.ts';
import { loadHashes } from '../../platform/system/hash.ts';
import { makeStateFolders, requireOnly } from '../../storage/state/state-folders.ts';
import { EXIT } from '../exit-codes.ts';
import { follow } from '../follow/follow-command.ts';
import { showMoments } from '../follow/moments-command.ts';
import { unfollow } from '../follow/unfollow-command.ts';
import { interruptible } from '../interruptible.ts';
import { clientOf, type UrlOptions } from '../remote-command.ts';
import { targetNodes } from '../target-nodes.ts';
import { print, say } from '../terminal.ts';
import { membersWithData } from './backup-coverage.ts';
import { backupCluster } from './cluster-backup.ts';
import { copyNode, hasGaps, type NodeBackup, reportBackup, sealNodeCopy } from './node-backup.ts';

/** Each node gets a new base that often. */
const KEEP_MS_MIN = 10_000;

export interface BackupOptions extends UrlOptions {
  readonly all?: true;
  readonly follow?: true;
  readonly keep?: number;
  readonly yes?: true;
  readonly moments?: true;
  readonly unfollow?: true;
}

/**
 * Backs up the running cluster, or the node that the options name, to a new folder. Returns the exit code: 9 if the
 * backup is kept, but lacks data. Errors: ClientError if no node responds; FatalError if the folder is in use (2), or
 * no backup was made.
 */
export function backup(folder: string | undefined, options: BackupOptions): Promise<number> {
  if (options.keep !== undefined && (!options.follow || options.keep < KEEP_MS_MIN))
    throw new FatalError('--keep: expected at least 10s, and --follow', EXIT.usage);
  if (options.yes && options.keep === undefined) throw new FatalError('--yes: expected --keep', EXIT.usage);
  if (options.unfollow) return unfollow(folder, options);
  if (folder === undefined) throw new FatalError('expected a folder', EXIT.usage);
  if (options.follow) return follow(folder, options);
  if (options.moments) return showMoments(folder);
  return options.url.isNodeNamed && !options.all ? backupShare(folder, options) : backupAll(folder, options);
}

async function backupAll(folder: string, options: UrlOptions): Promise<number> {
  const client = clientOf(options);
  const before = { ring: await client.ring(), cluster: await client.cluster() };
  const { backups, summary, problems } = await backupCluster(folder, options.url, before);
  for (const one of backups) await reportBackup(join(folder, one.identity.node), one);
  await print(`${folder}: ${summary}\n`);
  for (const problem of problems) say(problem);
  return problems.length > 0 || backups.some(hasGaps) ? EXIT.incomplete : EXIT.ok;
}

/** Backs up one node, or all processes of a machine or none. */
async function backupShare(folder: string, options: UrlOptions): Promise<number> {
  const nodes = await targetNodes(options);
  const folders = nodes.map(({ id }) => (id === undefined ? folder : join(folder, id)));
  if (!folders.includes(folder)) await requireOnly(folder, folders);
  const { checksum32 } = await loadHashes();
  const backups = await interruptible((signal, track) =>
    makeStateFolders(folders, async (states) => {
      const received: NodeBackup[] = [];
      const transfer = { checksum32, signal, track };
      for (const [index, state] of states.entries()) {
        const copy = await copyNode((nodes[index]?.options ?? options).url, state, transfer);
        received.push(await sealNodeCopy(copy, transfer));
      }
      return received;
    }),
  );
  for (const [index, one] of backups.entries()) await reportBackup(folders[index] ?? folder, one);
  const { length } = membersWithData(backups[0]?.metadata.state.members ?? []);
  const names = backups.map(({ identity }) => identity.node).join(', ');
  if (length > backups.length)
    say(`this is only the share of ${names}, of ${length} nodes: add --all to back up the cluster`);
  return backups.some(hasGaps) ? EXIT.incomplete : EXIT.ok;
}
