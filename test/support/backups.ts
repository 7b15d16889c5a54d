/** Test helpers for backups. */

import { BackupReader } from '../../src/features/backups/backup-reader.ts';
import {
  foundBackup,
  receiveCopy,
  restoreBackup,
  type Step,
  sealCopy,
} from '../../src/features/backups/backup-transfer.ts';
import { mergeBackups } from '../../src/features/backups/merged-backups.ts';
import { type FoundBackup, restoredCluster } from '../../src/features/backups/restored-cluster.ts';
import { loadHashes } from '../../src/platform/system/hash.ts';
import { systemRandom } from '../../src/platform/system/system-random.ts';
import type { Checksum32, StateTable } from '../../src/storage/devices.ts';
import type { InProcessCluster } from './in-process-cluster.ts';
import { MemoryStateTable } from './memory-devices.ts';

export const atOnce = () => Promise.resolve();

/** Makes a backup of a node's stream. `received` is awaited after each frame. */
export const receiveBackup = async (
  frames: AsyncIterable<Uint8Array>,
  state: StateTable,
  checksum32: Checksum32,
  received: Step = atOnce,
) => sealCopy(await receiveCopy(frames, state, checksum32, received), atOnce);

export interface TakenBackup extends FoundBackup {
  readonly state: MemoryStateTable;
}

/** Takes a backup of a node, as `quorate backup` does. `received` is awaited after each frame. */
export async function backupOf(cluster: InProcessCluster, id: string, received: Step = atOnce): Promise<TakenBackup> {
  const { checksum32 } = await loadHashes();
  const state = new MemoryStateTable();
  const { frames } = cluster.node(id).backups.begin();
  await cluster.settle(receiveBackup(frames, state, checksum32, received));
  const found = foundBackup(BackupReader.ofTable(state, checksum32));
  if (found === undefined) throw new Error('the copy is no backup');
  return { state, ...found };
}

/** Restores the backup of one node, as `quorate restore` does. The node must not be running. */
export async function restoreTo(cluster: InProcessCluster, backup: TakenBackup): Promise<void> {
  const { checksum32 } = await loadHashes();
  const { node } = backup.identity;
  cluster.wipe(node);
  const source = BackupReader.ofTable(backup.state, checksum32);
  await restoreBackup(source, backup, cluster.disk(node).state, checksum32, atOnce);
}

/** Replaces all data folders with those that `quorate restore --new-cluster` makes of the backups. */
export async function restoreFolders(
  cluster: InProcessCluster,
  backups: readonly TakenBackup[],
  partitions?: number,
): Promise<void> {
  for (const id of cluster.ids) if (cluster.isRunning(id)) await cluster.crash(id);
  for (const id of cluster.ids) cluster.wipe(id);
  const hashes = await loadHashes();
  const plan = restoredCluster(backups, systemRandom(), { partitions });
  const restored = backups.map((backup) => {
    const { node } = backup.identity;
    return {
      ...backup,
      source: BackupReader.ofTable(backup.state, hashes.checksum32),
      target: cluster.disk(node).state,
    };
  });
  await mergeBackups(restored, plan, hashes, atOnce);
}
