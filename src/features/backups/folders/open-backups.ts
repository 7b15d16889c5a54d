import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { FatalError } from '../../../platform/contracts/errors.ts';
import type { Checksum32 } from '../../../storage/devices.ts';
import { namesIn } from '../../../storage/disk.ts';
import { storedIdentity } from '../../../storage/folder-format/identity.ts';
import { hasLoggedChanges } from '../../../storage/log/file-log-device.ts';
import { StateFileReader } from '../../../storage/state/pages/state-file-reader.ts';
import { isUnfinished, requireFinished } from '../../../storage/state/state-folders.ts';
import { BackupReader, damagedBackup, named } from '../backup-reader.ts';
import { foundBackup } from '../backup-transfer.ts';
import type { FoundBackup } from '../restored-cluster.ts';

export interface ReadableBackup extends FoundBackup {
  readonly source: BackupReader;
}

export interface OpenBackup extends ReadableBackup {
  readonly close: () => void;
}

const DATA_FOLDER = 'the data folder of a node, not a backup';

/**
 * Opens the backup of a node, or those of a machine or a cluster, only for reading. Errors: FatalError, if one is
 * damaged or cannot be read; FatalError (2), if it is not a complete backup.
 */
export async function* openBackups(folder: string, checksum32: Checksum32): AsyncGenerator<OpenBackup, void> {
  for (const inner of await backupsIn(folder).catch(blame(folder))) yield await openBackup(inner, checksum32);
}

/** That of one node. Errors: as {@link openBackups}. */
export const openBackup = (folder: string, checksum32: Checksum32): Promise<OpenBackup> =>
  opened(folder, checksum32).catch(blame(folder));

const nameOf = (folder: string): string => `the backup ${folder}`;
export const stateFileOf = (folder: string): string => join(folder, 'state', 'state.mdb');
const hasState = (folder: string): boolean => existsSync(stateFileOf(folder));

const blame = (folder: string) => (error: unknown) => Promise.reject(named(nameOf(folder), error));

const rejection = (folder: string, reason: string): FatalError =>
  new FatalError(`${folder} is ${reason}: expected a folder that \`quorate backup\` created`, 2);

/** A folder may hold the backups of machines, and each of those the backups of its processes. */
const DEPTH_MAX = 2;

/** The folders of nodes. If there are any, all their neighbours count too, except hidden ones such as `.snapshot`. */
async function backupsIn(folder: string, depth = 0): Promise<readonly string[]> {
  if (depth === DEPTH_MAX || (await isOfNode(folder))) return [folder];
  const names = (await namesIn(folder)).filter((name) => !name.startsWith('.'));
  const inner = (await Promise.all(names.map((name) => backupsIn(join(folder, name), depth + 1)))).flat();
  for (const one of inner) if (await isOfNode(one)) return inner;
  return [folder];
}

const isOfNode = async (folder: string): Promise<boolean> => hasState(folder) || (await isUnfinished(folder));

async function opened(folder: string, checksum32: Checksum32): Promise<OpenBackup> {
  await requireFinished(folder);
  if (!hasState(folder)) throw rejection(folder, 'not a backup');
  // If a node was started on a backup, the state file is marked as a backup until the first checkpoint. But the node's
  // changes are only in its log, which a restore would ignore.
  if (await hasLoggedChanges(join(folder, 'log'))) throw rejection(folder, DATA_FOLDER);
  const file = StateFileReader.open(stateFileOf(folder));
  try {
    const source = new BackupReader(file, checksum32, nameOf(folder));
    return { ...identified(folder, source), source, close: () => file.close() };
  } catch (error) {
    file.close();
    throw error;
  }
}

function identified(folder: string, source: BackupReader): FoundBackup {
  const found = ofThisRelease(folder, () => foundBackup(source));
  if (found !== undefined) return found;
  if (existsSync(join(folder, 'log'))) throw rejection(folder, DATA_FOLDER);
  // Either `restore` has made the folder, or damage hides the mark of a backup.
  for (const _ of source.entries());
  if (storedIdentity(source) === undefined) throw damagedBackup(source.name, 'it does not say which node it is of');
  throw rejection(folder, DATA_FOLDER);
}

/** Names the folder if another release has made it. */
function ofThisRelease<T>(folder: string, read: () => T): T {
  try {
    return read();
  } catch (error) {
    if (!(error instanceof FatalError) || error.exitCode !== 2) throw error;
    throw new FatalError(`${folder}: ${error.message}`, 2, { cause: error });
  }
}
