import { join } from 'node:path';
import { nodesNamed } from '../../core/cluster/processes.ts';
import { readThrough, restoreBackup } from '../../features/backups/backup-transfer.ts';
import { isFollowerFolder } from '../../features/backups/folders/follower-folder.ts';
import type { ReadableBackup } from '../../features/backups/folders/open-backups.ts';
import { mergeBackups, type RestoreHashes } from '../../features/backups/merged-backups.ts';
import { restoredCluster } from '../../features/backups/restored-cluster.ts';
import { FatalError } from '../../platform/contracts/errors.ts';
import { loadHashes } from '../../platform/system/hash.ts';
import { systemRandom } from '../../platform/system/system-random.ts';
import type { Checksum32 } from '../../storage/devices.ts';
import { makeStateFolders } from '../../storage/state/state-folders.ts';
import { EXIT } from '../exit-codes.ts';
import type { GivenTime } from '../follow/time-option.ts';
import { interruptible, type TrackProgress } from '../interruptible.ts';
import { readableCount } from '../progress.ts';
import { print, say } from '../terminal.ts';
import { missingPartitions } from './missing-partitions.ts';
import { restoredTokensNotice } from './restored-tokens.ts';
import { warnOfSplitTransactions } from './split-transactions.ts';
import { withBackups } from './with-backups.ts';

export interface RestoreOptions {
  readonly data?: string;
  readonly newCluster?: string;
  readonly at?: GivenTime;
  readonly partitions?: number | undefined;
  readonly withoutTokens?: boolean;
  readonly acceptLoss?: boolean;
}

const ONE_BACKUP =
  "--data takes one backup, or those of a machine's processes in their order: expected --new-cluster FOLDER for several";

const FOLLOWER_NOTICE = `The cluster expects a continuous backup. Start a follower with a new folder, or run \`quorate backup --unfollow\`.
`;

/** Creates data folders from backups. Returns the exit code. Errors: FatalError. */
export async function restore(
  folders: readonly string[],
  { data, newCluster, at, partitions, withoutTokens = false, acceptLoss = false }: RestoreOptions,
): Promise<number> {
  if ((data === undefined) === (newCluster === undefined))
    throw new FatalError('expected --data FOLDER, for one node, or --new-cluster FOLDER, for all', EXIT.usage);
  if (data !== undefined && partitions !== undefined)
    throw new FatalError('--partitions is for --new-cluster: a node has as many as its cluster', EXIT.usage);
  if (data !== undefined && withoutTokens)
    throw new FatalError('--without-tokens is for --new-cluster: a node gets the tokens of its cluster', EXIT.usage);
  if (data !== undefined && acceptLoss)
    throw new FatalError('--accept-loss is for --new-cluster: a node fetches what its backup lacks', EXIT.usage);
  if (data !== undefined && (at !== undefined || folders.some(isFollowerFolder)))
    throw new FatalError('a continuous backup is for --new-cluster: a node catches up with its cluster', EXIT.usage);
  const hashes = await loadHashes();
  const { checksum32 } = hashes;
  await withBackups(folders, { at }, checksum32, (backups) =>
    interruptible(async (_, track) =>
      newCluster === undefined
        ? restoreNode(backups, data ?? '', checksum32, track)
        : restoreCluster(await counted(backups, track), newCluster, hashes, track, {
            partitions,
            withoutTokens,
            acceptLoss,
          }),
    ),
  );
  return EXIT.ok;
}

/** The totals of a moment are known only once it has been read. */
async function counted(backups: readonly ReadableBackup[], track: TrackProgress): Promise<readonly ReadableBackup[]> {
  const all: ReadableBackup[] = [];
  for (const backup of backups) {
    const step = track(`${backup.identity.node}: objects checked`, 0);
    const { objects, highestGrant } = backup.isMoment ? await readThrough(backup.source, step) : backup.metadata;
    all.push({ ...backup, metadata: { ...backup.metadata, objects, highestGrant } });
  }
  return all;
}

/** Restores one node into `data`, or the processes of a machine into `data`, `data.2` and so on. */
async function restoreNode(
  backups: readonly ReadableBackup[],
  data: string,
  checksum32: Checksum32,
  track: TrackProgress,
): Promise<void> {
  const [first] = backups;
  if (first === undefined) return;
  const { node, cluster } = first.identity;
  const { members } = first.metadata.state;
  const processes = nodesNamed(members, node).map(({ id }) => id);
  const nodes = new Set(backups.map(({ identity }) => identity.node));
  const isBeside = ({ identity }: ReadableBackup): boolean =>
    identity.clusterId === first.identity.clusterId && processes.includes(identity.node);
  if (nodes.size < backups.length || !backups.slice(1).every(isBeside)) throw new FatalError(ONE_BACKUP, EXIT.usage);
  if (members.length === backups.length)
    throw new FatalError(
      `${node} was alone in its cluster, which is gone with it: expected --new-cluster FOLDER`,
      EXIT.usage,
    );
  // `join` drops a slash at the end.
  const folderOf = ({ identity }: ReadableBackup): string => join(data, '.') + identity.node.slice(node.length);
  await makeStateFolders(backups.map(folderOf), async (states) => {
    for (const [index, backup] of backups.entries()) {
      const [state, step] = [states[index], track(`${folderOf(backup)}: objects restored`, backup.metadata.objects)];
      if (state !== undefined) await restoreBackup(backup.source, backup, state, checksum32, step);
    }
  });
  await print(`${backups.map((backup) => describe(backup, folderOf(backup))).join('\n')}
Start ${node}. It joins cluster ${cluster}, fetches what is newer, and then serves:
  quorate catch-up --url HOST:PORT
`);
}

async function restoreCluster(
  backups: readonly ReadableBackup[],
  parent: string,
  hashes: RestoreHashes,
  track: TrackProgress,
  { partitions, withoutTokens, acceptLoss }: RestoreOptions,
): Promise<void> {
  const plan = restoredCluster(backups, systemRandom(), { partitions, withoutTokens });
  const { founder, members, outdated, changes, state } = plan;
  const missing = missingPartitions(backups);
  if (missing !== undefined && !acceptLoss)
    throw new FatalError(`${missing}: add more backups, or --accept-loss to restore what there is`, EXIT.incomplete);
  const folders = backups.map(({ identity }) => join(parent, identity.node));
  const total = Math.max(...backups.map(({ metadata }) => metadata.objects));
  const step = track(`${parent}: objects restored`, total);
  await makeStateFolders(folders, (states) => {
    const copies = backups.flatMap((backup, i) => {
      const target = states[i];
      return target === undefined ? [] : [{ ...backup, target }];
    });
    return mergeBackups(copies, plan, hashes, step);
  });
  if (missing !== undefined) say(`${missing}: writes that only other nodes had are lost`);
  for (const { identity, metadata } of backups)
    for (const gap of metadata.gaps) say(`the backup of ${identity.node}: ${gap}`);
  warnOfSplitTransactions(backups);
  for (const node of outdated)
    say(`the backup of ${node} may bring back keys of deleted buckets: check \`quorate buckets\` after the start`);
  const lines = backups.map((backup, i) => describe(backup, folders[i] ?? ''));
  const others = members.filter((id) => id !== founder);
  const next = others.length === 0 ? '' : `, then ${others.join(', ')}`;
  const empty = others.filter((id) => !changes.has(id));
  const how = empty.length === 0 ? '' : ` ${empty.join(', ')} must have an empty data folder.`;
  await print(`${lines.join('\n')}
This is a new cluster: nodes and context tokens of the old one are refused. Start ${founder}${next}.${how}
Clients must not retry writes that they sent to the old cluster: a retry can count as a new write.
${state.follower === undefined ? '' : FOLLOWER_NOTICE}${restoredTokensNotice(state.access, 'restore')}`);
}

function describe({ identity, metadata }: ReadableBackup, folder: string): string {
  const taken = new Date(metadata.takenMs).toISOString();
  return `${folder}: ${readableCount(metadata.objects)} objects of ${identity.node}, from the backup of ${taken}`;
}
